"""A Letta agent file (`.af`): its memory blocks, without tools, prompts and messages."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from hive.importers.model import Document
from hive.importers.values import member

_BLOCK_LISTS: Final = ("blocks", "core_memory")
"""Older files, which hold a single agent, use the second name."""


def matches(record: Mapping[str, Any]) -> bool:
    is_agent = isinstance(record.get("agents"), list) or "agent_type" in record
    return is_agent and any(isinstance(record.get(key), list) for key in _BLOCK_LISTS)


def read(document: Document, record: Mapping[str, Any], place: str) -> None:
    others = (key for key in record if key not in _BLOCK_LISTS and record[key])
    document.left_out.update(f"field `{key}`" for key in others)
    blocks = (block for key in _BLOCK_LISTS for block in member(record, key, list))
    for number, block in enumerate(blocks, 1):
        source = f"{document.name}:{number}"
        if isinstance(block, dict):
            with document.record_without_data(block) as kept:
                title = member(kept, "label", str)
                document.add(member(kept, "value", str), source=source, title=title)
        else:
            document.skip(source, "the block is not an object")
