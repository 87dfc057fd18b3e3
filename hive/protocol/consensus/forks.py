"""Notices that the voters have certified two logs, and keeps the other branch's policies.

A sole voter that is reverted to a snapshot can add entries before it meets a peer, and so forks its
log. Until a reset chooses a branch, a node that knows of the fork lets an agent read only what the
policies of both branches allow (`PolicyTable.other_branch`). It learns of a fork in three ways:

- A peer sends an entry that contradicts this node's log. The node then reads that peer's log
  backwards, down to the last common entry.
- A peer whose log is no longer sends no entries by itself, so a sole voter asks it for its last.
- A snapshot lacks a policy that was active here. This node's own log was then the other branch.

Only certified entries count, so no peer can invent a policy.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import field
from typing import Annotated, Final

from hive.errors import ProtocolViolation
from hive.lazy_dataclass import dataclass
from hive.policy.actions import ACTIVATE, ORG_COUNT_MAX, PROPOSE, SOURCE_BYTES_MAX, Proposal
from hive.policy.approvals import policy_of
from hive.policy.epochs import FIRST_EPOCH
from hive.policy.model import Policy
from hive.policy.table import PolicyTable, Version
from hive.protocol.certified_log.certificates import verify_certificate
from hive.protocol.certified_log.entries import Certified, Entry
from hive.protocol.certified_log.ledger import STATE_BYTES_MAX, Ledger
from hive.protocol.certified_log.storage import Storage
from hive.protocol.consensus.messages import Fetch, Update
from hive.protocol.core import Core
from hive.protocol.fields import Id, Name, Number
from hive.protocol.limits.bounded import BoundedMap
from hive.wire.codec import Text
from hive.wire.ids import NAMESPACE_BYTES_MAX, Inception, PeerId
from hive.wire.schema import Many, Part, Record, part, record

NAME: Final = "other-branch"
ATTEMPTS_MAX: Final = 4
"""After this many requests without progress, a peer is assumed to lack the entries."""
PEER_COUNT_MAX: Final = 4_096


@part
class _Org(Part):
    name: Name
    id: Id


@part
class _BranchPolicy(Part):
    index: Number
    """The entry that activated it, or 0 if that is not after the fork."""
    namespace: Annotated[str, Text(NAMESPACE_BYTES_MAX)]
    source: Annotated[str, Text(SOURCE_BYTES_MAX)]
    orgs: Annotated[tuple[_Org, ...], Many(ORG_COUNT_MAX)]

    @classmethod
    def of(cls, policy: Policy, index: int = 0) -> _BranchPolicy:
        orgs = tuple(_Org(*each) for each in policy.org_ids.items())
        return cls(index, policy.namespace, policy.source, orgs)

    def parsed(self) -> Policy:
        from hive.policy import stored  # a node without policies never loads the parser

        ids = {org.name: Inception(org.id) for org in self.orgs}
        return stored.read(self.namespace, self.source, ids)


@record("governance-other-branch", 1, bytes_max=STATE_BYTES_MAX)
class OtherBranch(Record):
    """An index at which the logs differ, and the other log's newest policy of each namespace."""

    index: Number = 0
    policies: Annotated[tuple[_BranchPolicy, ...], Many(2**20)] = ()


@dataclass(slots=True)
class _Walk:
    """The progress of reading one peer's log backwards."""

    top: int
    next_index: int
    next_hash: bytes = b""
    """Empty until an entry's certificate has been verified."""
    attempts: int = 0
    activated: dict[bytes, int] = field(default_factory=dict)
    """The actions whose proposals are still to be found, each with the index of its activation."""


class Forks:
    def __init__(self, core: Core, storage: Storage, ledger: Ledger) -> None:
        self._core = core
        self._storage = storage
        self._ledger = ledger
        self.other = OtherBranch()
        self._probes: BoundedMap[PeerId, int] = BoundedMap(PEER_COUNT_MAX)
        self._walks: BoundedMap[PeerId, _Walk] = BoundedMap(PEER_COUNT_MAX)
        self._read_up_to: BoundedMap[PeerId, int] = BoundedMap(PEER_COUNT_MAX)

    def recover(self) -> None:
        if saved := self._storage.get(NAME, OtherBranch):
            self._enforce(saved)

    def reset(self) -> None:
        """A new generation has begun, which continues one of the branches."""
        self._probes = BoundedMap(PEER_COUNT_MAX)
        self._walks = BoundedMap(PEER_COUNT_MAX)
        self._read_up_to = BoundedMap(PEER_COUNT_MAX)
        if self.other.index:
            self._storage.drop(NAME)
            self._enforce(OtherBranch())

    def snapshot_installed(self, index: int, before: Sequence[Version]) -> None:
        """Takes the log's end and its policies from before a snapshot of the same generation."""
        after = {version.epoch: version.policy.source for version in self._core.policies.versions}
        active = [version for version in before if version.activated_at_ms]
        if any(after.get(version.epoch) != version.policy.source for version in active):
            self._add(index, (_BranchPolicy.of(version.policy, index) for version in active))

    def received(self, sender: PeerId, update: Update) -> None:
        """Raises `ProtocolViolation` for a contradicting entry that is not certified."""
        ledger = self._ledger
        if not ledger.is_current or update.generation != ledger.generation:
            return
        if walk := self._walks.get(sender):
            self._continue(sender, walk, update.entries)
        elif first := next(filter(self._contradicts, update.entries), None):
            self._verify(first)
            self._add(first.entry.index, ())
            if update.index > (self._read_up_to.get(sender) or 0):
                self._continue(sender, _Walk(update.index, update.index), ())
        elif update.entries:
            self._probes.put(sender, ATTEMPTS_MAX)
        elif 0 < update.index <= ledger.index:
            self._probe(sender, update)

    def _probe(self, peer: PeerId, update: Update) -> None:
        count = self._probes.get(peer) or 0
        electorate = self._ledger.voters.configuration.electorate
        is_sole_voter = len(electorate) == 1 and self._core.own.peer in electorate
        if is_sole_voter and peer != self._core.own.peer and count < ATTEMPTS_MAX:
            self._probes.put(peer, count + 1)
            self._storage.send(peer, Fetch(update.generation, update.index - 1))

    def _contradicts(self, certified: Certified) -> bool:
        ledger, entry = self._ledger, certified.entry
        if entry.generation != ledger.generation:
            return False
        if entry.index == ledger.index + 1:
            return entry.previous != ledger.head
        own = ledger.entry(entry.index)
        return own is not None and own.entry.hash != entry.hash

    def _verify(self, certified: Certified) -> None:
        governing = self._ledger.entry(certified.entry.voters_index)
        verify_certificate(certified, governing.entry if governing else None, self._core.trust)

    def _continue(self, peer: PeerId, walk: _Walk, entries: Sequence[Certified]) -> None:
        """Takes the next entries, and asks for more. Any update from the peer causes a retry."""
        self._walks.pop(peer)
        floor = max(self._read_up_to.get(peer) or 0, self._ledger.position.first - 1)
        for certified in entries:
            entry = certified.entry
            if entry.index != walk.next_index:
                break
            if not walk.next_hash:
                self._verify(certified)
            elif entry.hash != walk.next_hash:
                raise ProtocolViolation(f"entry {entry.index} is not part of the peer's log")
            own = self._ledger.entry(entry.index)
            if own and own.entry.hash == entry.hash:
                self._add(entry.index + 1, self._common_policies(walk, entry))
                self._read_up_to.put(peer, walk.top)
                return
            self._add(entry.index, _activated_policies(walk, entry))
            walk.next_index, walk.next_hash, walk.attempts = entry.index - 1, entry.previous, 0
            if entry.index <= floor and not walk.activated:
                break
        is_complete = walk.next_index < floor and not walk.activated
        if is_complete or not walk.next_index or walk.attempts == ATTEMPTS_MAX:
            self._read_up_to.put(peer, walk.top)
            return
        walk.attempts += 1
        self._walks.put(peer, walk)
        self._storage.send(peer, Fetch(self._ledger.generation, walk.next_index + 1, True))

    def _common_policies(self, walk: _Walk, last: Entry) -> Iterator[_BranchPolicy]:
        """Those that were active at the fork, and those that were only proposed by then."""
        for version in self._core.policies.versions:
            if 0 < version.activated_at_ms <= last.at_ms:
                yield _BranchPolicy.of(version.policy)
        index = last.index
        while walk.activated and (own := self._ledger.entry(index)):
            yield from _proposed_policies(walk, own.entry)
            index -= 1

    def _add(self, index: int, found: Iterable[_BranchPolicy]) -> None:
        newest = {policy.namespace: policy for policy in self.other.policies}
        for policy in found:
            if policy.index >= newest.get(policy.namespace, policy).index:
                newest[policy.namespace] = policy
        other = OtherBranch(self.other.index or index, tuple(newest.values()))
        if other != self.other:
            self._storage.put(NAME, other)
            self._enforce(other)

    def _enforce(self, other: OtherBranch) -> None:
        self.other = other
        numbered = enumerate(other.policies, FIRST_EPOCH + 1)
        versions = [Version(epoch, policy.parsed(), 1) for epoch, policy in numbered]
        self._core.policies.set_other_branch(PolicyTable(versions) if versions else None)


def _activated_policies(walk: _Walk, entry: Entry) -> list[_BranchPolicy]:
    """Notes an entry's activations, and returns the activated policies that it proposes."""
    for command in entry.commands:
        if command.kind == ACTIVATE:
            walk.activated[command.payload] = entry.index
    return list(_proposed_policies(walk, entry))


def _proposed_policies(walk: _Walk, entry: Entry) -> Iterator[_BranchPolicy]:
    for command in entry.commands:
        if command.kind == PROPOSE:
            proposal = Proposal.from_body_untrusted(command.payload)
            if (index := walk.activated.pop(proposal.id, 0)) and proposal.source:
                yield _BranchPolicy.of(policy_of(proposal), index)
