"""Quality of federation-wide recall against one pooled store.

Known-item search over the standard library's docstrings, as in `quality`. The documents are divided
in module order among holders of unequal size, so each has its own topics and term statistics. The
holders' lists are merged by the product's code; there is no network.

There are four holders and 500 queries, with the default embedder. The documents have no neighbours,
so the effect on context ranking is not measured. The goal is a loss of at most 3 points.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import asdict, dataclass

from hive.memory.queries.ranking import Candidate
from hive.search.backend import Entry, Query
from hive.search.embedders.static import StaticEmbedder
from hive.search.index import SearchIndex
from hive.search.merging import depth_for, merge
from hive.testbed.docstrings import docstrings

from .quality import CUTOFF, known_items

LOSS_GOAL = 3.0


@dataclass(frozen=True, slots=True)
class Quality:
    """Points out of 100, over the first ten hits."""

    ndcg: float
    recall: float


@dataclass(frozen=True, slots=True)
class ReachReport:
    document_count: int
    query_count: int
    holder_count: int
    pooled: Quality
    federated: Quality

    @property
    def loss(self) -> float:
        pooled, federated = self.pooled, self.federated
        return max(pooled.ndcg - federated.ndcg, pooled.recall - federated.recall)

    @property
    def goal_met(self) -> bool:
        return self.loss <= LOSS_GOAL

    def as_dict(self) -> dict[str, object]:
        return {**asdict(self), "loss": self.loss, "goal_met": self.goal_met}

    def text(self) -> str:
        rows = ("one pooled store", self.pooled), (f"{self.holder_count} holders", self.federated)
        return "\n".join(
            [
                f"{self.document_count} documents, {self.query_count} queries",
                f"{'':18}{'nDCG@10':>9}{'recall@10':>11}",
                *(f"{name:18}{each.ndcg:9.1f}{each.recall:11.1f}" for name, each in rows),
                f"loss: {self.loss:.1f} points (goal: at most {LOSS_GOAL:.0f})",
            ]
        )


def measure(holder_count: int = 4, query_count: int = 500) -> ReachReport:
    documents, embedder = docstrings(), StaticEmbedder()
    entries = {}
    for row, document in enumerate(documents, 1):
        holder = int(holder_count * ((row - 1) / len(documents)) ** 2)
        entries[row.to_bytes(32)] = Entry(row, row.to_bytes(32), f"h{holder}", document.rest)
    # Statistics come from the searched namespaces only, so one index can play every holder.
    index = SearchIndex(None, embedder)
    index.feed(entries.values())
    holders = tuple(dict.fromkeys(entry.namespace for entry in entries.values()))
    held_out = known_items(documents)[1::2]
    count = min(query_count, len(held_out))
    pooled, federated = [], []
    for text, row in (held_out[number * len(held_out) // count] for number in range(count)):
        query = Query(text, holders, CUTOFF)
        found = [index.query(Query(text, (each,), depth_for(CUTOFF)))[0] for each in holders]
        lists = [[entries[hit.delta_id] for hit in hits] for hits in found]
        pooled.append(_rank(index.query(query)[0], row))
        federated.append(_rank(merge(SearchIndex(None, embedder), lists, query), row))
    return ReachReport(len(documents), count, len(holders), _quality(pooled), _quality(federated))


def _rank(hits: Sequence[Candidate], row: int) -> int:
    return next((rank for rank, hit in enumerate(hits, 1) if hit.delta_id == row.to_bytes(32)), 0)


def _quality(ranks: Sequence[int]) -> Quality:
    gains = [1 / math.log2(rank + 1) for rank in ranks if rank]
    return Quality(100 * sum(gains) / len(ranks), 100 * len(gains) / len(ranks))
