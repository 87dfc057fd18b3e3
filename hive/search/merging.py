"""Merges the result lists of several nodes into one ranking.

Scores of different indexes cannot be compared, and a holder could inflate its own, so none travels.
The candidates are indexed in memory and scored again. That index has poor term statistics and
lacks most neighbours, so each holder's order keeps a vote: a list's n-th hit also earns the n-th
best score of that list. A holder can thus reorder its own hits, but not raise their total.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from hive.memory.queries.ranking import Candidate, Page
from hive.search.backend import Entry, Query

if TYPE_CHECKING:
    from hive.search.index import SearchIndex
    from hive.search.ranking.reranking import Reranker

ORDER_PERCENT: Final = 50
DEPTH_FACTOR: Final = 2
DEPTH_MIN: Final = 20
EXACT_DEPTH_MIN: Final = 200
"""Further candidates change the merged order. So the first 100 hits all come from the same ones."""


def depth_for(count: int, *, is_exact: bool = False) -> int:
    """How many candidates to take from each node for a page of `count`."""
    return max(EXACT_DEPTH_MIN if is_exact else DEPTH_MIN, DEPTH_FACTOR * count)


def merge(empty: SearchIndex, lists: Sequence[Sequence[Entry]], query: Query) -> list[Candidate]:
    """The hits of `merged_page`."""
    return merged_page(empty, lists, query).hits


def merged_page(
    empty: SearchIndex,
    lists: Sequence[Sequence[Entry]],
    query: Query,
    reranker: Reranker | None = None,
) -> Page:
    """The best of all lists, without entries that are irrelevant or fail the query's filter."""
    entries = {entry.delta_id: entry for each in lists for entry in each}
    ordered = sorted(entries.values(), key=lambda entry: (entry.attributes.hlc, entry.delta_id))
    empty.feed(replace(entry, row_id=row) for row, entry in enumerate(ordered, 1))
    namespaces = tuple(sorted({entry.namespace for entry in ordered}))
    from hive.search.ranking.page import build_page  # imports numpy

    def ask(asked: Query) -> tuple[list[Candidate], bool]:
        found, _ = empty.query(replace(asked, count=len(entries)))
        return _voted(found, lists), False

    query = replace(query, namespaces=namespaces, is_exact=True)
    page = build_page(ask, query, lambda id: entries[id].text, reranker)
    return page._replace(is_exact=False)


def _voted(found: Sequence[Candidate], lists: Sequence[Sequence[Entry]]) -> list[Candidate]:
    # A holder may have listed another duplicate than the one that stands for a statement here.
    unplaced = {each.delta_id: each for each in found}
    duplicates = [(duplicate, each) for each in found for duplicate in each.duplicates]
    merged = []
    for each in lists:
        listed = {entry.delta_id for entry in each}
        # Listing a duplicate alone gives a holder no vote on another organisation's memory.
        standing = {
            duplicate.delta_id: hit.delta_id
            for duplicate, hit in duplicates
            if duplicate.org == hit.org or hit.delta_id in listed
        }
        ids = dict.fromkeys(standing.get(entry.delta_id, entry.delta_id) for entry in each)
        hits = [unplaced.pop(id) for id in ids if id in unplaced]
        for hit, vote in zip(hits, sorted((hit.score for hit in hits), reverse=True), strict=True):
            merged.append(hit._replace(score=hit.score + (vote - hit.score) * ORDER_PERCENT // 100))
    return sorted([*merged, *unplaced.values()], key=lambda hit: (-hit.score, hit.delta_id))
