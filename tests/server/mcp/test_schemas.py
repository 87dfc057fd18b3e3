"""The listed schemas are short and compile in llama.cpp, and the server enforces what they omit."""

import json
import re

import pytest

from hive.server.mcp.catalogue import recorded
from hive.server.mcp.lean import lean_tools
from hive.server.mcp.schemas import shortened
from hive.server.mcp.tools import tools
from tests.server.mcp.test_arguments import Host

ID = "abcdef"
CORE_CHARACTERS_MAX = 18_500
"""About 5,700 tokens of SmolLM2. Release 0.10 needed 10,000."""


def test_no_schema_has_a_repetition_for_a_grammar():
    every_tool = [*tools("full", recorded()).values(), *lean_tools(recorded()).values()]
    text = json.dumps([tool.listing["inputSchema"] for tool in every_tool])
    assert not re.findall(r'"(?:min|max)(?:Items|Length)": \d|"pattern": "', text)


def test_the_core_profile_is_short_and_lists_every_argument():
    table = tools("core", recorded())
    listed = [(name, x.listing["description"], x.input_schema) for name, x in table.items()]
    assert len(json.dumps(listed)) <= CORE_CHARACTERS_MAX
    for tool in table.values():
        assert tool.input_schema["properties"].keys() >= set(tool.outer_names.values())


def test_the_range_that_only_a_client_checks_is_listed():
    fields = tools("core", recorded())["memory_recall"].input_schema["properties"]
    assert fields["budget_tokens"]["maximum"] == 10**9


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        (
            [{"type": "string", "maxLength": 9}, {"type": "integer", "maximum": 9}],
            {"type": ["string", "integer"], "maximum": 9},
        ),
        (
            [{"anyOf": [{"type": "string"}, {"type": "null"}]}, {"type": "null"}],
            {"type": ["string", "null"]},
        ),
        ([{"type": "string", "enum": ["a"]}, {"type": "null"}], None),
        ([{"type": "integer", "maximum": 9}, {"type": "number"}], None),
        ([{}, {"type": "null"}], None),
    ],
)
def test_a_union_is_flattened_only_if_it_then_accepts_no_less(options, expected):
    assert shortened({"anyOf": options}) == (expected or {"anyOf": options})


def test_an_argument_named_like_a_keyword_stays():
    fields = {"pattern": {"type": "string"}, "default": {"type": "boolean"}}
    assert shortened({"type": "object", "properties": fields})["properties"] == fields


@pytest.mark.parametrize(
    ("tool", "valid", "name", "value"),
    [
        ("list", {}, "must_see", [ID] * 4_097),
        ("list", {}, "must_see", ["not hex"]),
        ("list", {}, "tags", ["a"] * 33),
        ("list", {}, "source", "x" * 1_025),
        ("list", {}, "offset", 1_000_001),
        ("list", {}, "offset", -1),
        ("list", {}, "max_bytes", 2**21 + 1),
        ("get", {"id": ID}, "offset", 2**20 + 1),
        ("delete", {}, "id", "abc"),
        ("store", {"content": "x"}, "parents", [ID] * 33),
        ("store", {"content": "x"}, "scope_id", ["a"] * 8),
        ("store", {"content": "x"}, "ttl_s", 10**10 + 1),
    ],
    ids=lambda value: str(value)[:16],
)
def test_the_server_enforces_a_bound_that_the_schema_omits(served, tool, valid, name, value):
    error = Host(served, "core").error(tool, **valid, **{name: value})
    assert re.match(rf"ConfigError: (memory_{tool}: {name}|'not hex' is not|'abc' is too)", error)


def test_a_tool_that_can_erase_or_end_something_does_not_claim_to_only_add():
    every_tool = [*tools("full", recorded()).values(), *lean_tools(recorded()).values()]
    writes = [tool for tool in every_tool if not tool.operation.read_only]
    additive = [tool for tool in writes if not tool.listing["annotations"]["destructiveHint"]]
    assert "memory_link" in {tool.name for tool in additive}
    for tool in additive:
        assert not tool.operation.destructive
        assert '"expires_at_ms"' not in json.dumps(tool.operation.request_schema), tool.name
        assert not re.search("invalidate|release|end$|split|commit", tool.name)
