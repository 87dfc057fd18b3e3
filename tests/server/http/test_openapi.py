"""The OpenAPI document is true for generated clients. `test_generated_clients.py` runs some."""

import pytest

from hive import ConfigError
from hive.api.registry import operations
from hive.server.http.openapi import document
from tests.support.api.valid_calls import AGENT_CALLS, NAMES, furnish, prepare

DOCUMENT = document()


def objects(value):
    """Every JSON object in a value."""
    if isinstance(value, dict):
        yield value
    if isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from objects(inner)


def allows_null(field):
    options = field.get("anyOf", ())
    return field.get("type") == "null" or any(map(allows_null, options))


def nullable(schema):
    return {name for name, field in schema["properties"].items() if allows_null(field)}


def request_schema(name):
    content = DOCUMENT["paths"][f"/v1/{name}"]["post"]["requestBody"]["content"]
    return content["application/json"]["schema"]


@pytest.mark.parametrize(("kind", "expected"), [("integer", "int64"), ("number", "double")])
def test_every_number_has_64_bits(kind, expected):
    formats = {schema.get("format") for schema in objects(DOCUMENT) if schema.get("type") == kind}
    assert formats == {expected}


def test_a_go_client_leaves_out_the_fields_that_its_caller_did_not_set():
    assert "metadata" in nullable(request_schema("update")), "null clears it"
    for schema in objects(DOCUMENT):
        if schema.get("type") == "object" and "properties" in schema:
            for name in nullable(schema) - set(schema["required"]):
                assert schema["properties"][name]["x-omitempty"], name


@pytest.mark.integration
def test_null_is_offered_exactly_where_it_is_accepted(in_world):
    async def scenario(world):
        samples = await furnish(world)
        refused = set()
        for name in AGENT_CALLS:
            offered = nullable(request_schema(name))
            request = await prepare(samples, name)
            for argument in nullable(operations()[name].request_schema) - offered:
                with pytest.raises(ConfigError, match="null"):
                    await samples.send(
                        request._replace(arguments=request.arguments | {argument: None})
                    )
                refused.add((name, argument))
            arguments = dict.fromkeys(offered) | request.arguments
            await samples.send(request._replace(arguments=arguments))
        assert {("recall", "scope_id"), ("forget_matching", "since")} <= refused

    in_world(scenario, names=NAMES)
