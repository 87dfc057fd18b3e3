"""Measures the writes, traffic and signatures of a world, without changing its history."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from hive.memory.deltas.delta import Kind
from hive.protocol import events as ev
from hive.protocol.commands import Answer, Author, Authored, Command, Declined
from hive.protocol.peer import Peer
from hive.protocol.ports import PutRecord, Write
from hive.wire.ids import DeltaId, PeerId

from ..engine.measurements import (
    NODE_DOWN,
    FaultSpan,
    Measurements,
    NodeSample,
    RevocationResult,
)
from ..engine.scopes import PRIVATE, SHARED
from ..engine.write_tracker import TrackedWrite, WriteTracker
from .invariants.guarantees import Guarantees
from .link_meter import LinkMeter
from .recovery_meter import RecoveryMeter
from .world.nodes import Node
from .world.simulation import World
from .world.traffic import delta_ids_in


class _Totals(NamedTuple):
    """The counters of all nodes at one time, by node number."""

    at_us: int
    signed: list[int]
    verified: list[int]


class Meter:
    """A `Watcher` that measures from `begin` to `end`, and follows deliveries beyond that."""

    def __init__(self, world: World, guarantees: Guarantees) -> None:
        self.tracker = WriteTracker(self._holders_of, self._cause_of)
        self.tracker.weights = {node.number: node.weight for node in world.nodes}
        self.recovery = RecoveryMeter(world, guarantees, self.tracker)
        self._world = world
        self._guarantees = guarantees
        self._revocations_us: dict[bytes, dict[int, int]] = {}
        """By a revocation's bytes, when each node stored it."""
        self._holders: dict[str, list[int]] = {}
        self._unanswered: dict[int, dict[int, TrackedWrite]] = {}
        """By node number and request."""
        self._first: _Totals | None = None
        self._last: _Totals | None = None
        self._links: LinkMeter | None = None
        self._copies: Counter[bytes] = Counter()
        world.listeners.append(self)
        world.watchers.append(self)
        world.on_start.append(self._started)
        world.on_ask.append(self._asked)

    def begin(self) -> None:
        self._first = self._totals()
        self._links = LinkMeter(self._world)

    def end_second(self) -> None:
        """Must be called after each virtual second, until `stop_traffic`."""
        if self._links:
            self._links.end_second()
            self.recovery.check_membership()

    def end(self) -> None:
        self._last = self._totals()
        if self._links:
            self._links.end_inject_phase()

    def stop_traffic(self) -> None:
        """Ends the measurement of peaks, which continues while the nodes converge."""
        if self._links:
            self._links.stop()
            self.recovery.check_membership()

    def missed_write(self, node: Node, namespace: str) -> None:
        """Counts a write that a user could not send, because the node is down."""
        if self._first and not self._last:
            self._track(node, b"", namespace).refusal = NODE_DOWN

    def _track(self, node: Node, author: bytes, namespace: str) -> TrackedWrite:
        scope = PRIVATE if namespace.partition("/")[0] == node.identity.org else SHARED
        write = TrackedWrite(self._world.now_us, node.number, author, namespace, scope=scope)
        self.tracker.writes.append(write)
        return write

    def measurements(
        self, faults: Sequence[FaultSpan], converged_us: int | None, revoked: Iterable[int] = ()
    ) -> Measurements | None:
        """None if the run ended before `begin`. The agents of the nodes `revoked` were due."""
        if self._first is None or self._links is None:
            return None
        first, last = self._first, self._last or self._totals()
        return Measurements(
            duration_us=last.at_us - first.at_us,
            writes=self.tracker.results(first.at_us),
            revocations=self._revocations(revoked),
            faults=faults,
            converged_us=converged_us,
            bytes_per_node={
                _name_of(node): self._links.sent_bytes[node.number] for node in self._world.nodes
            },
            signatures_made_per_node=self._by_name(first.signed, last.signed),
            signatures_verified_per_node=self._by_name(first.verified, last.verified),
            samples={
                _name_of(node): NodeSample(node.weight, self._links.running_s[node.number])
                for node in self._world.nodes
            },
            links=self._links.usage,
            congestion=self._links.congestion(),
            catch_ups=self.tracker.catch_ups(first.at_us),
            recoveries=self.recovery.recoveries(first.at_us),
            false_death_count=self.recovery.false_death_count,
            is_sampled=any(node.counterpart is not None for node in self._world.nodes),
            copies_per_delivery=self._copies_per_delivery(),
        )

    def _revocations(self, due: Iterable[int]) -> list[RevocationResult]:
        signed = self._guarantees.truth.revocations
        agents = (self._world.nodes[number].identity.agents[0].record for number in due)
        unsigned = {agent.inception for agent in agents}.difference(signed)
        honest = [node.number for node in self._guarantees.honest]
        arrivals = (self._revocations_us.get(envelope, {}) for envelope in signed.values())
        spread = [self.tracker.spread(arrivals_us, honest) for arrivals_us in arrivals]
        return spread + [RevocationResult(is_issued=False)] * len(unsigned)

    def _cause_of(self, write: TrackedWrite, missing: Sequence[int]) -> str:
        nodes = [self._world.nodes[number] for number in missing]
        return self._guarantees.undelivered_cause(DeltaId(write.last_id), nodes)

    def _copies_per_delivery(self) -> float | None:
        writes = self.tracker.writes
        delivery_count = sum(map(self.tracker.delivery_count, writes))
        copy_count = sum(self._copies[write.last_id] for write in writes)
        return copy_count / delivery_count if delivery_count else None

    def _totals(self) -> _Totals:
        world = self._world
        return _Totals(
            world.now_us,
            [node.signed_count for node in world.nodes],
            [node.verified_count for node in world.nodes],
        )

    def _by_name(self, first: list[int], last: list[int]) -> dict[str, int]:
        """Leaves out nodes that were added after `begin`."""
        return {
            _name_of(node): after - before
            for node, before, after in zip(self._world.nodes, first, last, strict=False)
        }

    def _holders_of(self, write: TrackedWrite) -> list[int]:
        namespace = write.namespace
        if namespace not in self._holders:
            is_holder = self._guarantees.is_holder
            holders = (node for node in self._world.nodes if is_holder(node, namespace))
            self._holders[namespace] = [node.number for node in holders]
        return self._holders[namespace]

    def _started(self, peer: Peer, node: Node) -> None:
        self.tracker.started(node.number, self._world.now_us)
        for write in self._unanswered.pop(node.number, {}).values():
            write.refusal = NODE_DOWN

    def _asked(self, node: Node, request: int, command: Command) -> None:
        if not self._first or self._last or not isinstance(command, Author):
            return
        if any(draft.kind == Kind.MEMORY for draft in command.drafts):
            write = self._track(node, command.agent, command.namespace)
            self._unanswered.setdefault(node.number, {})[request] = write

    def delivered(self, node: Node, sender: PeerId, payload: bytes) -> None:
        """See `Listener`."""
        if self._first and (ids := delta_ids_in(payload)):
            self._copies.update(ids)

    def answered(self, node: Node, request: int, answer: Answer) -> None:
        """See `Watcher`."""
        write = self._unanswered.get(node.number, {}).pop(request, None)
        if write is None:
            return
        match answer:
            case Authored():
                write.accept(answer.ids[-1])
            case Declined():
                write.refusal = answer.refusal.reason.code
            case _:
                write.refusal = type(answer).__name__.lower()

    def committed(self, node: Node, writes: Sequence[Write]) -> None:
        """See `Watcher`."""
        self.tracker.stored(node.number, writes, self._world.now_us)
        signed = self._guarantees.truth.revocations.values()
        for write in writes if signed else ():
            if isinstance(write, PutRecord) and write.envelope in signed:
                arrivals_us = self._revocations_us.setdefault(write.envelope, {})
                arrivals_us.setdefault(node.number, self._world.now_us)

    def told(self, node: Node, news: ev.Effect) -> None:
        """See `Watcher`."""
        if isinstance(news, ev.MemberNews):
            self.recovery.member_changed(node, news)

    def failed(self, node: Node, event: ev.Event, error: Exception) -> None:
        """See `Watcher`."""


def _name_of(node: Node) -> str:
    return f"{node.identity.name} ({node.identity.org}, {node.identity.region})"
