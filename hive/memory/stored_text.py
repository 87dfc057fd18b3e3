"""The types of text that comes from a stored body. Each value knows its delta.

The read gate, the read log and the retry cache find the stored text of an answer by these types,
wherever it is. They are a `str` and a `dict`, so handlers and JSON encoders treat them as usual.

Slicing, joining or formatting gives a plain `str`, which nothing would withhold after a forget.
Pass such a text through `stored` or `derived`, also if it becomes the message of an error. Keep it
out of hints and warnings.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final, NamedTuple, cast

from hive.memory.deltas.delta import Delta


class TextSource(NamedTuple):
    """The delta that a text comes from."""

    id: bytes
    namespace: str

    @classmethod
    def of(cls, delta: Delta) -> TextSource:
        return cls(delta.id, delta.header.namespace)


INDEX: Final = TextSource(b"", "")
"""The source of a name that an index collects from many deltas, such as a suggestion."""


class StoredText(str):
    """A field of a body, or a part of one."""

    __slots__ = ("source",)
    source: TextSource


class StoredObject(dict[str, Any]):
    """A memory's metadata, or all the fields of a body. Its keys can be stored text too."""

    __slots__ = ("source",)
    source: TextSource


Stored = StoredText | StoredObject
_SCALARS: Final = frozenset((str, int, float, bool, type(None)))


def stored[T](value: T, source: TextSource) -> T:
    """An equal value whose text knows its source. Numbers and empty strings stay as they are."""
    marked: Any
    if isinstance(value, str):
        if not value:
            return value
        marked = StoredText(value)
    elif isinstance(value, dict):
        marked = StoredObject(value)
    elif value and type(value) in (list, tuple):
        items = cast("Any", value)
        return cast("T", type(items)([stored(item, source) for item in items]))
    else:
        return value
    marked.source = source
    return marked  # type: ignore[no-any-return]


def stored_fields[T](record: T, source: TextSource) -> T:
    """A copy of a body or a `Content`, with `stored` applied to its fields."""
    fields = cast("Any", record)
    changes = {
        name: stored(value, source)
        for name in fields.__match_args__
        if (value := getattr(fields, name)) and isinstance(value, (str, tuple))
    }
    return cast("T", replace(fields, **changes))


def derived(text: str, original: str) -> str:
    """`text` with the source of the text that it was made from, if that has one."""
    return stored(text, original.source) if isinstance(original, StoredText) else text


def parts_of(answer: object) -> Iterator[Any]:
    """The stored values and the other objects of an answer, at any depth."""
    waiting = [answer]
    while waiting:
        part = waiting.pop()
        if isinstance(part, Stored):
            yield part
        elif isinstance(part, dict):
            waiting += [value for value in part.values() if type(value) not in _SCALARS]
            yield part
        elif isinstance(part, (list, tuple)):
            waiting += reversed(part)


def sources_in(answer: object) -> list[TextSource]:
    """The distinct sources of an answer's stored text."""
    sources = (part.source for part in parts_of(answer) if part and isinstance(part, Stored))
    return list(dict.fromkeys(sources))


def without_text(result: dict[str, Any]) -> dict[str, Any]:
    """The result of a write without stored text.

    The items of its lists stay, with empty texts. Any other key with stored text is left out.
    """
    return {
        name: emptied(value)
        for name, value in result.items()
        if isinstance(value, list) or not (isinstance(value, Stored) or sources_in(value))
    }


def emptied(value: object) -> object:
    """A copy in which every stored value is empty."""
    if isinstance(value, Stored):
        return "" if isinstance(value, str) else {}
    if isinstance(value, dict):
        return {name: emptied(item) for name, item in value.items()}
    return [emptied(item) for item in value] if isinstance(value, (list, tuple)) else value


def plain(value: Any) -> Any:
    """A copy of an answer with only built-in types, for a caller in this process."""
    return _plain(value, set())


def _plain(value: Any, tables: set[int]) -> Any:
    """`tables` has the ids of the lists that were found to hold only flat dictionaries.

    All memories of an author share such a list, their `chain`.
    """
    if type(value) is list:
        if id(value) in tables or _is_table(value):
            tables.add(id(value))
            return list(map(dict.copy, value))
        return [_plain(item, tables) for item in value]
    if isinstance(value, dict):
        copy = value.copy() if type(value) is dict else dict(value)
        for name, item in value.items():
            if (kind := type(item)) in _SCALARS:
                continue
            if kind is StoredText:
                copy[name] = str(item)
            elif (kind is list or kind is dict) and not item:
                copy[name] = kind()
            else:
                copy[name] = _plain(item, tables)
        return copy
    if type(value) is tuple:
        return tuple([_plain(item, tables) for item in value])
    return str(value) if isinstance(value, StoredText) else value


def _is_table(rows: list[Any]) -> bool:
    for row in rows:
        if type(row) is not dict or not _SCALARS.issuperset(map(type, row.values())):
            return False
    return True
