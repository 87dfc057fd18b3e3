"""The writer's check that a write is under a current policy (P6).

A write under a policy needs a lease when it is signed, when it goes to the disk and when it is
acknowledged. A change becomes active only after this node has confirmed it or its lease has run
out, and the node confirms only after all writes that were checked against the old epoch alone have
been committed.

A private namespace whose policies all set `keep_without_voters` needs no lease, because a change to
them always waits for this node's confirmation (P19). Nor does any private namespace after the
organisation's exit, when its policies can no longer change.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from hive.memory.deltas.delta import Header
from hive.policy.table import PolicyTable
from hive.wire.clock import Now
from hive.wire.ids import Digest


class Ticket(NamedTuple):
    """A write being committed, and the end of the lease under which it was admitted."""

    header: Header
    lease_until_us: int


HANDED_OVER_PREFIX: Final = "handed-over/"


def handed_over_meta(chain: Digest) -> str:
    """The metadata key for the length that one of this node's own logs had when it was erased."""
    return HANDED_OVER_PREFIX + chain.hex()


class WriteGate:
    """This node's lease. `hive.protocol.policy.leases` keeps it current."""

    def __init__(
        self,
        policies: PolicyTable,
        is_behind: Callable[[Now], bool],
        is_private: Callable[[str], bool],
        knows_own_policies: Callable[[Now], bool],
        has_departed: Callable[[], bool],
    ) -> None:
        self.policies = policies
        self.lease = 1
        """The governance log index that the last lease renewal read. Never 0, which in a header
        means that no policy applies."""
        self.lease_until_us = 0
        self.is_unavailable = False
        """Whether the voters have stopped answering. Writes then fail instead of waiting."""
        self.is_behind = is_behind
        """Whether there may be active policies that this node has never heard of."""
        self._is_private = is_private
        self._knows_own_policies = knows_own_policies
        self._has_departed = has_departed

    def has_lease(self, namespace: str, now: Now) -> bool:
        """Whether this node is sure that it knows every active policy of the namespace."""
        if self.policies.is_syncing() and not self._has_departed():
            return False
        policy = self.policies.of(namespace)
        is_confirmed = self.is_leased(now) if policy else not self.is_behind(now)
        return is_confirmed or self._has_own_authority(namespace, policy.epochs[-1], now)

    def is_leased(self, now: Now) -> bool:
        """Whether the voters have recently confirmed that this node's log is current."""
        return now.monotonic_us < self.lease_until_us and not self.policies.is_syncing()

    def _has_own_authority(self, namespace: str, epoch: int, now: Now) -> bool:
        if self._has_departed():
            return self._is_private(namespace)
        if self.policies.of(namespace).at(epoch).needs_lease or not self._is_private(namespace):
            return False
        return self._knows_own_policies(now) or not self.is_behind(now)

    def is_current(self, header: Header) -> bool:
        """Whether a write was checked against every policy epoch that is in force here."""
        return all(each in header.epochs for each in self.policies.of(header.namespace).epochs)

    def epochs_hold_at_ack(self, ticket: Ticket) -> bool:
        """Whether the write was checked against the active policy epoch."""
        return self.policies.of(ticket.header.namespace).epochs[0] in ticket.header.epochs

    def lease_holds_at_ack(self, ticket: Ticket, now: Now) -> bool:
        """Whether the write's lease is still valid. A renewal counts only if no epoch was added."""
        if self._has_own_authority(ticket.header.namespace, ticket.header.epochs[-1], now):
            return True
        is_covered = self.is_current(ticket.header)
        return now.monotonic_us < (self.lease_until_us if is_covered else ticket.lease_until_us)
