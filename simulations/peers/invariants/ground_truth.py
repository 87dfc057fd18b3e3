"""The true identities, revocations and forks of a simulation."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from hive.memory.deltas.delta import Delta, Header
from hive.trust.envelope import Signed, parse_untrusted
from hive.trust.records import AgentRecord, NodeRecord, RevocationRecord
from hive.wire.ids import DeltaId, Digest, Inception

from ..world.nodes import Node


@dataclass(frozen=True, slots=True)
class Forked:
    """A log position for which honest nodes hold different deltas."""

    chain: Digest
    sequence: int
    author: Inception
    namespace: str
    writer: bytes = b""


@dataclass(slots=True)
class GroundTruth:
    """The genuine records by id, the revocations by agent, and which node stores which delta."""

    agents: dict[bytes, AgentRecord] = field(default_factory=dict)
    orgs: dict[bytes, str] = field(default_factory=dict)
    nodes: dict[bytes, NodeRecord] = field(default_factory=dict)
    revocations: dict[Inception, bytes] = field(default_factory=dict)
    ended_writers: dict[bytes, None] = field(default_factory=dict, kw_only=True)
    """Nodes that an operator revokes, and their copies."""
    node_revocations: list[bytes] = field(default_factory=list, kw_only=True)
    retired: list[str] = field(default_factory=list, kw_only=True)
    """Prefixes that their owners retire."""
    _hearers: dict[Inception, dict[int, None]] = field(default_factory=dict)
    _keepers: dict[tuple[Digest, int], dict[DeltaId, dict[int, None]]] = field(default_factory=dict)
    _forks: dict[tuple[Digest, int], Forked] = field(default_factory=dict)

    def learn(self, node: Node) -> None:
        """Registers a node and its agents as genuine."""
        self.nodes[node.identity.record.id] = node.identity.record.record
        self.orgs[node.identity.record.id] = node.identity.org  # the author of its read logs
        for agent in node.identity.agents:
            self.learn_agent(agent, node)

    def learn_agent(self, agent: Signed[AgentRecord], node: Node) -> None:
        """Registers an agent of the node's organisation as genuine."""
        self.agents[agent.id] = agent.record
        self.orgs[agent.id] = node.identity.org

    def kept(self, node: Node, delta: Delta) -> None:
        """Records that an honest node has stored a delta."""
        header = delta.header
        position = header.chain, header.sequence
        branches = self._keepers.setdefault(position, {})
        for keepers in branches.values():
            keepers.pop(node.number, None)
        branches.setdefault(delta.id, {})[node.number] = None
        if len(branches) > 1:
            self._forks[position] = Forked(
                *position, Inception(header.author), header.namespace, header.writer
            )

    def heard(self, node: Node, envelope: bytes) -> bool:
        """Notes a record that an honest node stored. True if it is a revocation's first copy."""
        for agent, revocation in self.revocations.items():
            if revocation == envelope and self.is_ended_at(node, agent):
                hearers = self._hearers.setdefault(agent, {})
                hearers[node.number] = None
                return len(hearers) == 1
        return False

    def is_heard(self, agent: Inception) -> bool:
        """Whether a node whose disk was never replaced has stored the agent's revocation."""
        return bool(self._hearers.get(agent))

    def lost(self, number: int) -> None:
        """Forgets what a node had stored, because its disk was replaced."""
        for hearers in self._hearers.values():
            hearers.pop(number, None)
        for branches in self._keepers.values():
            for keepers in branches.values():
                keepers.pop(number, None)

    def forks(self) -> Iterator[Forked]:
        """The forks of which honest disks hold at least two branches.

        Forks of revoked authors and writers are excluded, because the revocation cuts their logs on
        either branch.
        """
        for position, fork in self._forks.items():
            sides = [keepers for keepers in self._keepers[position].values() if keepers]
            is_ended = fork.author in self.revocations or fork.writer in self.ended_writers
            if len(sides) > 1 and not is_ended:
                yield fork

    def has_forked_by(self, header: Header) -> bool:
        """Whether the delta's log has ever forked at or before its position."""
        return any(chain == header.chain and at <= header.sequence for chain, at in self._forks)

    def is_sealed(self, delta: Delta) -> bool:
        """Whether the revocation of a delta's author leaves it valid."""
        header = delta.header
        record = parse_untrusted(self.revocations[Inception(header.author)]).record
        assert isinstance(record, RevocationRecord)
        return any(
            header.sequence < each.last_sequence or delta.id == each.head
            for each in record.seal
            if each.chain == header.chain
        )

    def is_ended_at(self, node: Node, agent: Inception) -> bool:
        """Whether the node's disk holds the revocation of an agent."""
        revocation = self.revocations.get(agent)
        if revocation is None:
            return False
        return node.disk.store.record(parse_untrusted(revocation).id) == revocation
