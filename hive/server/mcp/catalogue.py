"""The declarations of the agent operations, also without importing their handlers.

The handlers import the whole node, which would double the start-up time of `hive mcp`. It reads
catalogue.jsonl instead, which `python docs/generate.py` writes and a test keeps current.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias

from hive.api.calls.schema import Schema

if TYPE_CHECKING:
    from hive.api.calls.operation import Operation

FILE: Final = Path(__file__).with_suffix(".jsonl")


class Recorded(NamedTuple):
    """The attributes of an `Operation` that tools need."""

    name: str
    tool: str
    description: str
    read_only: bool
    destructive: bool
    request_schema: Schema
    result_schema: Schema


Declaration: TypeAlias = "Operation | Recorded"


def declarations() -> Mapping[str, Declaration]:
    """The agent operations of the registry."""
    from hive.api.registry import operations

    return {name: each for name, each in operations().items() if each.agents and each.is_tool}


def recorded() -> Mapping[str, Declaration]:
    """The agent operations of the file."""
    found = (Recorded(*json.loads(line)) for line in FILE.read_bytes().splitlines())
    return {each.name: each for each in found}
