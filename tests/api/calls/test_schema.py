import jsonschema
import pytest

from hive import ConfigError
from hive.api.registry import operations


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
