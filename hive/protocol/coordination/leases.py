"""The governance log's record of which nodes order and replicate each coordinated prefix."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import lru_cache
from typing import Annotated, Final

from hive.policy.regions import admits
from hive.protocol.certified_log.application import Application, Applied, Validation
from hive.protocol.certified_log.entries import Command
from hive.protocol.certified_log.ledger import STATE_BYTES_MAX
from hive.protocol.certified_log.members import Members
from hive.protocol.coordination.messages import Prefix
from hive.protocol.core import Core
from hive.protocol.fields import Number
from hive.protocol.roster.members import Member
from hive.protocol.roster.nodes import NodeRoster
from hive.wire.ids import PeerId, peer_id
from hive.wire.schema import Many, Record, record

REPLICA_COUNT: Final = 3
LEASE: Final = "orderer-lease"
_peer_id: Final = lru_cache(maxsize=1_024)(peer_id)  # each frame needs those of a lease


@record(LEASE, 1, bytes_max=8_192)
class Lease(Record):
    """It lasts until the log replaces it. In a command, `term` is that of the lease to replace."""

    prefix: Prefix
    term: Number = 0
    session: Number = 0
    """Identifies the offer with which the orderer copied its table to the other replicas."""
    emptied_ms: Number = 0
    """When a lost table was last replaced by an empty one. A command gives 1 to say so."""
    replicas: Annotated[tuple[Member, ...], Many(REPLICA_COUNT)] = ()
    """The orderer comes first."""

    @property
    def peers(self) -> list[PeerId]:
        return [_peer_id(each.node, each.org) for each in self.replicas]


@record("orderer-leases", 1, bytes_max=STATE_BYTES_MAX)
class _Snapshot(Record):
    leases: Annotated[tuple[Lease, ...], Many(2**20)]


class OrdererLeases(Application):
    name = LEASE
    kinds = (LEASE,)

    def __init__(self, core: Core, members: Members, changed: Callable[[], None]) -> None:
        self._core, self._members, self._changed = core, members, changed
        self._roster = NodeRoster(core, members.listed)
        self.by_prefix: dict[str, Lease] = {}

    def of(self, prefix: str) -> Lease:
        return self.by_prefix.get(prefix) or Lease(prefix)

    def is_coordinated(self, prefix: str) -> bool:
        found = self._core.policies.of(prefix).coordination
        return found is not None and found.prefix == prefix

    def is_closed(self, prefix: str) -> bool:
        """Whether a prefix has a table that no longer changes, because coordination has ended."""
        is_kept = prefix in self.by_prefix and not self._core.policies.is_retired(prefix)
        return is_kept and not self.is_coordinated(prefix)

    def holders(self, prefix: str) -> dict[PeerId, Member]:
        """The nodes on the roster that may be replicas."""
        nodes = self._members.nodes.values()
        return {peer_id(x.node, x.org): x for x in nodes if self._may_hold(x, prefix)}

    def successors(self, lease: Lease) -> list[PeerId]:
        """The replicas that may take over. If there is none, any holder may start a new table."""
        return [peer_id(x.node, x.org) for x in lease.replicas if self._may_hold(x, lease.prefix)]

    def _may_hold(self, member: Member, prefix: str) -> bool:
        core, listed = self._core, self._members.nodes.get(member.node)
        is_revoked = self._roster.entry_of(listed or member).is_removed
        is_resident = admits(core.access.rules.regions(prefix), (listed or member).region)
        return is_resident and not is_revoked and member.org in core.access.holders.of(prefix)

    def validate(self, command: Command, check: Validation) -> str:
        new, proposer = Lease.from_body_untrusted(command.payload), (command.node, command.org)
        if not self.is_coordinated(new.prefix):  # such a policy has upgraded the log
            return "the namespace is not coordinated"
        if new.peers[:1] != [peer_id(*proposer)] or len(set(new.peers)) < len(new.peers):
            return "the replicas must be different nodes, and the proposer must be the first"
        if not check.is_leader:  # the rest depends on the revocations that a voter knows
            return ""
        if not all(map(self.holders(new.prefix).get, new.peers)):
            return "a replica may not hold the namespace"
        successors = self.successors(self.of(new.prefix))
        return (
            "only a replica may take over" if new.peers[0] not in (successors or new.peers) else ""
        )

    def apply(self, command: Command, at: Applied) -> str:
        new = Lease.from_body_untrusted(command.payload)
        if new.term != (old := self.of(new.prefix)).term:
            return "another node has taken over"
        # A term is a time, so that it grows even across a reset that lost entries.
        term, emptied_ms = (
            max(old.term + 1, at.at_ms),
            at.at_ms if new.emptied_ms else old.emptied_ms,
        )
        self.by_prefix[new.prefix] = replace(new, term=term, emptied_ms=emptied_ms)
        self._changed()
        return ""

    def snapshot(self) -> bytes:
        return _Snapshot(tuple(self.by_prefix.values())).to_body() if self.by_prefix else b""

    def restore(self, state: bytes) -> None:
        leases = _Snapshot.from_body_untrusted(state).leases if state else ()
        self.by_prefix = {each.prefix: each for each in leases}
        if leases:
            self._changed()
