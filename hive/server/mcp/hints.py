"""Rewrites hints for a model, which has tools but no shell."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Final

FOR_THE_USER: Final = "tell the user: "
"""Starts a hint that only a person can follow. It keeps its commands."""

_PHRASES: Final = {
    "split it with `hive import`": "split it into several memories",
    "docs/reference/api.md lists the arguments of each operation": "see the tool's input schema",
    "a `remember` with --once": "memory_store with `once`",
    " (`wait_durable`)": "",
    "`hive claim NAME --end`": "memory_claim_end",
    "`hive claim --list`": "memory_claim_list",
    "`hive log` for ids": "memory_list for ids",
    "give all 64 digits and reach `federation`": "give the long id that a recall with reach "
    "`federation` shows",
    "`hive agent issue`": "memory_capabilities",
    "capability: memory_capabilities": "capability",
}
_TOOLS: Final = {
    "budget": "memory_aggregate_budget",
    "forget": "memory_delete",
    "kg query": "memory_kg_query",
    "namespaces": "memory_get_taxonomy",
    "policy approve": "memory_pending_approve",
    "policy pending": "memory_pending_list",
    "remember": "memory_store",
    "wait": "memory_wait_durable",
}
"""Commands whose tool is not named after them."""
_COMMAND: Final = re.compile(r"`hive ((?:kg |policy )?[a-z-]+)[^`]*`")
_FLAG: Final = re.compile(r"`?(?<![\w-])--([a-z][a-z-]*)`?")
_TOOL: Final = re.compile(r"\bmemory_[a-z_]+")
_CLAUSE_END: Final = re.compile(r"(?<=[.;:]) ")


def for_model(hint: str, tools: Collection[str], names: Mapping[str, str]) -> str:
    """The hint with tools for commands, and the tool's argument `names` for the operation's.

    A clause is dropped if it needs a command that none of the `tools` replaces.
    """
    hint = without_codes(hint)
    if hint.startswith(FOR_THE_USER):
        return hint
    for old, new in _PHRASES.items():
        hint = hint.replace(old, new)
    hint = _COMMAND.sub(lambda match: _tool_of(match[1]), hint)
    hint = _FLAG.sub(lambda match: f"`{match[1].replace('-', '_')}`", hint)
    hint = re.sub(r"`(\w+)`", lambda match: f"`{names.get(match[1], match[1])}`", hint)
    clauses = _CLAUSE_END.split(hint)
    kept = [each for each in clauses if all(name in tools for name in _TOOL.findall(each))]
    if len(kept) == len(clauses):
        return hint
    return " ".join(kept).rstrip(".;:") or "ask the user or the node's operator"


def without_codes(message: str) -> str:
    """The message with the cause of a refusal in place of its code."""
    from hive.protocol import refusals  # `hive mcp` starts without the node's code

    return refusals.without_codes(message)


def _tool_of(command: str) -> str:
    return _TOOLS.get(command, "memory_" + re.sub("[ -]", "_", command))
