"""Answers other nodes' queries from this node's indexes, after the peer has authorised them."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import zip_longest
from typing import Final

import trio

from hive.errors import HiveError, MalformedFrame
from hive.graph.evidence.lookups import (
    ANSWERED,
    ERASED,
    is_about_evidence,
    used_by,
    versions_after_erasure,
    versions_behind_marks,
)
from hive.graph.model import Scope
from hive.graph.query.partial import statements
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import State
from hive.node import clocks
from hive.node.presentation.views import is_damaged
from hive.node.runtime.driver import Driver
from hive.node.runtime.followers.backlog import Need
from hive.node.runtime.followers.graph_indexer import GraphIndexer
from hive.node.runtime.followers.vectoriser import Vectoriser
from hive.node.runtime.queries.aggregator import Aggregator
from hive.protocol.aggregates.holder import Compute
from hive.protocol.events import Evaluate
from hive.protocol.reach.holder import Evaluated, Findings
from hive.protocol.reach.kinds import RECALL_KINDS, GraphQuestion, unpack_time
from hive.protocol.reach.messages import DELTA_COUNT_MAX, DELTAS_BYTES_MAX, WITH_HEADERS
from hive.search.backend import EXTRA_COUNT_MAX, Query
from hive.search.embedders.single_words import WORD_MODEL
from hive.wire.ids import DeltaId

EVALUATION_S_MAX: Final = 60
ORG_CONCURRENCY: Final = 2
"""The most concurrent questions of one organisation, so that it cannot starve the others."""


class Questions:
    """Evaluates other nodes' questions. `evaluators` has a function for each kind."""

    def __init__(
        self,
        driver: Driver,
        graph: GraphIndexer,
        vectoriser: Vectoriser,
        aggregator: Aggregator,
        is_current: Callable[[], bool],
        is_outdated: Callable[[Sequence[str]], bool],
    ) -> None:
        self._vectoriser = vectoriser
        self._driver, self._graph, self._facades = driver, graph, driver.facades
        self.aggregator = aggregator
        self._is_current = is_current
        self._is_outdated = is_outdated
        self._limiters: dict[bytes, trio.CapacityLimiter] = {}
        self.evaluators: dict[str, Callable[[Evaluate], Awaitable[Findings]]] = {
            **dict.fromkeys(RECALL_KINDS, self._recall),
            GraphQuestion.LABEL: self._statements,
        }

    async def serve(self, job: Evaluate) -> None:
        """Evaluates another node's question and hands the result to the peer."""
        findings = Findings(reason="busy")
        limiter = self._limiters.setdefault(job.agent.org, trio.CapacityLimiter(ORG_CONCURRENCY))
        if isinstance(job, Compute):
            async with limiter:
                await self.aggregator.serve(job)
            return
        try:
            was_outdated = self._is_outdated(job.namespaces)  # a catch-up can end meanwhile
            with trio.move_on_after(EVALUATION_S_MAX):
                async with limiter:
                    findings = await self.evaluators[job.kind](job)
            if not self._is_current():
                findings = Findings(reason="stale")
            elif was_outdated or self._is_outdated(job.namespaces):
                findings = replace(findings, is_outdated=True)
        except MalformedFrame:
            findings = Findings(reason="unsupported")
        except Exception as error:  # noqa: BLE001 (P13: no peer's input may stop the node)
            reason = f"{type(error).__name__}: {error}"[:200]
            self._driver.log.write("error", "question_failed", kind=job.kind, reason=reason)
            findings = Findings(reason="failed")
        with suppress(HiveError):  # the driver has logged it, and the asker tries another holder
            await self._driver.ask(Evaluated(job.ticket, findings))

    async def _recall(self, job: Evaluate) -> Findings:
        asked = RECALL_KINDS[job.kind].from_body_untrusted(job.untrusted_payload)
        if not job.namespaces or not asked.text.strip():
            return Findings()
        filter = asked.filter(self._hidden(job.namespaces, unpack_time(asked.as_of)))
        index, folds = self._driver.indexer, not filter.include_superseded
        query = Query(
            asked.text, job.namespaces, asked.count, asked.is_exact, filter, asked.is_keyword, folds
        )
        query = await self._vectoriser.prepare_for_peer(query, job.agent.org)
        page = await index.rank(query)
        hits = list({each.delta_id: each for each in (*page.hits, *page.rivals)}.values())
        # Take the hits' duplicates round-robin, so that one hit with many cannot fill the answer.
        turns = zip_longest(*(hit.duplicates for hit in hits))
        duplicates = [x.delta_id for turn in turns for x in turn if x][: EXTRA_COUNT_MAX // 2]
        ended = [id for hit in hits if hit.is_ended for id in hit.ids]
        held = [each for id in ended if (each := self._driver.store.delta(DeltaId(id)))]
        found = await self._graph.invalidations(held, filter) if held else []
        endings = [each.id for each in found[: EXTRA_COUNT_MAX // 2]]
        ids = [*(hit.delta_id for hit in hits), *endings, *duplicates]
        return await trio.to_thread.run_sync(self._load, ids, False)

    async def _statements(self, job: Evaluate) -> Findings:
        asked = GraphQuestion.from_body_untrusted(job.untrusted_payload)
        if not job.namespaces:
            return Findings(payload=ANSWERED)
        expiry, as_of_ms = self._facades.retention, unpack_time(asked.as_of)
        scope = Scope(
            tuple((name, expiry.expired_up_to_ms(name)) for name in job.namespaces),
            as_of_ms,
            unpack_time(asked.valid_at),
            asked.relation or None,
            asked.include_invalidated,
            self._hidden(job.namespaces, as_of_ms),
        )
        read = partial(self._graph.read_always, need=Need(job.namespaces))
        if is_about_evidence(asked.lookups):
            now_ms = clocks.read().wall_us // 1_000
            if any(what == ERASED for what, _ in asked.lookups):
                versions = await read(
                    lambda index: versions_after_erasure(index, scope, asked.lookups, now_ms)
                )
                if versions:
                    return await trio.to_thread.run_sync(self._load_versions, versions)
            question = scope, asked.lookups, now_ms
            ids, versions = await read(
                lambda index: (
                    used_by(index, *question, WORD_MODEL),
                    versions_behind_marks(index, *question),
                )
            )
            if versions:
                wanted = dict.fromkeys(ids, True) | versions
                return await trio.to_thread.run_sync(self._load_versions, wanted)
            is_truncated = len(ids) > DELTA_COUNT_MAX
            found = await trio.to_thread.run_sync(self._load, ids[:DELTA_COUNT_MAX], is_truncated)
            return replace(found, payload=ANSWERED)
        ids, is_truncated = await read(
            lambda index: statements(index, scope, asked.lookups, DELTA_COUNT_MAX)
        )
        return await trio.to_thread.run_sync(self._load, ids, is_truncated)

    def _hidden(self, namespaces: Sequence[str], as_of_ms: int | None) -> frozenset[bytes]:
        governance = self._facades.governance
        return governance.past("", as_of_ms or 0, set(namespaces).__contains__).hidden

    def _load_versions(self, with_body: dict[bytes, bool]) -> Findings:
        ids = list(with_body)[:DELTA_COUNT_MAX]
        stored = (self._driver.store.delta(DeltaId(id)) for id in ids if not with_body[id])
        headers = [replace(held.delta, body=b"") for held in stored if held]
        found = self._load([id for id in ids if with_body[id]], len(ids) < len(with_body))
        return replace(found, deltas=(*found.deltas, *headers), payload=WITH_HEADERS)

    def _load(self, ids: Sequence[bytes], is_truncated: bool) -> Findings:
        deltas: list[Delta] = []
        size = 0
        for id in ids:
            if size > DELTAS_BYTES_MAX:
                return Findings(tuple(deltas), is_truncated=True)
            held = self._driver.store.delta(DeltaId(id))
            if held and held.state is State.LIVE and held.delta.body and not is_damaged(held.delta):
                deltas.append(held.delta)
                size += len(held.delta.body)
        return Findings(tuple(deltas), is_truncated=is_truncated)
