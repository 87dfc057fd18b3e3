"""P17: a text that reached a disk stays on that disk until somebody deliberately erases it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from hive.memory.deltas.bodies import ForgetBody, parse_body_untrusted
from hive.memory.deltas.delta import Delta, Kind, commitment_of
from hive.memory.reissue import origins_of
from hive.protocol.ports import (
    DropBody,
    DropCutOff,
    PutBody,
    PutDelta,
    PutForget,
    PutRun,
    Truncate,
    Write,
)
from hive.wire.ids import DeltaId

from ..world.disks import CorruptibleStore
from ..world.nodes import Node
from ..world.simulation import World

Expect = Callable[[str, bool, Node, str], None]


@dataclass(slots=True)
class _Disk:
    """What one store has held. A replaced store starts a new list."""

    store: CorruptibleStore
    texts: dict[DeltaId, Delta] = field(default_factory=dict)


class KeptText:
    """After every write that can remove a text, checks that the disk still has all its texts.

    Cut-off deltas are kept for 30 days, which is longer than any run.
    """

    def __init__(self, world: World, expect: Expect) -> None:
        self._world, self._expect = world, expect
        self._disks: dict[int, _Disk] = {}
        self._first_ids: dict[DeltaId, DeltaId] = {}
        """The id of the original delta, by the id of its re-issue."""
        self._forgotten: dict[DeltaId, None] = {}

    def committed(self, node: Node, writes: Sequence[Write]) -> None:
        """Records an honest node's durable writes, and checks it if they can remove a text."""
        disk = self._disks.get(node.number)
        if disk is None or disk.store is not node.disk.store:
            disk = self._disks[node.number] = _Disk(node.disk.store)
            writes = [write for batch in node.disk.history for write in batch]
        for id in _ids_in(writes):
            if (delta := _text(disk.store, id)) is not None:
                disk.texts[id] = delta
                self._learn(delta)
        if any(isinstance(each, Truncate | DropBody | DropCutOff | PutForget) for each in writes):
            self.check(node)

    def _learn(self, delta: Delta) -> None:
        for origin in origins_of(delta.header)[:1]:
            self._first_ids[delta.id] = origin.id
        if delta.header.kind == Kind.FORGET:
            body = parse_body_untrusted(Kind.FORGET, delta.body)
            assert isinstance(body, ForgetBody)
            self._forgotten |= dict.fromkeys(self._first(DeltaId(id)) for id in body.targets)

    def _first(self, id: DeltaId) -> DeltaId:
        return self._first_ids.get(id, id)

    def check(self, node: Node) -> None:
        """Checks that each text is still in a log, among the cut-off deltas, or in a re-issue.

        A store with undecodable records is skipped, because P17 does not cover disk damage.
        """
        disk = self._disks.get(node.number)
        if disk is None or disk.store is not node.disk.store or disk.store.is_torn:
            return
        for id, delta in list(disk.texts.items()):
            if disk.store.cut_off(id) is not None:
                self._world.sometimes.setdefault("text kept after a cut", 1)
            if any(_text(disk.store, each) for each in (id, *disk.store.reissues_of(id))):
                self._expect("P17", True, node, "")
                continue
            del disk.texts[id]
            text = f"destroyed the text of {id.hex()[:16]}, which nobody erased"
            self._expect("P17", self._is_erased(node, delta), node, text)

    def _is_erased(self, node: Node, delta: Delta) -> bool:
        id, namespace = delta.id, delta.header.namespace
        if id in self._forgotten or self._first(id) in self._forgotten or id in node.disk.flipped:
            return True
        replaced = delta.header.parents[:1] if delta.header.kind == Kind.SUPERSEDE else ()
        if any(self._first(DeltaId(each)) in self._forgotten for each in replaced):
            return True  # a forget reaches the versions that were cut off
        if not node.is_up:  # a stopped node's policies cannot be read
            return node.disk.store.meta("handed-over") is not None
        core = node.machine.core
        is_leaving = core.holding.is_lost(namespace) or core.policies.is_retired(namespace)
        return is_leaving or bool(core.access.rules.retention_ms(namespace))


def _ids_in(writes: Sequence[Write]) -> Iterator[DeltaId]:
    for write in writes:
        if isinstance(write, PutRun):
            yield from write.run.ids
        elif isinstance(write, PutDelta):
            yield write.delta.id
        elif isinstance(write, PutBody):
            yield write.delta


def _text(store: CorruptibleStore, id: DeltaId) -> Delta | None:
    """The delta with its intact body, from a log or from what was cut off."""
    for found in (store.delta(id), store.cut_off(id)):
        if found and commitment_of(found.delta.body) == found.delta.header.commitment:
            return found.delta
    return None
