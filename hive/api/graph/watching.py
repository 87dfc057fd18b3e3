"""Filters the change feed by a query.

A memory or link is relevant if it is close enough to be a strong hit. A dispute, confirmation,
correction, update or retraction is relevant if its target is. A forgotten memory has no text left
to compare, so each watch remembers the ids that matched.

Those are the best 200 when the watch began, and what it has reported since. If that list is lost,
the watch reports every forget between the cursor and that moment, by id only.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import compress
from typing import TYPE_CHECKING, Final, NamedTuple

from hive.api.calls.call import Call, WatchState
from hive.api.calls.pacing import paced_map
from hive.api.calls.results import ReachReport
from hive.api.graph.arguments import scope_of
from hive.api.reach.evidence import RemoteEvidence
from hive.api.reach.gathering import Gathering
from hive.graph.evidence import EvidenceReader
from hive.graph.evidence_lookups import WORDS
from hive.graph.marks import MarkKind, is_correction, link_markings, stance_of
from hive.graph.model import fact_of
from hive.memory.deltas.authority import has_authority
from hive.memory.deltas.bodies import (
    NAME_TEXT_BYTES_MAX,
    ForgetBody,
    InvalidateBody,
    LinkBody,
    LinkBodyV2,
    content_of,
    searchable_text,
)
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import Held, State
from hive.memory.reissue import cited_parents
from hive.node.presentation import views
from hive.protocol.ports import binding_forgets
from hive.protocol.reach.kinds import RecallQuestion, pack_time
from hive.search.backend import Query
from hive.wire.ids import DeltaId

if TYPE_CHECKING:
    from hive.search.question import Matcher

SEED_COUNT: Final = 200
"""The best stored matches, whose forgetting a new watch reports."""
REMOTE_COUNT: Final = 50
REMOTE_TIMEOUT_S: Final = 3.0
_EVENTS: Final = {MarkKind.DISPUTE: "dispute", MarkKind.CONFIRMATION: "confirmation"}


class Event(NamedTuple):
    """What a delta means to a watcher."""

    held: Held
    name: str
    text: str = ""
    """Its own words, if they can make it relevant."""
    targets: Sequence[bytes] = ()
    reason: str = ""
    about: Held | None = None
    """Its first relevant target that is not forgotten."""


class Watch:
    """One caller's query. `is_resumed` says that the caller has a cursor."""

    def __init__(self, call: Call, query: str, prefix: str, state: WatchState) -> None:
        self._call, self._query, self._prefix, self._state = call, query, prefix, state
        self._remote: Mapping[bytes, Delta] = {}
        self._matcher: Matcher | None = None
        self.compared_characters = 0
        """The length of all texts that this call has compared with the query."""

    @classmethod
    async def open(cls, call: Call, query: str, prefix: str, is_resumed: bool) -> Watch:
        key = (None if call.sees_everything else call.agent), call.caller.task, query, prefix
        state = call.shared.watches.get(key)
        watch = cls(call, query, prefix, state or WatchState())
        if state is None:
            watch._state.blind_until_row = call.node.store.last_row() if is_resumed else 0
            asked, _ = await call.node.storage.vectoriser.prepare(
                Query(query, call.namespaces(prefix), SEED_COUNT)
            )
            hits = (await call.node.indexer.rank(asked)).hits
            await watch.relevant(
                [held for hit in hits if (held := call.get(DeltaId(hit.delta_id)))]
            )
        call.shared.watches.put(key, watch._state)
        return watch

    async def relevant(self, arrived: Sequence[Held]) -> list[Event]:
        """The events among these readable deltas that concern the query."""
        events = list(filter(None, await paced_map(self._event, arrived)))
        about = {id: self._text(id) for each in events for id in each.targets}
        texts = list(filter(None, {*about.values(), *(each.text for each in events)}))
        strong = await self._strong_among(texts)
        found, matched = [], self._state.matched
        for each in events:
            is_forget = isinstance(views.body_of(each.held.delta), ForgetBody)
            is_blind = is_forget and 0 < each.held.row <= self._state.blind_until_row
            targets = [
                id for id in each.targets if is_blind or about[id] in strong or id in matched
            ]
            if each.text in strong or targets:
                target = next((self._find(id) for id in targets if about[id]), None)
                found.append(each._replace(targets=targets or each.targets, about=target))
                if each.name != "retraction":
                    matched.put(each.held.delta.id, each.held.delta.header.namespace)
        return found

    async def _strong_among(self, texts: Sequence[str]) -> set[str]:
        if not texts:
            return set()
        if self._matcher is None:
            self._matcher = await self._call.node.storage.vectoriser.matcher(self._query)
        self.compared_characters += sum(map(len, texts))
        compare = self._call.node.storage.vectoriser.compare
        return set(compress(texts, await compare(partial(self._matcher, texts))))

    def _event(self, held: Held) -> Event | None:
        header = held.delta.header
        body = views.body_of(self._call.node.retention.as_of_now(held).delta)
        match body if held.state is State.LIVE else None:
            case ForgetBody(targets=targets, reason=reason):
                erased = [id for id in targets if self._erased(held, id)]
                watched = (id for id, _ in self._state.matched.items())
                erased += self._call.node.key_order.removed_by(held, watched)
                return Event(held, "retraction", "", erased, reason)
            case InvalidateBody(target=target, reason=reason) if self._may_amend(held, target):
                return Event(held, "retraction", "", [target], reason)
            case LinkBody() | LinkBodyV2() as link if fact := fact_of(link):
                marks = list(link_markings(fact))
                ends = [bytes.fromhex(each.target) for each in marks]
                if (kind := stance_of(fact.relation, fact.object)) is not None:
                    return Event(held, _EVENTS[kind], marks[0].text, ends, marks[0].text)
                return Event(held, "link", searchable_text(link).replace("_", " "), ends)
            case memory if memory and (content := content_of(memory)) and content.indexed:
                old = content.supersedes
                targets = (old,) if old and self._may_amend(held, old) else ()
                if content.is_removal:
                    return Event(held, "retraction", "", targets)
                if not old and is_correction(content):
                    targets = cited_parents(header)
                return Event(held, "memory", searchable_text(memory), targets)
        return None

    def _find(self, id: bytes) -> Held | None:
        remote = self._remote.get(id)
        return self._call.get(id) or (Held(0, remote, State.LIVE) if remote else None)

    def _may_amend(self, held: Held, id: bytes) -> bool:
        target, header, trust = self._find(id), held.delta.header, self._call.node.trust
        if target is None:
            return False
        return has_authority(trust, header.leaf, header.namespace, target.delta.header)

    def _erased(self, forget: Held, id: bytes) -> bool:
        if target := self._call.get(id):
            binding = binding_forgets(self._call.node.store, target.delta)
            return any(each.forgetting == forget.delta.id for each in binding)
        is_remote = not forget.row and id not in self._remote
        return is_remote and self._state.matched.get(id) == forget.delta.header.namespace

    def _text(self, id: bytes, hops: int = 1) -> str:
        """A target's words. Those of a dispute or confirmation are its own target's."""
        held = self._find(id)
        event = self._event(held) if held else None
        if event and event.name in _EVENTS.values():
            return self._text(event.targets[0], hops - 1) if hops else ""
        return event.text if event else ""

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
        earlier = {id: at for id, at in self._state.matched.items() if not store.has(DeltaId(id))}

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
        state, id = self._state, event.held.delta.id
        if (seen_us := state.seen_us.get(id)) is None:
            seen_us = state.last_seen_us = max(now_us, state.last_seen_us + 1)
        state.seen_us.put(id, seen_us)
        return seen_us
