"""How the import history stores what was erased, and an index that looks it up.

An `erasure` entry has the key of its digests, and a list of items:

    vID DIGESTS...;CELLS    a version: the start of its id, and the digests of each of its clues
                            (`hive.memory.erasure.passages`). If it had metadata, two digests
                            follow for each cell: of its name, and of that with its value
    tCOUNT DIGEST           a term of `subject erase`, and its number of words
    dMS DIGEST              when that term was erased, in Unix milliseconds

The node writes a version before the forget, so it counts only once that version is unreadable. Each
entry is a single block, which can be sent without the rest of the history.

Release 0.12 wrote the same kind of entry, with a key's name and with lists by version id. Its
digests were guesses, and only those ids are still read. It stores and forwards today's entries,
because it takes their key for an id and skips unknown items.
"""

from __future__ import annotations

import json
import re
from base64 import b64decode, b64encode
from collections.abc import Iterable, Iterator, Sequence
from hashlib import blake2b
from itertools import islice
from typing import Final, NamedTuple

from hive.batches import batched
from hive.memory.erasure.passages import Passages
from hive.memory.erasure.terms import word_runs
from hive.store.import_log import CONTENT_BYTES_MAX, ImportLogEntry, is_id
from hive.store.row_tree import RowTree

ERASURE: Final = "erasure"
KEY_BYTES: Final = 32
ID_PREFIX_BYTES: Final = 9
DIGEST_LENGTH: Final = 8
CLUE_DIGEST_COUNT_MAX: Final = 2_048
"""Two such clues fit in a block. A text with more passages is recognised by some of them."""
CELL_COUNT_MAX: Final = 256
KEY_IN_FILE: Final = re.compile(rb'\n[^ \n]+ 0 \w+ 0 1 \["erasure","",\{"([0-9a-f]{64})"')
"""It does not match an agent's block, which starts with a stamp."""

_BLOCK_START: Final = re.compile(r'\d+ \w+ 0 1 \["erasure(?:-key)?",')
_PAYLOAD_BYTES_MAX: Final = CONTENT_BYTES_MAX - 256
_DIGEST: Final = f"[0-9A-Za-z+/]{{{DIGEST_LENGTH}}}"
_VERSION: Final = re.compile(rf"v[0-9A-Za-z+/]{{12}}(?: (?:{_DIGEST})+)*(?:;(?:{_DIGEST * 2})+)?")
_TERM: Final = re.compile(rf"(?:t[1-9]\d{{0,3}}|d\d{{1,15}}) {_DIGEST}")


class ErasureBlock(NamedTuple):
    key: bytes
    """Empty in a block of release 0.12."""
    items: list[str]


class ErasedVersion(NamedTuple):
    id_prefix: bytes
    cells: str
    """See `Digests.of_cells`."""


class ErasedVersions:
    """Those that left one clue. Many rows of a survey do, because they have the same answers."""

    def __init__(self) -> None:
        self._tree: RowTree[ErasedVersion] = RowTree(lambda version: _cells_in(version.cells))
        self.cells: set[str] = set()

    def add(self, version: ErasedVersion) -> None:
        self._tree.add(version)
        self.cells.add(version.cells)

    def __iter__(self) -> Iterator[ErasedVersion]:
        return self.agreeing_with("")

    def agreeing_with(self, cells: str) -> Iterator[ErasedVersion]:
        """Those with the same value in each column that both have; see `are_other_cells`."""
        return self._tree.agreeing_with(dict(_cells_in(cells)))


class Hit(NamedTuple):
    """A clue that an entry has."""

    clue: str
    marks: list[str]
    """Those of the entry that are the clue."""
    versions: ErasedVersions


class Digests:
    """Keyed, so that other organisations cannot test a guess."""

    def __init__(self, key: bytes) -> None:
        self._hash = blake2b(key=key, digest_size=DIGEST_LENGTH * 3 // 4)

    def of(self, text: str) -> str:
        state = self._hash.copy()
        state.update(text.encode("utf-8", "replace"))
        return b64encode(state.digest()).decode()

    def of_cells(self, passages: Passages) -> str:
        cells = islice(passages.cells.items(), CELL_COUNT_MAX)
        return "".join(self.of(name) + self.of(f"{name}\n{value}") for name, value in cells)

    def version_item(self, id: bytes, passages: Passages) -> str:
        digests = (sorted(map(self.of, clue)) for clue in passages.clues())
        clues = ("".join(some[:CLUE_DIGEST_COUNT_MAX]) for some in digests)
        cells = self.of_cells(passages)
        return " ".join((_id_item(id), *clues)) + (f";{cells}" if cells else "")

    def term_item(self, words: Sequence[str]) -> str:
        return f"t{len(words)} {self.of(' '.join(words))}"

    def date_item(self, words: Sequence[str], at_ms: int) -> str:
        return f"d{at_ms} {self.of(' '.join(words))}"


def are_other_cells(one: str, other: str) -> bool:
    """Whether two results of `Digests.of_cells` differ in a column that both have.

    A row lacks the columns in which its cell is empty, so two rows of one table need not share all.
    """
    values = dict(_cells_in(one))
    return any(values.get(name, value) != value for name, value in _cells_in(other))


def _cells_in(cells: str) -> Iterator[tuple[str, str]]:
    digests = _digests_in(cells)
    return zip(digests[::2], digests[1::2], strict=True)


class ErasedIndex:
    """What was erased in one namespace under one key. A lookup costs what the entry has."""

    def __init__(self, key: bytes) -> None:
        self.digests = Digests(key)
        self.id_prefixes: set[bytes] = set()
        self.term_dates_ms: dict[str, int] = {}
        """By digest, when a term was last erased. Some terms have no date."""
        self._versions: dict[str, list[ErasedVersion]] = {}
        """By clue."""
        self._searched: dict[str, ErasedVersions] = {}
        """The same, for the clues that an entry has had."""
        self._clues: RowTree[str] = RowTree(lambda clue: ((x, "") for x in _digests_in(clue)))
        self._terms: set[str] = set()
        self._word_counts: set[int] = set()

    def add(self, items: Iterable[str]) -> None:
        for item in items:
            head, _, cells = item[1:].partition(";")
            first, *clues = head.split(" ")
            if item[0] == "t":
                self._word_counts.add(int(first))
                self._terms.update(clues)
                continue
            if item[0] == "d":
                (digest,) = clues
                self.term_dates_ms[digest] = max(int(first), self.term_dates_ms.get(digest, 0))
                continue
            version = ErasedVersion(b64decode(first), cells)
            self.id_prefixes.add(version.id_prefix)
            for clue in clues:
                if clue not in self._versions:
                    self._clues.add(clue)
                self._versions.setdefault(clue, []).append(version)
                if clue in self._searched:
                    self._searched[clue].add(version)

    @property
    def has_clues(self) -> bool:
        return bool(self._versions)

    @property
    def has_terms(self) -> bool:
        return bool(self._terms)

    def hits(self, entry: Passages) -> list[Hit]:
        marks = {self.digests.of(mark): mark for mark in entry.marks}
        return [
            Hit(clue, [marks[digest] for digest in _digests_in(clue)], self._versions_of(clue))
            for clue in sorted(self._clues.within(marks))
        ]

    def _versions_of(self, clue: str) -> ErasedVersions:
        if clue not in self._searched:
            self._searched[clue] = ErasedVersions()
            for version in self._versions[clue]:
                self._searched[clue].add(version)
        return self._searched[clue]

    def terms_in(self, text: str) -> list[str]:
        """The digests of the erased terms that it has."""
        runs = set(word_runs(text, self._word_counts)) if self._terms else ()
        return sorted(self._terms.intersection(map(self.digests.of, runs)))


def _digests_in(clue: str) -> list[str]:
    return list(batched(clue, DIGEST_LENGTH))


def _id_item(id: bytes) -> str:
    return f"v{b64encode(id[:ID_PREFIX_BYTES]).decode()}"


def is_erasure_block(content: str) -> bool:
    """False for a block that an agent has added, because that starts with a stamp."""
    return bool(_BLOCK_START.match(content))


def erasure_entries(key: bytes, items: Sequence[str]) -> Iterator[ImportLogEntry]:
    page: list[str] = []
    size = 0
    for item in items:
        if size + len(item) > _PAYLOAD_BYTES_MAX:
            yield ImportLogEntry.of(0, ERASURE, "", {key.hex(): page})
            page = []
            size = 0
        page.append(item)
        size += len(item) + 3
    if page:
        yield ImportLogEntry.of(0, ERASURE, "", {key.hex(): page})


def parse_entry(entry: ImportLogEntry) -> ErasureBlock:
    """Skips the items of later releases. Raises `ValueError` if the entry is no erasure."""
    try:
        kind, key_name, *rest = json.loads(entry.json_text)
        if kind != ERASURE and is_id(key_name):  # a key of release 0.12
            return ErasureBlock(b"", [])
        (page,) = rest
        if kind != ERASURE or not all(map(is_id, page)):
            raise ValueError("it is no erasure")
        if key_name:
            return ErasureBlock(b"", [_id_item(bytes.fromhex(id)) for id in page])
        ((key, items),) = page.items()
        known = [item for item in items if _VERSION.fullmatch(item) or _TERM.fullmatch(item)]
        return ErasureBlock(bytes.fromhex(key), known)
    except (TypeError, AttributeError, RecursionError) as error:
        raise ValueError(error) from None
