"""Decides whether an entry has all of an erased version. Pure.

A *passage* is a sentence, a list item or a cell. Passages are compared whole, by their words, so
case, accents, spacing and punctuation make no difference. An entry has all of a version if

    the version is long     and each of its passages is in the entry's text, title or metadata
    the version is short    and the two are equal, with their titles and metadata; or the entry's
                            metadata has two or more values, and those are the version's passages

The version's id, its running number and its headings do not count.
Nothing depends on how rare a passage is.

The erased text is gone when an import asks. So a version leaves `clues`: sets of strings, of which
the node keeps keyed digests. An entry has all of the version if its `marks` include one whole set.
The first character of a mark says what it stands for.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Final

from hive.memory.deltas.bodies import Content
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.erasure.terms import UNSPACED, Translation
from hive.memory.erasure.unicode_version import without_newer

LONG_WORD_COUNT: Final = 6
INDEXED_WORD_COUNT: Final = 3
"""The index lists a shorter passage only if it is in a long text that is not a row."""
WRAPPED_LINE_COUNT_MAX: Final = 8
"""A sentence with more lines is found only if punctuation or a blank line precedes it."""

PASSAGE: Final = "p"
CELL: Final = "c"
"""A passage up to a comma, so that a row is also found as a line of text."""
EQUAL: Final = "="
METADATA: Final = "m"
RECORD: Final = "#"

KEY_COLUMN: Final = "import_key_column"
"""The metadata key under which an import names a row's column of running numbers."""

_ID_NAMES: Final = ("id", "key", "import_id")
_ACCENT: Final = re.compile("[\u0300-\u036f\u0591-\u05c7\u064b-\u065f\ufe00-\ufe0f]")
_STROKED: Final = dict(zip("\u00f8\u0142\u0111\u0131", "oldi", strict=True))
"""Letters that Unicode does not decompose."""
_FULL_STOPS: Final = "\u061b\u061f\u06d4\u0964\u0965\u104b\u1362\u17d4\u3002"
_COMMAS: Final = "\u060c\u3001"
_COLOUR_CODE: Final = re.compile(r"\x1b\[[0-9;]*m")
_LETTERS_OR_DIGITS: Final = r"[^\x00-/:-@\[-`{-\x7f]+"
_WORD: Final = re.compile(rf"{_LETTERS_OR_DIGITS}|-(?<![\w-]-)(?=\d){_LETTERS_OR_DIGITS}|[$%+<=>]")
"""A sign belongs to its number, and a few symbols are words: "-5" and "< 5" are not "5"."""
_HEADINGS: Final = re.compile(r"([^\n]*[^\n.!?])\n\n(?=.)")
"""An import puts these before each paragraph of a section."""
_BLOCK_START: Final = re.compile(
    r"^[ \t]*(?:(?:[-*+]|\d{1,9}[.)])[ \t]+(?:\[[ xX]\] )?|$)", re.MULTILINE
)
"""A bullet or a blank line."""
_QUOTATION: Final = re.compile(r"^[ \t]*>[> \t]*", re.MULTILINE)
_TABLE_HEAD: Final = re.compile(r"^[ \t]*\|.*\n[ \t]*\|[-:| \t]+$", re.MULTILINE)
_PASSAGE_END: Final = re.compile(r"""[.!?;:|](?:(?<=\|)|["')\]*_`]*(?=\s|\Z))""")
_CELL_END: Final = re.compile("[,;\t]")
_MARKUP: Final = re.compile(r"\]\([^()\n]{0,512}\)|</?[A-Za-z][a-z0-9]{0,9}(?: [^<>\n]{0,512})?/?>")
"""The target of a Markdown link, or an HTML tag. Its letters interrupt a sentence."""
_RECORD_SOURCE: Final = re.compile(r"(?:\.(?:[ct]sv|(?:nd)?jsonl?):|#)\d+\Z", re.IGNORECASE)
_POSITION: Final = re.compile(r"[:#]\d+\Z")


def _fold_character(character: str) -> str:
    if character.isascii():
        return character
    category = unicodedata.category(character)
    if category == "Cf" or _ACCENT.match(character):
        return ""
    if character in _FULL_STOPS:
        return ". "
    if character in _COMMAS:
        return ","
    if category == "Pd" or character == "\u2212":
        return "-"
    if re.match(UNSPACED, character) or category in ("Sc", "Sm"):
        return f" {character} "
    return _STROKED.get(character, character) if category[0] in "LMN" else " "


_FOLDED: Final = Translation(_fold_character)


def _fold(text: str) -> str:
    if "\x1b" in text:
        text = _COLOUR_CODE.sub("", text)
    if text.isascii():
        return text.lower()
    return unicodedata.normalize("NFKD", text).casefold().translate(_FOLDED)


def _words(folded: str) -> str:
    return " ".join(_WORD.findall(folded))


def _word_count(words: str) -> int:
    """Two characters of a script without spaces are a word."""
    count = words.count(" ") + 1
    return count if words.isascii() else count - len(re.findall(UNSPACED, words)) // 2


def _sentences(text: str) -> list[str]:
    """Folded, with their line breaks. A list item or a cell ends a sentence too."""
    folded = _fold(text)
    if ">" in folded:
        folded = _QUOTATION.sub("", folded)
    has_blocks = "\n" in folded or _BLOCK_START.match(folded)
    blocks = _BLOCK_START.split(folded) if has_blocks else [folded]
    return [sentence for block in blocks for sentence in _PASSAGE_END.split(block) if sentence]


def _all_words(sentences: Iterable[str]) -> frozenset[str]:
    return frozenset(filter(None, map(_words, sentences)))


def _cells(sentences: Iterable[str]) -> frozenset[str]:
    lines = (line for sentence in sentences for line in sentence.split("\n"))
    return _all_words(cell for line in lines for cell in _CELL_END.split(line))


def _runs_of_lines(sentence: str) -> Iterator[str]:
    """A line break may end a passage, as in a signature, or only wrap it."""
    lines = list(filter(None, map(_words, sentence.split("\n"))))
    yield " ".join(lines)
    for start in range(len(lines)) if len(lines) > 1 else ():
        for end in range(start, min(start + WRAPPED_LINE_COUNT_MAX, len(lines))):
            yield " ".join(lines[start : end + 1])


def _flattened(value: object) -> Iterator[str]:
    if isinstance(value, dict | list):
        for member in value.values() if isinstance(value, dict) else value:
            yield from _flattened(member)
    elif value is not None:
        yield str(value)


def _marked(kind: str, passages: Iterable[str]) -> frozenset[str]:
    return frozenset(kind + passage for passage in passages)


def _joined(kind: str, passages: Iterable[str]) -> str:
    return kind + "\n".join(sorted(passages))


def source_name(content: Content) -> str:
    """Its source without the line. Empty if that is no place in an imported file."""
    found = _POSITION.search(content.source)
    return content.source[: found.start()] if found else ""


class Passages:
    """The passages of one version or entry."""

    def __init__(
        self, content: Content, *, counts_number: bool = False, reads_newer: bool = False
    ) -> None:
        """With `counts_number`, a running number is an ordinary cell. With `reads_newer`, the
        interpreter's Unicode tables decide about the characters of `unicode_version`."""
        self.content = content
        self._reads_newer = reads_newer
        self._has_newer = False
        self._text = self._plain(content.text)
        self._title_text = self._plain(content.title)
        metadata = dict(parse_metadata(content.metadata)) if content.metadata else {}
        counter = metadata.pop(KEY_COLUMN, None)
        has_counter = isinstance(counter, str) and not counts_number
        self._id_names = (*_ID_NAMES, str(counter).lower()) if has_counter else _ID_NAMES
        self._values = {
            name: self._plain("\n\n".join(_flattened(value))) for name, value in metadata.items()
        }
        self.headings, body = self._split_headings()
        self._is_row = False
        if "|" in body:
            body = _TABLE_HEAD.sub("", body)
        self._body = self._without_names(body, metadata) if metadata else body
        self._sentences = _sentences(self._body)
        self.own = _all_words(self._sentences)
        """Those of its text, without the id and the headings."""

    def _plain(self, text: str) -> str:
        plain = text if self._reads_newer else without_newer(text)
        self._has_newer |= plain != text
        return plain

    def _split_headings(self) -> tuple[str, str]:
        """The first line of a message or of a row's text looks like a heading, but is longer."""
        content = self.content
        found = _HEADINGS.match(self._text) if content.source else None
        if not found:
            return "", self._text
        headings = _words(_fold(found[1]))
        is_record = "id" in self._values or _RECORD_SOURCE.search(content.source)
        if is_record and _word_count(headings) >= LONG_WORD_COUNT:
            return "", self._text
        return headings, self._text[found.end() :]

    def _without_names(self, body: str, metadata: Mapping[str, object]) -> str:
        """Replaces each `name: value` line that repeats the metadata by its value."""
        lines = []
        for line in body.split("\n"):
            name, _, value = line.partition(": ")
            if not (value and (name in metadata or name.partition(".")[0] in metadata)):
                lines.append(line)
                continue
            self._is_row = True
            if isinstance(metadata.get(name), int | float):  # such as 1250 for "1,250"
                self._values[name] = value
            if name.lower() not in self._id_names:
                lines.append(f"\n{value}\n")
        return "\n".join(lines)

    @cached_property
    def is_short(self) -> bool:
        return sum(map(_word_count, self.own)) < LONG_WORD_COUNT

    @cached_property
    def fields(self) -> dict[str, str]:
        """The words of each metadata value, including the id."""
        return {name.lower(): _words(_fold(value)) for name, value in self._values.items()}

    @cached_property
    def cells(self) -> dict[str, str]:
        """Its `fields` without the id, sorted by name."""
        return {
            name: self.fields[name] for name in sorted(self.fields) if name not in self._id_names
        }

    @cached_property
    def _in_metadata(self) -> list[str]:
        values = (
            value for name, value in self._values.items() if name.lower() not in self._id_names
        )
        return _sentences("\n\n".join(values)) if self._values else []

    @cached_property
    def _metadata(self) -> frozenset[str]:
        return _all_words(self._in_metadata)

    @cached_property
    def _title(self) -> frozenset[str]:
        return _all_words(_sentences(self._title_text)) if self._title_text else frozenset()

    @cached_property
    def _by_lines(self) -> frozenset[str]:
        """`own`, if every line break ends a passage."""
        if not any("\n" in sentence.strip() for sentence in self._sentences):
            return self.own
        return _all_words(line for sentence in self._sentences for line in sentence.split("\n"))

    @cached_property
    def whole_marks(self) -> list[str]:
        """What it shares with an equal entry, and with one that has the same metadata."""
        equal = _joined(EQUAL, self.own | self._title | self._metadata)
        return [equal, _joined(METADATA, self._metadata)] if len(self._metadata) > 1 else [equal]

    def _record_marks(self) -> list[str]:
        """Its file's name, its columns and its id."""
        name = source_name(self.content)
        ids = (self._values[field] for field in self._values if field.lower() in _ID_NAMES)
        id = next(ids, "")
        return ["\0".join((RECORD, name, id, "\n".join(self.cells)))] if name and id else []

    def text_clues(self) -> list[frozenset[str]]:
        if not self.own:
            return []
        if self.is_short:
            as_metadata = [_joined(METADATA, self.own)] if len(self.own) > 1 else []
            return [frozenset([mark]) for mark in (self.whole_marks[0], *as_metadata)]
        if self._is_row:
            return [_marked(CELL, _cells(self._sentences))]
        readings = dict.fromkeys((self.own, self._by_lines))
        return [_marked(PASSAGE, reading) for reading in readings]

    def clues(self) -> list[frozenset[str]]:
        """The first version of a row also leaves its id, for nodes that lack its import history."""
        records = [] if self.content.supersedes else self._record_marks()
        return [*self.text_clues(), *(frozenset([mark]) for mark in records)]

    @cached_property
    def marks(self) -> frozenset[str]:
        """All that may be in the `clues` of another version."""
        text = self._text
        sentences = [*self._sentences, *self._in_metadata, *_sentences(self._title_text)]
        if self.headings:
            sentences += _sentences(text.partition("\n")[0].replace(" > ", "|"))
        if "\n" in text and not self._is_row:  # a wrapped line can start like a list item
            sentences += _sentences(text.replace("\n", " "))
        if (plain := _MARKUP.sub(" ", text)) != text:
            sentences += _sentences(plain)
        sentences = list(dict.fromkeys(sentences))
        passages = (PASSAGE + run for sentence in sentences for run in _runs_of_lines(sentence))
        marks = _marked(CELL, _cells(sentences)).union(
            passages, self.whole_marks, self._record_marks()
        )
        if self._id_names != _ID_NAMES:  # the erased version may have had the number as a cell
            marks |= Passages(self.content, counts_number=True, reads_newer=self._reads_newer).marks
        if self._has_newer:  # an earlier release made its clues with the interpreter's tables
            marks |= Passages(self.content, reads_newer=True).marks
        return marks

    def index_terms(self) -> set[str]:
        """What the index lists it under."""
        in_text = self.own | self._by_lines
        passages = _without_brief(self._title | self._metadata)
        passages |= _without_brief(in_text) if self.is_short or self._is_row else in_text
        return set(self.whole_marks).union(_marked(PASSAGE, passages))

    def has_text_of(self, other: Passages) -> bool:
        """Whether each passage of another version is in this one, however short that is."""
        readings = (other.own, other._by_lines)
        return any(_marked(PASSAGE, reading) <= self.marks for reading in readings)


def _without_brief(passages: Iterable[str]) -> set[str]:
    return {passage for passage in passages if _word_count(passage) >= INDEXED_WORD_COUNT}


def sought_by(passages: Collection[str]) -> list[str]:
    """The `index_terms` of a memory that has these passages.

    Brief passages count only if there are no others and they make a long text, such as a checklist.
    """
    is_long = sum(map(_word_count, passages)) >= LONG_WORD_COUNT
    return sorted(_marked(PASSAGE, _without_brief(passages) or (passages if is_long else ())))
