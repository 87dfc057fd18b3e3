"""A note's YAML front matter, as the fields of its memories.

People write it by hand, so two rules differ from YAML. A `#` directly before a word is text, as in
`PR #526`, and a repeated key has the list of its values.

As in a table's column, a key's numbers stay text if two spellings in one source would become the
same number, such as the versions `1.1` and `1.10`.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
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
_BLOCK: Final = re.compile(r"\s*---[ \t]*[\r\n]+(.*?)[\r\n](?:---|\.\.\.)\s*$", re.S | re.M)
_NUMBER: Final = re.compile(r"-?[\d.]*\d(?:[eE][-+]\d+)?")
_NULLS: Final = ("null", "Null", "NULL", "~")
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
    """Warns of front matter that it cannot read."""
    absent = FrontMatter(0, {})
    start = next((at for at, line in enumerate(lines) if line), 0) + 1
    if len(lines) <= start or lines[start - 1] != "---" or not lines[start]:
        return absent
    end = next((at for at in range(start, len(lines)) if lines[at] in ("---", "...")), 0)
    source = "\n".join(lines[start:end])
    is_legacy = document.reading.rules is Rules.LEGACY

    def unusable(cause: str, result: FrontMatter | None = None) -> FrontMatter:
        warn_of_text(document, cause)
        return result or FrontMatter(end + 1, None)

    has_key = bool(_KEY.match(lines[start]))
    if not end:
        return unusable("it has no closing `---`", absent) if has_key else absent
    if len(source) > CHARACTERS_MAX:
        cause = f"it has over {CHARACTERS_MAX:,} characters"
        return unusable(cause) if has_key and not is_legacy else absent
    masked = _masked(source)
    try:
        matter = yaml.load(source, yaml.BaseLoader) if is_legacy else yaml.load(masked, _Loader)
    except _YAML_ERRORS as error:
        mark = getattr(error, "problem_mark", None)
        place = f" in line {start + mark.line + 1}" if mark else ""
        return unusable(f"it is invalid YAML{place} ({getattr(error, 'problem', None) or error})")
    if not isinstance(matter, dict):
        return absent
    parts = (part for value in matter.values() for part in _as_list(value))
    if sum(len(part) + 1 for part in parts if isinstance(part, str)) > METADATA_BYTES_MAX:
        return unusable("its values are too large")  # aliases have multiplied it
    values = _fields(document, matter)
    properties = _properties(values["metadata"])
    values["metadata"] = _typed(document, values["metadata"])
    try:
        Document(document.path, document.name).add("text", **values)
    except LocalError as error:
        return unusable(str(error))
    for line in _comment_lines(masked) if "#" in masked and not is_legacy else ():
        document.left_out[f"{document.name}:{start + line + 1}: a comment in front matter"] += 1
    return FrontMatter(end + 1, values, properties)


def warn_of_text(document: Document, cause: str) -> None:
    document.warnings.append(
        f"the front matter of {document.name} is imported as text and sets no fields: {cause}"
    )


def _masked(source: str) -> str:
    return _HASH_IN_TEXT.sub(rf"\1{_MASKED_HASH}", source)


def may_lose_spelling(note: str) -> bool:
    """Whether its front matter has a number such as `1.10`, which would be stored as `1.1`."""
    block = _BLOCK.match(note, 0, 2 * CHARACTERS_MAX)
    texts = _NUMBER.findall(block[1]) if block else ()
    return any(str(number) != text for text in texts for number in _numbers(text))


def keys_with_synonyms(notes: Iterable[str]) -> set[str]:
    """The keys that spell one number in two ways. It parses only the notes that may have one."""
    blocks = (_BLOCK.match(text, 0, 2 * CHARACTERS_MAX) for text in notes)
    sources = {block[1]: set(_NUMBER.findall(block[1])) for block in blocks if block}
    suspects = _synonyms(("", text) for texts in sources.values() for text in texts)
    scalars: list[tuple[str, str]] = []
    for source, texts in sources.items():
        if any(("", text) in suspects for text in texts):
            with suppress(*_YAML_ERRORS):  # `read` reports it
                matter = yaml.load(_masked(source), _Loader)
                scalars += _unquoted_in(matter) if matter and _fits(matter) else ()
    return {key for key, _ in _synonyms(scalars) if key}


def _synonyms(scalars: Iterable[tuple[str, str]]) -> set[tuple[str, str]]:
    """Those whose key has the same number in another spelling."""
    spellings = defaultdict(set)
    for key, text in set(scalars):
        for number in _numbers(text):
            spellings[key, number].add((key, text))
    return {scalar for equal in spellings.values() if len(equal) > 1 for scalar in equal}


def _unquoted_in(value: Any, key: str = "") -> Iterator[tuple[str, str]]:
    if isinstance(value, _Unquoted):
        yield key, value
    elif isinstance(value, dict):
        for name, member in value.items():
            yield from _unquoted_in(member, f"{key}.{name}" if key else name)
    elif isinstance(value, list):
        for member in value:
            yield from _unquoted_in(member, key)


def _numbers(text: str) -> list[float]:
    return [] if "," in text else readings(text, ".")


def _without_nulls(document: Document, value: Any) -> Any:
    """None if nothing is left of a value."""
    if isinstance(value, _Unquoted) and value in _NULLS and not document.misreads:
        document.is_corrected = True
        return None
    if isinstance(value, str) or not value:
        return value
    if isinstance(value, list):
        return [
            x for member in value if (x := _without_nulls(document, member)) is not None
        ] or None
    members = ((key, _without_nulls(document, member)) for key, member in value.items())
    return {key: member for key, member in members if member is not None} or None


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
        is_nested = not all(isinstance(part, str) for part in _as_list(value))
        if is_nested and not _fits([*values["metadata"].values(), value]):
            document.left_out[f"front matter `{key}`, which is too large or too deep"] += 1
        elif (value := _without_nulls(document, value)) is None:
            continue
        elif is_nested:
            values["metadata"].update({key: value} if value else {})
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


def _typed(document: Document, value: Any, key: str = "") -> Any:
    if isinstance(value, dict):
        return {x: _typed(document, value[x], f"{key}.{x}" if key else x) for x in value}
    if isinstance(value, list):
        return [_typed(document, member, key) for member in value]
    if not isinstance(value, _Unquoted):
        return value
    numbers = _numbers(value)
    if numbers and key in (document.reading.columns or ()):
        document.left_out[f"numbers in `{key}`, kept as text to tell their spellings apart"] += 1
        return str(value)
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
