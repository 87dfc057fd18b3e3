"""How the framework adapters store an item that is larger than one memory.

The *head* is the memory under the item's key. It has the start of the text, and its metadata gives
the key prefix and the number of the further *parts*. A head's kind is the last segment of its
namespace, and a part's kind is that segment with `.part` appended.

Clients import this module, so it uses the standard library only.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from typing import Any, Final

PARTS_FIELD: Final = "hive_parts"
PART_SUFFIX: Final = ".part"
PART_CHARACTERS: Final = 16 * 1_024
FILES: Final = "anthropic.files"
"""The memory tool's kind. It replaces a file only to edit it, and never by an unconditional put."""
_ADAPTERS: Final = ("adk.memory", FILES, "langgraph.store", "openai.session")

_PART_KEY: Final = re.compile(r"(\0(.*)\0[0-9]+/[0-9a-f]{32}/)([0-9]{1,9})", re.DOTALL)


def is_adapter_namespace(namespace: str) -> bool:
    return namespace.rpartition("/")[2] in _ADAPTERS


def parts_prefix(key: str) -> str:
    """The start of the keys of an item's parts, in all its versions."""
    return f"\0{key}\0{len(key)}/"


def item_key(namespace: str, kind: str, key: str | None) -> str | None:
    """The key of the item that a head or part belongs to; None for any other memory."""
    name = namespace.rpartition("/")[2]
    if key is None or kind.removesuffix(PART_SUFFIX) != name:
        return None
    if kind == name:
        return key
    return found[2] if (found := _PART_KEY.fullmatch(key)) else None


def item_word(key: str, text: str) -> str:
    """One word that stands for a version of an item. `text` is its whole text, or its head's.

    A subject erasure records it as a term, so that an adapter can recognise the item later.
    """
    return hashlib.sha256(f"{key}\0{text[:PART_CHARACTERS]}".encode(errors="replace")).hexdigest()


def listed_parts(metadata: Mapping[str, Any]) -> tuple[str, int]:
    """The key prefix and the count of a head's parts, which are numbered from 1."""
    match metadata.get(PARTS_FIELD):
        case [str(prefix), int(count)]:
            return prefix, count
        case _:
            return "", 0


def position_of(key: str, metadata: Mapping[str, Any]) -> tuple[str, int] | None:
    """The key prefix of one split text and a piece's number in it. The head is number 0."""
    if found := _PART_KEY.fullmatch(key):
        return found[1], int(found[3])
    prefix, count = listed_parts(metadata)
    return (prefix, 0) if count else None
