"""Markdown: one memory a paragraph, with its headings in front and its front matter as fields.

The parser only classifies lines. Text is copied from the file, so unknown syntax is kept as it is.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import groupby, pairwise
from typing import Any, Final
from unicodedata import normalize

import yaml
from markdown_it import MarkdownIt

from hive.errors import ConfigError
from hive.importers.model import HEADING_SEPARATOR, Document, located
from hive.importers.text import lines_of, pieces
from hive.importers.values import tags_of
from hive.memory.deltas.metadata import DEPTH_MAX, METADATA_BYTES_MAX

FRONT_MATTER_CHARACTERS_MAX: Final = 16_384
HEADING_CHARACTERS_MAX: Final = 300
"""A longer heading is a memory of its own, and only its start is repeated."""
_PARSER: Final = MarkdownIt("commonmark").enable("table").disable("inline")
_TIMES: Final = {
    "created_at": "created_at_ms",
    "created": "created_at_ms",
    "date": "created_at_ms",
    "valid_from": "valid_from_ms",
    "valid_until": "valid_until_ms",
}


def read(document: Document, text: str) -> None:
    lines = [line.rstrip() for line in lines_of(text)]
    end, matter = _front_matter(lines)
    values = _fields(document, matter or {})
    parts = list(_parts([""] * end + lines[end:]))
    is_text = bool(end) and (matter is None or not parts)
    if is_text:
        _add_front_matter(document, "", "\n".join(lines[1 : end - 1]).strip(), values)
    _add_parts(document, parts, values)
    if values["metadata"] and not is_text:
        heading = f"{document.path.stem}\n\n"
        _add_front_matter(document, heading, _properties(values["metadata"]), values)


def _add_front_matter(
    document: Document, heading: str, text: str, values: Mapping[str, Any]
) -> None:
    """Each line is a passage, so that editing one property does not bring back an erased one."""
    first = len(document.items)
    _add_parts(document, [(2, heading, text)], values)
    for item in document.items[first:]:
        document.passages[item] = [line for line in lines_of(text) if line.strip()]


def _properties(metadata: Mapping[str, Any], above: str = "") -> str:
    """A note's properties as text, because a search does not read metadata."""
    return "\n".join(
        _properties(value, f"{above}{key}.")
        if isinstance(value, dict)
        else f"{above}{key}: {_as_text(value)}"
        for key, value in metadata.items()
    )


def _as_text(value: Any) -> str:
    if isinstance(value, dict):
        return ", ".join(f"{key}: {_as_text(each)}" for key, each in value.items())
    return value if isinstance(value, str) else ", ".join(map(_as_text, value))


def _fits(value: Any) -> bool:
    """Whether metadata can hold it. Aliases can multiply a value, or put it inside itself."""
    room, level = METADATA_BYTES_MAX, [value]
    for _ in range(DEPTH_MAX):
        inner: list[Any] = []
        for each in level:
            if (room := room - 1 - len(each)) < 0:
                return False
            if not isinstance(each, str):
                inner += [*each, *each.values()] if isinstance(each, dict) else each
        level = inner
    return not level


def add_paragraphs(document: Document, text: str, **values: Any) -> None:
    """Adds Markdown that a record of another format contains."""
    _add_parts(document, _parts([line.rstrip() for line in lines_of(text)]), values)


def _add_parts(
    document: Document, parts: Iterable[tuple[int, str, str]], values: Mapping[str, Any]
) -> None:
    for number, heading, body in parts:
        for offset, piece in pieces(body, heading) if body else ():
            passage = normalize("NFC", piece).removeprefix(normalize("NFC", heading))
            with located(source := f"{document.name}:{number + offset}"):
                document.add(piece, source=source, passages=[passage], **values)


def _front_matter(lines: list[str]) -> tuple[int, dict[str, Any] | None]:
    """Its number of lines and its keys; None for unusable YAML, which is imported as text."""
    start = next((at for at, line in enumerate(lines) if line), 0) + 1
    if len(lines) <= start or lines[start - 1] != "---" or not lines[start]:
        return 0, {}
    end = next((at for at in range(start, len(lines)) if lines[at] in ("---", "...")), 0)
    source = "\n".join(lines[start:end])
    if len(source) > FRONT_MATTER_CHARACTERS_MAX:
        return 0, {}
    try:
        matter = yaml.load(source, yaml.BaseLoader)  # builds only strings, lists and dicts
    except (yaml.YAMLError, RecursionError, ValueError):
        return end + 1, None
    if not isinstance(matter, dict):
        return 0, {}
    lists = (value if isinstance(value, list) else [value] for value in matter.values())
    size = sum(len(part) + 1 for parts in lists for part in parts if isinstance(part, str))
    return end + 1, matter if size <= METADATA_BYTES_MAX else None  # aliases can multiply it


def _fields(document: Document, matter: dict[str, Any]) -> dict[str, Any]:
    values: dict[str, Any] = {"metadata": {}}
    for key, value in matter.items():
        name, parts = key.lower(), value if isinstance(value, list) else [value]
        if not all(isinstance(part, str) for part in parts):
            if not _fits([*values["metadata"].values(), value]):
                document.left_out[f"front matter `{key}`, which is too large or too deep"] += 1
            elif value:
                values["metadata"][key] = value
        elif name == "tags":
            values["tags"] = [tag.removeprefix("#") for tag in tags_of(value) if tag]
        elif name == "title" and isinstance(value, str):
            values["title"] = value
        elif value:
            if name in _TIMES and _TIMES[name] not in values:
                with suppress(ConfigError):  # a date such as "spring 2023" stays in the metadata
                    values[_TIMES[name]] = document.time_of(value, key)
                    continue
            values["metadata"][key] = value
    return values


def _parts(lines: list[str]) -> Iterator[tuple[int, str, str]]:
    """(line number, headings, text). A heading with nothing below it is a part of its own."""
    trail: list[tuple[int, str]] = []
    for (number, level, text), (_, following, _) in pairwise([*_blocks(lines), (0, 1, "")]):
        if level:
            start = text[:HEADING_CHARACTERS_MAX]
            trail = [*(each for each in trail if each[0] < level), (level, start)]
        titles = HEADING_SEPARATOR.join(title for _, title in trail if title)
        if not level:
            yield number, f"{titles}\n\n" if titles else "", text
        elif len(text) > HEADING_CHARACTERS_MAX:
            yield number, "", titles + text[HEADING_CHARACTERS_MAX:]
        elif text and 0 < following <= level:
            yield number, titles.removesuffix(text), text


def _blocks(lines: list[str]) -> list[tuple[int, int, str]]:
    """(line number, heading level or 0, text), in order."""
    blocks, is_text = [], [bool(line) for line in lines]
    tokens = _PARSER.parse("\n".join(lines))
    for at, token in enumerate(tokens):
        start, end = token.map or (0, 0)
        if token.type == "fence":
            is_text[start:end] = [True] * (end - start)
        elif token.level == 0 and token.type in ("heading_open", "hr"):
            is_text[start:end] = [False] * (end - start)
            if token.type == "heading_open":
                blocks.append((start + 1, int(token.tag[1]), tokens[at + 1].content))
    for has_text, group in groupby(range(len(lines)), is_text.__getitem__):
        if has_text:
            run = list(group)
            blocks.append((run[0] + 1, 0, "\n".join(lines[at] for at in run)))
    return sorted(blocks)
