"""Derives one tool from each agent operation, with the argument names of ai-memory."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from difflib import get_close_matches
from functools import cached_property
from typing import Any, Final

from mcp import types

from hive.api.arguments import Id
from hive.api.operation import Operation
from hive.api.registry import operations
from hive.api.schema import ECHO_MAX, Invalid, Schema, compile_type
from hive.errors import ConfigError
from hive.server.mcp.results import ResultShape

PROFILES: Final = ("core", "full")
CORE: Final = (
    "remember",
    "recall",
    "search",
    "list",
    "get",
    "update",
    "forget",
    "forget_matching",
    "capabilities",
    "taxonomy",
    "link",
    "kg_query",
)
"""The operations of the default profile. Every listed tool takes space in the model's context."""

_COMMON_NAMES: Final = {"prefix": "namespace", "count": "limit"}
_NAMES: Final = {
    "remember": {"text": "content"},
    "update": {"text": "content"},
    "recall": {"text": "context"},
    "search": {"text": "query"},
    "aggregate": {"text": "query"},
    "forget": {"ids": "id"},
    "forget_matching": {"contains": "pattern"},
}
_ALTERNATIVES: Final = {
    "agent": "the connection determines the agent",
    "as_agent": "the connection determines the agent",
    "agent_id": "the connection determines the agent; `author` filters results",
    "tier": "hive has no tiers: `ttl_s` expires a memory, and retention a namespace",
    "scope": "the namespace determines who can read a memory",
}


@dataclass(frozen=True)
class Tool:
    """An operation as MCP clients see it."""

    operation: Operation

    @property
    def name(self) -> str:
        """The declared tool name, or else the operation's name with a prefix."""
        return self.operation.tool or f"memory_{self.operation.name}"

    @cached_property
    def _outer(self) -> dict[str, str]:
        """The tool's name for each argument of the operation."""
        fields = dict(self.operation.request_schema["properties"])
        if self.operation.place == "prefix":
            del fields["namespace"]  # the tool gives `prefix` this name
        wanted = _COMMON_NAMES | _NAMES.get(self.operation.name, {})
        renamed = {old: new for old, new in wanted.items() if new not in fields}
        return {name: renamed.get(name, name) for name in fields if name != "agent"}

    @cached_property
    def input_schema(self) -> Schema:
        """The request schema under the tool's argument names."""
        schema = self.operation.request_schema
        fields = {outer: schema["properties"][inner] for inner, outer in self._outer.items()}
        if self.operation.name == "forget":
            fields["id"] = compile_type(Id).schema
        required = [self._outer[name] for name in schema["required"]]
        return schema | {"properties": fields, "required": required}

    @cached_property
    def result(self) -> ResultShape:
        """How the operation's result is presented."""
        return ResultShape(self.operation.result_schema)

    @cached_property
    def definition(self) -> types.Tool:
        """The entry in `tools/list`."""
        return types.Tool(
            name=self.name,
            description=self.operation.description,
            input_schema=self.input_schema,
            output_schema=self.result.schema,
            annotations=types.ToolAnnotations(
                read_only_hint=self.operation.read_only,
                destructive_hint=self.operation.destructive,
                idempotent_hint=self.operation.read_only,
                open_world_hint=True,  # other organisations read and write shared namespaces
            ),
        )

    def arguments(self, given: Mapping[str, Any]) -> dict[str, Any]:
        """The operation's arguments. A `ConfigError` uses the names that the client knows."""
        for name in given:
            if name not in self.input_schema["properties"]:
                raise self._unknown(name[:ECHO_MAX])
        for name in self.input_schema["required"]:
            if name not in given:
                raise ConfigError(f"{self.name}: the argument {name!r} is missing")
        found = {inner: given[outer] for inner, outer in self._outer.items() if outer in given}
        if is_delete := self.operation.name == "forget" and "ids" in found:
            found["ids"] = [found["ids"]]
        try:
            self.operation.request.check(found)
        except Invalid as invalid:
            first, *rest = invalid.path
            invalid.path = (self._outer[str(first)], *(() if is_delete else rest))
            raise ConfigError(f"{self.name}: {invalid}", hint=invalid.hint) from None
        return found

    def _unknown(self, name: str) -> ConfigError:
        known = list(self._outer.values())
        hint = f"known: {', '.join(known) or 'none'}"
        if name in _ALTERNATIVES:
            hint = f"{_ALTERNATIVES[name]}; {hint}"
        elif close := get_close_matches(self._outer.get(name, name), known, 1, 0.7):
            hint = f"did you mean {close[0]!r}? {hint}"
        return ConfigError(f"{self.name}: unknown or unsupported argument {name!r}", hint=hint)


def tools(profile: str) -> dict[str, Tool]:
    """The tools of a profile, by name."""
    table = operations()
    names = CORE if profile == "core" else (*CORE, *table)
    found = (Tool(table[name]) for name in names if table[name].agents)
    return {tool.name: tool for tool in found}
