"""Erases the organisation's copies in namespaces where no log accepts a forget any more.

That is so in the shared namespaces of a former member, and for a holder whose namespace has lost
its last owner. The body is dropped as at an expiry, so it is never fetched again. The id then goes
to the organisation's other nodes, which drop theirs. Other organisations learn nothing.

A node takes a row only if it stores that delta, and sees for itself that its namespace is
abandoned. So the rows are bounded by the store, and cannot erase what a forget could reach.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

import trio

from hive.errors import StoreError
from hive.memory.deltas.delta import PERMANENT_KINDS
from hive.memory.deltas.log import Held, State
from hive.node.concurrency.waiting import until
from hive.node.standbys.issuer_proof import proves_issuer_key
from hive.node.standbys.kind import Kind, Row
from hive.node.standbys.kinds.base import SharingNode, meta_names
from hive.node.standbys.remote import connect
from hive.protocol.erasure.receipts import erasable
from hive.protocol.ports import PutMeta, is_dropped
from hive.trust.capability import FORGET_ANY, any_covers_namespace
from hive.trust.identity.departures import departures
from hive.trust.identity.standbys import is_full_standby
from hive.trust.verification.chain import Chain
from hive.wire.ids import DIGEST_BYTES, DeltaId, peer_id

PREFIX: Final = "erased-copy/"
DROP_WAIT_S: Final = 20
POLL_S: Final = 0.02


class AbandonedCopies(Kind):
    """A set of delta ids that only grows. Available as `node.kinds.abandoned`."""

    name = "erased-copies"
    is_optional = True

    def __init__(self, node: SharingNode) -> None:
        self._node = node

    def is_ownerless(self, namespace: str) -> bool:
        """Whether every owner is another organisation, and has left or was expelled."""
        owners = self._node.access.holders.owners(namespace)
        if not owners or self._node.own.org in owners:
            return False
        return departures(self._node.trust).keys() >= set(owners)

    def is_abandoned(self, namespace: str) -> bool:
        return bool(self._node.access.exit_refusal(namespace)) or self.is_ownerless(namespace)

    async def erase(self, targets: Sequence[Held]) -> None:
        """Drops the bodies durably, and tells the other nodes. Raises `StoreError`."""
        store = self._node.store
        remaining = [held.delta.id for held in targets]

        def are_dropped() -> bool:
            while remaining and self._is_dropped(remaining[-1]):
                remaining.pop()
            return not remaining

        self._node.facades.storage.drop_bodies(list(remaining))
        if not await until(are_dropped, POLL_S, DROP_WAIT_S):
            raise StoreError("the erasure was not stored", hint="see `hive doctor`, and repeat it")
        rows = [
            PutMeta(PREFIX + x.delta.id.hex(), x.delta.header.namespace.encode()) for x in targets
        ]
        await trio.to_thread.run_sync(store.apply, rows)
        self._node.standbys.digests.changed(self.name, [held.delta.id for held in targets])

    def _is_dropped(self, id: DeltaId) -> bool:
        store = self._node.store
        held = erasable(store, id)
        return held is None or held.state is not State.LIVE or is_dropped(store, held)

    def rows(self) -> Iterable[Row]:
        ids = [name.removeprefix(PREFIX) for name in meta_names(self._node.store, PREFIX)]
        return filter(None, (self.read(bytes.fromhex(id)) for id in ids))

    def read(self, key: bytes) -> Row | None:
        namespace = self._node.store.meta(PREFIX + key.hex()) if len(key) == DIGEST_BYTES else None
        return Row(key, b"", (namespace.decode(errors="replace"),)) if namespace else None

    async def admitted(self, peer: Chain, rows: list[Row]) -> list[Row]:
        """The peer must have the right to forget there, or hold the issuer key."""
        stored = ((row, self._namespace_of(row.key)) for row in rows)
        found = [(row, name) for row, name in stored if name and self.is_abandoned(name)]
        allowed = [row for row, name in found if self._may_forget(peer, name)]
        if len(allowed) < len(found) and await self._is_issuer(peer):
            return [row for row, _ in found]
        return allowed

    def _namespace_of(self, key: bytes) -> str:
        """Empty unless this node stores an erasable delta with that id."""
        held = erasable(self._node.store, DeltaId(key)) if len(key) == DIGEST_BYTES else None
        if held is None or held.delta.header.kind in PERMANENT_KINDS:
            return ""
        return held.delta.header.namespace

    def _may_forget(self, peer: Chain, namespace: str) -> bool:
        """Nobody has `forget_any` in an ownerless namespace.

        There the peer needs that right wherever its organisation has it.
        """
        needed = [namespace]
        if self.is_ownerless(namespace):
            org = self._node.trust.chain_of(peer.record_ids[1])
            needed = _erasable_prefixes(org) if org else []
        allowed = _erasable_prefixes(peer)
        return bool(needed) and all(any_covers_namespace(allowed, name) for name in needed)

    async def _is_issuer(self, peer: Chain) -> bool:
        standbys, trust = self._node.standbys, self._node.trust
        if is_full_standby(trust, peer.org, peer.identity):
            return True
        routes = standbys.routes_to(peer_id(peer.identity, peer.org))
        session = await connect(standbys.channel, routes, lambda to: to.identity == peer.identity)
        return await proves_issuer_key(standbys.channel, trust, session)

    async def merge(self, rows: Sequence[Row]) -> None:
        new = (DeltaId(row.key) for row in rows if not self.read(row.key))
        if targets := list(filter(None, (erasable(self._node.store, id) for id in new))):
            await self.erase(targets)


def _erasable_prefixes(chain: Chain) -> list[str]:
    return [right.prefix for right in chain.capabilities if right.actions & FORGET_ANY]
