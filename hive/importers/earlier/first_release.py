"""How release 0.1 split a file, so that its memories are recognised and not imported twice."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from hive.api.calls.content import normalised
from hive.importers.files import LINES, MARKDOWN, read_bytes
from hive.importers.model import Document, Item
from hive.importers.text import PIECE_CHARACTERS, lines_of, paragraphs

_HEADING: Final = re.compile(r"(#{1,6})\s+(.*)")
_FENCE: Final = re.compile(r"\s*(`{3,}+(?!.*`)|~{3,})")


def released_items(document: Document) -> list[Item]:
    suffix = document.path.suffix.lower()
    if suffix in LINES or not document.path.is_file():  # a pipe cannot be read twice
        return [Item(each.text, each.source, each.tags) for each in document.items]
    text = read_bytes(document.path).decode("utf-8-sig", "replace")
    parts = _markdown(text) if suffix in MARKDOWN else paragraphs(text)
    return [Item(normalised(part), f"{document.name}:{number}") for number, part in parts]


def _markdown(text: str) -> Iterator[tuple[int, str]]:
    """Also yields headings that 0.1 did not store; they match no memory."""
    trail: list[tuple[int, str]] = []
    lines: list[str] = []
    fence, titles, start = "", "", 0
    for number, line in enumerate(lines_of(text), 1):
        found, heading = _FENCE.match(line), _HEADING.match(line)
        if fence or (line.strip() and not heading):
            if found and found[1].startswith(fence):
                fence = "" if fence else found[1]
            if not lines:
                start, lines = number, [titles, ""] if titles else []
            lines.append(line.rstrip())
            continue
        if lines:
            yield start, "\n".join(lines)
            lines = []
        if heading:
            trail = [each for each in trail if each[0] < len(heading[1])]
            trail.append((len(heading[1]), heading[2].rstrip().rstrip("#").rstrip()))
            titles = " > ".join(title for _, title in trail if title)
            titles = titles[:PIECE_CHARACTERS]  # every paragraph repeats it
            yield number, titles
    if lines:
        yield start, "\n".join(lines)
