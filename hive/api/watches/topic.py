"""Filters the change feed by a query.

A memory or link is relevant if it is close enough to be a strong hit. A dispute, confirmation,
correction, update or retraction is relevant if its target is. A forgotten memory has no text left
to compare, so each watch remembers the ids that matched.

Those are the best 200 when the watch began, and what it has reported since. If that list is lost,
the watch reports every forget between the cursor and that moment, by id only.

The search for those 200 (*seeding*) costs far more than the rest of a resumption. So when many
watches resume together, they go ahead without it, and are seeded one at a time in the background.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import compress
from typing import TYPE_CHECKING, Final

from hive.api.calls.call import Call
from hive.api.calls.results import ReachReport
from hive.api.calls.watch_states import WatchState
from hive.api.graph.arguments import scope_of
from hive.api.reach.evidence import RemoteEvidence
from hive.api.reach.gathering import Gathering
from hive.api.watches.events import Event, EventReader
from hive.graph.evidence.lookups import WORDS
from hive.graph.evidence.reader import EvidenceReader
from hive.memory.deltas.bodies import NAME_TEXT_BYTES_MAX
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held, State
from hive.node.concurrency.pacing import paced_map
from hive.node.concurrency.turns import LaneKey
from hive.protocol.reach.kinds import RecallQuestion, pack_time
from hive.search.backend import Query
from hive.truncation import truncate_utf8
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId

if TYPE_CHECKING:
    from hive.search.ranking.question import Matcher

SEED_COUNT: Final = 200
"""The best stored matches, whose forgetting a new watch reports."""
REMOTE_COUNT: Final = 50
REMOTE_TIMEOUT_S: Final = 3.0
_SEEDING_LANE: Final = LaneKey(None, "other")


def _should_seed_later(call: Call) -> bool:
    watches = call.shared.watches
    late = watches.late_seeding.statistics()
    has_room = late.tasks_waiting < call.node.connections.limit
    return has_room and (watches.seeding.is_full or late.locked)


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
    async def open(
        cls, call: Call, query: str, prefix: str, is_resumed: bool, has_moved: bool = False
    ) -> Topic:
        """`is_resumed`: the caller has a cursor. `has_moved`: another node issued it."""
        key = (None if call.sees_everything else call.agent), call.caller.task, query, prefix
        state = call.shared.watches.get(key)
        topic = cls(call, query, prefix, state or WatchState(key, len(query)))
        if state is None and is_resumed and _should_seed_later(call):
            topic.state.is_unseeded = True
            call.node.nursery.start_soon(cls(call, query, prefix, topic.state)._seed_later)
        elif state is None or has_moved:
            erasure_count = call.node.indexer.erasure_count
            async with call.shared.watches.seeding.admitted(call.caller.agent):
                await topic._seed()
            # A match may have been forgotten before the search could find it.
            if is_resumed or call.node.indexer.erasure_count != erasure_count:
                topic.state.blind_until_row = call.node.store.last_row()
        call.shared.watches.put(topic.state)
        return topic

    async def _seed(self) -> None:
        call = self._call
        query = Query(self._query, call.namespaces(self._prefix), SEED_COUNT)
        asked, _ = await call.node.storage.vectoriser.prepare(query)
        hits = (await call.node.indexer.rank(asked)).hits
        await self._match_stored(hit.delta_id for hit in hits)
        if len(hits) == SEED_COUNT and hits[-1].delta_id in self.state.matched:
            self.state.has_unfollowed_matches = True

    async def _seed_later(self) -> None:
        """If it fails, the watch goes on reporting every forget."""
        node = self._call.node
        async with self._call.shared.watches.late_seeding:
            if node.stop.is_set():
                return
            turn = await node.calls.take(_SEEDING_LANE, "seeding")
            try:
                await self._seed()
            except Exception as error:  # noqa: BLE001 (one caller's query must not stop the node)
                node.log.write("warning", "watch_not_seeded", reason=type(error).__name__)
            else:
                self.state.blind_until_row = node.store.last_row()
                self.state.is_unseeded = False
            finally:
                node.calls.end(turn)

    async def _match_stored(self, ids: Iterable[bytes]) -> None:
        stored = filter(None, await paced_map(self._call.get, ids))
        await self._matching(list(filter(None, await paced_map(self.event, stored))))

    async def load_matcher(self) -> Matcher:
        """Raises `ModelUnavailable`."""
        self.matcher = self.matcher or await self._call.node.storage.vectoriser.matcher(self._query)
        return self.matcher

    async def relevant(self, arrived: Sequence[Held]) -> list[Event]:
        """The events among these readable deltas that concern the query."""
        events = list(filter(None, await paced_map(self.event, arrived)))
        if self.state.is_unseeded:  # the search might have found these targets
            await self._match_stored(id for event in events for id in event.targets)
        return await self._matching(events)

    async def _matching(self, events: Sequence[Event]) -> list[Event]:
        about = {id: self.text(id) for each in events for id in each.targets}
        texts = list(filter(None, {*about.values(), *(each.text for each in events)}))
        strong = await self._strong_among(texts)
        found, matched = [], self.state.matched
        for each in events:
            known = [id for id in each.targets if about[id] in strong or id in matched]
            targets = list(each.targets) if self.is_blind_to(each.held) else known
            if each.text in strong or targets:
                target = next((self.find(id) for id in targets if about[id]), None)
                event = each._replace(targets=targets or each.targets, about=target)
                found.append(event._replace(may_be_unrelated=bool(targets and not known)))
                if each.name != "retraction":
                    delta = each.held.delta
                    matched.add(delta.id)
                    if not each.held.row:
                        self.state.remote_matches.put(delta.id, delta.header.namespace)
        return found

    def is_blind_to(self, held: Held) -> bool:
        """Whether this is a stored forget, and the state may lack ids that it names."""
        is_early = self.state.is_unseeded or held.row <= self.state.blind_until_row
        return is_early and held.row > 0 and held.delta.header.kind == Kind.FORGET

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
        words = truncate_utf8(self._query, NAME_TEXT_BYTES_MAX)
        await everywhere.read(read, [each.held.delta for each in matches], [(WORDS, words)])
        self._remote = everywhere.fetched
        new = [
            Held(0, delta, State.LIVE)
            for delta in sorted(everywhere.fetched.values(), key=lambda x: (x.header.hlc, x.id))
            if hlc_wall_ms(delta.header.hlc) >= since_ms and not store.has(delta.id)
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
