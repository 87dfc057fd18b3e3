"""A federation of shipped nodes in virtual time, and the faults that a scenario can cause.

    async def scenario(world):
        world.partition("bell-1")
        await world.call("acme-1", "remember", text="Pump seven leaks", namespace="commons")
        await world.settle()
        assert (await world.call("bell-1", "recall", text="pump"))["hits"]

    run_world(7, scenario)

A process enrols the federation once and keeps images of its homes. Each run starts from a copy.
"""

from __future__ import annotations

import itertools
import json
import os
import tempfile
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import lru_cache
from pathlib import Path
from typing import Any, Final, TypeAlias, TypeVar

import trio

from hive.node.identity.addresses import WATCH_INTERVAL_S
from hive.node.network.sockets import SOCKETS
from hive.node.node import Node
from hive.wire.clock import SECOND_US
from hive.wire.randomness import Stream

from . import operators
from .agreement import disagreements, missing_links
from .determinism import Environment
from .disk import Image, SimulatedHome
from .machine import Machine
from .network import Host, Line, Network
from .templates import load_or_build
from .volumes import ALL_FILES, Volume, mounted

NAMES: Final = ("acme-1", "acme-2", "bell-1", "cora-1")
"""`ORG-1` is its organisation's issuer. The first node also holds the root and is the voter."""
FOUNDED_AT_US: Final = 1_798_761_600 * SECOND_US
"""2027-01-01T00:00:00Z."""
SETTLE_S_MAX: Final = 400
FULL_MESH_WAIT_S: Final = 20
"""A few nodes usually end up with a link between each pair, but the overlay does not promise it."""
MEMORY_FOLDER: Final = "/dev/shm"

T = TypeVar("T")
Scenario: TypeAlias = Callable[["World"], Awaitable[T]]
Route: TypeAlias = tuple[Machine, Machine]


class NotSettled(AssertionError):
    """The nodes did not converge although no fault was left."""


class World:
    """The nodes of one run, by name. Each has a default agent with all of its organisation's
    rights: the namespace named after the organisation, and `commons`."""

    def __init__(
        self,
        names: tuple[str, ...],
        folder: Path,
        environment: Environment,
        network: Network,
        nursery: trio.Nursery,
    ) -> None:
        self.names: tuple[str, ...] = ()
        self.machines: dict[str, Machine] = {}
        self.on_add: list[Callable[[Machine], None]] = []
        self.on_reconnect: list[Callable[[set[Route]], None]] = []
        """Called with the routes that the end of a partition has restored."""
        self.on_repair: list[Callable[[Machine], None]] = []
        """Called when a full or hung disk works again."""
        self.last_settle_us: int | None = None
        """How long the scenario's latest `settle` took."""
        self.volumes: list[Volume] = []
        self._jumped_s = 0.0
        self._folder, self._nursery = folder, nursery
        self._environment, self._network = environment, network
        self._snapshots: dict[str, Image] = {}
        for name in names:
            self.add(name)

    def add(self, name: str) -> Machine:
        """A new machine, to enrol with `operators`."""
        home = SimulatedHome(self._folder / name, self._environment)
        self.volumes.append(home.volume)
        ip = f"127.{len(self.machines) + 1}.0.1"
        self.machines[name] = Machine(home, self._network, ip, self._nursery)
        self.names += (name,)
        for added in self.on_add:
            added(self.machines[name])
        return self.machines[name]

    async def remove(self, name: str) -> None:
        """Stops a node for good."""
        await self.stop(name)
        self.names = tuple(each for each in self.names if each != name)

    @contextmanager
    def without(self, name: str) -> Iterator[None]:
        """Keeps `settle` from starting a stopped node."""
        names, self.names = self.names, tuple(each for each in self.names if each != name)
        try:
            yield
        finally:
            self.names = names + tuple(added for added in self.names if added not in names)

    def swap_names(self, one: str, other: str) -> None:
        """Exchanges the names by which a scenario knows two machines. The nodes keep their own."""
        self.machines |= {one: self.machines[other], other: self.machines[one]}
        for name in (one, other):
            self.machines[name].name = name

    def stream(self, purpose: str) -> Stream:
        """Random numbers that the run's seed determines."""
        return self._environment.stream(purpose)

    # Clients and inspection.

    async def call(
        self,
        node: str,
        operation: str,
        /,
        agent: str | None = None,
        bearer: str | None = None,
        **arguments: Any,
    ) -> dict[str, Any]:
        """Calls an operation with a `bearer` token, as `agent`, or else as the operator. Raises
        `HiveError`."""
        return await self.machines[node].call(operation, agent, arguments, bearer)

    @property
    def now_ms(self) -> int:
        return self._environment.read().wall_us // 1_000

    @property
    def awake_us(self) -> int:
        """The virtual time so far, without the jumps."""
        return round((self._environment.clock.current_time() - self._jumped_s) * SECOND_US)

    def sent_bytes(self) -> dict[str, int]:
        """What each machine has sent so far."""
        return {name: self._network.sent_bytes[each.ip] for name, each in self.machines.items()}

    @property
    def running(self) -> tuple[str, ...]:
        return tuple(name for name in self.names if self.machines[name].is_running)

    @property
    def members(self) -> tuple[str, ...]:
        """The running nodes that no running node knows to be revoked."""
        nodes = [self.node(name) for name in self.running]
        return tuple(
            name
            for name, node in zip(self.running, nodes, strict=True)
            if (chain := node.trust.chain_of(node.own.record)) is None
            or not any(other.trust.is_revoked(chain) for other in nodes)
        )

    @property
    def fingerprint(self) -> str:
        """A digest of all traffic so far. A replay has the same."""
        return self._network.traffic.hexdigest()

    @property
    def is_connected(self) -> bool:
        """Whether every node runs, and no partition separates any two."""
        first, *others = (self.machines[name].ip for name in self.names)
        return self.running == self.names and all(self._network.connects(first, x) for x in others)

    def reaches(self, node: str, other: str) -> bool:
        """Whether both nodes run, and no partition separates them."""
        ends = self.machines[node], self.machines[other]
        is_routed = self._network.connects(ends[0].ip, ends[1].ip)
        return is_routed and all(machine.is_running for machine in ends)

    @staticmethod
    def org_of(node: str) -> str:
        return node.rpartition("-")[0]

    def issuer_of(self, node: str) -> str:
        return f"{self.org_of(node)}-1"

    def node(self, name: str) -> Node:
        """The running node, to inspect. Raises `NodeDown`."""
        return self.machines[name].api.node

    def log(self, node: str) -> list[dict[str, Any]]:
        """Everything that the node has logged in this run."""
        return [json.loads(line) for line in self.machines[node].log.getvalue().splitlines()]

    def files_containing(self, node: str, text: str) -> list[str]:
        """The files of the node's home with these bytes in them, free pages included."""
        image, sought = self.machines[node].home.image(), text.encode()
        return [name for name, content in image.items() if content and sought in content]

    # Faults.

    async def crash(self, node: str) -> None:
        """`kill -9`: uncommitted writes are lost, no index is saved and no peer is told."""
        await self.machines[node].crash()

    async def stop(self, node: str) -> None:
        """`hive down`."""
        await self.machines[node].stop()

    async def restart(self, node: str) -> None:
        """Starts the node unless it is running."""
        await self.machines[node].start()

    def partition(self, *nodes: str) -> None:
        """Lets these nodes reach only each other, until `heal`."""
        with self._changing_routes():
            self._network.partition(self.machines[name].ip for name in nodes)

    def put_beside(self, node: str, other: str) -> None:
        """Puts a node on another one's side of the partitions."""
        with self._changing_routes():
            self._network.put_beside(self.machines[node].ip, self.machines[other].ip)

    def cut(self, one: str, other: str) -> None:
        """Removes only the route between two nodes, until `heal`."""
        self._network.cut(self.machines[one].ip, self.machines[other].ip)

    async def hide(self, *nodes: str) -> None:
        """Lets these machines only dial out, for the rest of the run. Running nodes restart."""
        running = [node for node in nodes if node in self.running]
        for node in nodes:
            await self.stop(node)
            self._network.hidden[self.machines[node].ip] = set()
        for node in running:
            await self.restart(node)

    def set_line(self, node: str, *, delay_ms: float = 0, kbit_per_s: int = 0) -> Line:
        """Gives the node a line with this one-way delay and rate, for the rest of the run."""
        line = self._network.lines[self.machines[node].ip] = Line(delay_ms / 1e3, kbit_per_s * 125)
        return line

    def heal(self) -> None:
        with self._changing_routes():
            self._network.heal()

    @contextmanager
    def _changing_routes(self) -> Iterator[None]:
        missing = self._missing_routes()
        yield
        if restored := missing - self._missing_routes():
            for reconnected in self.on_reconnect:
                reconnected(restored)

    def _missing_routes(self) -> set[Route]:
        pairs = itertools.permutations(self.machines.values(), 2)
        return {
            (one, other) for one, other in pairs if not self._network.connects(one.ip, other.ip)
        }

    def fill_disk(self, node: str, files: str = ALL_FILES) -> None:
        """Fails every write to the home, until `repair_disk` or `settle`.

        With a pattern such as `*.sqlite` or `store`, the other files still have room, and the
        volume still reports free space.
        """
        self.machines[node].home.volume.full_files = files

    def hang_disk(self, node: str, files: str = ALL_FILES) -> None:
        """Makes writes wait until `repair_disk`, `settle`, `stop` or `crash`.

        As on a real disk, a call that waits for such a write in a thread cannot be cancelled.
        """
        self.machines[node].home.volume.hung_files = files

    def repair_disk(self, node: str) -> None:
        machine = self.machines[node]
        volume = machine.home.volume
        if volume.is_faulty:
            for repaired in self.on_repair:
                repaired(machine)
        volume.repair()

    async def snapshot(self, node: str) -> None:
        """Takes an image of the node's disk for `revert`. The node keeps running."""
        self._snapshots[node] = self.machines[node].home.image()

    async def revert(self, node: str) -> None:
        """Reboots the machine from its last snapshot, or else from its disk at the start.

        Unlike a crash, this also loses what the node has sent into a partition.
        """
        await self.crash(node)
        self._network.reboot_counts[self.machines[node].ip] += 1
        self.machines[node].home.restore(self._snapshots[node])
        await self.restart(node)

    async def revoke_agent(self, node: str, agent: str) -> dict[str, Any]:
        """Revokes an agent of `node` at its issuer. Writes that the issuer cannot find, such as
        those behind a partition, are cut off."""
        return await self.call(self.issuer_of(node), "revoke", name=agent, wait_s=1)

    async def revoke_node(self, node: str) -> dict[str, Any]:
        """Like `revoke_agent`. The node keeps running, but is no longer one of the `members`."""
        return await self.call(self.issuer_of(node), "revoke", name=node, wait_s=1)

    # Time.

    async def advance(self, seconds: float) -> None:
        """Lets time pass, with every timer firing."""
        await trio.sleep(seconds)

    async def jump(self, days: float) -> None:
        """Moves all clocks at once, as if every machine had been suspended. Records may expire,
        so calls can be refused until `settle`."""
        self._environment.clock.jump(days * 86_400)
        self._jumped_s += days * 86_400
        await trio.sleep(WATCH_INTERVAL_S)

    async def settle(self, *, full_mesh_wait_s: float = FULL_MESH_WAIT_S) -> None:
        """Ends all partitions and outages, and waits until the `members` can write and have equal
        replicas. Raises `NotSettled`."""
        self.heal()
        for name in self.names:
            self.repair_disk(name)
            await self.restart(name)
        began_s = trio.current_time()
        while True:
            waited_s = trio.current_time() - began_s
            await trio.sleep(0.02 + waited_s / 4 if waited_s < 4 else 1)
            nodes = [self.node(name) for name in self.members]
            links = missing_links(nodes, all_pairs=waited_s < full_mesh_wait_s)
            found = itertools.chain(links, disagreements(nodes))
            if (first := next(found, None)) is None:
                self.last_settle_us = round((trio.current_time() - began_s) * SECOND_US)
                return
            if waited_s > SETTLE_S_MAX:
                raise NotSettled(f"after {SETTLE_S_MAX} s, " + "; ".join((first, *found)))

    async def await_first_catch_ups(self) -> None:
        """Until then, new nodes are more cautious than the others."""
        with trio.fail_after(SETTLE_S_MAX):
            while any(self.node(x).networking.first_catch_up.is_pending() for x in self.names):
                await self.advance(0.1)


def run_world[T](
    seed: int,
    scenario: Scenario[T],
    *,
    setup: Scenario[object] | None = None,
    names: tuple[str, ...] = NAMES,
    is_governed: bool = True,
) -> T:
    """Runs `scenario` on a settled federation and returns its result.

    `setup` runs once per process, and every run starts from the homes that it left. Without
    `is_governed`, the federation has no governance log. `setup` may add machines.
    """
    images, wall_us = _template(names, setup, is_governed)

    async def resume(world: World) -> T:
        for name, image in images.items():
            world.machines[name].home.restore(image)
        world._snapshots.update(images)
        await world.settle()
        world.last_settle_us = None
        return await scenario(world)

    return _run(Environment(seed, wall_us), tuple(images), resume)


@lru_cache(maxsize=32)
def _template(
    names: tuple[str, ...], setup: Scenario[object] | None, is_governed: bool
) -> tuple[Mapping[str, Image], int]:
    """The homes of a stopped federation, and the wall time at which it had stopped."""

    async def build(world: World) -> tuple[Mapping[str, Image], int]:
        founder, *others = world.machines.values()
        await operators.found(founder, world.org_of(founder.name))
        for machine in others:
            if (issuer := world.machines[world.issuer_of(machine.name)]) is machine:
                await operators.enrol_org(founder, machine, world.org_of(machine.name))
            else:
                await operators.enrol_node(issuer, machine)
        await world.settle()
        await world.await_first_catch_ups()
        if is_governed:
            await operators.enable_governance(founder)
            await world.settle()
            await world.call(founder.name, "upgrade")  # waits for the switch
            await world.settle()
        if setup:
            await setup(world)
            await world.settle()
        async with trio.open_nursery() as nursery:
            for name in world.names:
                nursery.start_soon(world.stop, name)
        images = {name: machine.home.image() for name, machine in world.machines.items()}
        return images, (world.now_ms // 1_000 + 1) * SECOND_US

    environment = Environment("template", FOUNDED_AT_US)
    return load_or_build((names, is_governed), setup, lambda: _run(environment, names, build))


def _run[T](environment: Environment, names: tuple[str, ...], scenario: Scenario[T]) -> T:
    network = Network(environment)

    async def main() -> T:
        async with trio.open_nursery() as nursery:
            world = World(names, Path(folder), environment, network, nursery)
            try:
                with mounted(world.volumes):
                    return await scenario(world)
            finally:
                for machine in world.machines.values():
                    machine.power_off()

    token = SOCKETS.set(Host(network, "127.0.0.1").sockets)  # for `hive join`, which has no node
    parent = MEMORY_FOLDER if os.access(MEMORY_FOLDER, os.W_OK) else None
    try:
        with tempfile.TemporaryDirectory(prefix="hive-world-", dir=parent) as folder:
            return environment.run(main)
    except BaseExceptionGroup as group:
        error: BaseException = group
    finally:
        SOCKETS.reset(token)
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    raise error
