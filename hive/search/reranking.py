"""Reorders the best candidates with a model that reads the query and a memory together."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from hive.memory.queries.ranking import Candidate, RankingConfig, reciprocal

FIRST_STAGE_WEIGHT = 4
MODEL_WEIGHT = 10
_FUSION = RankingConfig()


class Reranker(Protocol):
    """A second-stage relevance model."""

    @property
    def depth(self) -> int:
        """How many candidates it reads."""

    def relevance(self, query: str, text: str) -> float:
        """Higher is better."""


def rerank(
    model: Reranker, query: str, ranked: Sequence[Candidate], text_of: Callable[[bytes], str]
) -> list[Candidate]:
    """Fuses the model's order with the given one by reciprocal rank.

    The first stage keeps a vote because the model sees no tags, source or neighbours.
    It reads only English, so it votes for leaving any other text in its place.
    """
    from hive.search.languages import ENGLISH, detect  # imports tantivy

    if detect(query).code != ENGLISH:
        return list(ranked)
    texts = {each.delta_id: text_of(each.delta_id) for each in ranked[: model.depth]}
    english = [id for id, text in texts.items() if detect(text).code == ENGLISH]
    best = iter(sorted(english, key=lambda id: -model.relevance(query, texts[id])))
    head = [next(best) if id in english else id for id in texts]
    votes = {id: reciprocal(MODEL_WEIGHT, rank, _FUSION) for rank, id in enumerate(head, 1)}
    scored = [
        each._replace(
            score=reciprocal(FIRST_STAGE_WEIGHT, rank, _FUSION) + votes.get(each.delta_id, 0)
        )
        for rank, each in enumerate(ranked, 1)
    ]
    return sorted(scored, key=lambda each: -each.score)
