"""Changes values in TOML text, and keeps its comments and layout.

tomlkit counts the comment above a header as part of the table before it. So that such a comment
stays in place, a new table goes to the end, and a removed one loses only its values and header.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping, MutableMapping
from difflib import SequenceMatcher
from typing import Any, Final

import tomlkit
from tomlkit.container import OutOfOrderTableProxy
from tomlkit.exceptions import TOMLKitError
from tomlkit.items import Array, InlineTable, Table

_REMOVED: Final = "\0"
"""Marks the header of a removed table. Valid TOML has no such character."""
_REMOVED_HEADER: Final = re.compile(rf"^\n?.*{_REMOVED}.*\n?", re.MULTILINE)


def edited(text: str, values: Mapping[str, Any]) -> str:
    """The text changed to hold exactly these values. Raises `ValueError`."""
    try:
        document = tomlkit.parse(text)
        new_tables = _update(document, tomllib.loads(text), values)
        text = _REMOVED_HEADER.sub("", document.as_string())
        if new_tables and text:
            text = text.removesuffix("\n") + "\n\n"
        return text + tomlkit.dumps(new_tables)
    except TOMLKitError as error:
        raise ValueError(str(error)) from None


def _update(
    table: MutableMapping[str, Any], old: Mapping[str, Any], new: Mapping[str, Any]
) -> dict[str, Any]:
    """Returns the tables that are still to be added."""
    new_tables = {}
    for name, value in new.items():
        if isinstance(value, dict) and isinstance(old.get(name), dict):
            if inner := _update(table[name], old[name], value):
                new_tables[name] = inner
        elif isinstance(value, dict) and name not in old and not isinstance(table, InlineTable):
            new_tables[name] = value
        elif repr(value) != repr(old.get(name)):  # NaN differs from itself, and 1 equals True
            _assign(table, name, value)
    for name in old:
        if name not in new:
            _remove(table, name)
    return new_tables


def _assign(table: MutableMapping[str, Any], name: str, value: object) -> None:
    """An array with comments is edited item by item. A removed item takes its comment along."""
    array = table.get(name)
    if not (isinstance(array, Array) and isinstance(value, list) and "#" in array.as_string()):
        table[name] = value
        return
    matcher = SequenceMatcher(a=list(map(repr, array.unwrap())), b=list(map(repr, value)))
    for action, start, end, new_start, new_end in reversed(matcher.get_opcodes()):
        if action != "equal":
            for index, item in enumerate(value[new_start:new_end], end):
                array.insert(index, item)
            for index in reversed(range(start, end)):
                del array[index]


def _remove(parent: MutableMapping[str, Any], name: str) -> None:
    item = parent[name]
    if not isinstance(item, Table | OutOfOrderTableProxy):
        del parent[name]
        return
    # A table in several places has no public list of its parts.
    for part in [item] if isinstance(item, Table) else item._tables:
        part.trivia.comment = _REMOVED
        for key in list(part):
            _remove(part, key)
