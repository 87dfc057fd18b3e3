"""Decides which of a recall's hits concern a prompt.

A task such as "add a VAT column to the export" is no question, so few memories are strong hits for
it. And the larger a store is, the more of its memories resemble any prompt by chance. A memory is
therefore compared with the other hits, in two ways that are added:

- its cosine with the prompt, less the tenth-best cosine;
- the cosine of their words, each weighted by how few hits have it (inverse document frequency).

It must also share a word with the prompt. The vectors are always the default model's, so that the
threshold holds with any embedder. For a prompt in a language that this model lacks, strong hits are
relevant. For an English prompt, a strong hit in such a language must reach the score by its words.

With the embedder `minilm`, the first hits are also relevant if that model alone finds them close.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Sequence
from functools import cache
from itertools import chain
from operator import eq
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.search.embedders.coverage import embed_covered
from hive.search.embedders.static import VECTOR_LENGTH, StaticEmbedder
from hive.search.text.analysis import STOP_TERMS, stem_terms, whole_identifiers
from hive.search.text.languages import detect

CANDIDATE_COUNT: Final = 30
SCORE_MIN: Final = 0.25
SENTENCE_SCORE_MIN: Final = 0.45
"""For one sentence of a prompt. Each is a further chance of an accidental match."""
CHANCE_RANK: Final = 10
CHANCE_COSINES: Final = (0.2, 0.5)
"""The bounds of the tenth-best cosine: for a small store, and for many memories on one subject."""
QUERY_BYTES_MIN: Final = 12
"""A reply such as "continue" would match every memory with that word."""
TEXT_LENGTH_MAX: Final = 1_000
END_COUNT: Final = 2
"""The sentences at each end of a prompt that are also searched alone."""
ITEM_COUNT_MAX: Final = 3
"""Of a list, the items that share the most words with the prompt are compared."""
ITEM_WORD_COUNT: Final = 9
MISSING_WORD_PENALTY: Final = 0.05
"""For each word that an item has fewer. One word dominates both cosines of a short item."""
MINILM_HIT_COUNT: Final = 3
"""Each costs a run of the model, and the recall has already ranked them with it."""
MINILM_COSINE_MIN: Final = 0.5
"""A leading hit that is this close needs no common word. The value is not tuned."""

_SENTENCE_END: Final = re.compile(r"\n|(?<=[.?!:])\s")
_BULLET: Final = r"(?:[-*+•]|\d{1,3}[.)])[ \t]"
_FIRST_BULLET: Final = re.compile(rf"^([ \t]{{0,8}}){_BULLET}", re.MULTILINE)
_embedder = cache(StaticEmbedder)


class Candidate(NamedTuple):
    title: str
    text: str
    is_strong: bool
    vector: bytes = b""
    """Of the whole title and text, if the index has it."""


class Match(NamedTuple):
    """A relevant candidate. `item` is the relevant item of a list, or "" for the whole text."""

    margin: float
    position: int
    item: str


class Analysed(NamedTuple):
    vector: NDArray[np.int8]
    words: set[int]


def queries_of(prompt: str) -> list[str]:
    """The prompt, and its first and last sentences, because pasted text would hide the request."""
    parts = [each.strip() for each in _SENTENCE_END.split(prompt)]
    parts = [each for each in parts if len(each.encode()) >= QUERY_BYTES_MIN]
    whole = [prompt.strip()] if len(prompt.strip().encode()) >= QUERY_BYTES_MIN else []
    starts = (each[:TEXT_LENGTH_MAX] for each in (*whole, *parts[:END_COUNT]))
    ends = (each[-TEXT_LENGTH_MAX:] for each in parts[-END_COUNT:])
    return list(dict.fromkeys((*starts, *ends)))


def split_list(text: str) -> tuple[str, list[str]]:
    """The text before a bullet or numbered list, and its outermost items."""
    if (first := _FIRST_BULLET.search(text)) is None:
        return text, []
    lead, *items = re.split(rf"(?m)^(?={first[1]}{_BULLET})", text)
    return lead.strip(), [each.strip() for each in items]


def matches(
    query: str,
    candidates: Sequence[Candidate],
    score_min: float,
    analysed: dict[str, Analysed] | None = None,
) -> list[Match]:
    """The candidates, and the items of their lists, that reach the score.

    The queries of one prompt share `analysed`, to which each adds the texts that are new.
    """
    asked = _words(query)
    parts = [(at, "", f"{x.title}\n{x.text}".strip()) for at, x in enumerate(candidates)]
    parts += [(at, x, x) for at, each in enumerate(candidates) for x in _items(each.text, asked)]
    texts = [text[:TEXT_LENGTH_MAX] for _, _, text in parts]
    known = {} if analysed is None else analysed
    for candidate, text in zip(candidates, texts, strict=False):
        if candidate.vector and len(text) < TEXT_LENGTH_MAX and text not in known:
            known[text] = Analysed(np.frombuffer(candidate.vector, np.int8), _words(text))
    read = _analyse([query, *texts], known)
    vectors = np.array([vector for vector, _ in read]) / VECTOR_LENGTH
    cosines = (vectors[1:] @ vectors[0]).tolist()
    is_query_embedded, *are_embedded = np.count_nonzero(vectors, axis=1).tolist()
    words = [own for _, own in read[1:]]
    chance = _chance_cosine(cosines)
    counts = Counter(chain(*words[: len(candidates)]))
    rarities = [
        math.log((CANDIDATE_COUNT + 1) / (count + 0.5)) ** 2 for count in range(len(candidates) + 1)
    ]

    def weight(some: set[int]) -> float:
        return math.fsum([rarities[counts[word]] for word in some])

    asked_weight = weight(asked)
    found = []
    languages = detect(query).candidates  # a short prompt counts as English, whatever these are
    for (at, item, text), is_embedded, cosine, own in zip(
        parts, are_embedded, cosines, words, strict=True
    ):
        shared = asked & own
        overlap = weight(shared) / math.sqrt(asked_weight * weight(own)) if shared else 0
        if is_query_embedded and is_embedded:
            missing_count = max(0, ITEM_WORD_COUNT - len(own)) if item else 0
            score = cosine - chance + overlap - MISSING_WORD_PENALTY * missing_count
            if shared and score >= score_min:
                found.append(Match(score - score_min, at, item))
        elif candidates[at].is_strong and not item:
            is_other_language = not is_query_embedded or detect(text).code in languages
            if is_other_language or overlap >= score_min:
                found.append(Match(0, at, ""))
    return found


def minilm_matches(query: bytes, vectors: Sequence[bytes]) -> list[Match]:
    """The vectors that are close to the query's. A text that the model cannot read has none."""
    wanted = np.frombuffer(query, np.int8) / VECTOR_LENGTH**2
    margins = {
        position: float(np.frombuffer(vector, np.int8) @ wanted) - MINILM_COSINE_MIN
        for position, vector in enumerate(vectors)
        if query and vector
    }
    return [Match(margin, position, "") for position, margin in margins.items() if margin >= 0]


def without_other_numbers(
    prompt: str, candidates: Sequence[Candidate], found: Sequence[Match]
) -> list[Match]:
    """Drops a text about `CVE-2031-1` if the prompt names only `CVE-2031-2`."""
    asked = [identifier for identifier in whole_identifiers(prompt) if identifier.series]
    series = {identifier.series for identifier in asked}

    def has_only_others(match: Match) -> bool:
        candidate = candidates[match.position]
        named = whole_identifiers(match.item or f"{candidate.title}\n{candidate.text}")
        numbers = [identifier.parts for identifier in named if identifier.series in series]
        # One may continue the other, as the branch `OPS-12-export` continues `OPS-12`.
        pairs = ((wanted.parts, parts) for wanted in asked for parts in numbers)
        return bool(numbers) and not any(all(map(eq, *pair)) for pair in pairs)

    return [match for match in found if not (asked and has_only_others(match))]


def _analyse(texts: list[str], known: dict[str, Analysed]) -> list[Analysed]:
    if new := [text for text in texts if text not in known]:
        for text, vector in zip(new, embed_covered(_embedder(), new), strict=True):
            known[text] = Analysed(vector, _words(text))
    return [known[text] for text in texts]


def _words(text: str) -> set[int]:
    return set(stem_terms(text)) - STOP_TERMS


def _items(text: str, asked: set[int]) -> list[str]:
    if not (items := split_list(text)[1]):
        return []
    shared = Counter({item: len(asked & _words(item)) for item in items})
    return [item for item, count in shared.most_common(ITEM_COUNT_MAX) if count]


def _chance_cosine(cosines: Sequence[float]) -> float:
    low, high = CHANCE_COSINES
    return (
        min(high, max(low, sorted(cosines)[-CHANCE_RANK])) if len(cosines) >= CHANCE_RANK else low
    )
