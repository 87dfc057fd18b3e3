"""Reads evidence with the help of other holders, in about one round of questions per generation.

As in graph queries, an id goes only to nodes that may hold the namespace in which it was found.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from typing import Final, TypeVar

import trio

from hive.api.calls.call import Call
from hive.api.coordination.listings import judge_fetched
from hive.api.reach.gathering import Gathering
from hive.api.reach.graph import ROUND_TIME_SHARE, STATEMENT_COUNT_MAX
from hive.graph.evidence.lookups import ABOUT, BRIEF, CHILDREN, SOURCE
from hive.graph.evidence.reader import EvidenceReader
from hive.graph.model import Scope
from hive.graph.query.partial import Lookup, PartialGraph
from hive.memory.deltas.delta import Delta
from hive.memory.life_cycle import Life
from hive.node.concurrency.pacing import paced_map
from hive.node.runtime.followers.graph_indexer import delta_origin
from hive.protocol.events import Evaluate
from hive.protocol.reach.kinds import LOOKUP_COUNT_MAX, GraphQuestion, pack_time
from hive.wire.ids import DeltaId

T = TypeVar("T")

ROUND_COUNT_MAX: Final = 24
UNANSWERED: Final = "some holders did not answer in full, or may not see these ids"


class RemoteEvidence:
    """`scope` has the local namespaces to use. `gap` says what the answer may lack."""

    def __init__(
        self, call: Call, gathering: Gathering, scope: Scope, now_ms: int, *, is_brief: bool = False
    ) -> None:
        """With `is_brief`, holders send only the versions that decide a memory's state."""
        self._flags = [(BRIEF, "")] if is_brief else []
        self._is_brief = is_brief
        self._call, self._gathering, self._scope, self._now_ms = call, gathering, scope, now_ms
        self._namespaces = dict(scope.namespaces)
        self.gap = ""
        self.fetched: dict[bytes, Delta] = {}

    async def read(
        self,
        function: Callable[[EvidenceReader], T],
        known: Iterable[Delta] = (),
        typed: Sequence[Lookup] = (),
        erased: Life | None = None,
    ) -> T:
        """Runs a function until it asks nothing new. Any holder may see the `typed` lookups.

        No answer has erased, expired or cut-off versions, so those of `erased` come from this node.
        """
        with closing(PartialGraph(self._call.node.graph.deltas)) as graph:

            def run() -> tuple[T, dict[Lookup, str]]:
                scope = replace(self._scope, namespaces=tuple(self._namespaces.items()))
                reader = EvidenceReader(graph.index, scope, self._now_ms)
                result = function(reader)
                return result, _missing(graph, reader)

            graph.index.versions.uncommitted = self._call.node.graph.uncommitted
            graph.index.versions.displaced = self._call.node.graph.displaced
            is_hidden = self._call.node.retention.is_hidden
            if erased:
                gone = [
                    version.id
                    for version in erased.versions
                    if not version.has_body or erased.has_expired(version) or is_hidden(version.id)
                ]
                graph.index.versions.put_all(gone)
            await self._add(graph, (), [delta for delta in known if not is_hidden(delta.id)])
            result, missing = await trio.to_thread.run_sync(run)
            missing = dict.fromkeys(typed, "") | missing
            for _ in range(ROUND_COUNT_MAX):
                if not missing or len(graph) >= STATEMENT_COUNT_MAX:
                    break
                await self._fetch(graph, missing)
                result, missing = await trio.to_thread.run_sync(run)
            if self._flags and self._scope.as_of_ms is None and await self._apply_order(graph):
                result, _ = await trio.to_thread.run_sync(run)
        report = self._gathering.report()
        if missing or not report["complete"]:
            self.gap = UNANSWERED
        return result

    async def _apply_order(self, graph: PartialGraph) -> bool:
        """Gives the life cycle the orderers' answers. Returns whether any of them is new."""
        uncommitted, displaced = await judge_fetched(self._call, self.fetched.values())
        local, table = self._call.node.graph, graph.index.versions
        before = table.uncommitted, table.displaced
        table.uncommitted = local.uncommitted | uncommitted
        table.displaced = local.displaced | displaced
        return before != (table.uncommitted, table.displaced)

    async def _fetch(self, graph: PartialGraph, missing: Mapping[Lookup, str]) -> None:
        """Asks the lookups that the same nodes may see. Those that fewest may see come last,
        because a gathering does not return to a prefix whose holder was not allowed a question."""
        node, scope = self._call.node, self._scope
        audiences = {
            name: (node.access.holders.of(name), node.access.rules.regions(name)) if name else None
            for name in missing.values()
        }
        source = max(audiences, key=lambda name: (not name, len(node.access.holders.of(name))))
        lookups = [each for each, name in missing.items() if audiences[name] == audiences[source]]
        question = GraphQuestion(
            lookups=(*self._flags, *lookups)[:LOOKUP_COUNT_MAX],
            as_of=pack_time(scope.as_of_ms),
            valid_at=pack_time(scope.valid_at_ms),
        )
        findings = await self._gathering.ask(
            question, ROUND_TIME_SHARE, (source,) if source else (), takes_headers=self._is_brief
        )
        searched = self._gathering.local_namespaces
        rest = tuple(name for name, _ in scope.namespaces if name not in searched)
        if rest and source:
            job = Evaluate(0, question.LABEL, question.to_body(), rest, self._call.chain)
            findings.append(await self._call.node.storage.questions.evaluators[job.kind](job))
        await self._add(graph, question.lookups, (x for each in findings for x in each.deltas))

    async def _add(
        self, graph: PartialGraph, lookups: Sequence[Lookup], deltas: Iterable[Delta]
    ) -> None:
        trust = self._call.node.trust
        found = await paced_map(lambda delta: (delta, delta_origin(trust, delta)), deltas)
        for delta, _ in found:
            self.fetched[delta.id] = delta
            self._namespaces.setdefault(delta.header.namespace, 0)
        await trio.to_thread.run_sync(graph.add, lookups, found)


def _missing(graph: PartialGraph, reader: EvidenceReader) -> dict[Lookup, str]:
    """The lookups not yet fetched, each with the namespace in which its id was found."""
    missing = {(CHILDREN, id): name for id, name in reader.asked_children.items()}
    for id, name in reader.asked.items():
        if graph.lacks((SOURCE, id)) and graph.lacks((ABOUT, id)):
            missing[
                ABOUT if graph.index.deltas.delta(DeltaId(bytes.fromhex(id))) else SOURCE, id
            ] = name
    return {lookup: name for lookup, name in missing.items() if graph.lacks(lookup)}
