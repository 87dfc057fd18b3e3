"""Compares honest nodes after faults have ended, and reports the first difference."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import State
from hive.memory.proofs.fork import parse_fork_untrusted
from hive.protocol.membership.hierarchy import RINGS
from hive.protocol.membership.messages import Standing
from hive.protocol.ports import KeptFork
from hive.protocol.state.digests import replica_digest
from hive.protocol.state.place import Level, Place
from hive.wire.ids import DeltaId, Digest, PeerId

from ..world.nodes import Node
from ..world.simulation import World
from .ground_truth import GroundTruth
from .holders import Ownership
from .residency import Residency

MISSING_COUNT_MAX = 100_000


class Comparison(NamedTuple):
    """The result of comparing one node with the other nodes or with the ground truth."""

    promise: str
    holds: bool
    node: Node
    text: str


class Convergence:
    """Compares the honest nodes of a world."""

    def __init__(
        self,
        world: World,
        nodes: Sequence[Node],
        truth: GroundTruth,
        residency: Residency,
        ownership: Ownership,
    ) -> None:
        self._world = world
        self._nodes = nodes
        self._truth = truth
        self._residency = residency
        self._ownership = ownership

    def all(self) -> Iterator[Comparison]:
        """Yields every comparison. If any nodes are down, it reports only those."""
        down = [node for node in self._nodes if not node.is_up]
        if down:
            yield from (Comparison("M1", False, node, "is down") for node in down)
            return
        yield from self.replicas()
        yield from self.bodies()
        yield from self.forks()
        yield from self.members()
        yield from self.revocations()

    def obstacle(self) -> str:
        """Describes the first difference between honest nodes; empty if they have converged."""
        wrong = next((each for each in self.all() if not each.holds), None)
        return "" if wrong is None else f"{wrong.node.identity.name} {wrong.text}"

    def replicas(self) -> Iterator[Comparison]:
        """P9: nodes that may hold the same namespaces have identical replicas of them."""
        names = sorted({name for node in self._nodes for name in node.store.namespaces()})
        groups: dict[tuple[int, ...], list[str]] = {}
        for name in names:
            numbers = tuple(node.number for node in self._nodes if self._may_hold(node, name))
            groups.setdefault(numbers, []).append(name)
        for numbers, shared in groups.items():
            holders = [self._world.nodes[number] for number in numbers]
            if len(holders) < 2:
                continue
            first, *others = holders
            digest = replica_digest(first.store, shared)
            for node in others:
                is_same = replica_digest(node.store, shared) == digest
                text = f"has a different replica from {first.identity.name}"
                yield Comparison("P9", is_same, node, text)

    def bodies(self) -> Iterator[Comparison]:
        """P9: no node lacks a body, unless a disk fault or a forget took the only copy."""
        for node in self._nodes:
            for id in node.store.missing_bodies(MISSING_COUNT_MAX):
                held = [n.store.delta(id) for n in self._nodes if id not in n.disk.flipped]
                is_somewhere = any(each is not None and each.delta.body for each in held)
                has_cause = id in self._world.flipped or self.was_erased_while_cut_off(node, id)
                is_lost = not is_somewhere and has_cause
                yield Comparison("P9", is_lost, node, f"lacks the body of {id.hex()[:16]}")

    def was_erased_while_cut_off(self, node: Node, id: DeltaId) -> bool:
        """Whether this is an update of a forgotten version, in a log that forked before it.

        A cut-off update loses its text when any version of its memory is forgotten. It has none
        when the healed log takes it back.
        """
        held = node.store.delta(id)
        if held is None or not self._truth.has_forked_by(held.delta.header):
            return False
        while held is not None and held.delta.header.kind == Kind.SUPERSEDE:
            held = node.store.delta(DeltaId(held.delta.header.parents[0]))
            if held is not None and held.state is State.FORGOTTEN:
                return True
        return False

    def forks(self) -> Iterator[Comparison]:
        """P5: every holder has a proof of each real fork, and the proofs that others have."""
        true = list(self._truth.forks())
        standing = [_valid_proofs(node) for node in self._nodes]
        proven = [fork for forks in standing for fork in forks]
        names = {fork.chain: _namespace_of(fork) for fork in proven}
        for node, forks in zip(self._nodes, standing, strict=True):
            excluded, withdrawn = _exclusions(forks), node.machine.core.quarantine.withdrawn
            for fork in true:
                if self._may_hold(node, fork.namespace):
                    from_on = [at for (chain, _), at in excluded.items() if chain == fork.chain]
                    from_on += filter(None, [withdrawn.first_sequence(fork.chain)])
                    is_proven = min(from_on, default=fork.sequence + 1) <= fork.sequence
                    text = f"has no proof of the fork in {fork.namespace}"
                    yield Comparison("P5", is_proven, node, text)
            told = [fork for fork in proven if self._may_hold(node, names[fork.chain])]
            if told:
                is_agreed = _exclusions(told) == excluded
                yield Comparison("P5", is_agreed, node, "is missing a fork proof")

    def members(self) -> Iterator[Comparison]:
        """M1: each node sees the members of its cell and of its rings as alive."""
        by_id = {node.id: node for node in self._nodes}
        cells: dict[Place, list[PeerId]] = defaultdict(list)
        for node in self._nodes:
            cells[node.machine.hierarchy.place].append(node.id)
        for node in self._nodes:
            hierarchy = node.machine.hierarchy
            groups = filter(None, map(hierarchy.group, (Level.CELL, *RINGS)))
            ids = {*cells[hierarchy.place], *(each.peer for swim in groups for each in swim.view)}
            others = (by_id[id] for id in ids if id in by_id)
            for other in sorted(others, key=lambda other: other.number):
                standing = hierarchy.standing(other.id)
                is_near = hierarchy.place == other.machine.hierarchy.place
                if node is not other and (standing is not None or is_near):
                    is_alive = standing in (Standing.ALIVE, Standing.SUSPECT)
                    text = f"does not see {other.identity.name} alive"
                    yield Comparison("M1", is_alive, node, text)

    def revocations(self) -> Iterator[Comparison]:
        """P4: a revocation that reached one node reaches all, unless its only copy was lost."""
        for agent in self._truth.revocations:
            knowing = [self._truth.is_ended_at(node, agent) for node in self._nodes]
            is_heard = any(knowing) or self._truth.is_heard(agent)
            if is_heard and len(knowing) > 1:
                for node, is_known in zip(self._nodes, knowing, strict=True):
                    yield Comparison("P4", is_known, node, "is missing a revocation")

    def _may_hold(self, node: Node, namespace: str) -> bool:
        is_holder = self._ownership.may_hold(node.identity.org, namespace)
        return is_holder and self._residency.may_be_in(node.identity.region, namespace)


def _valid_proofs(node: Node) -> list[KeptFork]:
    """The node's fork proofs that still apply, because no revocation cut off either delta."""
    knows = node.machine.core.quarantine.knows
    return [fork for fork in node.store.forks() if knows(fork.id)]


def _exclusions(forks: Iterable[KeptFork]) -> dict[tuple[Digest, int], int]:
    """The lowest proven fork position of each log and generation, where its exclusion starts."""
    lowest: dict[tuple[Digest, int], int] = {}
    for fork in forks:
        key = fork.chain, fork.generation
        lowest[key] = min(fork.sequence, lowest.get(key, fork.sequence))
    return lowest


def _namespace_of(fork: KeptFork) -> str:
    return parse_fork_untrusted(fork.proof).first.header.namespace
