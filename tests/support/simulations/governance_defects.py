"""Defects to plant in the governance log and in policy activation. `mutants.py` lists them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from operator import attrgetter
from typing import Any

from hive.memory.deltas.audit import Read
from hive.memory.deltas.authoring import Pen
from hive.protocol import events as ev
from hive.protocol.aggregates.messages import Charge
from hive.protocol.audit import Recorded
from hive.protocol.certified_log.anchors.index import Anchor
from hive.protocol.certified_log.anchors.table import Branch
from hive.protocol.certified_log.application import Done, Outcome
from hive.protocol.consensus.voter import VoterRole
from hive.protocol.core import Effects
from hive.protocol.peer import Peer
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from simulations.peers.world.nodes import Machine, Node
from simulations.peers.world.simulation import World
from simulations.peers.world.wrapped import Wrapped


def returning(value: object, *methods: str) -> Callable[[Peer, Node, World], Machine]:
    """Makes methods, named by their path from the peer, return a constant."""

    def plant(peer: Peer, node: Node, world: World) -> Machine:
        for method in methods:
            _override(peer, method, lambda *arguments: value)
        return peer

    return plant


def _override(peer: Peer, method: str, function: Callable[..., object]) -> None:
    path, _, name = method.rpartition(".")
    owner = attrgetter(path)(peer)
    assert hasattr(owner, name), method
    setattr(owner, name, function)


never_rejudges = returning(
    True, "core.access.gate.is_current", "core.access.gate.epochs_hold_at_ack"
)


def answers_before_recording(peer: Peer, node: Node, world: World) -> Machine:
    """A defect: the node answers a read before its record in the read log is on disk."""
    record = peer.read_log.record

    def hasty(reads: Sequence[Read], done: Recorded, now: Now) -> Effects:
        return [*record(reads, lambda refusal, now: [], now), *done(None, now)]

    _override(peer, "read_log.record", hasty)
    return peer


def reuses_first_wait(peer: Peer, node: Node, world: World) -> Machine:
    """A defect: every policy change waits only for the leases from before the first change."""
    starts: list[int] = []

    def wait_start(action: object, now: Now) -> int:
        starts.append(now.monotonic_us)
        return starts[0]

    _override(peer, "policy.activation.wait_start", wait_start)
    return peer


def counts_from_receipt(peer: Peer, node: Node, world: World) -> Machine:
    """A defect: a lease counts from the arrival of the answer, and not from the request."""
    _override(peer, "policy.leases.lease_start", lambda sent_at_us, now: now.monotonic_us)
    return peer


def confirms_before_switching(peer: Peer, node: Node, world: World) -> Machine:
    """A defect: the node confirms an upcoming policy, but its writes cite only the active one."""
    correct = peer.authoring._pen

    def pen(*arguments: Any) -> Pen:
        made = correct(*arguments)
        return replace(made, epochs=made.epochs[:1])

    _override(peer, "authoring._pen", pen)
    return returning(True, "core.access.gate.is_current")(peer, node, world)


def answers_before_charging(peer: Peer, node: Node, world: World) -> Machine:
    """A defect: the holder sends an aggregate before the log has charged the privacy budget."""
    correct = peer.aggregates.charge

    def charge(signed: Charge, now: Now, done: Done) -> None:
        correct(signed, now, lambda outcome: None)
        done(Outcome())

    _override(peer, "aggregates.charge", charge)
    return peer


def trusts_the_leader(peer: Peer, node: Node, world: World) -> Machine:
    """A defect: the voter acknowledges the leader's commands without validating them."""
    correct = peer.governance.log.make_voter

    def make_voter(now: Now) -> VoterRole:
        voter = correct(now)
        vars(voter)["validate"] = lambda command, check: ""
        return voter

    _override(peer, "governance.log.make_voter", make_voter)
    return peer


class ClockStopsInSuspend(Wrapped):
    """A defect: the monotonic clock stops during each gap of over 5 s between two events."""

    def __init__(self, peer: Peer, node: Node, world: World) -> None:
        super().__init__(peer, node, world)
        self._seen_us, self._lost_us = world.now(node).monotonic_us, 0

    @property
    def deadline(self) -> MonotonicUs | None:
        deadline = self.peer.deadline
        return None if deadline is None else MonotonicUs(deadline + self._lost_us)

    def handle(self, event: ev.Event, now: Now) -> Effects:
        gap_us, self._seen_us = now.monotonic_us - self._seen_us, now.monotonic_us
        self._lost_us += gap_us if gap_us > 5 * SECOND_US else 0
        return super().handle(event, Now(MonotonicUs(self._seen_us - self._lost_us), now.wall_us))


def omits_heads(peer: Peer, node: Node, world: World) -> Machine:
    """A defect: when the node reads anchored log heads, it drops those of other writers."""
    correct = peer.governance.anchoring.branches.anchors

    def anchors(branch: Branch) -> tuple[Anchor, ...] | None:
        found = correct(branch)
        return found and tuple(x for x in found if x.head.writer_record == peer.core.own.record)

    _override(peer, "governance.anchoring.branches.anchors", anchors)
    return peer
