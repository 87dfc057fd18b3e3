"""What a delta means to a watcher: its kind of event, its words and its targets."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from hive.api.calls.call import Call
from hive.api.calls.watch_states import WatchState
from hive.graph.marks import MarkKind, is_correction, link_markings, stance_of
from hive.graph.model import fact_of
from hive.memory.deltas.authority import has_authority
from hive.memory.deltas.bodies import (
    ForgetBody,
    InvalidateBody,
    LinkBody,
    LinkBodyV2,
    content_of,
    searchable_text,
)
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import Held, State
from hive.memory.reissue import cited_parents
from hive.protocol.ports import binding_forgets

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
    is_superseded: bool = False
    may_be_unrelated: bool = False
    """It is a forget that is reported only because the watch has lost its list of matches."""


def plain_event(call: Call, held: Held) -> Event:
    """The event for a watch without a query."""
    if held.delta.header.kind == Kind.MEMORY:  # it has no targets, so its body need not be parsed
        return Event(held, "")
    if removed := call.node.key_order.removed_by(held):
        return Event(held, "", targets=removed)
    body = call.node.retention.body(held)
    ids = body.targets if isinstance(body, ForgetBody) else (getattr(body, "target", b""),)
    return Event(held, "", targets=[id for id in ids if id])


class EventReader:
    """Reads events for a query, with one caller's rights."""

    def __init__(self, call: Call, state: WatchState) -> None:
        self._call = call
        self.state = state
        self._remote: Mapping[bytes, Delta] = {}

    def event(self, held: Held) -> Event | None:
        header = held.delta.header
        body = self._call.node.retention.body(held)
        match body if held.state is State.LIVE else None:
            case ForgetBody(targets=targets, reason=reason):
                erased = [id for id in targets if self._erased(held, id)]
                watched = self.state.matched.stored_in(self._call.node.store)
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

    def find(self, id: bytes) -> Held | None:
        remote = self._remote.get(id)
        return self._call.get(id) or (Held(0, remote, State.LIVE) if remote else None)

    def _may_amend(self, held: Held, id: bytes) -> bool:
        target, header, trust = self.find(id), held.delta.header, self._call.node.trust
        if target is None:
            return False
        return has_authority(trust, header.leaf, header.namespace, target.delta.header)

    def _erased(self, forget: Held, id: bytes) -> bool:
        if target := self._call.get(id):
            binding = binding_forgets(self._call.node.store, target.delta)
            return any(each.forgetting == forget.delta.id for each in binding)
        is_remote = not forget.row and id not in self._remote
        return is_remote and self.state.remote_matches.get(id) == forget.delta.header.namespace

    def deciding_texts(self, event: Event) -> list[str]:
        """Its own words, its targets', and those that can make a target relevant."""
        targets = filter(None, map(self.event, filter(None, map(self.find, event.targets))))
        ids = [*event.targets, *(id for target in targets for id in target.targets)]
        return list(filter(None, (event.text, *map(self.text, ids))))

    def text(self, id: bytes, hops: int = 1) -> str:
        """A target's words. Those of a dispute or confirmation are its own target's."""
        held = self.find(id)
        event = self.event(held) if held else None
        if event and event.name in _EVENTS.values():
            return self.text(event.targets[0], hops - 1) if hops else ""
        return event.text if event else ""
