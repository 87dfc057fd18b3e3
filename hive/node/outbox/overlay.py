"""The memories as they will be once an author's queued writes are sent."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import BodyState, Life, Version, version_of
from hive.node import clocks
from hive.node.outbox.sender import Sending
from hive.protocol.policy.queued_writes import Queued
from hive.wire.ids import DeltaId


class Overlay:
    """A snapshot of the writes that one caller sees. A queued forget applies to every caller."""

    def __init__(self, node: Sending, is_visible: Callable[[Queued], bool]) -> None:
        self._node, outbox = node, node.outbox
        self.outdated = outbox.changed
        self.writes: dict[DeltaId, Queued] = {}
        """With the refused ones, which replace nothing."""
        self.forgotten: dict[bytes, Queued] = {}
        """The queued forgets by target."""
        self._successors: dict[DeltaId, list[Queued]] = {}
        self._by_key: dict[tuple[str, str], list[Queued]] = {}
        erased = set[DeltaId]()
        for id, each in outbox.entries.items():
            if isinstance(each.body, ForgetBody):
                targets = () if each.write.refusal else each.body.targets
                self.forgotten |= dict.fromkeys(targets, each)
            elif each.base in erased or outbox.is_forgotten(each):
                erased.add(id)
            elif is_visible(each) and not outbox.sent_as(id):
                self.writes[id] = each
                if each.content and not each.write.refusal:
                    if each.base:
                        self._successors.setdefault(outbox.real_id(each.base), []).append(each)
                    if (key := each.content.key) is not None:
                        self._by_key.setdefault((each.write.namespace, key), []).append(each)

    def hidden(self, include_superseded: bool) -> set[bytes]:
        """The ids that a listing leaves out."""
        return set(self.forgotten).union(() if include_superseded else self._successors)

    def memories(self, include_superseded: bool) -> list[Held]:
        """The queued versions that a listing shows."""
        return [
            each.held
            for id, each in self.writes.items()
            if each.content and not each.write.refusal
            if include_superseded or id not in self._successors
            if not self._node.retention.has_ended(each.held.delta.header)
        ]

    async def life_of(self, held: Held) -> Life:
        node, id, namespace = self._node, held.delta.id, held.delta.header.namespace
        first = self.writes.get(id)
        if first and (first.write.refusal or not first.content):
            return self._with(namespace, (), [first] if first.content else [])
        while first and first.base:
            id, first = first.base, self.writes.get(first.base)
        stored = await node.lives.of(node.outbox.real_id(id), whole=True)
        return self._with(namespace, stored.versions, [first] if first else [])

    def life_of_key(self, namespace: str, key: str, stored: Life) -> Life:
        return self._with(namespace, stored.versions, self._by_key.get((namespace, key), []))

    def _with(self, namespace: str, stored: Iterable[Version], queued: Iterable[Queued]) -> Life:
        node, versions = self._node, {each.id: each for each in stored}
        for id, version in versions.items():
            if id in self.forgotten:
                versions[id] = version._replace(body=BodyState.FORGOTTEN, is_forgotten=True)
        waiting = [*queued, *(x for id in versions for x in self._successors.get(id, ()))]
        for each in waiting:
            if each.id in versions:
                continue
            new = version_of(each.held.delta, each.body, node.own.org.hex())
            if each.base and (old := versions.get(node.outbox.real_id(each.base))):
                versions[old.id] = old._replace(replaced_hlc=new.hlc, is_named=True)
            versions[each.id] = new
            waiting.extend(self._successors.get(each.id, ()))
        now_ms = clocks.read().wall_us // 1_000
        return Life(versions.values(), now_ms, node.retention.expired_up_to_ms(namespace))
