"""Federation-wide graph queries, in about one round of questions per hop.

A name found in one round becomes part of the next question. It is data of the namespace where it
was found, so it goes only to nodes that may hold that namespace (P7, P15).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import closing
from functools import partial
from typing import Final

import trio

from hive.api.calls.call import Call
from hive.api.calls.results import ReachReport
from hive.api.reach.gathering import Gathering
from hive.errors import StateError
from hive.graph.model import Scope
from hive.graph.query.paging import Page, Query
from hive.graph.query.partial import Lookup, PartialGraph
from hive.graph.shapes import Summary
from hive.graph.summaries.counts import as_lower_bounds
from hive.memory.deltas.delta import Delta
from hive.node.concurrency.pacing import paced_map
from hive.node.runtime.followers.graph_indexer import delta_origin
from hive.protocol.reach.kinds import LOOKUP_COUNT_MAX, GraphQuestion, pack_time

STATEMENT_COUNT_MAX: Final = 20_000
ROUND_COUNT_MAX: Final = 64
ROUND_TIME_SHARE: Final = 0.6
"""Of the time left, so that one silent holder leaves time to follow the others' links."""
BEYOND_LOOKUP_COUNTS: Final = (8, 64, *[LOOKUP_COUNT_MAX] * 14)
"""The size of each round that looks beyond a walk's depth."""


async def page_everywhere[T](
    call: Call,
    gathering: Gathering,
    scope: Scope,
    query: Query[T],
    count: int,
    cursor: str | None,
) -> tuple[Page[T], ReachReport, dict[bytes, Delta]]:
    """The page that one store with all answering nodes' readable links would give.

    It also returns the deltas that it fetched, by id.
    """
    summarised = query
    query = query._replace(summarise=None)
    with closing(PartialGraph()) as graph:
        fetcher = _Fetcher(call, gathering, graph, scope, query.arguments)
        page, missing = await trio.to_thread.run_sync(graph.run, scope, query, count, cursor)
        for _ in range(ROUND_COUNT_MAX):
            await fetcher.fetch(missing[:LOOKUP_COUNT_MAX])
            page, missing = await trio.to_thread.run_sync(graph.run, scope, query, count, cursor)
            if not missing or len(graph) >= STATEMENT_COUNT_MAX:
                break
        if summarised.summarise and not cursor:
            page, _ = await trio.to_thread.run_sync(graph.run, scope, summarised, count, cursor)
        if isinstance(page, StateError):
            raise page
        gathering.is_truncated |= bool(missing)
        page = page._replace(truncated=page.truncated or gathering.is_truncated)
        report = gathering.report()  # what follows cannot make the page less complete
        if query.has_depth and not page.truncated:
            look = partial(graph.look_beyond, scope, query, count, cursor)
            page = page._replace(beyond_depth=await _goes_on(look, fetcher, gathering))
    if not (page.items or cursor):
        page = _with_leads_of(await call.node.graph.page(scope, summarised, count, None), page)
    if page.summary and page.truncated:
        page = page._replace(summary=as_lower_bounds(page.summary))
    return page, report, fetcher.deltas


class _Fetcher:
    """Adds the statements that holders have for some lookups to a partial graph."""

    def __init__(
        self,
        call: Call,
        gathering: Gathering,
        graph: PartialGraph,
        scope: Scope,
        arguments: Collection[object],
    ) -> None:
        """The names among the query's `arguments` are the caller's, so any node may see them."""
        self._call = call
        self._gathering = gathering
        self._graph = graph
        self._scope = scope
        self._arguments = arguments
        self.deltas: dict[bytes, Delta] = {}

    async def fetch(self, wanted: Sequence[Lookup]) -> None:
        """One round. It asks only for the lookups that have the same audience as the first."""
        call = self._call
        scope = self._scope
        learnt = {name for _, name in wanted if name not in self._arguments}
        found_in = await trio.to_thread.run_sync(self._graph.sources, learnt)
        lookups, sources = _next_batch(call, wanted, found_in)
        question = GraphQuestion(
            lookups=lookups,
            as_of=pack_time(scope.as_of_ms),
            valid_at=pack_time(scope.valid_at_ms),
            relation=scope.relation or "",
            include_invalidated=scope.include_invalidated,
        )
        findings = await self._gathering.ask(question, ROUND_TIME_SHARE, sources)
        found = await paced_map(
            lambda delta: (delta, delta_origin(call.node.trust, delta)),
            (delta for each in findings for delta in each.deltas),
        )
        self.deltas.update((delta.id, delta) for delta, _ in found)
        await trio.to_thread.run_sync(self._graph.add, question.lookups, found)


async def _goes_on(
    look: Callable[[], tuple[bool | None, list[Lookup]]], fetcher: _Fetcher, gathering: Gathering
) -> bool | None:
    """Whether links of the answering nodes go on beyond a walk's depth; None if that stays unknown.

    One link decides it, and a whole further level can be far larger than the answer. So the rounds
    start with a few lookups.
    """
    failed_before = gathering.failed_prefixes
    goes_on, missing = await trio.to_thread.run_sync(look)
    for lookup_count in BEYOND_LOOKUP_COUNTS:
        if not missing:
            break
        await fetcher.fetch(missing[:lookup_count])
        goes_on, missing = await trio.to_thread.run_sync(look)
        if gathering.is_truncated or not gathering.failed_prefixes <= failed_before:
            return goes_on or None
    return goes_on


def _with_leads_of[T](local: Page[T], page: Page[T]) -> Page[T]:
    """Holders send only what a query reads, so the leads of an empty answer are this node's."""
    names = {variant.name: variant for variant in (*local.suggestions, *page.suggestions)}
    summary = (local.summary or Summary()) | (page.summary or Summary())
    return page._replace(suggestions=tuple(names.values()), summary=summary)


def _next_batch(
    call: Call, lookups: Sequence[Lookup], found_in: Mapping[str, Collection[str]]
) -> tuple[tuple[Lookup, ...], tuple[str, ...]]:
    """The lookups that the same nodes may see as the first, and that one's source namespaces."""

    def sources(name: str) -> Collection[str]:
        held = call.get(bytes.fromhex(name)) if re.fullmatch("[0-9a-f]{64}", name) else None
        return [held.delta.header.namespace] if held else found_in.get(name, ())

    def audience(name: str) -> set[object]:
        return {
            (call.node.access.holders.of(x), call.node.access.rules.regions(x))
            for x in sources(name)
        }

    _, first = lookups[0]
    wanted = audience(first)
    batch = tuple(each for each in lookups if audience(each[1]) == wanted)
    return batch, tuple(sorted(sources(first)))
