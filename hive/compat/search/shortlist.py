"""The released methods of the Postgres `Shortlist`, which took their rows as arguments."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from heapq import nlargest

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.ranking import inverse_document_frequency
from hive.search.postgres.conditions import Condition
from hive.search.postgres.shortlist import Shortlist
from hive.search.ranking.scoring import B_PERCENT, K1, OCCURRENCE, Statistics
from hive.search.storage.columns import Columns
from hive.store.postgres.schema import Connection


def init(self: Shortlist, connection: Connection, condition: Condition) -> None:
    def neighbours(rows: Sequence[int]) -> set[tuple[int, int]]:
        self.fetch(rows)
        return {x for x in Shortlist.neighbours(self, rows) if not set(x).isdisjoint(rows)}

    Shortlist.__init__(self, connection, condition, lambda rows: condition.values["namespaces"])
    vars(self)["neighbours"] = neighbours


def everything(self: Shortlist, count_max: int) -> list[int] | None:
    rows: list[int] = self.passing(count_max + 1).tolist()
    return rows if len(rows) <= count_max else None


def best(
    self: Shortlist, terms: list[int], vector: NDArray[np.int8] | None, depth: int, *, scans: bool
) -> tuple[list[int], Statistics]:
    """Each organisation's likely hits, and the statistics of the namespaces.

    No vector means keyword search. It always scans, since Postgres no longer indexes the terms.
    """
    rows = self._run("SELECT row_id, org, terms FROM entries WHERE namespace = ANY(%(namespaces)s)")
    wanted, visible = set(terms), set(self.passing().tolist())
    counts, lengths, by_org = {}, {}, defaultdict(list)
    for row, org, packed in rows:
        words = np.frombuffer(packed, "<u4").tolist()
        counts[row], lengths[row] = Counter(filter(wanted.__contains__, words)), len(words)
        if row in visible:
            by_org[org].append(row)
    frequency = Counter(term for each in counts.values() for term in each)
    statistics = Statistics(len(rows), max(1, sum(lengths.values())), [frequency[x] for x in terms])

    def bm25(row: int) -> float:
        b, relative_length = B_PERCENT / 100, lengths[row] * len(rows) / statistics.total_length
        norm = K1 / OCCURRENCE * (1 - b + b * relative_length)
        return sum(
            max(1, inverse_document_frequency(len(rows), frequency[term])) / (1 + norm / count)
            for term, count in counts[row].items()
        )

    products = {} if vector is None else dict(zip(*self.products(vector), strict=True))
    found: set[int] = set()
    for own in by_org.values():
        matching = [row for row in own if counts[row]]
        found.update(nlargest(depth, (x for x in matching if len(counts[x]) == len(wanted)), bm25))
        if vector is not None:
            found.update(
                nlargest(depth, matching, bm25), nlargest(depth, own, products.__getitem__)
            )
    return sorted(found), statistics


def load(
    self: Shortlist, rows: list[int], pairs: set[tuple[int, int]] | None, dimensions: int
) -> Columns:
    self._included.clear()
    self.include(set(rows).union(*pairs or ()))
    return self.columns(pairs) if self.count else Columns(dimensions)
