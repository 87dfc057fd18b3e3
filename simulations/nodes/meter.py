"""Measures the writes and traffic of whole nodes. It does not count signatures.

Its clock stands still during a jump, in which no node runs.
"""

from __future__ import annotations

from collections.abc import Awaitable, Sequence
from functools import partial
from typing import Any, Final

from hive.errors import HiveError, Refused
from hive.protocol.ports import DropBody, PutForget, StoreReader, Truncate, Write
from hive.wire.ids import DeltaId

from ..engine.measurements import NODE_DOWN, FaultSpan, Measurements
from ..engine.write_tracker import FaultEnd, TrackedWrite, WriteTracker
from .machine import Machine, NodeDown
from .world import Route, World

WRITE_OPERATIONS: Final = ("remember", "remember_many", "update")


class Meter:
    def __init__(self, world: World) -> None:
        self._world, self._began_us = world, world.awake_us
        self._tracker = WriteTracker(self._holders_of, self._cause_of)
        self._numbers: dict[Machine, int] = {}
        self._holders: dict[bytes, list[Machine]] = {}
        """By a write's last id, the members that were running and might hold it."""
        self._stopped: dict[bytes, list[Machine]] = {}
        """By a write's last id, the machines that were not running."""
        self._faults: list[FaultSpan] = []
        self.has_erased = False
        """Whether any node has stored a forget or removed text."""
        self._bytes_before = {
            world.machines[name]: count for name, count in world.sent_bytes().items()
        }
        world.on_add.append(self._watch)
        world.on_reconnect.append(self._reconnected)
        world.on_repair.append(self._repaired)
        for machine in world.machines.values():
            self._watch(machine)

    def _watch(self, machine: Machine) -> None:
        number = self._numbers.setdefault(machine, len(self._numbers))
        machine.home.watchers.append(partial(self._stored, number))
        machine.on_start.append(lambda: self._tracker.started(number, self._world.awake_us))

    def _stored(self, number: int, store: StoreReader, writes: Sequence[Write]) -> None:
        self._tracker.stored(number, writes, self._world.awake_us)
        self.has_erased |= any(isinstance(x, DropBody | PutForget | Truncate) for x in writes)

    def _reconnected(self, routes: set[Route]) -> None:
        pairs = {(self._numbers[one], self._numbers[other]) for one, other in routes}

        def was_cut(one: int, other: int) -> bool:
            return (one, other) in pairs

        self._tracker.fault_ends.append(FaultEnd(self._world.awake_us, was_cut, was_cut))

    def _repaired(self, machine: Machine) -> None:
        number = self._numbers[machine]

        def could_not_store(writer: int, holder: int) -> bool:
            return holder == number

        end = FaultEnd(self._world.awake_us, could_not_store, could_not_store)
        self._tracker.fault_ends.append(end)

    def fault(self, name: str) -> None:
        """Marks the time of a fault. A script gives it no duration."""
        at_us = self._world.awake_us - self._began_us
        self._faults.append(FaultSpan(at_us, at_us, name))

    async def write(self, node: str, call: Awaitable[dict[str, Any]]) -> dict[str, Any]:
        """Awaits one of `WRITE_OPERATIONS`, and records its result."""
        write = TrackedWrite(
            self._world.awake_us, self._numbers[self._world.machines[node]], b"", ""
        )
        self._tracker.writes.append(write)
        try:
            result = await call
        except HiveError as error:
            write.refusal = _reason(error)
            raise
        write.accept(b"")
        if last_id := (result.get("ids") or [result.get("id")])[-1]:
            self._follow(write, node, DeltaId(bytes.fromhex(last_id)))
        return result

    def _follow(self, write: TrackedWrite, node: str, id: DeltaId) -> None:
        """A write that waits in an outbox, or changed nothing, has no delivery time."""
        world = self._world
        held = world.node(node).store.delta(id)
        if held is None or self._tracker.was_stored_before(id, write.at_us):
            return
        write.author, write.namespace = held.delta.header.author, held.delta.header.namespace
        write.accept(id)
        self._holders[id] = [
            world.machines[name] for name in world.members if self._may_hold(name, write)
        ]
        self._stopped[id] = [each for each in world.machines.values() if not each.is_running]

    def _may_hold(self, name: str, write: TrackedWrite) -> bool:
        node = self._world.node(name)
        return node.access.may_hold(node.own.peer, write.namespace)

    def _holders_of(self, write: TrackedWrite) -> list[int]:
        """A node that was stopped then, or has left since, counts only if the write reached it."""
        members, id = self._world.members, write.last_id
        due = [machine for machine in self._holders[id] if machine.name in members]
        return [
            self._numbers[machine]
            for machine in (*self._holders[id], *self._stopped[id])
            if machine in due or self._tracker.has_reached(id, self._numbers[machine])
        ]

    def _cause_of(self, write: TrackedWrite, missing: Sequence[int]) -> str:
        """Only running nodes can be read. A missing holder is always one of them."""
        id = DeltaId(write.last_id)
        stores = [self._world.node(name).store for name in self._world.running]
        if any(store.reissues_of(id) for store in stores):
            return "reissued"
        if any(store.cut_off(id) for store in stores):
            return "revoked"
        nodes = [self._world.node(name) for name in self._world.members]
        if any(node.access.policies.is_retired(write.namespace) for node in nodes):
            return "namespace_retired"
        names = [machine.name for machine, number in self._numbers.items() if number in missing]
        if not any(self._may_hold(name, write) for name in names):
            return "no_longer_holder"
        return "in_transit" if any(store.has(id) for store in stores) else "copies_lost"

    def measurements(self, converged_us: int | None) -> Measurements:
        sent = self._world.sent_bytes()
        return Measurements(
            duration_us=self._world.awake_us - self._began_us,
            writes=self._tracker.results(self._began_us) or None,
            faults=self._faults,
            catch_ups=self._tracker.catch_ups(self._began_us),
            converged_us=converged_us,
            bytes_per_node={
                name: sent[name] - self._bytes_before.get(self._world.machines[name], 0)
                for name in sent
            },
        )


def _reason(error: HiveError) -> str:
    if isinstance(error, NodeDown):
        return NODE_DOWN
    return error.reason if isinstance(error, Refused) else type(error).__name__
