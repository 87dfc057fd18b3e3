"""What a node does when it loses a namespace, and when it regains it.

| Cause | The node's copy |
|---|---|
| A policy's `regions` or `holders`, or its own `residency` setting | *Lost*: handed over, erased |
| The `residency` setting of its peers only, or a narrower `interest` | Kept, without new writes |
| A stop of sharing | Kept and still replicated, because the organisation still owns the namespace |

Three rules hold, whatever the cause:

1. A node erases a lost namespace only after a holder has reported all of it on disk. A peer's
   setting never makes a namespace lost, or one faulty node could collect and destroy every copy.
   `hive.protocol.policy.handover` runs the transfer.
2. Until its copy is gone, the node gets the forgets of the deltas that it was allowed to store.
3. Before it erases a log, the node saves its length. It does not extend that log until it has
   fetched that much again, because it would sign a position twice.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain as chained
from typing import Protocol

from hive.memory.deltas.delta import Header
from hive.memory.deltas.log import Head
from hive.policy.regions import admits
from hive.protocol.ports import PutMeta, StoreReader
from hive.protocol.state.access_policy import AccessPolicy
from hive.protocol.state.contacts import Location
from hive.protocol.state.handed_over import unsaved_note
from hive.protocol.state.namespace_scan import namespaces_under
from hive.protocol.state.write_gate import HANDED_OVER_PREFIX, handed_over_meta
from hive.wire.ids import Digest, Inception, PeerId


class Identity(Location, Protocol):
    inception: Inception


class Holding:
    """A view of the settings, the policies and the store."""

    __slots__ = ("_access", "_has_saved_ends", "_own", "_reader")

    def __init__(self, own: Identity, access: AccessPolicy, reader: StoreReader) -> None:
        self._own = own
        self._access = access
        self._reader = reader
        first = reader.meta_after(HANDED_OVER_PREFIX)
        self._has_saved_ends = first is not None and first[0].startswith(HANDED_OVER_PREFIX)
        """False on most nodes, whose writes then need no read of the store for this."""

    # Losing.

    def is_lost(self, namespace: str) -> bool:
        """Whether this node must hand a namespace over and erase it.

        Nothing is lost while a policy change is prepared, because it may still be withdrawn. A
        retired namespace is purged without a handover.
        """
        access = self._access
        policy = access.policies.of(namespace)
        if len(policy.epochs) > 1 or access.policies.is_retired(namespace):
            return False
        if policy.unreadable:  # it may allow what an earlier policy or a setting does not
            return False
        if not access.is_holder(namespace):
            return policy.was_holder(self._own.org)
        return not access.is_resident(namespace)

    def is_excluded_by_policy(self, namespace: str) -> bool:
        """Whether the owners have approved that this node erases a namespace."""
        access = self._access
        policy = access.policies.of(namespace)
        if access.policies.is_retired(namespace):
            return True
        is_allowed = access.is_holder(namespace) and admits(policy.regions, self._own.region)
        return bool(policy) and not is_allowed and self.is_lost(namespace)

    def lost_namespaces(self) -> Iterator[str]:
        """The lost namespaces that are still stored. It reads only below the excluded prefixes."""
        access = self._access
        governed = (
            name for name in access.policies.prefixes if name not in access.policies.retired
        )
        doubtful = (
            prefix
            for prefix in chained(access.rules.settings.region_prefixes(), governed)
            if self.is_lost(prefix) or not access.is_holder(prefix)
        )
        return filter(self.is_lost, namespaces_under(self._reader, doubtful))

    def is_owed(self, peer: PeerId, target: Header) -> bool:
        """Whether a peer gets the forgets of a delta, even if it may not hold the namespace now."""
        access = self._access
        is_retired = access.policies.is_retired(target.namespace)
        return not is_retired and access.may_ask_about(peer, target)

    # Regaining.

    def unsaved_ends(self, heads: list[Head]) -> tuple[PutMeta, ...]:
        """The writes that must be durable before these logs are erased.

        With the lengths, this node neither forks one of its own logs nor omits a log from a seal.
        """
        self._has_saved_ends = True
        own = (
            PutMeta(handed_over_meta(head.chain), head.sequence.to_bytes(8))
            for head in heads
            if head.writer == self._own.inception and head.sequence > self.erased_length(head.chain)
        )
        return (*own, *unsaved_note(self._reader, heads))

    def erased_length(self, chain: Digest) -> int:
        """The length of one of this node's logs when it was handed over; 0 if it never was."""
        if not self._has_saved_ends:
            return 0
        return int.from_bytes(self._reader.meta(handed_over_meta(chain)) or b"")

    def lacks_end(self, chain: Digest, head: Head | None) -> bool:
        """Whether other nodes have more of this log, so that extending it here would fork it."""
        return self.erased_length(chain) > (head.sequence if head else 0)
