"""Operation declarations, their schemas, the clients' types and the encodings agree."""

import json
from typing import get_args, get_type_hints

import jsonschema
import pytest
import trio

from hive import AsyncClient, Client, ConfigError, NotFound, Refused, errors
from hive.api.calls.pacing import encode_result
from hive.api.errors import from_plain, to_plain, to_problem
from hive.api.registry import operations
from hive.memory.deltas.bodies import Content, body_for, content_of, parse_body_untrusted
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.metadata import parse_metadata


@pytest.mark.parametrize("name", operations())
def test_operation_has_a_description_and_valid_schemas(name):
    operation = operations()[name]
    assert operation.description
    for schema in (operation.request_schema, operation.result_schema):
        assert schema["type"] == "object"
        jsonschema.Draft202012Validator.check_schema(schema)


@pytest.mark.parametrize("client", [Client, AsyncClient])
@pytest.mark.parametrize("name", [name for name in operations() if name in vars(Client)])
def test_typed_client_method_offers_the_declared_arguments(client, name):
    offered = get_type_hints(getattr(client, name))
    for options in get_args(offered.pop("more", None)):
        offered |= get_type_hints(options)
    assert set(offered) - {"return"} == set(operations()[name].request_schema["properties"])


@pytest.mark.parametrize(
    "name", ["text", "namespace", "tags", "priority", "confidence", "metadata", "once", "misspelt"]
)
def test_validator_agrees_with_the_schema_and_names_the_argument(name):
    operation = operations()["remember"]
    reference = jsonschema.Draft202012Validator(operation.request_schema)
    for value in (None, True, -1, 0, 1, 11, 0.5, 1.5, "", "a", [], ["a"], [1], {}, {"a": [None]}):
        arguments = {"text": "a", name: value}
        if reference.is_valid(arguments):
            operation.validate(arguments)
        else:
            with pytest.raises(ConfigError, match=name):
                operation.validate(arguments)


@pytest.mark.parametrize("encode", [to_plain, to_problem])
def test_errors_survive_encoding(encode):
    for error in [Refused("revoked", 9, hint="h"), *(cls("m", hint="h") for cls in errors.FAMILY)]:
        copy = from_plain(json.loads(json.dumps(encode(error))))
        assert (type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error))


def test_clients_of_earlier_releases_get_an_error_type_that_they_know():
    assert to_plain(NotFound("m"))["type"] == "StateError"


@pytest.mark.parametrize("count", [0, 16, 17, 32, 100])
def test_results_encoded_in_slices_are_the_same_json(count):
    result = {"first": None, "hits": [{"é": [n]} for n in range(count)], "last": []}
    assert json.loads(trio.run(encode_result, result)) == result


@pytest.mark.parametrize(
    ("fields", "memory_version", "supersede_version"),
    [
        ({"source": "s"}, 1, 1),
        ({"tags": ("t",)}, 1, 2),
        ({"valid_until_ms": 5}, 1, 2),
        ({"title": "t"}, 2, 2),
        ({"confidence": 0.0}, 2, 2),
        ({"kind": "k", "priority": 3, "metadata": '{"a":1}', "created_at_ms": 7}, 2, 2),
    ],
)
def test_the_lowest_sufficient_body_version_is_written(fields, memory_version, supersede_version):
    cases = ((Kind.MEMORY, None, memory_version), (Kind.SUPERSEDE, b"t" * 32, supersede_version))
    for kind, target, version in cases:
        content = Content("text", **fields, supersedes=target)
        body = parse_body_untrusted(kind, body_for(content, bytes(32)).to_body())
        assert (body.VERSION, content_of(body)) == (version, content)


@pytest.mark.parametrize(
    "text",
    ["{", "[]", '{"a":NaN}', '{"a":1e999}', '{"a":"\\ud800"}', '{"a":' * 99 + "1" + "}" * 99],
)
def test_invalid_metadata_from_a_peer_reads_as_empty(text):
    assert parse_metadata(text) == {}
