"""What forgets, subject requests and moves need of the outbox."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from hive.memory.deltas.authoring import Draft
from hive.node.node import Node
from hive.node.outbox.families import Families
from hive.node.outbox.sender import named_by
from hive.protocol.policy.queued_writes import Queued
from hive.trust.verification.chain import Chain
from hive.wire.ids import DeltaId


async def discard_queued(node: Node, ids: Iterable[DeltaId], *, is_certified: bool = False) -> None:
    """Erases queued writes and the later versions that build on them.

    With `is_certified`, the node keeps what it needs to sign a receipt for each.
    """
    await node.outbox.discard(ids, is_certified=is_certified)


async def queue_forget(node: Node, agent: Chain, namespace: str, forget: Draft) -> Queued:
    """Queues a checked forget without trying to store it first."""
    (queued,) = await node.outbox.add(agent, namespace, (forget,))
    return queued


def require_room(node: Node, forgets: Sequence[Draft]) -> None:
    """Raises `StateError` unless all these forgets fit in the outbox."""
    node.outbox.require_room([draft.body.to_body() for draft in forgets], are_forgets=True)


def referring_to(node: Node, ids: Iterable[DeltaId], writes: Iterable[Queued]) -> list[Queued]:
    """Those of the writes that cite, replace or link one of the ids."""
    wanted = set(ids)
    real_id = node.outbox.real_id
    return [write for write in writes if not wanted.isdisjoint(map(real_id, named_by(write)))]


class OutboxChanges:
    """Follows the outbox from the moment of its construction."""

    def __init__(self, node: Node) -> None:
        self._outbox = node.outbox
        self._known = dict(node.outbox.entries)

    def take(self) -> list[Queued]:
        """The writes that were added, amended or removed since the last call."""
        before = self._known
        self._known = dict(self._outbox.entries)
        removed = [write for id, write in before.items() if id not in self._known]
        return removed + [write for id, write in self._known.items() if before.get(id) is not write]


async def remove_obsolete(node: Node) -> None:
    """Removes the queued writes that are sent, forgotten, expired or in a retired namespace."""
    await node.outbox.review()


async def erased_by(
    node: Node, writes: Sequence[Queued], forgotten: Collection[DeltaId]
) -> set[DeltaId]:
    """Those of the queued versions that are erased together with the `forgotten` deltas."""
    families = await Families(node.lives, node.own.org, writes, forgotten).all()
    versions = {
        write.id: families[write.id].life.get(write.id) for write in writes if write.content
    }
    return {id for id, version in versions.items() if version and version.is_forgotten}
