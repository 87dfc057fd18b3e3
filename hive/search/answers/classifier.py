"""Decides whether a text answers a question, or replaces an earlier answer to it.

Two small neural networks read the texts, and their scores are added. `topics` tells whether the
text is about the right fact. If it may be, the slower `alignment` compares the words. They make
different mistakes, so the sum is much better than either. Their weights are frozen. Neither
uses a node's configured embedder.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cache, lru_cache
from itertools import chain
from typing import Final, NamedTuple

import numpy as np

from hive.batches import batched
from hive.search.answers import alignment, topics
from hive.search.answers.features import read_words

WORDS_CACHED_MAX: Final = 4_096
BATCH_SIZE: Final = 16
TOPIC_WEIGHT: Final = 12.0
"""What a cosine of 1 is worth, in the alignment network's log odds."""
UPDATE_TOPIC_WEIGHT: Final = 6.0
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
    term: int | None
    """None unless it is a content word."""
    is_name: bool
    """A number counts too."""


class _CacheEntry:
    """Starts empty, so that all missing words can be encoded together."""

    encoded: _Encoded | None = None


def answer_scores(question: Text, pairs: Sequence[tuple[Text, Text]], language: str) -> list[float]:
    """For each earlier answer (or none) and text: the log odds that the text is the answer now."""
    scores: list[float] = []
    for batch in batched(pairs, BATCH_SIZE):
        words = dict.fromkeys(chain(question, *chain(*batch)))
        number = dict(zip(words, range(1, len(words) + 1), strict=True)).__getitem__
        examples = [[list(map(number, text)) for text in (question, *pair)] for pair in batch]
        scores += _scores(_encoded(list(words), language), examples)
    return scores


def _scores(words: list[_Encoded], examples: list[list[list[int]]]) -> list[float]:
    """The examples are positions in `words`, from 1."""
    aligner, topic_network = _networks()
    terms = [None, *(each.term for each in words)]
    names = {terms[x] for x in examples[0][0] if words[x - 1].is_name}
    hidden = [_without_shared(each, terms, names) for each in examples]
    found = topic_network.scores([each.topic for each in words], hidden)
    cosines = [TOPIC_NEUTRAL if each is None else each for each in found]
    related = [x for x, cosine in zip(examples, cosines, strict=True) if cosine >= TOPIC_MIN]
    compared = iter(aligner.scores([each.aligned for each in words], related) if related else ())
    return [
        (UPDATE_TOPIC_WEIGHT if earlier else TOPIC_WEIGHT) * (cosine - TOPIC_NEUTRAL)
        + (next(compared) if cosine >= TOPIC_MIN else UNREAD_SCORE)
        for (_, earlier, _), cosine in zip(examples, cosines, strict=True)
    ]


def _without_shared(
    texts: list[list[int]], terms: list[int | None], names: set[int | None]
) -> list[list[int]]:
    """Hides the content words that the last text shares with one of the others.

    If that would leave nothing of the question, its names are taken for the subject, and only they
    are hidden.
    """
    asked, earlier, stated = ({terms[x] for x in each} - {None} for each in texts)
    shared = (asked | earlier) & stated
    if asked <= shared:
        shared = shared & names or shared
    return [[topics.HIDDEN if terms[x] in shared else x for x in each] for each in texts]


@lru_cache(maxsize=WORDS_CACHED_MAX)
def _cache_entry(written: str, language: str) -> _CacheEntry:
    return _CacheEntry()


def _encoded(written: list[str], language: str) -> list[_Encoded]:
    """Distinct words after the layers that do not depend on their sentences."""
    entries = {word: _cache_entry(word, language) for word in written}
    if missing := [word for word, entry in entries.items() if entry.encoded is None]:
        for word, encoded in zip(missing, _encode(missing, language), strict=True):
            entries[word].encoded = encoded
    return [entry.encoded for entry in entries.values() if entry.encoded]


def _encode(written: list[str], language: str) -> Iterator[_Encoded]:
    aligner, topic_network = _networks()
    words = read_words(written, language)
    aligned = aligner.encode(words)
    topic_states = topic_network.encode(words)
    for at, word in enumerate(written):
        term = words.terms[at] if words.is_content[at] else None
        is_name = word[0].isdigit() or (word[0].isupper() and language != "de")
        yield _Encoded(aligned[at], topic_states[at], term, is_name)


@cache
def _networks() -> tuple[alignment.Alignment, topics.Topics]:
    """The shipped networks, loaded on first use."""
    with np.load(alignment.WEIGHTS) as aligned, np.load(topics.WEIGHTS) as topic:
        return alignment.Alignment(aligned), topics.Topics(topic)
