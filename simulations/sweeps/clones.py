"""Starts the clones of the fault "cloned node", and revokes them as an issuer's node does.

A clone is one more node of the world, with the disk and the agent's key of its source. P4: once the
source is revoked, every clone is revoked too, and no honest node keeps a stream to it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from hive.node.trust.seals import heads_signed_by, seal_of
from hive.protocol.commands import AdmitRecords
from hive.protocol.peer import Peer
from hive.protocol.seals.head_collection import CollectedHeads, CollectHeads
from hive.trust.identity.clones import backends_of_clone
from hive.trust.identity.issuing import NodePlace
from hive.trust.records import NodeRecord, RevocationRecord
from hive.wire.clock import SECOND_US
from hive.wire.ids import Inception

from ..peers.faults.catalogue import Fault, replace_identity, start_again
from ..peers.faults.disk_faults import ClonedNode
from ..peers.faults.rollback import WriteAroundRollback
from ..peers.invariants.convergence import Comparison
from ..peers.invariants.guarantees import Guarantees
from ..peers.world.nodes import Node
from ..peers.world.simulation import World

TIMEOUT_US: Final = 2 * SECOND_US
CLONE_SITUATIONS: Final = ("copy enrolled", "copy revoked with its source")


class Clones:
    """The clones of one world. Only those that are never revoked must converge."""

    def __init__(self, world: World, checks: Guarantees, faults: Sequence[Fault]) -> None:
        self._world, self._checks = world, checks
        self._faults = [each for each in faults if isinstance(each, ClonedNode)]
        self._copies: dict[ClonedNode, list[Node]] = {each: [] for each in self._faults}
        self._sources: dict[ClonedNode, NodeRecord] = {}
        self._revoked: list[ClonedNode] = []
        self._peers: dict[int, Peer] = {}
        self._asking: dict[bytes, tuple[int, int]] = {}
        """For each node being revoked: the issuer's boot number and its request for log heads."""
        if self._faults:
            world.on_start.append(lambda peer, node: self._peers.update({node.number: peer}))

    def actions(self, first_us: int, last_us: int) -> list[tuple[int, Callable[[], None]]]:
        planned: list[tuple[int, Callable[[], None]]] = []
        for fault in self._faults:
            step_us = fault.for_us // (2 * fault.depth)
            for nth in range(2 * fault.depth):
                act = self._write if nth % 2 else self._enrol
                planned.append((fault.at_us + nth * step_us, partial(act, fault)))
            if fault.is_revoked:
                planned.append((fault.ends_us, partial(self._replace_source, fault)))
                ticks = range(fault.ends_us, last_us, SECOND_US // 2)
                planned += [(at_us, self._revoke_due) for at_us in ticks]
        return planned

    def _issuer(self, fault: ClonedNode) -> Node:
        return self._world.issuer_of(fault.node)

    def _enrol(self, fault: ClonedNode) -> None:
        world, issuer, copies = self._world, self._issuer(fault), self._copies[fault]
        source = copies[-1] if copies else world.nodes[fault.node]
        if not issuer.is_up or source is issuer or source.number in self._checks.liars:
            return
        old, before = source.identity, source.identity.record.record
        self._sources.setdefault(fault, before)
        name = f"copy-{len(world.nodes)}"
        place = NodePlace(before.region, before.zone, before.cell, backends_of_clone(before))
        identity = replace(
            old,
            name=name,
            record=world.federation.orgs[old.org].node(name, place),
            endpoint=replace(old.endpoint, host=f"10.255.0.{len(world.nodes)}"),
        )
        copy = world.add(identity, world.network.topology.place(source.number))
        copy.disk.put(list(source.disk.history))
        copies.append(copy)
        self._checks.truth.learn(copy)
        if not fault.is_revoked:
            self._checks.honest.append(copy)
        world.ask(issuer, AdmitRecords((identity.record.to_bytes(),)))
        start_again(world, copy)
        world.note(CLONE_SITUATIONS[0])

    def _write(self, fault: ClonedNode) -> None:
        """The source and its clones write as one agent to one namespace. No log may fork."""
        for node in (self._world.nodes[fault.node], *self._copies[fault]):
            write = WriteAroundRollback(name=fault.name, at_us=self._world.now_us, node=node.number)
            write.strike(self._world, node)

    def _replace_source(self, fault: ClonedNode) -> None:
        """Treats the source's machine as stolen, and replaces it with a new, empty node."""
        if not self._copies[fault]:
            return
        world, node = self._world, self._world.nodes[fault.node]
        for record in (
            self._sources[fault],
            *(c.identity.record.record for c in self._copies[fault]),
        ):
            self._checks.truth.ended_writers[record.inception] = None
        self._revoked.append(fault)
        for copy in self._copies[fault]:  # nobody will fetch what only a revoked copy has
            self._checks.truth.lost(copy.number)
        if node.is_up:
            world.stop(node)
        node.disk.put([])
        for name in node.disk.snapshots:
            node.disk.snapshots[name] = []
        replace_identity(world, node)
        self._checks.replaced(node.number)
        start_again(world, node)

    def _revoke_due(self) -> None:
        """Revokes each source, and then the clones that its issuer finds.

        A revocation is repeated if the issuer loses it.
        """
        for fault in self._revoked:
            issuer, source = self._issuer(fault), self._sources[fault]
            if not issuer.is_up:
                continue
            due = [copy for copy, _ in self._peers[issuer.number].record_sync.clones_to_revoke()]
            for subject in due if _is_revoked(issuer, source) else [source]:
                self._revoke(issuer, subject, is_copy=subject is not source)

    def _revoke(self, issuer: Node, subject: NodeRecord, *, is_copy: bool) -> None:
        world = self._world
        boot, request = self._asking.get(subject.inception, (0, 0))
        if boot != issuer.boot:
            ask = CollectHeads(Inception(subject.inception), is_agent=False, timeout_us=TIMEOUT_US)
            self._asking[subject.inception] = issuer.boot, world.ask(issuer, ask)
        elif isinstance(heads := issuer.answers.get(request), CollectedHeads):
            del self._asking[subject.inception]
            seal = seal_of(issuer.store, heads_signed_by(issuer.store, subject), heads)
            org = world.federation.orgs[issuer.identity.org]
            signed = org.node(subject.name, _place(subject))
            revocation = org.revocation(signed, world.now_us, seal)
            self._checks.truth.node_revocations.append(revocation)
            world.ask(issuer, AdmitRecords((signed.to_bytes(), revocation)))
            if is_copy:
                world.note(CLONE_SITUATIONS[1])

    def tick(self) -> bool:
        """Returns whether a revocation has yet to take effect."""
        self._revoke_due()
        return not all(each.holds for each in self._comparisons())

    def _comparisons(self) -> Iterator[Comparison]:
        for fault in self._revoked:
            for node in (each for each in self._checks.honest if each.is_up):
                is_known = _is_revoked(node, self._sources[fault])
                yield Comparison("P4", is_known, node, "is missing the revocation of a node")
                for copy in self._copies[fault]:
                    text = f"has a stream to {copy.identity.name}, a copy of a revoked node"
                    yield Comparison("P4", copy.id not in node.machine.core.connected, node, text)
                    record = copy.identity.record
                    is_valid = node.machine.core.trust.signed(record.id) and not _is_revoked(
                        node, record.record
                    )
                    yield Comparison("P4", not is_valid, node, f"still trusts {copy.identity.name}")

    def conclude(self) -> None:
        for comparison in self._comparisons():
            self._checks.expect(*comparison)


def _place(record: NodeRecord) -> NodePlace:
    return NodePlace(record.region, record.zone, record.cell, record.storage_backends)


def _is_revoked(node: Node, subject: NodeRecord) -> bool:
    records = node.machine.core.trust.records_of(RevocationRecord)
    return any(getattr(each.record, "subject", b"") == subject.inception for each in records)
