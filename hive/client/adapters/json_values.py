"""How `HiveStore` keeps a JSON object in a memory.

The value is the metadata's `value`, where the node can filter it. The node sorts the members of
objects, so `order` records their original order. A value that metadata cannot hold is *partial*:
the text is its JSON, and the metadata has only its smaller members.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, is_dataclass
from datetime import date, time
from enum import Enum
from typing import Any, Final
from uuid import UUID  # noqa: TID251 (only its type)

from hive.api.calls.results import Memory
from hive.client.adapters.collection import TEXT_BYTES_MAX, shortened
from hive.errors import ConfigError
from hive.memory.deltas.metadata import METADATA_BYTES_MAX, encode_metadata, is_json_value

_VALUE_BYTES_MAX: Final = METADATA_BYTES_MAX - 256
"""Leaves room for the fields of a put and a refresh."""
_FILTERED_BYTES_MAX: Final = METADATA_BYTES_MAX // 2


def to_json(value: Mapping[str, Any]) -> str:
    """Raises `ConfigError`."""
    try:
        return json.dumps(dict(value), allow_nan=False, ensure_ascii=False, default=as_plain)
    except (TypeError, ValueError) as error:
        raise ConfigError(f"the value is not JSON: {error}", hint="convert it first") from None


def as_plain(value: Any) -> Any:
    """Converts the types that LangGraph's SQLite store accepts beside JSON. Raises `TypeError`."""
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, UUID):
        return str(value)
    if isinstance(value, Enum):
        return value.value
    if is_dataclass(value) and not isinstance(value, type):
        return asdict(value)
    raise TypeError(f"it has a {type(value).__name__}")


def stored_form(encoded: str, searched_text: str, paths: Sequence[str]) -> dict[str, Any]:
    """The text and metadata for the result of `to_json`. `paths` gave the searched text."""
    value = json.loads(encoded)
    if _fits(value, _VALUE_BYTES_MAX):
        order = ";".join(_orders(value)).rstrip(";")
        if not order:
            return {"text": searched_text, "metadata": {"value": value}}
        if _fits(value, _VALUE_BYTES_MAX - len(order)):
            return {"text": searched_text, "metadata": {"value": value, "order": order}}
    metadata = {"value": _smaller_members(value), "is_partial": True}
    if not (searched_text.strip() and value):
        return {"text": _escaped(encoded), "metadata": metadata}
    head = _searched_head(min(value, key=lambda x: (x not in paths, len(x))), searched_text)
    return {"text": _escaped(head + encoded[1:]), "metadata": metadata, "head_length": len(head)}


def value_of(memory: Memory) -> Any:
    """The value of a memory that has its whole text."""
    metadata = memory["metadata"]
    if metadata.get("is_partial"):
        return json.loads(memory["text"], object_pairs_hook=_last_of_each_name)
    if "order" not in metadata:
        return metadata.get("value", {})
    return _in_order(metadata.get("value", {}), iter(metadata["order"].split(";")))


def _smaller_members(value: Mapping[str, Any]) -> dict[str, Any]:
    small: dict[str, Any] = {}
    for name in sorted(value, key=lambda name: len(str(value[name]))):
        if not is_json_value({"value": {name: value[name]}}):
            continue
        if not _fits(small | {name: value[name]}, _FILTERED_BYTES_MAX):
            break
        small[name] = value[name]
    return small


def _orders(value: Any) -> Iterator[str]:
    """For each object, depth first, where its members stand once sorted; empty if they stay.

    `{"b": 1, "c": 2, "a": 3}` gives `1,2,0`.
    """
    if isinstance(value, dict):
        places = {name: str(at) for at, name in enumerate(sorted(value))}
        yield "" if list(places) == list(value) else ",".join(places[name] for name in value)
    if isinstance(value, dict | list):
        for member in value.values() if isinstance(value, dict) else value:
            yield from _orders(member)


def _in_order(value: Any, orders: Iterator[str]) -> Any:
    if isinstance(value, list):
        return [_in_order(each, orders) for each in value]
    if not isinstance(value, dict):
        return value
    by_place = {str(at): name for at, name in enumerate(sorted(value))}
    # A `hive update` may have added or removed members.
    names = [by_place.pop(at) for at in next(orders, "").split(",") if at in by_place]
    return {name: _in_order(value[name], orders) for name in (*names, *by_place.values())}


def _last_of_each_name(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """The member that `_searched_head` added must not decide where the value's own one stands."""
    members: dict[str, Any] = {}
    for name, member in pairs:
        members.pop(name, None)
        members[name] = member
    return members


def _searched_head(name: str, text: str) -> str:
    """The start of a large value's JSON: a first member with the text that queries search.

    The value's own member of that name follows, and replaces it when the JSON is parsed.
    """
    start = _escaped(f'{{{json.dumps(name, ensure_ascii=False)}: "')
    words = re.sub(r'[\0-\x1f"\\]', " ", text)  # escapes would join the next word
    return f'{start}{shortened(words, max(0, TEXT_BYTES_MAX - len(start.encode()) - 2))}",'


def _escaped(encoded: str) -> str:
    """JSON with its lone surrogates as escapes, so that they survive."""
    return encoded.encode(errors="backslashreplace").decode()


def _fits(value: Mapping[str, Any], bytes_max: int) -> bool:
    metadata = {"value": value}
    return is_json_value(metadata) and len(encode_metadata(metadata)) <= bytes_max
