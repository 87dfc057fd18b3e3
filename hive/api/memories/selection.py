"""Leaves weak or disputed hits out of a recall, and fills the page from further down the ranking.

It runs after ranking, because disputes are in the graph index and may be private to the asker.
Holders therefore need not know about it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Final

from hive.api.calls.call import Call
from hive.api.calls.results import ReachReport
from hive.api.graph.evidence import add_evidence
from hive.api.graph.recalled_links import LinkRequest
from hive.api.memories.batch_reader import read_loaded
from hive.lazy_dataclass import dataclass
from hive.memory.queries.ranking import cut
from hive.protocol.commands import Hit, Recall, Recalled

DEPTH_MAX: Final = 1_000
"""The most hits examined."""
WEAK_RUN_COUNT: Final = 20
"""The search for strong hits ends after so many weak ones in a row."""

Remote = tuple[ReachReport, float]
"""The report and the timeout of a federation-wide recall."""
Rank = Callable[[Recall], Awaitable[tuple[Recalled, Remote | None]]]


@dataclass(slots=True)
class Selection:
    """The hits and links that one call wants."""

    call: Call
    strong_only: bool
    exclude_disputed: bool
    links: LinkRequest
    keeps_corrected: bool = False
    """Whether a dispute stops counting once the memory's text has changed."""
    gap: str = ""
    """Why a dispute may have been missed."""

    @property
    def is_active(self) -> bool:
        """Whether it can leave out any hit."""
        return self.strong_only or self.exclude_disputed

    async def first(self, rank: Rank, asked: Recall) -> tuple[Recalled, Remote | None]:
        """The first `asked.count` of the wanted hits."""
        depth = asked.count
        while True:
            answer, remote = await rank(replace(asked, count=depth))
            is_last = len(answer.hits) < depth or depth >= DEPTH_MAX
            if self.strong_only:
                weak_count = sum(not hit.is_strong for hit in answer.hits[-WEAK_RUN_COUNT:])
                is_last |= weak_count == WEAK_RUN_COUNT
            hits = await self._wanted(answer.hits, answer, asked, remote)
            if is_last or len(hits) >= asked.count:
                rivals = await self._wanted(answer.rivals, answer, asked, remote)
                return replace(answer, hits=cut(hits, 0, asked.count), rivals=rivals), remote
            depth = min(DEPTH_MAX, max(4 * depth, 2 * WEAK_RUN_COUNT))

    async def _wanted(
        self, hits: tuple[Hit, ...], answer: Recalled, asked: Recall, remote: Remote | None
    ) -> tuple[Hit, ...]:
        if self.strong_only:
            hits = tuple(hit for hit in hits if hit.is_strong)
        if self.exclude_disputed and hits:
            hits = await self._undisputed(replace(answer, hits=hits), asked, remote)
        return hits

    async def _undisputed(
        self, answer: Recalled, asked: Recall, remote: Remote | None
    ) -> tuple[Hit, ...]:
        call = self.call
        if asked.prefix and (asked.is_exact or asked.filter.as_of_ms is not None):
            # Such a recall shows only the marks under its prefix, but a dispute may be elsewhere.
            names = {*answer.namespaces, *call.agent_namespaces("")}
            answer = replace(answer, namespaces=tuple(sorted(names)))
        shown = await read_loaded(call, [hit.held for hit in answer.hits])
        _, gap = await add_evidence(call, [memory for memory, _ in shown], answer, asked, remote)
        self.gap = self.gap or gap
        undisputed = {
            held.delta.id
            for memory, held in shown
            if all(
                dispute["foreign"] or (self.keeps_corrected and dispute.get("earlier_version"))
                for dispute in memory.get("disputed_by", ())
            )
        }
        return tuple(hit for hit in answer.hits if hit.held.delta.id in undisputed)
