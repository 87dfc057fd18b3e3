"""Every argument of every operation is bounded before its handler runs."""

from collections.abc import Sequence
from threading import get_ident
from typing import Annotated

import pytest
import trio

from hive.api.calls import bounds
from hive.api.calls.call import Call
from hive.api.calls.operation import Operation
from hive.api.calls.schema import Range
from hive.api.registry import operations
from hive.api.service import validate
from hive.errors import ConfigError, DeltaTooLarge
from hive.node.presentation.views import View

TEXT = "a" * (bounds.STRING_LENGTH_MAX + 1)
MARKS = "a" + "\u0301" * 200 + "\u0316" * 200
COUNT = bounds.ENTRY_COUNT_MAX + 1
CYCLE = []
CYCLE.append(CYCLE)
ANY_JSON = (TEXT, [0] * COUNT, dict.fromkeys(map(str, range(COUNT))), {TEXT: 0}, CYCLE, 2**300)
ENCODED = {
    "admit_records.records[]",
    "governance_apply.charter",
    "org_leave.revocation",
    "take_bundle.bundle",
    "upgrade.charter",
}
"""The operator's files, which declare a higher limit."""


def valid(schema):
    schema = valid_option(schema)
    if "enum" in schema:
        return schema["enum"][0]
    if schema["type"] == "object":
        return {name: valid(schema["properties"][name]) for name in schema.get("required", ())}
    if schema["type"] == "array":
        return [valid(schema["items"])]
    return {"string": "a", "boolean": True}.get(schema["type"], schema.get("minimum", 1))


def valid_option(schema):
    return valid_option(schema["anyOf"][0]) if "anyOf" in schema else schema


def oversized(schema, path):
    """Values of this type that are valid except for one part, each with the path of that part."""
    for option in schema.get("anyOf", ()):
        yield from oversized(option, path)
    match schema.get("type"):
        case "string":
            yield from ((path, TEXT), (f"{path} (marks)", MARKS))
        case "integer":
            yield from ((path, 2**64), (path, -(2**64)))
        case "number":
            yield from ((path, 1e300), (path, -1e300))
        case "array":
            yield path, valid(schema) * COUNT
            yield from ((at, [x]) for at, x in oversized(schema["items"], f"{path}[]"))
        case "object" if "properties" in schema:
            for name, field in schema["properties"].items():
                for at, value in oversized(field, f"{path}.{name}"):
                    yield at, valid(schema) | {name: value}
        case "object":
            yield from ((path, {"a": each}) for each in ANY_JSON)


def unbounded(operation):
    operation.validate(valid(operation.request_schema))
    for path, arguments in oversized(operation.request_schema, operation.name):
        try:
            operation.validate(arguments)
        except (ConfigError, DeltaTooLarge) as error:
            message = str(error)
        else:
            yield path
            continue
        assert len(message) < 400, path


def test_every_argument_has_a_limit():
    assert {path for each in operations().values() for path in unbounded(each)} == ENCODED


def test_the_check_finds_a_planted_unbounded_argument():
    async def handler(
        call: Call, wait_s: float, names: Sequence[Annotated[str, Range(0, 10**12)]], note: str
    ) -> View: ...

    assert set(unbounded(Operation("planted", handler))) == {"planted.wait_s", "planted.names[]"}


@pytest.mark.parametrize("text", ["\u0e01" + "\u0e49" * 9_000, "a\u0301\u0316" * 9_000, "…" * 999])
def test_text_that_normalises_in_linear_time_is_accepted(text):
    bounds.require_bounded(text, {"type": "string"})
    with pytest.raises(ConfigError, match="combining marks"):
        operations()["recall"].validate({"text": text + MARKS})


def test_only_a_large_request_is_validated_off_the_event_loop(monkeypatch):
    on_loop, loop = [], get_ident()
    monkeypatch.setattr(Operation, "validate", lambda *_: on_loop.append(get_ident() == loop))
    for count in (10, 10_000):
        trio.run(validate, operations()["list"], {"where": {"a": {"$in": [0] * count}}})
    assert on_loop == [True, False]
