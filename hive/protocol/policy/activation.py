"""Takes an approved policy from prepared to active (P6).

While a policy is prepared, a node that knows of it writes only what both the old and the new policy
allow, and confirms that in the governance log. The leader activates the policy when every node that
may write to the namespace has confirmed, or when all older leases have expired. Writes without a
policy need no lease, so waiting is not enough for a namespace's first policy: each writer must
confirm, or be *fenced* (its record expired or was revoked). `vouching` covers the writers that are
not on the roster, the log's list of nodes. The same holds for the successor of a policy with
`keep_without_voters`.

A batch is committed in parts of 64, each under the policy of its moment.

Replicas judge each memory by the epoch that it was written in, so a node that joins later accepts
the history. They void a memory that is dated more than 70 s after its epoch was replaced.

An issuer node, or a node that has never reached the log, might renew itself. A first policy
therefore waits 90 days longer for it, and without end while a sole owner has no valid node on the
log.

P6 has three exceptions, for a namespace's first policy and for the successor of one with
`keep_without_voters`:

- An issuer node that the log has never listed, and the nodes that it enrols. It was created offline
  with `hive init --founder`, or got the issuer key without becoming a full standby and has been
  partitioned since before the log was enabled. It stops when a peer or enough freshness statements
  tell it of the policy. Add issuer nodes with `hive invite NAME --standby` instead.
- An issuer node that is partitioned for over 90 days while its standby confirms the policy. It goes
  on writing to private namespaces under the earlier epoch, and replicas void those writes.
- A revoked node that has not heard of its revocation writes for as long as P4 allows: 40 s, or
  throughout a partition if it stays fresh or makes private writes. Those writes are discarded. The
  unlisted nodes that a revoked issuer node enrolled or renewed can write too.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from hive.policy.actions import ACTIVATE, CONFIRM, Action
from hive.policy.approvals import Approvals
from hive.protocol.certified_log.application import Validation
from hive.protocol.certified_log.stored_log import StoredLog
from hive.protocol.core import Core
from hive.protocol.policy.leases import LEASE_WAIT_US
from hive.protocol.policy.proposals import binding, live_orgs, newest_orgs
from hive.protocol.roster.members import Member
from hive.protocol.roster.nodes import RosterEntry
from hive.protocol.state.write_gate import Ticket
from hive.trust.identity.departures import departures
from hive.trust.identity.standbys import marked_nodes
from hive.trust.links import org_of
from hive.trust.records import OrgRecord
from hive.trust.verification.chain import Chain
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import Inception, RecordId


class Activation:
    """This node's part in activations, as a writer and as a voter."""

    def __init__(
        self,
        core: Core,
        log: StoredLog,
        approvals: Approvals,
        in_flight: Callable[[], Iterable[Ticket]],
    ) -> None:
        self._core, self._log, self._approvals, self._in_flight = core, log, approvals, in_flight
        self.waiting_since_us: dict[bytes, int] = {}

    def due_commands(self, now: Now) -> list[tuple[str, bytes]]:
        """The confirmations and activations that this node should propose now."""
        prepared, since = self._approvals.in_state("prepared"), self.waiting_since_us
        self.waiting_since_us = {
            each.id: since[each.id] if each.id in since else self.wait_start(each, now)
            for each in prepared
        }
        due = []
        for action in prepared:
            if self._core.own.inception not in action.confirmed and self.may_confirm(action, now):
                due.append((CONFIRM, action.id))
            if self._log.is_leader and self.is_safe(action, self.local_check(now)):
                due.append((ACTIVATE, action.id))
        return due

    def local_check(self, now: Now) -> Validation:
        """The context in which a Raft follower validates: only revocations in the log count."""
        at_ms = now.wall_us // MILLISECOND_US
        return Validation(self._core.trust, self._log.members.revocations, now, at_ms, False)

    def may_confirm(self, action: Action | None, now: Now) -> bool:
        """Whether no write of an older epoch is in flight, and the roster has all known nodes."""
        is_drained = all(
            self._core.access.gate.is_current(each.header) for each in self._in_flight()
        )
        lacks_standby = bool(action and self.unlisted_standbys(action, now))
        return is_drained and not lacks_standby and self._log.members.is_complete(now)

    def unlisted_standbys(self, action: Action, now: Now) -> list[Member]:
        """The standbys of this node's organisation that may write there, but that the log lacks.

        Such a standby has been away since before the log began. It renews itself, and the log does
        not take the expired record that this node has. So this node waits for it instead.
        """
        own = self._core.own
        if not any(each.is_owner and each.party.org == own.org for each in action.proposal.orgs):
            return []
        standbys = map(Member.of, marked_nodes(self._core.trust, own.org))
        return [
            member
            for member in standbys
            if member.node != own.inception and member.node not in self._log.members.nodes
            if member.fenced_after_ms >= now.wall_us // MILLISECOND_US
        ]

    def wait_start(self, action: Action, now: Now) -> int:
        """When the wait for old leases begins. Each policy change starts its own wait."""
        return now.monotonic_us

    def is_wait_over(self, action: Action, now: Now) -> bool:
        """Whether every lease that predates the change has ended."""
        since_us = self.waiting_since_us.get(action.id)
        return since_us is not None and now.monotonic_us - since_us >= LEASE_WAIT_US

    def is_safe(self, action: Action, check: Validation) -> bool:
        """Whether no node can acknowledge a write that ignores the prepared policy."""
        is_leased = self._core.policies.of(action.proposal.namespace).active.needs_lease
        if is_leased and self.is_wait_over(action, check.now):
            return True
        if self._is_sole_owner_away(action, check):
            return False
        if check.is_leader and not self._log.members.is_complete(check.now):
            return False
        return bool(action.confirmed) and not self.awaited(action, check)

    def _is_sole_owner_away(self, action: Action, check: Validation) -> bool:
        """Whether the only owner's nodes have expired on the roster before its issuer confirmed.

        Expiry does not fence them, because they go on writing to private namespaces (P19). A
        removed node's unexpired record does not show that the others are present.
        """
        owners = [each.party.org for each in action.proposal.orgs if each.is_owner]
        if len(owners) != 1 or owners[0] in departures(check.trust):
            return False
        listed = [each for each in self._log.roster.agreed() if each.member.org == owners[0]]
        if any(each.member.may_issue and each.member.node in action.confirmed for each in listed):
            return False
        remaining = [each for each in listed if not each.is_removed]
        # Removing the owner's last node must not start a wait.
        return all(each.member.not_after_ms < check.at_ms for each in remaining or listed)

    def awaited(self, action: Action, check: Validation) -> list[Member]:
        """The nodes that may write under the policy and have neither confirmed nor been fenced."""
        proposal, confirmed = action.proposal, frozenset(action.confirmed)
        now_owning = (binding(o, proposal.namespace) for o in self.roster_orgs(check).values())
        owners = {each.party.org for each in (*proposal.orgs, *now_owning) if each.is_owner}
        return [
            each.member
            for each in self._log.roster.agreed()
            if each.member.org in owners and each.member.node not in confirmed
            if not _is_fenced(each, check)
        ]

    def roster_orgs(self, check: Validation) -> dict[Inception, Chain]:
        """The trust chain of each live organisation on the roster, from its last renewed node.

        Nodes store each other's records only while a delta cites them. So after restarts, no voter
        may have the record of a node that is down or was removed. A voter then uses its own newest
        record of that organisation. It waits for the node's record only if it has none.
        """
        trust = check.trust
        entries = sorted(self._log.roster.agreed(), key=lambda entry: entry.member.not_after_ms)
        records = {entry.member.org: RecordId(entry.member.record) for entry in entries}
        known = {org_of(signed) for signed in trust.records_of(OrgRecord)}
        live = live_orgs(trust, check.at_ms)
        org_records = []
        for org, id in records.items():
            if org in known and trust.recalled(id) is None:
                org_records += [live[org].leaf] if org in live else []
            elif check.record(id) and (node := trust.chain_of(id)):
                org_records.append(node.record_ids[1])
        return newest_orgs(map(check.chain, org_records))


def _is_fenced(entry: RosterEntry, check: Validation) -> bool:
    """Whether the node can no longer hold a valid record."""
    member = entry.member
    if member.fenced_after_ms < check.at_ms:
        return True
    # A voter needs the node's record to see a revocation of its issuer. A voter that sees the
    # removal without the record must not wait for it, because every node may have dropped it.
    can_cite = member.not_after_ms >= check.at_ms and check.trust.recalled(RecordId(member.record))
    if can_cite or not entry.is_removed:
        check.record(member.record)
    return entry.is_removed
