"""Keeps organisations from pushing the others' answers off the first page. It has two rules.

- *Echoes.* If many of an organisation's best hits repeat the question, the question is asked again
  without it. That undoes its influence on word statistics, dates and the second hop. The two
  rankings then take turns.
- *Crowding.* If one or two organisations fill the page, the others' best hits are returned beside
  it. A flood of plausible records looks like an honest list, so the page gives up only one place.
  The others are ranked again without the crowd. A shortlist spares that second ranking, unless the
  crowd has distorted the word statistics.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from itertools import chain, zip_longest
from typing import Final

from hive.memory.queries.ranking import CROWDED_OUT_COUNT, FIRST_PAGE_COUNT, Candidate
from hive.search.text.analysis import is_question, terms
from hive.search.text.dates import READ_CHARACTERS_MAX

ECHO_COUNT: Final = 5
"""The echoes that show a flood. Two are enough if all organisations together have a page full."""
LONG_QUERY_WORDS: Final = 16
"""Honest texts rarely repeat a query this long, so it counts as a question in any form."""
PASS_COUNT_MAX: Final = 3
"""A flood can hide another, so the test for echoes is repeated."""
CROWD_PERCENT: Final = 80
"""One or two organisations that hold this share of the page are a crowd."""
RELEVANT_CLOSENESS: Final = 60
DISTORTION_RATIO: Final = 4
"""A crowd distorts a word's weight if it makes the word so many times as common."""

Candidates = list[Candidate]
Find = Callable[[set[bytes]], Candidates]
"""Asks the backend for the best matches of these organisations."""


def separate_echoes(
    text: str, found: Candidates, find: Find, depth: int
) -> tuple[Candidates, list[Candidates]]:
    """The candidates of the organisations that do not echo the query, and those of each that does.

    Only the best `depth` are tested, and count as a flood. Honest texts often contain all of a
    keyword query.
    """
    text, floods = text[:READ_CHARACTERS_MAX], list[Candidates]()
    if not (is_question(text) or len(text.split()) >= LONG_QUERY_WORDS):
        return found, floods
    asked, orgs = terms(text).tobytes(), {each.org for each in found}
    for _ in range(PASS_COUNT_MAX):
        echoing = _echoing(asked, found[:depth])
        if not echoing or not (orgs := orgs - echoing):
            break
        in_order = dict.fromkeys(each.org for each in found[:depth] if each.org in echoing)
        floods += [[each for each in found[:depth] if each.org == org] for org in in_order]
        found = find(orgs)
    return found, floods


def in_turns(rest: Candidates, floods: list[Candidates]) -> Iterable[Candidate]:
    """Two relevant hits of the rest, then one of each flood, and so on. It may repeat a hit.

    If the rest have no strong hit, a flood may hold the answer. The rest then keep a few places.
    """
    if any(each.is_strong for each in rest[:CROWDED_OUT_COUNT]):
        relevant = [each for each in rest if 3 * each.score >= rest[0].score]
        turns = zip_longest(relevant[::2], *floods, relevant[1::2])
    else:
        turns = zip_longest(*floods, rest[:CROWDED_OUT_COUNT])
    return filter(None, chain(*turns))


def crowd_of(page: Sequence[Candidate]) -> set[bytes]:
    """The organisations that fill the page, if any. A hit of the second hop counts for its seed."""
    held = Counter(each.sponsor for each in page).most_common(2)
    for crowd in (held[:1], held):
        if 100 * sum(count for _, count in crowd) >= CROWD_PERCENT * len(page):
            return {org for org, _ in crowd}
    return set()


def is_distorted(whole: tuple[int, int], others: tuple[int, int]) -> bool:
    """Whether a crowd has made a word much more common than it is among the others.

    Each pair is a number of memories, and how many of them have the word.
    """
    count, frequency = whole
    other_count, other_frequency = others
    return DISTORTION_RATIO * max(1, other_frequency) * count <= frequency * other_count


def is_relevant(hit: Candidate) -> bool:
    """Whether a hit that was crowded out is worth showing."""
    return not hit.is_ended and (hit.is_strong or hit.closeness >= RELEVANT_CLOSENESS)


def best_rivals(ranked: Candidates) -> Candidates:
    """The best relevant hits. Each organisation gets a place before any gets a second."""
    relevant = list(filter(is_relevant, ranked))
    firsts = {each.org: each for each in reversed(relevant)}
    chosen = sorted(relevant, key=lambda x: x is not firsts[x.org])[:CROWDED_OUT_COUNT]
    return [each for each in relevant if each in chosen]


def _echoing(asked: bytes, hits: Candidates) -> set[bytes]:
    """An echo quotes every word of the question, or adds no word to it."""
    wanted, echoes = _term_set(asked), Counter[bytes]()
    for each in hits:
        has_stop_words = len(wanted) > each.matched.bit_count()
        if has_stop_words and asked[:8] in each.words and wanted <= _term_set(each.words):
            # Duplicates take one place, but still distort the word statistics.
            echoes.update([duplicate.org for duplicate in each.duplicates] or [each.org])
        elif wanted.issuperset(memoryview(each.words).cast("I")):
            echoes[each.org] += 1
    least = 2 if echoes.total() >= FIRST_PAGE_COUNT else ECHO_COUNT
    return {org for org, count in echoes.items() if count >= least}


def _term_set(words: bytes) -> frozenset[int]:
    return frozenset(memoryview(words).cast("I"))
