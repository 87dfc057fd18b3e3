from typing import get_args, get_type_hints

import jsonschema
import pytest

from hive import AsyncClient, Client
from hive.api.registry import operations


@pytest.mark.parametrize("name", operations())
def test_operation_has_a_description_and_valid_schemas(name):
    operation = operations()[name]
    assert operation.description
    for schema in (operation.request_schema, operation.result_schema):
        assert schema["type"] == "object"
        jsonschema.Draft202012Validator.check_schema(schema)


@pytest.mark.parametrize("client", [Client, AsyncClient])
@pytest.mark.parametrize("name", [name for name, each in operations().items() if each.agents])
def test_typed_client_method_offers_the_declared_arguments(client, name):
    offered = get_type_hints(getattr(client, name))
    for options in get_args(offered.pop("options", None)):
        offered |= get_type_hints(options)
    assert set(offered) - {"return"} == set(operations()[name].request_schema["properties"])
