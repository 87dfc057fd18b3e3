"""The roster: which nodes belong to the federation at a given time, and which have left it.

It combines the governance log's list of nodes (`members`) with the node records and revocations
that this node holds. Without a log it has only the nodes that this node has met or enrolled.

| State | Meaning | Can return |
|---|---|---|
| active | Its record is valid. It may be down | |
| expired | Its newest known record has expired | By a renewal |
| revoked | Its key, its issuer or its organisation's keys were revoked | With a new key or issuer |
| retired | It was retired, or its organisation has left | No |

A key rotation changes no state: the node continues under a record that may not be known yet.

A revocation's date does not say when peers stopped serving its subject: it may have been signed
offline or behind a partition. `history` therefore counts from when the revocation was *published*:
when the log recorded it or, without a log, when it reached this node.
"""

from __future__ import annotations

from collections.abc import Container, Iterable
from dataclasses import replace
from typing import Final, Literal, TypeAlias, cast

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.protocol.core import Core
from hive.protocol.fields import Id, Number
from hive.protocol.roster.members import ListedNodes, Member
from hive.trust.identity.departures import departures
from hive.trust.records import NODE_LIFE_MS, NodeRecord, RevocationRecord
from hive.trust.revocation import RETIRED, ROTATED
from hive.trust.verification.chain import Chain
from hive.wire.ids import DIGEST_BYTES, Inception, PeerId, RecordId, peer_id
from hive.wire.schema import Record, record

NodeState: TypeAlias = Literal["active", "expired", "revoked", "retired"]

CUT_OFF_MS: Final = 45_000
"""How long a node can write without knowing a published revocation: the 40 s for which a freshness
statement counts (P4), and 5 s of clock skew."""
FORMER_META: Final = "former-node/"
NO_RECORD: Final = bytes(DIGEST_BYTES)


@dataclass(frozen=True, slots=True)
class Removal:
    """A revocation, other than a key rotation, that applies to a node's newest known record."""

    revocation: RecordId
    at_ms: int
    reason: str
    is_final: bool
    """Whether the node can never get another record."""


@dataclass(frozen=True, slots=True)
class RosterEntry:
    """A node with its newest known record."""

    member: Member
    removals: tuple[Removal, ...] = ()
    """Oldest first."""

    @property
    def peer(self) -> PeerId:
        return peer_id(self.member.node, self.member.org)

    @property
    def is_removed(self) -> bool:
        """Whether the node is revoked or retired."""
        return bool(self.removals)

    @property
    def is_retired(self) -> bool:
        return any(each.is_final for each in self.removals)

    def state(self, now_ms: int) -> NodeState:
        """A known revocation counts at once, even if its signer's clock is ahead."""
        if self.is_removed:
            return "retired" if self.is_retired else "revoked"
        return "expired" if self.member.not_after_ms < now_ms else "active"


@dataclass(frozen=True, slots=True)
class Tenure:
    """How long a node belonged to the federation."""

    entry: RosterEntry
    cut_off_ms: int
    """It receives nothing that is written after this time, unless it gets a new record."""


@record("former-node", 1, bytes_max=1_024)
class FormerNode(Record):
    """The stored note about a removed node. It cites no node record, which could then not be
    collected."""

    member: Member
    revocation: Id
    published_ms: Number

    @classmethod
    def parse(cls, stored: bytes | None) -> FormerNode | None:
        """None if the note is absent or damaged. It is then written again if the node is known."""
        try:
            return cls.from_body_untrusted(stored) if stored else None
        except MalformedFrame:
            return None


class NodeRoster:
    """A view with no state of its own. A listing reads every node record in memory."""

    def __init__(self, core: Core, members: ListedNodes) -> None:
        self._trust, self._reader, self._members = core.trust, core.reader, members

    def entries(self) -> list[RosterEntry]:
        """Every known node, including this one, in any state."""
        found = dict(self._members.nodes)
        for chain in self._newest_chains():
            found[chain.identity] = self._newer(found.get(chain.identity), chain)
        return [self.entry_of(each) for each in found.values()]

    def members(self) -> list[Member]:
        """The nodes that are active or expired. Any of them may be running."""
        return [each.member for each in self.entries() if not each.is_removed]

    def local_members(self) -> list[Member]:
        """Like `members`, but this organisation's nodes still count after its own exit (P19)."""
        entries = map(self.without_own_exit, self.entries())
        return [entry.member for entry in entries if not entry.is_removed]

    def without_own_exit(self, entry: RosterEntry) -> RosterEntry:
        """The entry as this organisation's nodes treat each other."""
        if not entry.removals:
            return entry
        exits = self._trust.own_exits()
        kept = (removal for removal in entry.removals if removal.revocation not in exits)
        return RosterEntry(entry.member, tuple(kept))

    def reachable_entries(self) -> list[RosterEntry]:
        """Like `entries`, but after this organisation's exit, only its own nodes."""
        if not self._trust.own_exits():
            return self.entries()
        own = (entry for entry in self.entries() if entry.member.org == self._trust.own_org)
        return list(map(self.without_own_exit, own))

    def active(self, now_ms: int, org: bytes | None = None) -> list[Member]:
        """The active nodes, or those of one organisation, which count against its node quota."""
        return [
            each.member
            for each in self.entries()
            if each.state(now_ms) == "active" and org in (None, each.member.org)
        ]

    def find(self, node: Inception) -> RosterEntry | None:
        """One node's entry, without the cost of a listing."""
        member = self._members.nodes.get(node)
        if chain := self._trust.node_chain(node):
            member = self._newer(member, chain)
        return self.entry_of(member) if member else None

    def agreed(self) -> list[RosterEntry]:
        """The roster by the governance log alone, for decisions that all voters must share."""
        log = self._members
        return [self.entry_of(each, log.revocations) for each in log.nodes.values()]

    def records_missing_at(self, issuer: Inception) -> list[RecordId]:
        """The records that an issuer's node needs to retire its organisation's listed nodes."""
        own = self._members.nodes.get(issuer)
        if own is None or not own.may_issue:
            return []
        return [
            RecordId(each.record)
            for each in self._members.nodes.values()
            if each.org == own.org and not self._trust.node_chain(each.node)
            if not self._trust.recalled(RecordId(each.record))
            and not self.entry_of(each).is_retired
        ]

    def history(self) -> list[Tenure]:
        """Every node of `entries`, and the removed nodes that it has dropped. Reads the store."""
        notes = {each.member.node: each for each in self._notes()}
        found = {each.member.node: each for each in self.entries()}
        for node, note in notes.items():
            if node not in found and (entry := self.entry_of(note.member)).is_removed:
                found[node] = entry
        return [Tenure(x, _end_ms(x, notes.get(node)) + CUT_OFF_MS) for node, x in found.items()]

    def _notes(self) -> Iterable[FormerNode]:
        key = FORMER_META
        while (stored := self._reader.meta_after(key)) and stored[0].startswith(FORMER_META):
            key = stored[0]
            if note := FormerNode.parse(stored[1]):
                yield note

    def entry_of(self, member: Member, counted: Container[bytes] | None = None) -> RosterEntry:
        """Applies the known revocations to a node, or only those with an id in `counted`."""
        removals = [x for x in self._removals(member) if counted is None or x.revocation in counted]
        return RosterEntry(member, tuple(sorted(removals, key=lambda x: (x.at_ms, x.revocation))))

    def _newest_chains(self) -> Iterable[Chain]:
        trust, found = self._trust, dict[bytes, Chain]()
        for signed in reversed(trust.records_of(NodeRecord)):
            node = Inception(cast("NodeRecord", signed.record).inception)
            if node not in found and (chain := trust.node_chain(node) or trust.chain_of(signed.id)):
                found[node] = chain
        return reversed(found.values())

    def _newer(self, listed: Member | None, chain: Chain) -> Member:
        """The log's entry or the local record. Only the log knows who holds an issuer key."""
        local = replace(
            Member.of(chain),
            not_after_ms=self._trust.accepted_until_ms(chain),
            may_issue=listed.may_issue if listed else True,
        )
        return listed if listed and listed.replaces(local) else local

    def _removals(self, member: Member) -> Iterable[Removal]:
        trust = self._trust
        if not trust.revocation_index:
            return
        if chain := trust.chain_of(RecordId(member.record)):
            ids = trust.revocations_of(chain)
        else:  # the log lists nodes whose records this node has never seen, or has dropped
            ids = trust.revocations_of_node(member.org, member.node, member.generation)
            ids += self._departure_of(member.org)
        for id in ids:
            found = signed.record if (signed := trust.signed(id)) else None
            if isinstance(found, RevocationRecord) and found.reason != ROTATED:
                is_retired = (found.subject, found.reason) == (member.node, RETIRED)
                is_final = is_retired or id in self._departure_of(member.org)
                yield Removal(id, found.at_ms, found.reason, is_final)

    def _departure_of(self, org: Inception) -> list[RecordId]:
        """The revocation by which an organisation has left, if it has."""
        trust = self._trust
        departure = departures(trust).get(org) if trust.is_ever_revoked(org, org) else None
        return [departure.revocation.id] if departure else []


def _end_ms(entry: RosterEntry, note: FormerNode | None) -> int:
    """When a node's last record expired or its revocation was published, whichever came first."""
    if not entry.is_removed:
        return entry.member.not_after_ms
    removal = entry.removals[0]
    # It may have been renewed just before its revocation, without this node's knowledge.
    expired_ms = max(entry.member.not_after_ms, removal.at_ms + NODE_LIFE_MS)
    if note is None or note.revocation != removal.revocation:
        return expired_ms
    return min(expired_ms, max(removal.at_ms, note.published_ms))
