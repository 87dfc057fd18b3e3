"""Decides whether a text without an id is a new version of one that its file no longer has. Pure.

A wrong "yes" joins two records, so that erasing one erases both. A wrong "no" only ends a memory
and adds another. So positions never count, and neither does a template with another name in it.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from difflib import SequenceMatcher
from itertools import chain, islice, product
from typing import Final, NamedTuple

from hive.importers.formats.numbers import readings
from hive.importers.formats.tables import without_cells
from hive.importers.model import Edits, Item
from hive.importers.passages import split_headings
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.erasure.passages import Passages, sought_by

SIMILARITY_MIN: Final = 0.5
"""The Jaccard index of two passages' words: one of three words may be replaced."""
SPELLING_SIMILARITY_MIN: Final = 0.85
"""One letter more than three, or one other letter among seven."""
COMPARISON_COUNT: Final = 250_000
"""An edit of this many pairs is compared in full. See `_likely_pairs` for a larger one."""
CANDIDATE_COUNT_MIN: Final = 32
ID_DIGIT_COUNT_MIN: Final = 5
"""A number this long may identify a person. Shorter ones are mostly amounts, years or ports."""
_LONG_NUMBER: Final = re.compile(rf"(?:\d-?){{{ID_DIGIT_COUNT_MIN}}}")
_TIMESTAMP: Final = re.compile(r"\b\d{4}-\d\d-\d\d(?:[T ]\d\d:[\d:.]+Z?)?\b")
_WORD: Final = re.compile(r"@?\w+(?:[-.@]\w+)*")
_SECTION_NUMBER: Final = re.compile(r"^\d{1,2}(?:\.\d*)+ ")
_CALENDAR_WORD: Final = re.compile(
    "(?:mon|tues|wednes|thurs|fri|satur|sun)day|january|february|march|july"
    "|september|october|november|december"
)
"""Capitalised, but nobody's name. The other months are also first names."""


class _Words(NamedTuple):
    """The words of a paragraph, in lower case."""

    passage: frozenset[str]
    headings: frozenset[str]
    """Those that may say whose section it is: first words, numbers and names."""
    names: frozenset[str]
    """Those of the passage that may identify somebody."""
    all_headings: frozenset[str]
    field_names: frozenset[str]
    """The names in its title and metadata, which a note takes from its front matter."""

    @classmethod
    def of(cls, item: Item) -> _Words:
        headings, passage = split_headings(item)
        words = _WORD.findall(passage)
        labels = [
            word
            for heading in headings
            for at, word in enumerate(_WORD.findall(_SECTION_NUMBER.sub("", heading)))
            if at == 0 or not (word.isalpha() and word.islower())
        ]
        return cls(
            frozenset(map(str.casefold, words)),
            without_dates(labels),
            _names_in(passage),
            frozenset(_WORD.findall(" ".join(headings).casefold())),
            _names_in(f"{item.title} {list(parse_metadata(item.metadata).values())}"),
        )

    def is_renamed_in(self, new: _Words) -> bool:
        if self.field_names - new.field_names and new.field_names - self.field_names:
            return True
        lost = (self.headings - new.all_headings) | (self.names - new.passage)
        gained = (new.headings - self.all_headings) | (new.names - self.passage)
        return bool(lost and gained)

    def is_respelt_in(self, new: _Words) -> bool:
        """Whether they differ in one word that is nearly the same, such as "Anne" and "Ann"."""
        lost = self.passage - new.passage
        gained = new.passage - self.passage
        if not len(lost) == len(gained) == 1:
            return False
        before, after = *lost, *gained
        is_close = SequenceMatcher(None, before, after).ratio() >= SPELLING_SIMILARITY_MIN
        return is_close and before.isalpha() and after.isalpha()

    def similarity(self, new: _Words) -> float:
        """0 if a name was replaced by another."""
        if self.is_renamed_in(new):
            return 0
        return len(self.passage & new.passage) / (len(self.passage | new.passage) or 1)


def _names_in(text: str) -> frozenset[str]:
    words = _WORD.findall(text)
    undated = set(_WORD.findall(_TIMESTAMP.sub(" ", text)))
    return without_dates([word for word in words if word in undated and _may_be_name(word)])


def _may_be_name(word: str) -> bool:
    """In a script without capitals, any word may be one."""
    if "@" in word or _LONG_NUMBER.search(word):
        return True
    return not word.islower() and any(map(str.isalpha, word))


def without_dates(words: Sequence[str]) -> frozenset[str]:
    return frozenset(
        word for word in map(str.casefold, words) if not _CALENDAR_WORD.fullmatch(word)
    )


def find_edits(
    dropped: Sequence[Item], added: Sequence[Item], edits: Edits
) -> list[tuple[Item, Item]]:
    """Pairs of an old text and its new version. No text is in two pairs."""
    successors: dict[Item, Item] = {}
    paired: set[Item] = set()
    for old, new in _candidates(dropped, added, edits) if dropped and added else ():
        if old not in successors and new not in paired:
            successors[old] = new
            paired.add(new)
    return list(successors.items())


def replaces_name(old: Item, new: Item) -> bool:
    """Whether `new` has another name in place of one of `old`, so it may be about somebody else."""
    return _Words.of(old).is_renamed_in(_Words.of(new))


def fills_template(dropped: Sequence[Item], added: Sequence[Item]) -> bool:
    """Whether a new text is like a dropped one with another name, as in somebody else's form."""
    return any(
        old.is_renamed_in(new)
        and 3 * len(old.passage & new.passage) >= len(old.passage | new.passage)
        for old, new in product(map(_Words.of, dropped), map(_Words.of, added))
    )


def find_leftovers(dropped: Sequence[Item], added: Sequence[Item]) -> Iterator[tuple[Item, Item]]:
    """Pairs that are no edits, but whose old text a forget of the new one should name.

    The old paragraph was merged into the new one, or had a name in another spelling.
    """
    if not (dropped and added):
        return
    words = {item: _Words.of(item) for item in (*dropped, *added)}
    passages = {item: Passages(item) for item in words}
    for old, new in _likely_pairs(dropped, added, words):
        before = passages[old]
        after = passages[new]
        if before.headings and after.headings and before.headings != after.headings:
            continue
        is_merged = bool(sought_by(before.own)) if before.own < after.own else False
        if is_merged or words[old].is_respelt_in(words[new]):
            yield old, new


def _candidates(
    dropped: Sequence[Item], added: Sequence[Item], edits: Edits
) -> Iterator[tuple[Item, Item]]:
    """The most certain first."""
    by_text = {old.text: old for old in dropped}
    for new in added:
        if old := by_text.get(new.text):
            is_same = (
                not replaces_name(old, new) if edits is Edits.DOCUMENT else _completes(old, new)
            )
            if is_same:
                yield old, new
    if edits is Edits.DOCUMENT:
        yield from _similar(dropped, added)
    elif edits is Edits.LOG:  # the last piece has grown, and may now be split
        grown = "\n".join(new.text for new in added)
        yield from ((old, added[0]) for old in dropped if grown.startswith(old.text))


def _similar(dropped: Sequence[Item], added: Sequence[Item]) -> list[tuple[Item, Item]]:
    words = {item: _Words.of(item) for item in (*dropped, *added)}
    ranks = {
        (old, new): (len(words[old].all_headings ^ words[new].all_headings), -score)
        for old, new in _likely_pairs(dropped, added, words)
        if (score := words[old].similarity(words[new])) >= SIMILARITY_MIN
    }
    return sorted(ranks, key=ranks.__getitem__)


def _likely_pairs(
    dropped: Sequence[Item], added: Sequence[Item], words: Mapping[Item, _Words]
) -> list[tuple[Item, Item]]:
    """After a large edit, a paragraph is compared only with those that share its rarest words.

    Among many with the same word, those at about the same place in the file are tried.
    """
    if len(dropped) * len(added) <= COMPARISON_COUNT:
        return [(old, new) for old in dropped for new in added]

    def keys_of(item: Item) -> list[object]:
        own = words[item]
        return [own.passage, own.all_headings, *sorted(own.passage)]

    holders: dict[object, list[int]] = defaultdict(list)
    for at, old in enumerate(dropped):
        for key in keys_of(old):
            holders[key].append(at)
    count = max(CANDIDATE_COUNT_MIN, COMPARISON_COUNT // len(added))
    pairs: set[tuple[int, int]] = set()
    for at, new in enumerate(added):
        rarest = sorted((holders.get(key, []) for key in keys_of(new)), key=len)
        nearest = (_around(at * len(dropped) // len(added), found, count) for found in rarest)
        pairs.update((old_at, at) for old_at in islice(chain.from_iterable(nearest), 2 * count))
    return [(dropped[old_at], added[at]) for old_at, at in sorted(pairs)]


def _around(place: int, places: list[int], count: int) -> list[int]:
    start = max(0, min(bisect_left(places, place) - count // 2, len(places) - count))
    return places[start : start + count]


def _completes(old: Item, new: Item) -> bool:
    """Whether `new` only adds fields, as when the stored import left them out."""
    metadata = parse_metadata(new.metadata)
    return (
        set(old.tags) <= set(new.tags)
        and old.created_at_ms in (0, new.created_at_ms)
        and (old.title, old.source_name) in (("", new.source_name), (new.title, new.source_name))
        and all(
            _is_same(value, metadata.get(key))
            or (key not in metadata and f"\n{key}: " in f"\n{new.text}")  # now a cell of text
            for key, value in parse_metadata(without_cells(old).metadata).items()
        )
    )


def _is_same(old: object, new: object) -> bool:
    """Also true for a table cell that one import read as text, and the other as a number."""
    pairs = (old, new), (new, old)
    return old == new or any(isinstance(text, str) and x in readings(text) for text, x in pairs)
