"""Filters the change feed by a query.

A memory or link is relevant if it is close enough to be a strong hit. A dispute, confirmation,
correction, update or retraction is relevant if its target is. A forgotten memory has no text left
to compare, so each watch remembers the ids that matched.

Those are the best 200 when the watch began, and what it has reported since. If that list is lost,
the watch reports every forget between the cursor and that moment, by id only.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import compress
from typing import TYPE_CHECKING, Final

from hive.api.calls.call import Call
from hive.api.calls.pacing import paced_map
from hive.api.calls.results import ReachReport
from hive.api.calls.watch_states import WatchState
from hive.api.graph.arguments import scope_of
from hive.api.reach.evidence import RemoteEvidence
from hive.api.reach.gathering import Gathering
from hive.api.watches.events import Event, EventReader
from hive.graph.evidence import EvidenceReader
from hive.graph.evidence_lookups import WORDS
from hive.memory.deltas.bodies import (
    NAME_TEXT_BYTES_MAX,
    ForgetBody,
)
from hive.memory.deltas.log import Held, State
from hive.node.presentation import views
from hive.protocol.reach.kinds import RecallQuestion, pack_time
from hive.search.backend import Query
from hive.wire.ids import DeltaId

if TYPE_CHECKING:
    from hive.search.ranking.question import Matcher

SEED_COUNT: Final = 200
"""The best stored matches, whose forgetting a new watch reports."""
REMOTE_COUNT: Final = 50
REMOTE_TIMEOUT_S: Final = 3.0


class Topic(EventReader):
    """One caller's query."""

    def __init__(self, call: Call, query: str, prefix: str, state: WatchState) -> None:
        super().__init__(call, state)
        self._query = query
        self._prefix = prefix
        self.matcher: Matcher | None = None
        self.verdicts: Mapping[str, Container[Matcher]] = {}
        """The texts that the dispatcher has just compared, with the queries that they match."""
        self.compared_characters = 0
        """The length of all texts that this call has compared with the query."""

    @classmethod
    async def open(cls, call: Call, query: str, prefix: str, is_resumed: bool) -> Topic:
        """`is_resumed` says that the caller has a cursor."""
        key = (None if call.sees_everything else call.agent), call.caller.task, query, prefix
        state = call.shared.watches.get(key)
        topic = cls(call, query, prefix, state or WatchState(key, len(query)))
        if state is None:
            topic.state.blind_until_row = call.node.store.last_row() if is_resumed else 0
            asked, _ = await call.node.storage.vectoriser.prepare(
                Query(query, call.namespaces(prefix), SEED_COUNT)
            )
            hits = (await call.node.indexer.rank(asked)).hits
            await topic.relevant(
                [held for hit in hits if (held := call.get(DeltaId(hit.delta_id)))]
            )
        call.shared.watches.put(topic.state)
        return topic

    async def load_matcher(self) -> Matcher:
        """Raises `ModelUnavailable`."""
        self.matcher = self.matcher or await self._call.node.storage.vectoriser.matcher(self._query)
        return self.matcher

    async def relevant(self, arrived: Sequence[Held]) -> list[Event]:
        """The events among these readable deltas that concern the query."""
        events = list(filter(None, await paced_map(self.event, arrived)))
        about = {id: self.text(id) for each in events for id in each.targets}
        texts = list(filter(None, {*about.values(), *(each.text for each in events)}))
        strong = await self._strong_among(texts)
        found, matched = [], self.state.matched
        for each in events:
            is_forget = isinstance(views.body_of(each.held.delta), ForgetBody)
            is_blind = is_forget and 0 < each.held.row <= self.state.blind_until_row
            targets = [
                id for id in each.targets if is_blind or about[id] in strong or id in matched
            ]
            if each.text in strong or targets:
                target = next((self.find(id) for id in targets if about[id]), None)
                found.append(each._replace(targets=targets or each.targets, about=target))
                if each.name != "retraction":
                    delta = each.held.delta
                    matched.add(delta.id)
                    if not each.held.row:
                        self.state.remote_matches.put(delta.id, delta.header.namespace)
        return found

    async def _strong_among(self, texts: Sequence[str]) -> set[str]:
        if not texts:
            return set()
        matcher = await self.load_matcher()
        self.compared_characters += sum(map(len, texts))
        strong = {text for text in texts if matcher in self.verdicts.get(text, ())}
        if unknown := [text for text in texts if text not in self.verdicts]:
            compare = self._call.node.storage.vectoriser.compare
            strong.update(compress(unknown, await compare(partial(matcher, unknown))))
        return strong

    async def remote(self, since_ms: int) -> tuple[list[Event], ReachReport]:
        """Asks other holders. Returns the events since a time that are not stored here."""
        call, store = self._call, self._call.node.store
        gathering = Gathering(call, self._prefix, REMOTE_TIMEOUT_S)
        best = RecallQuestion(text=self._query, count=REMOTE_COUNT)
        findings = await gathering.ask(best, 0.5)
        findings += await gathering.ask(replace(best, since=pack_time(since_ms)), 0.5)
        hits = {bytes(delta.id): delta for each in findings for delta in each.deltas}
        self._remote = hits
        matches = await self.relevant([Held(0, each, State.LIVE) for each in hits.values()])
        earlier = {
            id: at for id, at in self.state.remote_matches.items() if not store.has(DeltaId(id))
        }

        def read(reader: EvidenceReader) -> None:
            for each in matches:
                reader.standing(each.held)
            reader.asked.update((id.hex(), earlier[id]) for id in [*earlier][-SEED_COUNT:])

        report, follow_up = gathering.report(), Gathering(call, self._prefix, REMOTE_TIMEOUT_S)
        follow_up.follow_up(report)
        everywhere = RemoteEvidence(call, follow_up, scope_of(call, ()), call.now_ms)
        words = self._query.encode()[:NAME_TEXT_BYTES_MAX].decode(errors="ignore")
        await everywhere.read(read, [each.held.delta for each in matches], [(WORDS, words)])
        self._remote = everywhere.fetched
        new = [
            Held(0, delta, State.LIVE)
            for delta in sorted(everywhere.fetched.values(), key=lambda x: (x.header.hlc, x.id))
            if delta.header.hlc >> 16 >= since_ms and not store.has(delta.id)
        ]
        report["complete"] &= not everywhere.gap
        return await self.relevant(new), report

    def first_seen_us(self, event: Event, now_us: int) -> int:
        """When this watch first got a remote event; no two events have the same time."""
        state, id = self.state, event.held.delta.id
        if (seen_us := state.seen_us.get(id)) is None:
            seen_us = state.last_seen_us = max(now_us, state.last_seen_us + 1)
        state.seen_us.put(id, seen_us)
        return seen_us
