"""Reorders the best candidates with a model that reads the query and a memory together."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from hive.memory.ranking import Candidate, RankingConfig, reciprocal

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
    """
    head = [each.delta_id for each in ranked[: model.depth]]
    head.sort(key=lambda id: -model.relevance(query, text_of(id)))
    votes = {id: reciprocal(MODEL_WEIGHT, rank, _FUSION) for rank, id in enumerate(head, 1)}
    scored = [
        each._replace(
            score=reciprocal(FIRST_STAGE_WEIGHT, rank, _FUSION) + votes.get(each.delta_id, 0)
        )
        for rank, each in enumerate(ranked, 1)
    ]
    return sorted(scored, key=lambda each: -each.score)
