"""Turns the paragraphs of a note into pieces that each answer a question. Pure.

A sentence that introduces a block is joined with it, and a long outline is split into its items.
Both depend on what the source has stored, so that it keeps its pieces until their text is edited.

A joined text can hide an erased paragraph, and so can the items of an outline. So erasures are
checked first, on the rows of `Pieces.unjoined`. A withheld paragraph is neither joined nor split.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Final

from hive.importers.formats.markdown import HEADING_CHARACTERS_MAX
from hive.importers.model import HEADING_SEPARATOR, Document, Edits
from hive.importers.rows.identities import text_row
from hive.importers.rows.planning import Row
from hive.importers.text import PIECE_CHARACTERS
from hive.memory.deltas.bodies import TEXT_BYTES_MAX

OUTLINE_DEPTH_MAX: Final = 8
_ITEM: Final = re.compile(r"([ \t]*)(?:[-*+]|\d{1,9}[.)])(?:[ \t]+|$)")
_CODE: Final = re.compile(r"[ \t]*(?:```|~~~|\$\$|\.\. (?:code|sourcecode|math))")
_BLOCK: Final = re.compile(rf"{_CODE.pattern}|{_ITEM.pattern}|[ \t]|[|>$]|<(?:pre|table|[ou]l)")
_FENCE: Final = re.compile(r"[ \t]*(?:[-*+] )?(?:```[^`]*$|~~~)")
_INTRODUCTION: Final = re.compile("[:\uff1a][*_]{0,3}$")

Test = Callable[[Row], bool]


class Pieces:
    """`paragraphs` are the rows of the note. `is_stored` tells the pieces that its source has."""

    def __init__(self, note: Document, paragraphs: Sequence[Row], is_stored: Test) -> None:
        self._note = note
        self._paragraphs = paragraphs
        self._is_stored = is_stored
        self.outlines = {row: items for row in self._body() if (items := self._items_of(row))}
        """The items of each paragraph that is split."""

    def _body(self) -> Iterator[Row]:
        return (self._paragraphs[at] for at in self._note.paragraphs)

    def _items_of(self, row: Row) -> list[Row]:
        """An outline that has become short stays split."""
        passage = row.passages[0]
        if "\n" not in passage or not row.item.text.endswith(passage):
            return []
        heading = row.item.text.removesuffix(passage).removesuffix("\n\n")
        parts = list(_outline(passage.split("\n"), [heading] if heading else [], 0, 0))
        if len(parts) < 2 or self._is_stored(row):
            return []
        items = [self._item(row, *part) for part in parts]
        is_split = len(passage) > PIECE_CHARACTERS or sum(map(self._is_stored, items)) > 1
        return items if is_split and all(_fits(item.item.text) for item in items) else []

    def _item(self, outline: Row, offset: int, trail: list[str], text: str) -> Row:
        line = outline.item.line + offset
        heading = f"{HEADING_SEPARATOR.join(trail)}\n\n" if trail else ""
        return self._row(outline, heading + text, f"{self._note.name}:{line}", (text,))

    def _row(self, model: Row, text: str, source: str, passages: Sequence[str]) -> Row:
        item = replace(model.item, text=text, source=source)
        return text_row(item, self._note.name)._replace(passages=tuple(passages))

    def together(self, outline: Row, items: Sequence[Row]) -> Row:
        """The outline with only these items."""
        text = "\n".join(item.passages[0] for item in items)
        return self._row(outline, _headings(outline) + text, outline.item.source, (text,))

    def drop_titles(self, outline: Row, is_withheld: Test) -> None:
        """Takes the first line of a withheld parent out of the headings of the other items."""
        items = self.outlines[outline]
        parents = (item for item, after in pairwise(items) if _is_parent(item, after))
        titles = {_title(item.passages[0]) for item in parents if is_withheld(item)}
        for at, item in enumerate(items if titles else ()):
            (text,) = item.passages
            if any(title in _headings(item) for title in titles):
                items[at] = self._row(item, _headings(outline) + text, item.item.source, (text,))

    def unjoined(self) -> list[Row]:
        """The pieces without any new join."""
        return self.rows(stays_apart=lambda row: True, stays_whole=lambda row: False)

    def rows(self, *, stays_apart: Test, stays_whole: Test) -> list[Row]:
        body = self._note.paragraphs
        parts = [
            part
            for row in self._body()
            for part in ([row] if stays_whole(row) else self.outlines.get(row, [row]))
        ]
        inner = {item for items in self.outlines.values() for item in items[1:]}
        pieces = []
        while parts:  # from the end, so that a list item keeps its own code
            block = parts.pop()
            if parts and block not in inner and (joined := self._joined(parts[-1], block)):
                pair = parts[-1], block
                is_apart = any(map(stays_apart, pair)) or all(map(self._is_stored, pair))
                if self._is_stored(joined) or not is_apart:
                    parts.pop()
                    block = joined
            pieces.append(block)
        return [*self._paragraphs[: body.start], *pieces[::-1], *self._paragraphs[body.stop :]]

    def _joined(self, lead_in: Row, block: Row) -> Row | None:
        first = lead_in.passages[0]
        second = block.passages[0]
        if _INTRODUCTION.search(first[-4:]):
            introduces = bool(_BLOCK.match(second))
        else:
            is_sentence = _ITEM.match(first) or not _BLOCK.match(first)
            introduces = bool(is_sentence and _CODE.match(second)) and "```" not in first
        if not (introduces and _is_in_same_section(lead_in, block)):
            return None
        text = f"{lead_in.item.text}\n{second}"
        source = lead_in.item.source
        return self._row(lead_in, text, source, (first, second)) if _fits(text) else None


def never(row: Row) -> bool:
    return False


def possible_rows(note: Document, paragraphs: list[Row]) -> list[Row]:
    """Its paragraphs, and the pieces that a new source would get."""
    if note.edits is not Edits.DOCUMENT:
        return paragraphs
    pieces = Pieces(note, paragraphs, never)
    joined = pieces.rows(stays_apart=never, stays_whole=never)
    return list(dict.fromkeys([*paragraphs, *pieces.unjoined(), *joined]))


def _headings(row: Row) -> str:
    return row.item.text.removesuffix(row.passages[0])


def _is_in_same_section(first: Row, second: Row) -> bool:
    """An export can hold several documents, each with its own fields and line numbers."""
    item = first.item
    has_same_fields = replace(second.item, text=item.text, source=item.source) == item
    return (
        has_same_fields and item.line <= second.item.line and _headings(first) == _headings(second)
    )


def _is_parent(item: Row, after: Row) -> bool:
    return len(_headings(after)) > len(_headings(item))


def _fits(text: str) -> bool:
    return len(text.encode()) <= TEXT_BYTES_MAX


def _outline(
    lines: list[str], trail: list[str], offset: int, depth: int
) -> Iterator[tuple[int, list[str], str]]:
    """(line offset, headings, text) of each outermost item. A long one is split in turn.

    Items are never packed together, so that an edit moves no text from one piece to another.
    """
    indents = {}
    is_code = False
    for at, line in enumerate(lines):
        if (item := _ITEM.match(line)) and not is_code and (at or not depth):
            indents[at] = len(item[1].expandtabs(4))
        is_code ^= bool(_FENCE.match(line))
    outermost = min(indents.values(), default=0)
    starts = sorted({0, *(at for at, indent in indents.items() if indent == outermost)})
    below = trail
    for start, end in pairwise([*starts, len(lines)]):
        text = "\n".join(lines[start:end]).rstrip()
        if len(text) > PIECE_CHARACTERS and start in indents and depth < OUTLINE_DEPTH_MAX:
            yield from _outline(lines[start:end], below, offset + start, depth + 1)
        elif text:
            yield offset + start, below, text
        if start not in indents:  # the parent's own lines, which say what its items are about
            below = [*trail, _title(lines[0])]


def _title(text: str) -> str:
    line = text.partition("\n")[0]
    marker = _ITEM.match(line)
    return line[marker.end() if marker else 0 :].lstrip("# ")[:HEADING_CHARACTERS_MAX]
