"""Markdown: one memory a paragraph, with its headings in front and its front matter as fields.

The parser only classifies lines. Text is copied from the file, so unknown syntax is kept as it is.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from itertools import groupby, pairwise
from typing import Any, Final
from unicodedata import normalize

from markdown_it import MarkdownIt
from markdown_it.rules_block import StateBlock
from markdown_it.token import Token

from hive.importers.formats import front_matter
from hive.importers.model import HEADING_SEPARATOR, Document, Rules, located
from hive.importers.text import lines_of, pieces

HEADING_CHARACTERS_MAX: Final = 300
"""A longer heading is a memory of its own, and only its start is repeated."""
_FORMULA_START: Final = re.compile(r".*\$\$|\\\[$")
_NOT_IN_FORMULA: Final = re.compile("#{1,6} |```|~~~")


def read(document: Document, text: str) -> None:
    lines = [line.rstrip() for line in lines_of(text)]
    end, values, properties = front_matter.read(document, lines)
    parts = list(_parts(document, [""] * end + lines[end:]))
    if values and len(parts) * len(str(values)) > document.room:  # each memory repeats them
        front_matter.warn_of_text(document, "it is too large to repeat in each memory")
        values = None
    is_text = bool(end) and (values is None or not parts)
    values = values or {}
    if is_text:
        _add_front_matter(document, "", "\n".join(lines[1 : end - 1]).strip(), values)
    first = len(document.items)
    _add_parts(document, parts, values)
    document.paragraphs = range(first, len(document.items))
    if values.get("metadata") and not is_text:
        _add_front_matter(document, f"{document.path.stem}\n\n", properties, values)


def _add_front_matter(
    document: Document, heading: str, text: str, values: Mapping[str, Any]
) -> None:
    """Each line is a passage, so that editing one property does not bring back an erased one."""
    first = len(document.items)
    _add_parts(document, [(2, heading, text)], values)
    for item in dict.fromkeys(document.items[first:]):
        lines = lines_of(document.passages[item][0])
        document.passages[item] = tuple(line for line in lines if line.strip())


def add_paragraphs(document: Document, text: str, **values: Any) -> None:
    """Adds Markdown that a record of another format contains."""
    lines = lines_of(document.without_data(text))
    _add_parts(document, _parts(document, [line.rstrip() for line in lines]), values)


def _add_parts(
    document: Document, parts: Iterable[tuple[int, str, str]], values: Mapping[str, Any]
) -> None:
    for number, heading, body in parts:
        with located(f"{document.name}:{number}"):
            for offset, piece in pieces(body, heading) if body else ():
                passage = normalize("NFC", piece).removeprefix(normalize("NFC", heading))
                source = f"{document.name}:{number + offset}"
                document.add(piece, source=source, passages=(passage,), **values)


def _parts(document: Document, lines: list[str]) -> Iterator[tuple[int, str, str]]:
    """(line number, headings, text). A heading with nothing below it is a part of its own."""
    trail: list[tuple[int, str]] = []
    blocks = _blocks(_parser(document.reading.rules is not Rules.LEGACY), lines)
    for (number, level, text), (_, following, _) in pairwise([*blocks, (0, 1, "")]):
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


@cache
def _parser(has_formulas: bool) -> MarkdownIt:
    parser = MarkdownIt("commonmark").enable("table")
    if has_formulas:
        parser.block.ruler.before("lheading", "formula", _formula, {"alt": ["paragraph"]})
    return parser


def _formula(state: StateBlock, start: int, end: int, only_checks: bool) -> bool:
    """A parser rule that treats a formula as fenced code, so that its `=` underlines no heading."""

    def line(at: int) -> str:
        return state.src[state.bMarks[at] + state.tShift[at] : state.eMarks[at]]

    first = line(start)
    if first.count("$$") > 1 or not _FORMULA_START.match(first):
        return False
    closing = "$$" if "$$" in first else "\\]"
    for at in range(start + 1, end):
        if closing in line(at):
            if not only_checks:
                state.push("fence", "code", 0).map = [start, at + 1]
                state.line = at + 1
            return True
        if _NOT_IN_FORMULA.match(line(at)) or line(at) == first or not (line(at) or first == "$$"):
            break
    return False


class _Tokens(list[Token]):
    """Keeps only what `_blocks` reads. A table has three tokens for each cell."""

    def append(self, token: Token) -> None:
        is_title = token.type == "inline" and bool(self) and self[-1].type == "heading_open"
        if is_title or token.type in ("fence", "heading_open", "hr"):
            super().append(token)


def _blocks(parser: MarkdownIt, lines: list[str]) -> list[tuple[int, int, str]]:
    """(line number, heading level or 0, text), in order."""
    blocks = []
    is_text = [bool(line) for line in lines]
    tokens = _Tokens()
    parser.block.parse("\n".join(lines).replace("\0", "\ufffd"), parser, {}, tokens)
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
