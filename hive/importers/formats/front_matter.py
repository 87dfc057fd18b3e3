"""A note's YAML front matter, as the fields of its memories.

People write it by hand, so two rules differ from YAML. A `#` directly before a word is text, as in
`PR #526`, and a repeated key has the list of its values.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress
from itertools import pairwise
from typing import Any, Final, NamedTuple

import yaml

from hive.errors import ConfigError, LocalError
from hive.importers.formats.numbers import BOOLEANS, readings
from hive.importers.model import Document, Rules
from hive.importers.values import tags_of
from hive.memory.deltas.metadata import DEPTH_MAX, METADATA_BYTES_MAX

CHARACTERS_MAX: Final = 16_384
"""Longer front matter is imported as text."""
_TIMES: Final = {
    "created_at": "created_at_ms",
    "created": "created_at_ms",
    "date": "created_at_ms",
    "valid_from": "valid_from_ms",
    "valid_until": "valid_until_ms",
}
_KEY: Final = re.compile(r"[^:]+:(?: |$)")
_HASH_IN_TEXT: Final = re.compile(r"(?<=[^\s\"'\]}])([ \t]*)#(?=[^\s#])")
_MASKED_HASH: Final = "\U0010fffd"
"""A private-use character that hides a `#` from the YAML parser."""
_YAML_ERRORS: Final = (yaml.YAMLError, RecursionError, ValueError)


class FrontMatter(NamedTuple):
    line_count: int
    values: dict[str, Any] | None
    """The arguments of `Document.add`. None if it is unusable, and so is imported as text."""
    properties: str = ""
    """Its metadata as text, because a search does not read metadata."""


class _Unquoted(str):
    """A scalar that may be a number or a boolean."""


class _Loader(yaml.BaseLoader):  # type: ignore[misc]
    """Builds only strings, lists and dicts."""

    def construct_scalar(self, node: Any) -> str:
        text = str(node.value).replace(_MASKED_HASH, "#")
        return text if node.style else _Unquoted(text)

    def construct_mapping(self, node: Any, deep: bool = False) -> dict[Any, Any]:
        values = defaultdict(list)
        for pair in node.value:
            single = yaml.MappingNode(node.tag, [pair])
            ((key, value),) = super().construct_mapping(single, deep).items()
            values[str(key)].append(value)
        return {key: _merged(repeats) for key, repeats in values.items()}


def _merged(values: list[Any]) -> Any:
    distinct = values[:1] if all(isinstance(x, str) and x == values[0] for x in values) else values
    if len(distinct) == 1:
        return distinct[0]
    return [part for value in values for part in _as_list(value)][: METADATA_BYTES_MAX + 1]


def _as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def read(document: Document, lines: list[str]) -> FrontMatter:
    absent = FrontMatter(0, {})
    start = next((at for at, line in enumerate(lines) if line), 0) + 1
    if len(lines) <= start or lines[start - 1] != "---" or not lines[start]:
        return absent
    end = next((at for at in range(start, len(lines)) if lines[at] in ("---", "...")), 0)
    source = "\n".join(lines[start:end])
    is_legacy = document.reading.rules is Rules.LEGACY
    unusable = FrontMatter(end + 1, None)
    if len(source) > CHARACTERS_MAX:
        return unusable if _KEY.match(lines[start]) and not is_legacy else absent
    masked = _HASH_IN_TEXT.sub(rf"\1{_MASKED_HASH}", source)
    try:
        matter = yaml.load(source, yaml.BaseLoader) if is_legacy else yaml.load(masked, _Loader)
    except _YAML_ERRORS:
        return unusable
    if not isinstance(matter, dict):
        return absent
    parts = (part for value in matter.values() for part in _as_list(value))
    if sum(len(part) + 1 for part in parts if isinstance(part, str)) > METADATA_BYTES_MAX:
        return unusable  # aliases have multiplied it
    values = _fields(document, matter)
    properties = _properties(values["metadata"])
    values["metadata"] = _typed(values["metadata"])
    if not _can_be_stored(document, values):
        return unusable
    for line in _comment_lines(masked) if "#" in masked and not is_legacy else ():
        document.left_out[f"{document.name}:{start + line + 1}: a comment in front matter"] += 1
    return FrontMatter(end + 1, values, properties)


def _can_be_stored(document: Document, values: Mapping[str, Any]) -> bool:
    try:
        Document(document.path, document.name).add("text", **values)
    except LocalError:
        return False
    return True


def _comment_lines(source: str) -> list[int]:
    """A comment is all that the scanner skips, apart from white space."""
    return [
        before.end_mark.line + offset
        for before, after in pairwise(yaml.scan(source, yaml.BaseLoader))
        for offset, gap in enumerate(
            source[before.end_mark.index : after.start_mark.index].split("\n")
        )
        if "#" in gap
    ]


def _fields(document: Document, matter: dict[str, Any]) -> dict[str, Any]:
    values: dict[str, Any] = {"metadata": {}}
    may_replace = document.reading.rules is Rules.LEGACY
    for key, value in matter.items():
        name = key.lower()
        is_free = may_replace or name not in values
        if not all(isinstance(part, str) for part in _as_list(value)):
            if not _fits([*values["metadata"].values(), value]):
                document.left_out[f"front matter `{key}`, which is too large or too deep"] += 1
            elif value:
                values["metadata"][key] = value
        elif name == "tags" and is_free:
            values["tags"] = _tags(value)
        elif name == "title" and isinstance(value, str) and is_free:
            values["title"] = str(value)
        elif value:
            if name in _TIMES and _TIMES[name] not in values:
                with suppress(ConfigError):  # a date such as "spring 2023" stays in the metadata
                    values[_TIMES[name]] = document.time_of(value, key)
                    continue
            values["metadata"][key] = value
    return values


def _tags(value: Any) -> list[str]:
    """Also reads `#home #urgent`."""
    if isinstance(value, _Unquoted):
        value = value.replace(" #", ",#")
    with suppress(ConfigError):  # it looks like a JSON array, but not one of texts
        return [str(tag).removeprefix("#") for tag in tags_of(value) if tag]
    return [str(value)]


def _typed(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _typed(member) for key, member in value.items()}
    if isinstance(value, list):
        return list(map(_typed, value))
    if not isinstance(value, _Unquoted):
        return value
    numbers = [] if "," in value else readings(value, ".")
    return numbers[0] if numbers else BOOLEANS.get(value.lower(), str(value))


def _properties(metadata: Mapping[str, Any], above: str = "") -> str:
    return "\n".join(
        _properties(value, f"{above}{key}.")
        if isinstance(value, dict)
        else f"{above}{key}: {_as_text(value)}"
        for key, value in metadata.items()
    )


def _as_text(value: Any) -> str:
    if isinstance(value, dict):
        return ", ".join(f"{key}: {_as_text(member)}" for key, member in value.items())
    return value if isinstance(value, str) else ", ".join(map(_as_text, value))


def _fits(value: Any) -> bool:
    """Whether metadata can hold it. Aliases can multiply a value, or put it inside itself."""
    room = METADATA_BYTES_MAX
    level = [value]
    for _ in range(DEPTH_MAX):
        inner: list[Any] = []
        for member in level:
            if (room := room - 1 - len(member)) < 0:
                return False
            if not isinstance(member, str):
                inner += [*member, *member.values()] if isinstance(member, dict) else member
        level = inner
    return not level
