"""Recall on short facts: their updates, and questions that are worded unlike their answer."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import chain
from statistics import fmean
from typing import Final
from zlib import crc32

from hive.search.embedders.static import Embedder
from hive.search.text.languages import ENGLISH, detect

from .facts import Fact, everyday, facts, histories, kinds, subjects
from .question_answering import Shared
from .question_sets import Collection, Text

Figure = Callable[[], float]
Asked = list[tuple[Shared, str, int]]
"""A store, a question, and the number of its answer there."""

_NAME: Final = re.compile(r"\b(?:[A-Z\u0410-\u042f]\w+|\d+)\b")


def short_fact_figures(embedder: Embedder, *, is_held_out: bool) -> dict[str, Figure]:
    """Each figure for English and for the other languages. Higher is better."""
    groups, figures = facts(is_held_out=is_held_out), dict[str, Figure]()
    known = _store(embedder, [each.answer for each in groups])
    languages, busy = subjects(is_held_out=is_held_out), histories(is_held_out=is_held_out)
    usual, varied = everyday(is_held_out=is_held_out), kinds(is_held_out=is_held_out)
    for name, is_english in (("English", True), ("others", False)):
        ordinary, mixed = (list(chain(*_in_part(x, is_english))) for x in (usual, varied))
        after = partial(_with_later, _store(embedder, [x.answer for x in ordinary]), ordinary)
        own = {at: x for at, x in enumerate(groups) if _is_english(x) == is_english}
        with_later = partial(_with_later, known, list(own.values()))
        sets = _in_part(languages, is_english)
        answerable, new_subject, new_fact = (_asked(embedder, sets, x) for x in _DIVISIONS)
        kept, changed = _over_time(embedder, _in_part(busy, is_english))
        siblings = [fact for each in sets for fact in _siblings(each)]
        figures |= {
            f"everyday updates, {name}": partial(after, lambda x: x.updates, True),
            f"other facts, {name}": partial(after, lambda x: x.others, False),
            f"unchanged, {name}": partial(_first, [(known, x.question, n) for n, x in own.items()]),
            f"light updates, {name}": partial(with_later, lambda x: x.updates[:1], True),
            f"free updates, {name}": partial(with_later, lambda x: x.updates[1:], True),
            f"look-alikes, {name}": partial(with_later, lambda x: x.others, False),
            f"stored question, {name}": partial(with_later, lambda x: [x.question], False),
            f"answer first, {name}": partial(_first, answerable),
            f"answerable, {name}": partial(_has_strength, answerable, True),
            f"unknown subject, {name}": partial(_has_strength, new_subject, False),
            f"unknown fact, {name}": partial(_has_strength, new_fact, False),
            f"unknown sibling, {name}": partial(
                _has_strength,
                [(_store(embedder, x.others), x.question, 0) for x in siblings],
                False,
            ),
            f"varied answers, {name}": partial(
                _has_strength, _alone(embedder, mixed, lambda x: [x.answer, *x.updates]), True
            ),
            f"varied non-answers, {name}": partial(
                _has_strength, _alone(embedder, mixed, lambda x: x.others), False
            ),
            f"later sibling, {name}": partial(
                _first, [(_store(embedder, [x.answer, *x.others]), x.question, 0) for x in siblings]
            ),
            f"busy and unchanged, {name}": partial(_first, kept),
            f"busy and updated, {name}": partial(_first, changed),
        }
    return figures


_DIVISIONS: tuple[Callable[[int, int], int] | None, ...] = (
    None,
    lambda subject, _: subject % 2,
    lambda _, fact: fact,
)


def _asked(
    embedder: Embedder,
    sets: Sequence[list[list[list[str]]]],
    part_of: Callable[[int, int], int] | None,
) -> Asked:
    """Every question, paired with a store of the answers in its language.

    `part_of` divides the facts into parts. The store then lacks the question's own part, so the
    question has no answer.
    """
    asked: Asked = []
    for each in sets:
        lines = [
            (part_of(subject, fact) if part_of else 0, question, answer)
            for subject, group in enumerate(each)
            for fact, (question, answer) in enumerate(group)
        ]
        for part in dict.fromkeys(line[0] for line in lines):
            store = _store(embedder, [x for own, _, x in lines if own != part or not part_of])
            asked += [(store, x, at) for at, (own, x, _) in enumerate(lines) if own == part]
    return asked


def _alone(embedder: Embedder, groups: list[Fact], texts: Callable[[Fact], list[str]]) -> Asked:
    """Every question with each of its texts, in a store that has nothing else."""
    return [(_store(embedder, [text]), x.question, 0) for x in groups for text in texts(x)]


def _over_time(embedder: Embedder, sets: Sequence[list[Fact]]) -> tuple[Asked, Asked]:
    """Every question in two stores: one without an update of its fact, and one with.

    Each store has all answers of a language. Updates of half of the facts follow, mixed with
    look-alikes of half of them.
    """
    kept, changed = Asked(), Asked()
    for each in sets:
        for turn in (0, 1):
            updates = {
                at: x.updates[at // 2 % len(x.updates)]
                for at, x in enumerate(each)
                if at % 2 == turn
            }
            others = [x.others[turn % len(x.others)] for x in each if crc32(x.answer.encode()) % 2]
            later = sorted([*updates.values(), *others], key=lambda text: crc32(text.encode()))
            store = _store(embedder, [*(x.answer for x in each), *later])
            for at, fact in enumerate(each):
                if at in updates:
                    changed.append((store, fact.question, len(each) + later.index(updates[at])))
                else:
                    kept.append((store, fact.question, at))
    return kept, changed


def _siblings(groups: list[list[list[str]]]) -> Iterator[Fact]:
    """Facts whose look-alike is their answer with another subject's name or number in it."""
    names = [
        [x for x in _NAME.findall(group[0][0]) if all(x in text for line in group for text in line)]
        for group in groups
    ]
    for group, own in zip(groups, names, strict=True):
        others = [x[-1] for x in names if x and own and x[-1].isdigit() == own[-1].isdigit()]
        if len(set(others)) > 1:
            other = others[others.index(own[-1]) - 1]
            for question, answer in group:
                yield Fact(question, answer, [], [answer.replace(own[-1], other)])


def _in_part[T](by_language: dict[str, T], is_english: bool) -> list[T]:
    return [each for code, each in by_language.items() if (code == ENGLISH) == is_english]


def _is_english(fact: Fact) -> bool:
    return detect(" ".join([fact.question, fact.answer, *fact.updates])).code == ENGLISH


def _store(embedder: Embedder, texts: Sequence[str]) -> Shared:
    return Shared(embedder, Collection(list(map(Text, texts)), []), 1)


def _first(asked: Asked) -> float:
    pages = ((store.ask(question), answer) for store, question, answer in asked)
    return fmean(bool(page) and int.from_bytes(page[0].delta_id) == at for page, at in pages)


def _has_strength(asked: Asked, is_strong: bool) -> float:
    pages = (store.ask(question) for store, question, _ in asked)
    return fmean(any(hit.is_strong for hit in page) == is_strong for page in pages)


def _with_later(
    known: Shared, groups: Sequence[Fact], texts: Callable[[Fact], list[str]], is_first: bool
) -> float:
    """How often a later text, added alone, is the first hit; or how often it is not."""
    pages = (known.ask_with(x.question, [Text(text)]) for x in groups for text in texts(x))
    count = len(known.honest)
    return fmean(bool(x) and (int.from_bytes(x[0].delta_id) >= count) == is_first for x in pages)
