"""The one rule for what counts as a copy of an erased memory. Pure.

An erasure is a set of *passages*, kept as keyed digests. A forget names the memories in which
`PassageFinder` finds one, and an import withholds such entries. Both compare only letters and
digits, so case, accents, spacing and punctuation make no difference.

    a phrase    a sentence, line or field. It is found wherever its words occur in a row, in the
                text, title or metadata. It counts if it is long, or shorter but rare. So does an
                email address, a long number or a token, also within a sentence
    a row       the cells of a version or of a list item, such as "Ida, Linz, Active". It is found
                if an entry has most of them, weighted by their length and rarity. One word is
                never enough. A table's row is a phrase too, so that any separator will do

A passage is *rare* if few other memories had it at the time of the forget, which `Census` counts.
A title, heading or metadata value is often repeated in a whole file, so it must be rarer still.
A sentence with a full name, or that is all of a memory, may be more common: those are its copies.
A small namespace cannot show that "I don't know" is common, so `everyday_words` does.

The text is gone when the digests are used. So a phrase's digest comes with its length and with a
short digest of its first letters, which tell the finder where to try it.
"""

from __future__ import annotations

import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence, Set
from enum import Enum, auto
from functools import cached_property
from hashlib import blake2b
from itertools import accumulate, pairwise
from typing import Final, NamedTuple, TypeVar
from zlib import crc32

from hive.memory.deltas.bodies import Content
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.erasure.everyday_words import EVERYDAY_WORDS

KEY_BYTES: Final = 32
LONG_WORD_COUNT: Final = 6
SENTENCE_WORD_COUNT: Final = 3
FIELD_WORD_COUNT: Final = 4
"""A cell of three words is often a name that others share, such as "New York City"."""
RARE_COUNT_MAX: Final = 2
BOILERPLATE_COUNT_MIN: Final = 10
"""A sentence that this many other entries of its file have identifies nobody, however long."""
IDENTIFIER_DIGIT_COUNT: Final = 9
LONE_CELL_BYTES_MIN: Final = 7
CELL_WEIGHT_MAX: Final = 20
CELL_COUNT_MAX: Final = 64
WRAPPED_LENGTH_MIN: Final = 40
"""A shorter line does not continue in the next one, unless that is indented."""
_START_BYTES: Final = 6
_START_MASK: Final = 0xFFFF
_FILTERED_COUNT_MAX: Final = 512
"""With more phrases than this, a search for each of them is slower than the finder."""
_COMMON_COUNT: Final = 33
"""A cell that this many memories have gets the lowest weight, whatever its length."""

_UNSPACED: Final = re.compile("[\u0e00-\u0e7f\u3040-\u9fff]")
"""Thai, Japanese and Chinese have no spaces, so a word can start at each character."""
_COLOUR_CODE: Final = re.compile(r"\x1b\[[0-9;]*m")
_STROKED: Final = dict(zip("\u00f8\u0142\u0111\u0131", "oldi", strict=True))
"""Letters that Unicode does not decompose."""
_SEPARATORS: Final = b"\n\r\t,;|"
_IN_WORDS: Final = bytes(byte for byte in range(256) if byte > 127 or chr(byte).isalnum())
_BETWEEN_WORDS: Final = bytes(byte for byte in range(256) if byte not in _IN_WORDS)
_WITHIN_CELLS: Final = _BETWEEN_WORDS.translate(None, _SEPARATORS)
_TO_SPACES: Final = bytes.maketrans(_BETWEEN_WORDS, b" " * len(_BETWEEN_WORDS))
_TO_NEWLINES: Final = bytes.maketrans(_SEPARATORS, b"\n" * len(_SEPARATORS))
_CELL_ENDS: Final = (b": ", b". ", b"! ", b"? ", b" - ", b" > ")

_HEADINGS: Final = re.compile(r"([^\n]*[^\n.!?])\n\n(?=.)")
"""An import puts these before each paragraph of a section."""
_ITEM_START: Final = re.compile(r"[ \t]*(?:(?:[-*+]|\d{1,9}[.)])[ \t]+(?:\[[ xX]\] )?|\|)")
_TABLE_HEAD: Final = re.compile(r"^[ \t]*\|.*\n[ \t]*\|[-:| \t]+$", re.M)
_SENTENCE_END: Final = re.compile(
    r"((?<=[.!?;])[\"')\]*_\u201d]*\s+|[|\u061f\u06d4\u0964\u3002\uff01\uff1f])"
)
_ABBREVIATION: Final = re.compile(r"\b(?:[^\W\d]|[A-Z][a-z])\.\Z")
"""An initial, or a title such as "Dr."."""
_TOKEN: Final = re.compile(r"\b(?=\w{0,64}\d)[0-9A-Za-z]{16,}")
_IDENTIFIER_IN_TEXT: Final = re.compile(
    r"(?<![\w.+/-])(?:[\w.+-]{1,64}@[\w-]{1,64}(?:\.[\w-]{1,64})++(?!:\w)"
    r"|\+\d(?:[ /-]?\d){8,14}\b|(?=(?:[A-Za-z]{0,64}\d){9})[0-9A-Za-z]++(?![.,]\d))"
)
"""An email address, a phone number with its country, or a word with nine digits."""
_APOSTROPHE: Final = re.compile("['\u2019]")
_RECORD_SOURCE: Final = re.compile(r"(?:\.(?:[ct]sv|(?:nd)?jsonl?):|#)\d+\Z", re.I)
"""A row or a message. Unlike a note, its file has no headings or front matter to repeat."""
_MARKUP: Final = re.compile(r"\]\([^()\n]{0,512}\)|</?[A-Za-z][a-z0-9]{0,9}(?: [^<>\n]{0,512})?/?>")
"""The target of a Markdown link, or an HTML tag. Its letters interrupt a sentence."""
_POSITION: Final = re.compile(r"[:#]\d+\Z")

K = TypeVar("K")
V = TypeVar("V")


class Phrase(NamedTuple):
    start: str
    length: int
    digest: str


class Cell(NamedTuple):
    digest: str
    weight: int
    is_in_text: bool
    """False for metadata, a title or a heading."""
    may_match_alone: bool


Row = tuple[Cell, ...]


class Passages(NamedTuple):
    """Those of one erased version."""

    phrases: tuple[Phrase, ...]
    rows: tuple[Row, ...]


class _Memo(dict[K, V]):
    """A cache without the cost of a call for each hit."""

    def __init__(self, compute: Callable[[K], V]) -> None:
        self._compute = compute

    def __missing__(self, key: K) -> V:
        value = self[key] = self._compute(key)
        return value


def _fold_character(character: str) -> str:
    if character.isascii():
        return character
    category = unicodedata.category(character)
    if category in ("Mn", "Cf"):  # accents and invisible characters
        return ""
    if category[0] not in "LMN":
        return "," if character in "\u3001\u3002\u2028" else "-" if category == "Pd" else " "
    return f" {character} " if _UNSPACED.match(character) else _STROKED.get(character, character)


_FOLDED: Final = _Memo[int, str](lambda code: _fold_character(chr(code)))


def _fold(text: str) -> bytes:
    if "\x1b" in text:
        text = _COLOUR_CODE.sub("", text)
    if text.isascii():
        return text.encode().lower()
    decomposed = unicodedata.normalize("NFKD", text).casefold()
    return decomposed.translate(_FOLDED).encode()


def _words(folded: bytes) -> list[bytes]:
    return folded.translate(_TO_SPACES).split()


def _letters(text: str) -> bytes:
    return _fold(text).translate(None, _BETWEEN_WORDS)


def _separated(folded: bytes) -> bytes:
    for end in _CELL_ENDS:
        folded = folded.replace(end, b"\n")
    return folded


def _cells(folded: bytes) -> list[bytes]:
    return _separated(folded).translate(_TO_NEWLINES, _WITHIN_CELLS).split()


def _digest(key: bytes, value: bytes, size: int = 8) -> str:
    return blake2b(value, key=key, digest_size=size).hexdigest()


def _start_digest(key: bytes, checksum: int) -> str:
    return _digest(key, checksum.to_bytes(2), 3)


def _values(metadata: Mapping[str, object] | list[object]) -> list[str]:
    found: list[str] = []
    for value in metadata if isinstance(metadata, list) else metadata.values():
        if isinstance(value, str):
            found.append(value)
        elif isinstance(value, dict | list):
            found += _values(value)
        elif value is not None:
            found.append(str(value))
    return found


def _split_headings(content: Content) -> tuple[list[str], str]:
    found = _HEADINGS.match(content.text) if content.source else None
    if found and _RECORD_SOURCE.search(content.source) and _word_count(found[1]) >= LONG_WORD_COUNT:
        found = None  # a message's first line, not the name of an observation's entity
    return (found[1].split(" > "), content.text[found.end() :]) if found else ([], content.text)


def whole_text(content: Content) -> str:
    """The text, title and metadata values."""
    return joined_text(content.text, content.title, content.metadata)


def joined_text(text: str, title: str, metadata: str) -> str:
    """A text with markup follows once more without it, because a passage can be in either form."""
    if title or metadata:
        text = "\n".join((text, title, *_values(parse_metadata(metadata))))
    return "\n".join((text, *_without_markup([text]))) if "](" in text or "<" in text else text


def _without_markup(texts: Iterable[str]) -> list[str]:
    """Only those that have some."""
    return [plain for text in texts if (plain := _MARKUP.sub(" ", text)) != text]


def is_prose(content: Content) -> bool:
    """False if its text has `name: value` lines that repeat its metadata, as a table's row does."""
    return not _split_fields(content.text, parse_metadata(content.metadata))[0]


def _context(content: Content) -> str:
    values = _values(parse_metadata(content.metadata))
    return "\n".join((*_split_headings(content)[0], content.title, *values))


class PassageFinder:
    """Finds the passages that were erased under one key."""

    def __init__(self, key: bytes, erased: Iterable[Passages]) -> None:
        self._key = key
        self._phrases: set[str] = set()
        self._rows_by_cell: dict[str, list[Row]] = defaultdict(list)
        lengths: dict[str, set[int]] = {}
        rows: dict[Row, None] = {}
        for passages in erased:
            rows.update(dict.fromkeys(passages.rows))
            for phrase in passages.phrases:
                self._phrases.add(phrase.digest)
                lengths.setdefault(phrase.start, set()).add(phrase.length)
        for row in rows:
            for cell in _heaviest_half(row):
                self._rows_by_cell[cell.digest].append(row)
        self._lengths = _Memo[int, list[int]](
            lambda checksum: sorted(lengths.get(_start_digest(key, checksum), ()))
        )
        self._hash = blake2b(key=key, digest_size=8)

    def find(self, content: Content) -> set[str | Row]:
        """The erased passages that an entry has."""
        return self.matches(self.digests_in(whole_text(content)))

    def digests_in(self, text: str) -> set[str]:
        """Of all its cells, and of each run of words that may be an erased phrase."""
        folded = _fold(text)
        runs = self._runs(_words(folded)) if self._phrases else []
        if self._rows_by_cell:
            runs += _cells(folded)
        digests = set()
        for run in runs:
            state = self._hash.copy()
            state.update(run)
            digests.add(state.hexdigest())
        return digests

    def _runs(self, words: list[bytes]) -> list[bytes]:
        letters = b"".join(words)
        bounds = list(accumulate(map(len, words), initial=0))
        lengths = self._lengths
        spans = [
            (start, start + length)
            for start in bounds
            for length in lengths[crc32(letters[start : start + _START_BYTES]) & _START_MASK]
        ]
        ends = set(bounds) if spans else ()
        return [letters[start:end] for start, end in spans if end in ends]

    def matches(self, digests: Set[str]) -> set[str | Row]:
        """`digests` come from `digests_in`."""
        found: set[str | Row] = set(self._phrases.intersection(digests))
        for digest in sorted(self._rows_by_cell.keys() & digests):
            found.update(row for row in self._rows_by_cell[digest] if _has_most(row, digests))
        return found


def _heaviest_half(row: Row) -> Iterator[Cell]:
    """An entry that has most of a row has one of these. So common cells cost no comparisons."""
    total = remaining = sum(cell.weight for cell in row)
    for cell in sorted(row, key=lambda cell: -cell.weight):
        if 2 * remaining <= total:
            return
        remaining -= cell.weight
        yield cell


def _has_most(row: Row, digests: Set[str]) -> bool:
    """Most of its text is needed too, because the other entries of a file share its context."""
    shared = [cell for cell in row if cell.digest in digests]
    signed = [(cell, cell.weight if cell.digest in digests else -cell.weight) for cell in row]
    return (
        (len(shared) > 1 or shared[0].may_match_alone)
        and sum(weight for _, weight in signed) > 0
        and sum(weight for cell, weight in signed if cell.is_in_text) > 0
    )


class _Part(Enum):
    TEXT = auto()
    CELL = auto()
    """Of a row whose text repeats its cells."""
    METADATA = auto()
    LABEL = auto()
    """A title or heading."""


class _Candidate(NamedTuple):
    phrase: Phrase
    part: _Part
    is_long: bool
    is_identifier: bool
    is_impersonal: bool
    is_specific: bool
    """It has a full name, or is all that its memory has."""


class _Candidates(NamedTuple):
    """Of one version. The cells are weighted only by their length."""

    phrases: list[_Candidate]
    rows: list[Row]
    title: Row


class Census:
    """Decides which parts of the erased versions are passages. `count` each memory first."""

    def __init__(self, key: bytes, erased: Collection[Content]) -> None:
        self._key = key
        self._phrase_letters: dict[bytes, None] = {}
        self._cell_digests: dict[bytes, str] = {}
        self._files = {_POSITION.sub("", content.source) for content in erased}
        self._candidates = [self._candidates_of(content) for content in erased]
        everything = [
            Passages(tuple(candidate.phrase for candidate in phrases), (*rows, title))
            for phrases, rows, title in self._candidates
        ]
        self._finder = PassageFinder(key, everything)
        self._phrases = {phrase.digest for phrases, _ in everything for phrase in phrases}
        self._wanted = self._phrases.union(self._cell_digests.values())
        self._in_context = {cell.digest for _, _, title in self._candidates for cell in title}
        self._in_context.update(
            candidate.phrase.digest
            for phrases, _, _ in self._candidates
            for candidate in phrases
            if candidate.part in (_Part.METADATA, _Part.LABEL)
        )
        self._all: Counter[str] = Counter()
        self._erased_cells = Counter(
            digest
            for phrases, _, _ in self._candidates
            for digest in dict.fromkeys(x.phrase.digest for x in phrases if x.part is _Part.CELL)
        )
        self._remaining_in_files: Counter[str] = Counter()
        self._remaining: Counter[str] = Counter()
        self._remaining_in_context: Counter[str] = Counter()

    def digests_in(self, text: str) -> frozenset[str]:
        """What a `whole_text` shares with the erased versions, for `count` and for `matches`."""
        return frozenset(self._finder.digests_in(text) & self._wanted)

    def sharing(self, texts: Sequence[str]) -> Iterator[tuple[int, frozenset[str]]]:
        """The index and `digests_in` of each text that shares something.

        The erased letters are still known here, so most pages of texts are ruled out at once.
        """
        folded = list(map(_fold, texts))
        page = b"\n".join(folded)
        has_cell = not self._cell_digests.keys().isdisjoint(_cells(page))
        is_filtered = len(self._phrase_letters) <= _FILTERED_COUNT_MAX
        letters = page.translate(None, _BETWEEN_WORDS)
        phrases = list(filter(letters.__contains__, self._phrase_letters)) if is_filtered else []
        if is_filtered and not (has_cell or phrases):
            return
        for index, text in enumerate(folded):
            letters = text.translate(None, _BETWEEN_WORDS) if phrases else b""
            if not is_filtered or any(map(letters.__contains__, phrases)):
                digests = self.digests_in(texts[index])
            elif has_cell:
                digests = frozenset(filter(None, map(self._cell_digests.get, _cells(text))))
            else:
                continue
            if digests:
                yield index, digests

    def is_settled(self, digest: str) -> bool:
        """Whether a value is already so common that no further `count` of it changes `passages`."""
        return (
            self._all[digest] >= _COMMON_COUNT
            and self._remaining[digest] >= BOILERPLATE_COUNT_MIN
            and (
                digest not in self._phrases
                or self._remaining_in_files[digest] >= BOILERPLATE_COUNT_MIN
            )
            and (digest not in self._in_context or self._remaining_in_context[digest] >= 2)
        )

    def count(self, content: Content, digests: frozenset[str], *, remains: bool) -> None:
        """Counts a last version. One that is erased or ended still shows that a value is common."""
        self._all.update(digests)
        if remains:
            self._remaining.update(digests)
            if content.source and _POSITION.sub("", content.source) in self._files:
                self._remaining_in_files.update(digests)
            if not self._in_context.isdisjoint(digests):
                self._remaining_in_context.update(self.digests_in(_context(content)) & digests)

    def passages(self) -> list[Passages]:
        """For each erased version, in their order."""
        found = []
        for candidates, rows, title in self._candidates:
            is_unique = not any(self._remaining_in_context[cell.digest] for cell in title)
            weighted = (tuple(map(self._weighted, row)) for row in [*rows, *[title] * is_unique])
            phrases = (candidate.phrase for candidate in candidates if self._counts(candidate))
            kept = filter(_can_match, weighted)
            found.append(Passages(tuple(dict.fromkeys(phrases)), tuple(dict.fromkeys(kept))))
        return found

    def _counts(self, candidate: _Candidate) -> bool:
        digest = candidate.phrase.digest
        match candidate.part:
            case _Part.TEXT | _Part.CELL if candidate.is_identifier:
                return self._remaining[digest] < BOILERPLATE_COUNT_MIN
            case _Part.TEXT if candidate.is_specific and not candidate.is_long:
                return self._remaining[digest] < BOILERPLATE_COUNT_MIN
            case _Part.CELL | _Part.METADATA if self._is_category(candidate):
                return False
            case _Part.TEXT | _Part.CELL:
                is_rare = self._remaining[digest] <= RARE_COUNT_MAX
                return is_rare or (candidate.is_long and not self._is_boilerplate(candidate))
            case _Part.METADATA if candidate.is_long:  # unless it is a note's front matter
                return min(self._remaining_in_files[digest], self._remaining_in_context[digest]) < 2
            case _Part.METADATA:
                return self._all[digest] <= RARE_COUNT_MAX
            case _Part.LABEL:
                return not self._remaining_in_context[digest]

    def _is_category(self, cell: _Candidate) -> bool:
        """Whether many erased rows share a cell, as when their whole table is erased.

        A cell that most of them have may be the reason for the forget, so it needs to be short
        and very common, such as everybody's country.
        """
        digest = cell.phrase.digest
        erased_count = self._erased_cells[digest]
        if 2 * erased_count <= len(self._candidates):
            row_count = min(erased_count, self._all[digest])  # the versions of a row count once
            return row_count > RARE_COUNT_MAX + 1
        return not cell.is_long and self._all[digest] > BOILERPLATE_COUNT_MIN

    def _is_boilerplate(self, candidate: _Candidate) -> bool:
        """Many files can also repeat a fact, such as an item that daily notes carry over. So there
        it must name nobody, and the forget must erase something else too."""
        digest = candidate.phrase.digest
        if self._remaining_in_files[digest] >= BOILERPLATE_COUNT_MIN:
            return True
        is_common = self._remaining[digest] >= BOILERPLATE_COUNT_MIN
        return is_common and candidate.is_impersonal and self._has_rare_phrase

    @cached_property
    def _has_rare_phrase(self) -> bool:
        return any(
            self._remaining[candidate.phrase.digest] <= RARE_COUNT_MAX
            for phrases, _, _ in self._candidates
            for candidate in phrases
            if candidate.part is _Part.TEXT
        )

    def _weighted(self, cell: Cell) -> Cell:
        """One other holder, which may be a copy, halves the weight. Two leave a fifth."""
        other_count = max(0, self._all[cell.digest] - 1)
        return cell._replace(
            weight=max(1, 100 * cell.weight // (1 + other_count**2)),
            may_match_alone=cell.may_match_alone and self._remaining[cell.digest] <= RARE_COUNT_MAX,
        )

    def _candidates_of(self, content: Content) -> _Candidates:
        headings, text = _split_headings(content)
        metadata = parse_metadata(content.metadata)
        values = _values(metadata)
        fields, prose = _split_fields(_TABLE_HEAD.sub("", text), metadata)
        unwrapped = _unwrapped(prose)
        lines = [line for line, _ in unwrapped]
        # Wrapping is a guess, so long phrases also come from each line alone, and from all joined.
        wrapped = [*map(_without_bullet, prose), " ".join(lines)] if len(prose) > 1 else []
        identifiers = _IDENTIFIER_IN_TEXT.findall(text)
        in_order = b" ".join(_words(_fold(" ".join(fields)))).decode() if len(fields) > 1 else ""
        in_text = list(self._phrases_in(_Part.TEXT, lines, SENTENCE_WORD_COUNT))
        if in_text and in_text[0].phrase.length == len(_letters(whole_text(content))):
            in_text[0] = in_text[0]._replace(is_specific=True)
        in_metadata = list(self._phrases_in(_Part.METADATA, values, FIELD_WORD_COUNT))
        if _RECORD_SOURCE.search(content.source):
            in_metadata += [x._replace(part=_Part.CELL) for x in in_metadata if x.is_long]
        phrases = [
            *in_text,
            *self._phrases_in(_Part.TEXT, [*wrapped, *_without_markup(lines)], LONG_WORD_COUNT),
            *self._phrases_in(_Part.CELL, fields, FIELD_WORD_COUNT),
            *self._phrases_in(_Part.CELL, [in_order], SENTENCE_WORD_COUNT),
            *in_metadata,
            *self._phrases_in(_Part.LABEL, [content.title], FIELD_WORD_COUNT),
            *self._phrases_in(_Part.LABEL, headings, FIELD_WORD_COUNT),
            *self._phrases_in(_Part.TEXT, identifiers, LONG_WORD_COUNT),
        ]
        is_one_line = not fields and [is_item for _, is_item in unwrapped] == [False]
        context = [*headings[-1:], content.title, *values]
        whole = self._row([*fields, *lines], context, is_whole_text=is_one_line)
        items = [self._row([line]) for line, is_item in unwrapped if is_item]
        title = self._row([content.title] if _may_be_name(content.title) else [])
        return _Candidates(phrases, [whole, *items], title)

    def _phrases_in(
        self, part: _Part, texts: Iterable[str], word_count_min: int
    ) -> Iterator[_Candidate]:
        for sentence in (piece for text in texts for piece in _sentences(text)):
            letters = _letters(sentence)
            count = _word_count(sentence)
            is_identifier = _is_identifier(sentence)
            is_everyday = count < LONG_WORD_COUNT and not _subject_word_count(sentence)
            is_enough = is_identifier or (count >= word_count_min and not is_everyday)
            if is_enough and len(letters) >= _START_BYTES:
                self._phrase_letters[letters] = None
                start = _start_digest(self._key, crc32(letters[:_START_BYTES]) & _START_MASK)
                phrase = Phrase(start, len(letters), _digest(self._key, letters))
                is_path = sentence.isascii() and len(sentence.split()) == 1
                yield _Candidate(
                    phrase,
                    part,
                    is_long=count >= LONG_WORD_COUNT and not is_path,
                    is_identifier=is_identifier and count < LONG_WORD_COUNT,
                    is_impersonal=_is_impersonal(sentence),
                    is_specific=_has_full_name(sentence),
                )

    def _row(
        self, texts: Iterable[str], context: Iterable[str] = (), *, is_whole_text: bool = False
    ) -> Row:
        """A value such as "On leave" matches alone only if it was all that the memory said."""
        cells: dict[bytes, Cell] = {}
        for is_in_text, some in ((True, texts), (False, context)):
            separated = _separated(_fold("\n".join(some))).translate(_TO_NEWLINES)
            for value in separated.split(b"\n"):
                letters = b"".join(_words(value))
                if letters and letters not in cells and len(cells) < CELL_COUNT_MAX:
                    digest = self._cell_digests[letters] = _digest(self._key, letters)
                    is_long = len(letters) >= LONE_CELL_BYTES_MIN
                    text = value.decode()
                    has_two_words = _word_count(text) > 1 and (
                        is_whole_text or _subject_word_count(text) > 1
                    )
                    cells[letters] = Cell(
                        digest,
                        _weight(letters),
                        is_in_text,
                        may_match_alone=is_long and has_two_words,
                    )
        return tuple(cells.values())


def _weight(letters: bytes) -> int:
    """A digit counts half, so that an id and a date do not outweigh a name."""
    digit_count = len(letters) - len(letters.translate(None, b"0123456789"))
    return min(len(letters) - digit_count // 2, CELL_WEIGHT_MAX)


def _can_match(row: Row) -> bool:
    return any(cell.is_in_text for cell in row) and (len(row) > 1 or row[0].may_match_alone)


def _sentences(text: str) -> Iterator[str]:
    """After a few words, a full stop that follows an abbreviation does not end the sentence."""
    pieces = _SENTENCE_END.split(text)
    begun = ""
    for piece, end in zip(pieces[::2], [*pieces[1::2], ""], strict=True):
        if begun and _word_count(piece) >= LONG_WORD_COUNT:
            yield piece
        if end and _ABBREVIATION.search(piece[-4:]) and _word_count(piece) < LONG_WORD_COUNT:
            begun += piece + end
        else:
            yield begun + piece
            begun = ""


def _word_count(text: str) -> int:
    """Two characters of a script without spaces are a word. Numbers count only beside words."""
    folded = _fold(text)
    unspaced_count = len(_UNSPACED.findall(folded.decode())) // 2
    words = _words(_UNSPACED.sub("", folded.decode()).encode())
    # Not `isalpha`, which is false for the vowel signs of Indian scripts.
    named_count = unspaced_count + sum(not any(map(str.isnumeric, x.decode())) for x in words)
    return min(unspaced_count + len(words), 2 * named_count)


def _subject_word_count(text: str) -> int:
    """The words that are not `EVERYDAY_WORDS`."""
    return sum(word not in EVERYDAY_WORDS for word in _words(_fold(_APOSTROPHE.sub("", text))))


def _is_impersonal(sentence: str) -> bool:
    """Whether it clearly has no name or number. Its first word could be a name, like any other."""
    first, _, rest = sentence.strip().partition(" ")
    has_name = _subject_word_count(first) or not (first.istitle() and rest.islower())
    return not (has_name or "@" in rest or any(map(str.isdigit, rest)))


def _has_full_name(sentence: str) -> bool:
    """Two capitalised words in a row, in a sentence that also has a word in lower case."""
    words = sentence.split()
    are_names = [word[0].isupper() and bool(_subject_word_count(word)) for word in words]
    return any(map(all, pairwise(are_names))) and any(map(str.islower, words))


def _may_be_name(title: str) -> bool:
    """False for a title in sentence case, such as "Meeting notes"."""
    return not (title[:1].isupper() and title.rpartition(" ")[2][:1].islower())


def _is_identifier(text: str) -> bool:
    """An email address, a token, or a number such as a phone's or an account's. A time is none."""
    has_number = sum(map(str.isdigit, text)) >= IDENTIFIER_DIGIT_COUNT or _TOKEN.search(text)
    return "@" in text.strip()[1:] or (bool(has_number) and ":" not in text)


def _split_fields(text: str, metadata: Mapping[str, object]) -> tuple[list[str], list[str]]:
    """The values of the `name: value` lines that repeat the metadata, and the other lines."""
    lines = text.split("\n")
    pairs = [line.partition(": ") for line in lines]
    is_field = [
        bool(value) and (name in metadata or name.partition(".")[0] in metadata)
        for name, _, value in pairs
    ]
    return (
        [value for (_, _, value), yes in zip(pairs, is_field, strict=True) if yes],
        [line for line, yes in zip(lines, is_field, strict=True) if not yes],
    )


def _without_bullet(line: str) -> str:
    found = _ITEM_START.match(line)
    return line[found.end() :] if found else line


def _unwrapped(lines: Iterable[str]) -> list[tuple[str, bool]]:
    """Joins wrapped lines. Each result says whether it is a list item or a row of a table."""
    joined: list[tuple[list[str], bool]] = []
    previous = ""
    for line in lines:
        is_item = bool(_ITEM_START.match(line))
        is_wrapped = len(previous) >= WRAPPED_LENGTH_MIN and line[:1].islower()
        if previous and not is_item and (is_wrapped or line[:1].isspace()):
            joined[-1][0].append(line)
        elif line:
            joined.append(([_without_bullet(line)], is_item))
        previous = line
    return [(" ".join(parts), is_item) for parts, is_item in joined]
