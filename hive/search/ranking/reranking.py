"""Scores the best candidates again, with a model that reads the query and a memory together."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, Protocol

from hive.memory.queries.ranking import SCORE_SCALE, Candidate

RELEVANCE_MAX: Final = 12
"""The model's log odds lie between this and its negative."""
STRONG_RELEVANCE: Final = 2.0


class Reranker(Protocol):
    """A second-stage relevance model."""

    @property
    def depth(self) -> int:
        """How many candidates it reads."""

    def relevance(self, query: str, text: str) -> float:
        """The log odds that the text answers the query."""


def can_rerank(text: str) -> bool:
    """The model reads only English."""
    from hive.search.text.languages import ENGLISH, detect  # imports tantivy

    return detect(text).code == ENGLISH


def rerank(
    model: Reranker, query: str, ranked: Sequence[Candidate], text_of: Callable[[bytes], str]
) -> list[Candidate]:
    """The model decides the score, order and strength of the hits that it reads.

    The others keep their places. They stay strong only if some hit within its depth is.
    """
    hits = list(ranked)
    texts = [text_of(each.delta_id) for each in hits[: model.depth]] if can_rerank(query) else []
    places = [at for at, text in enumerate(texts) if can_rerank(text)]
    if not places:
        return hits
    found = sorted(((model.relevance(query, texts[at]), at) for at in places), key=lambda x: -x[0])
    for place, (odds, at) in zip(places, found, strict=True):
        score = max(0, round(SCORE_SCALE * (1 + odds / RELEVANCE_MAX) / 2))
        is_strong = odds >= STRONG_RELEVANCE and not ranked[at].lacks_identifier
        hits[place] = ranked[at]._replace(score=score, is_strong=is_strong)
    has_answer = any(each.is_strong for each in hits[: len(texts)])
    for at, each in enumerate(hits):
        if at not in places:  # its own score has another scale
            score = hits[at - 1 if at else places[0]].score if at < len(texts) else 0
            hits[at] = each._replace(score=score, is_strong=each.is_strong and has_answer)
    return hits
