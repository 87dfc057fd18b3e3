"""Runs a local recall: ranks in the search index, then drops what may no longer be returned.

A recall costs one worker-thread call, which ranks, loads each hit from the store once and checks
its hash. The checks that need the peer's state follow on the event loop.
"""

from __future__ import annotations

from dataclasses import replace
from functools import cache

from hive.memory.log import Held
from hive.memory.ranking import Candidate
from hive.node import clocks
from hive.node.runtime.driver import Driver
from hive.node.runtime.indexer import Indexer
from hive.protocol import recall
from hive.protocol.commands import Recall, Recalled, Subscribe
from hive.search.backend import Query, SearchBackend
from hive.trust.chain import Chain
from hive.wire.ids import DeltaId


class Recaller:
    """Answers recalls over namespaces that the caller has already been checked for."""

    def __init__(self, driver: Driver, indexer: Indexer) -> None:
        self._driver, self._indexer = driver, indexer

    def readable_namespaces(
        self, agent: Chain, prefix: str, now_ms: int, count_max: int | None = None
    ) -> tuple[str, ...]:
        """The stored namespaces at or below a prefix that the agent may read, sorted."""
        return recall.readable_namespaces(self._driver.peer.core, agent, prefix, now_ms, count_max)

    async def recall(self, asked: Recall, namespaces: tuple[str, ...]) -> Recalled:
        """The best hits in `namespaces`. A named prefix is also replicated here from now on."""
        if asked.prefix and asked.agent:
            self._driver.tell(Subscribe(asked.agent, asked.prefix))
        if not namespaces or not asked.text.strip():
            return Recalled((), namespaces, asked.is_exact)
        query = Query(
            asked.text,
            namespaces,
            asked.count,
            asked.is_exact,
            asked.filter,
            asked.is_keyword,
            asked.folds,
            asked.now_ms,
        )
        with self._driver.foreground():
            while True:
                candidates, is_exact, memories = await self._rank(query)
                hits = recall.select_hits(candidates, memories, asked.count)
                has_more = len(candidates) == query.count < recall.SOUGHT_COUNT_MAX
                if len(hits) == asked.count or not has_more:
                    return Recalled(hits, namespaces, is_exact)
                query = replace(query, count=min(4 * query.count, recall.SOUGHT_COUNT_MAX))

    async def _rank(self, query: Query) -> tuple[list[Candidate], bool, dict[bytes, Held]]:
        """The candidates, whether the ranking is exact, and the memories that may be returned."""
        driver, erasure_count = self._driver, self._indexer.erasure_count

        @cache
        def load(id: bytes) -> Held | None:
            return driver.store.delta(DeltaId(id))

        def read(index: SearchBackend) -> tuple[list[Candidate], bool, list[tuple[Held, bool]]]:
            candidates, is_exact = self._indexer.rank_in(index, query, load)
            found = filter(None, (load(id) for each in candidates for id in each.ids))
            return candidates, is_exact, [(held, recall.is_intact(held)) for held in found]

        candidates, is_exact, found = await self._indexer.read(read, drops_erased=True)
        if erasure_count != self._indexer.erasure_count:  # a hit may have been forgotten meanwhile
            found = [(now, ok) for held, ok in found if (now := driver.store.delta(held.delta.id))]
        core, expiry = driver.peer.core, driver.peer.write_queue.expiry
        expiry.now_is(clocks.read())
        memories: dict[bytes, Held] = {}
        namespaces = frozenset(query.namespaces)
        for held, is_intact in found:
            if not recall.is_recallable(core, expiry, held, namespaces):
                continue
            if is_intact:
                memories[held.delta.id] = held
            else:
                driver.report(recall.damage_report(held))
        return candidates, is_exact, memories
