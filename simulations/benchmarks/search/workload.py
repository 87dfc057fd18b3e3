"""The texts, questions and targets that every system of `hive bench compare` gets."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from hive.decoding import decode_text, line_of
from hive.errors import ConfigError
from hive.testbed.docstrings import docstrings
from hive.wire.randomness import Stream

from ..fixtures.peers.store import PAGE_COUNT
from ..fixtures.sample_texts import memories
from .question_sets import Collection, Question, Text, read_locomo

WARM_UP_COUNT: Final = 5
"""Calls of each kind that are not timed."""
USER_MEMORIES_COUNT: Final = 1_000
"""The filler belongs to users with this many memories each."""
MEMORIES_COUNT_MIN: Final = 2 * PAGE_COUNT


@dataclass(frozen=True, slots=True)
class Workload:
    """A memory's number is its position in `texts` and in `users`."""

    origin: str
    texts: list[str]
    users: list[str]
    questions: list[Question]
    read: list[int]
    updated: list[int]
    deleted: list[int]
    written: list[str]
    replacements: list[str]
    """The new text of each memory of `updated`."""


def make_workload(
    memories_count: int, call_count: int, locomo: Path | None, filler: Path | None
) -> Workload:
    """Each conversation is one user's. Raises `ConfigError` if the texts do not fit the counts."""
    if memories_count < MEMORIES_COUNT_MIN:
        raise ConfigError(
            f"{memories_count} memories are too few for two pages",
            hint=f"use --set memories_count={MEMORIES_COUNT_MIN} or more",
        )
    texts: list[str] = []
    users: list[str] = []
    questions = []
    for number, collection in enumerate(
        read_locomo(locomo) if locomo else [_docstrings(memories_count)]
    ):
        for question in collection.questions:
            answers = frozenset(len(texts) + answer for answer in question.answers)
            questions.append(replace(question, answers=answers))
        texts += [text.text for text in collection.texts]
        users += [f"asked-{number}"] * len(collection.texts)
    if len(texts) > memories_count:
        raise ConfigError(
            f"{locomo} has {len(texts):,} turns, which is more than {memories_count:,} memories",
            hint=f"use --set memories_count={len(texts)} or more",
        )

    target_count = min(WARM_UP_COUNT + call_count, memories_count // 3)
    filler_count = memories_count - len(texts)
    more = _filler(filler, filler_count + 2 * target_count)
    stream = Stream(b"bench", "compare")
    targets = stream.sample(range(memories_count), 3 * target_count)
    return Workload(
        origin=_origin(locomo, filler),
        texts=texts + more[:filler_count],
        users=users + [f"other-{number // USER_MEMORIES_COUNT}" for number in range(filler_count)],
        questions=_spread(questions, call_count),
        read=targets[0::3],
        updated=targets[1::3],
        deleted=targets[2::3],
        written=more[filler_count::2],
        replacements=more[filler_count + 1 :: 2],
    )


def _docstrings(memories_count: int) -> Collection:
    """The first sentence of a docstring asks for the rest of it."""
    found = docstrings(min(memories_count // 2, USER_MEMORIES_COUNT))
    questions = [
        Question(docstring.sentence, frozenset([number])) for number, docstring in enumerate(found)
    ]
    return Collection([Text(docstring.rest) for docstring in found], questions)


def _filler(path: Path | None, count: int) -> list[str]:
    if path is None:
        return memories(count, 0)[0]
    try:
        lines = decode_text(path.read_bytes()).splitlines()
    except UnicodeDecodeError as error:
        message = f"line {line_of(error)} of {path} is not UTF-8"
        raise ConfigError(message, hint="give a text file with one memory a line") from None
    texts = list(filter(None, map(str.strip, lines)))
    if len(texts) < count:
        raise ConfigError(
            f"{path} has {len(texts):,} texts, but this run needs {count:,}",
            hint="give a longer file, or lower memories_count with --set",
        )
    return texts[:count]


def _spread(questions: Sequence[Question], count: int) -> list[Question]:
    """At most `count`, evenly spaced."""
    count = min(count, len(questions))
    return [questions[number * len(questions) // count] for number in range(count)]


def _origin(locomo: Path | None, filler: Path | None) -> str:
    asked = locomo.name if locomo else "Python's docstrings, which hive was tuned on"
    return f"{asked}, filled up with {filler.name if filler else 'sentences of docstrings'}"
