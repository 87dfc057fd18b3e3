"""Decides whether a text answers a question, or replaces an earlier answer to it.

Two small neural networks read the texts, and their scores are added. `topics` tells whether the
text is about the right fact. If it may be, the slower `alignment` compares the words. They make
different mistakes, so the sum is much better than either. `simulations/training` makes their
weights. Neither uses a node's configured embedder.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache, lru_cache
from itertools import chain
from typing import Final, NamedTuple

import numpy as np

from hive.search.answers import alignment, topics
from hive.search.answers.features import read_word

WORDS_CACHED_MAX: Final = 4_096
BATCH_SIZE: Final = 16
TOPIC_WEIGHT: Final = 12.0
"""What a cosine of 1 is worth, in the alignment network's log odds."""
UPDATE_TOPIC_WEIGHT: Final = 9.0
"""The same with an earlier answer. Look-alikes have its topic too, so the cosine says less."""
TOPIC_NEUTRAL: Final = 0.55
"""The cosine that neither adds nor subtracts."""
TOPIC_MIN: Final = 0.3
"""Below this cosine the alignment network is not run, because it rarely changes a verdict."""
UNREAD_SCORE: Final = -2.0
"""Its usual score there."""

Text = Sequence[str]
"""The result of `features.split`."""


class _Encoded(NamedTuple):
    aligned: alignment.Encoded
    topic: bytes
    content_term: int | None


def answer_scores(question: Text, pairs: Sequence[tuple[Text, Text]], language: str) -> list[float]:
    """For each earlier answer (or none) and text: the log odds that the text is the answer now."""
    scores: list[float] = []
    for start in range(0, len(pairs), BATCH_SIZE):
        batch = pairs[start : start + BATCH_SIZE]
        words = dict.fromkeys(chain(question, *chain(*batch)))
        number = dict(zip(words, range(1, len(words) + 1), strict=True)).__getitem__
        examples = [[list(map(number, text)) for text in (question, *pair)] for pair in batch]
        scores += _scores([_encoded(word, language) for word in words], examples)
    return scores


def _scores(words: list[_Encoded], examples: list[list[list[int]]]) -> list[float]:
    aligned, states, terms = zip(*words, strict=True)
    hidden = [_without_shared(each, (None, *terms)) for each in examples]
    cosines = [TOPIC_NEUTRAL if x is None else x for x in _networks()[1].scores(states, hidden)]
    related = [x for x, cosine in zip(examples, cosines, strict=True) if cosine >= TOPIC_MIN]
    compared = iter(_networks()[0].scores(list(aligned), related) if related else ())
    return [
        (UPDATE_TOPIC_WEIGHT if earlier else TOPIC_WEIGHT) * (cosine - TOPIC_NEUTRAL)
        + (next(compared) if cosine >= TOPIC_MIN else UNREAD_SCORE)
        for (_, earlier, _), cosine in zip(examples, cosines, strict=True)
    ]


def _without_shared(texts: list[list[int]], terms: Sequence[int | None]) -> list[list[int]]:
    """Hides the content words that the last text shares with one of the others."""
    question, earlier, text = texts
    shared = {terms[x] for x in question + earlier}.intersection([terms[x] for x in text]) - {None}
    return [[topics.HIDDEN if terms[x] in shared else x for x in each] for each in texts]


@lru_cache(maxsize=WORDS_CACHED_MAX)
def _encoded(written: str, language: str) -> _Encoded:
    """A word after the layers that do not depend on its sentence."""
    word = read_word(written, language)
    aligned, topic = _networks()
    return _Encoded(
        aligned.encode(word), topic.encode(word), word.term if word.is_content else None
    )


@cache
def _networks() -> tuple[alignment.Alignment, topics.Topics]:
    """The shipped networks, loaded on first use."""
    with np.load(alignment.WEIGHTS) as aligned, np.load(topics.WEIGHTS) as topic:
        return alignment.Alignment(aligned), topics.Topics(topic)
