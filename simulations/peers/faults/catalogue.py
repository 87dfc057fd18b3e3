"""The fault classes, as plain data so that a failing case can be shrunk.

A fault starts at `at_us` and, if it lasts, ends after `for_us` or when healing begins.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from dataclasses import dataclass, field, fields
from typing import Any, Final

from hive.errors import ConfigError
from hive.protocol.commands import Leave
from hive.trust.identity.issuing import NodePlace
from hive.wire.clock import MILLISECOND_US
from hive.wire.version import OWN, VERSION_MAX, Versions

from ...engine import link_faults
from ...engine.link_faults import Disturbance
from ..world.case_fields import build_checked
from ..world.events import PowerCut
from ..world.federation import START_US
from ..world.nodes import Identity, Node
from ..world.simulation import World

DRIFT_PPM_MAX: Final = 100_000
GOODBYE_US: Final = 750 * MILLISECOND_US
"""How long a node keeps running after it announces its departure, as a real node does."""
SEED_COUNT: Final = 8
"""A node that restarts has the addresses of this many of the first nodes."""
WHOLE_COUNT: Final = 1 << 20
"""A number of batches that no disk's queue reaches, so that a clean shutdown saves them all."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault(ABC):
    """A fault that starts at `at_us` and lasts for `for_us`."""

    name: str
    at_us: int
    for_us: int = 0
    target: str = field(default="", repr=False)
    """The region or organisation that a scenario's event named, for reports."""

    @property
    def label(self) -> str:
        """Its name in a timeline."""
        return f"{self.name}: {self.target}" if self.target else self.name

    @property
    def ends_us(self) -> int:
        """The time at which the fault ends."""
        return self.at_us + self.for_us

    @abstractmethod
    def begin(self, world: World) -> None:
        """Injects the fault."""

    @abstractmethod
    def end(self, world: World) -> None:
        """Removes the fault."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NetworkFault(Fault):
    """A network fault: applies a disturbance, such as loss or a partition, to some links."""

    disturbance: Disturbance

    def _key(self) -> str:
        return f"{self.name} {self.at_us} {self.disturbance}"

    def begin(self, world: World) -> None:
        world.network.begin(self._key(), self.disturbance, self.ends_us)

    def end(self, world: World) -> None:
        world.network.end(self._key())


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeFault(Fault):
    """A fault of one node. Faults may overlap, and the end of one does not end the others."""

    node: int

    @property
    def keeps_down(self) -> bool:
        """Whether the node must stay down while the fault lasts."""
        return False

    def begin(self, world: World) -> None:
        node = world.nodes[self.node]
        node.troubles.append(self)
        self.strike(world, node)

    def end(self, world: World) -> None:
        node = world.nodes[self.node]
        node.troubles.remove(self)
        self.mend(world, node)

    @abstractmethod
    def strike(self, world: World, node: Node) -> None:
        """Applies the fault, in addition to the node's other active faults."""

    @abstractmethod
    def mend(self, world: World, node: Node) -> None:
        """Undoes the fault, and leaves the node's other active faults in effect."""


def _active[F: "NodeFault"](kind: type[F], node: Node) -> list[F]:
    """The node's active faults of one class, oldest first."""
    return [fault for fault in node.troubles if isinstance(fault, kind)]


@dataclass(frozen=True, slots=True, kw_only=True)
class Crash(NodeFault):
    """A node crashes and later restarts.

    `survivors` of its unsynced batches reach the disk. With `at_write`, it crashes during its next
    write, if there is one before the fault ends.
    """

    survivors: int = 0
    at_write: bool = False

    @property
    def keeps_down(self) -> bool:
        return True

    def strike(self, world: World, node: Node) -> None:
        if not node.is_up:
            return
        if self.at_write and not node.disk.waiting:
            node.power_cut = self.survivors
        else:
            world.cut_power(node, self.survivors)

    def mend(self, world: World, node: Node) -> None:
        if not _active(Crash, node):
            node.power_cut = None
        start_again(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class Absent(NodeFault):
    """A node does not start with the others, and joins when the fault ends."""

    @property
    def keeps_down(self) -> bool:
        return True

    def strike(self, world: World, node: Node) -> None:
        """Does nothing, because the node was never started."""

    def mend(self, world: World, node: Node) -> None:
        start_again(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class Leaving(NodeFault):
    """A node announces its departure, shuts down cleanly, and later restarts."""

    @property
    def keeps_down(self) -> bool:
        return True

    def strike(self, world: World, node: Node) -> None:
        if node.is_up:
            world.ask(node, Leave())
            node.may_author = False
            stop = PowerCut(node.boot, survivors=WHOLE_COUNT)
            world.put(GOODBYE_US, node.number, node.number, stop)

    def mend(self, world: World, node: Node) -> None:
        if _active(Leaving, node):
            return
        node.may_author = True
        if node.is_up:
            world.stop(node)
        start_again(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class Disk(NodeFault):
    """A disk is full, failing or slow. A sync takes `slowness` times as long as usual."""

    is_full: bool = False
    is_failing: bool = False
    slowness: int = 1

    def strike(self, world: World, node: Node) -> None:
        faults = _active(Disk, node)
        node.disk.is_full = any(each.is_full for each in faults)
        node.disk.is_failing = any(each.is_failing for each in faults)
        node.disk.slowness = max((each.slowness for each in faults), default=1)

    def mend(self, world: World, node: Node) -> None:
        self.strike(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class OtherDisk(NodeFault):
    """A node crashes and restarts with different disk content.

    The disk has the first `share_ppm` of its own history (by default nothing), or a copy of the
    disk of node `of`. The node gets a new identity, as hive requires for a store that was moved.
    """

    share_ppm: int = 0
    of: int | None = None

    @property
    def keeps_down(self) -> bool:
        return True

    def strike(self, world: World, node: Node) -> None:
        if node.is_up:
            world.stop(node)
        source = node if self.of is None else world.nodes[self.of]
        history = source.disk.history
        if self.of is None:
            history = history[: len(history) * self.share_ppm // 1_000_000]
        node.disk.put(list(history))
        replace_identity(world, node)

    def mend(self, world: World, node: Node) -> None:
        start_again(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class BitFlip(NodeFault):
    """One bit flips permanently in byte `at` of the `number`-th stored body."""

    number: int
    at: int

    def strike(self, world: World, node: Node) -> None:
        flipped = node.disk.store.flip(self.number, self.at)
        if flipped is not None:
            node.disk.flipped[flipped] = world.flipped[flipped] = None
            world.note("bit flipped")

    def mend(self, world: World, node: Node) -> None:
        """Does nothing: the damage is permanent."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TornRecord(NodeFault):
    """One stored record no longer decodes, and reads skip it.

    When the fault ends, the operator has found it with `hive doctor`. The node restarts with a new
    identity and an empty store, which its peers refill.
    """

    number: int

    def strike(self, world: World, node: Node) -> None:
        if node.disk.store.tear(self.number):
            world.note("record torn")

    def mend(self, world: World, node: Node) -> None:
        if not node.disk.store.is_torn:
            return
        if node.is_up:
            world.stop(node)
        node.disk.put([])
        replace_identity(world, node)
        start_again(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class OtherBuild(NodeFault):
    """A node temporarily runs a build that supports protocol versions `floor` to `newest`."""

    floor: int
    newest: int

    def __post_init__(self) -> None:
        if not self.floor <= self.newest <= VERSION_MAX:
            raise ConfigError(f"a build's versions must satisfy floor <= newest <= {VERSION_MAX}")

    def strike(self, world: World, node: Node) -> None:
        """Restarts the node with the build of its latest active fault, if there is one."""
        if node.is_up:
            world.stop(node)
        builds = [Versions(each.floor, each.newest) for each in _active(OtherBuild, node)]
        node.versions = builds[-1] if builds else OWN
        start_again(world, node)

    def mend(self, world: World, node: Node) -> None:
        self.strike(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class Surrounded(NodeFault):
    """An eclipse attack: a node can reach only Byzantine peers.

    They answer its membership probes and withhold everything else. The fault has no effect if there
    are no Byzantine nodes, or if the node is one.
    """

    def strike(self, world: World, node: Node) -> None:
        liars = sorted(world.wraps)
        honest = [n.number for n in world.nodes if n.number not in liars and n.number != self.node]
        if not liars or self.node in liars:
            return
        world.note("surrounded by liars")
        world.surrounded[self.node] = None
        cut = link_faults.Cut(sources=(self.node,), destinations=tuple(honest))
        world.network.begin(self._key, cut, self.ends_us)

    def mend(self, world: World, node: Node) -> None:
        if not _active(Surrounded, node):
            world.surrounded.pop(self.node, None)
        world.network.end(self._key)

    @property
    def _key(self) -> str:
        return f"{self.name} {self.at_us} {self.node}"


@dataclass(frozen=True, slots=True, kw_only=True)
class PartialView(Fault):
    """The issuer of `node` is isolated and misses writes. After `revokes_after_us`, which may be
    the moment at which it is reconnected, its operator revokes the agent of `node`."""

    node: int
    revokes_after_us: int

    def issuer(self, world: World) -> Node:
        """The node that holds the issuer key."""
        return world.issuer_of(self.node)

    def begin(self, world: World) -> None:
        issuer = self.issuer(world).number
        others = tuple(each.number for each in world.nodes if each.number != issuer)
        cut = link_faults.Cut(sources=(issuer,), destinations=others)
        world.network.begin(repr(self), cut, self.ends_us)

    def end(self, world: World) -> None:
        world.network.end(repr(self))


@dataclass(frozen=True, slots=True, kw_only=True)
class Revocation(PartialView):
    """The operator revokes the agent of `node` at once, and nothing isolates the issuer."""

    revokes_after_us: int = 0

    def begin(self, world: World) -> None:
        """Does nothing: `sweeps.revocations` carries it out."""

    def end(self, world: World) -> None:
        """Does nothing: a revocation is permanent."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LyingDisk(NodeFault):
    """The disk acknowledges syncs that it does not perform, and then loses power.

    The guarantees cover neither the lost writes nor the sequence numbers that are then signed
    twice.
    """

    def strike(self, world: World, node: Node) -> None:
        node.disk.lie()

    def mend(self, world: World, node: Node) -> None:
        if node.is_up:
            world.note("batches lied about", world.stop(node))
        start_again(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class ClockFault(NodeFault):
    """A node's wall clock jumps by `jump_us`, and both of its clocks drift by `drift_ppm`."""

    jump_us: int = 0
    drift_ppm: int = 0

    def __post_init__(self) -> None:
        if abs(self.drift_ppm) > DRIFT_PPM_MAX:
            raise ConfigError(f"clock drift must not exceed {DRIFT_PPM_MAX} ppm")

    def strike(self, world: World, node: Node) -> None:
        node.clock.jump(self.jump_us)
        self._run(world, node)

    def mend(self, world: World, node: Node) -> None:
        """Corrects the clock, including its accumulated drift. Other active jumps remain."""
        self._run(world, node)
        true_us = START_US + world.now_us + sum(each.jump_us for each in _active(ClockFault, node))
        node.clock.jump(true_us - node.clock.read(world.now_us).wall_us)

    def _run(self, world: World, node: Node) -> None:
        drift_ppm = sum(each.drift_ppm for each in _active(ClockFault, node))
        node.clock.drift(drift_ppm, world.now_us)


@dataclass(frozen=True, slots=True, kw_only=True)
class Processor(NodeFault):
    """A slow CPU, on which each event takes `cost_us`, or a pause for the whole fault."""

    cost_us: int = 0
    is_pause: bool = False

    def strike(self, world: World, node: Node) -> None:
        if self.is_pause:
            node.free_us = max(node.free_us, world.now_us + self.for_us)
        self._cost(node)

    def mend(self, world: World, node: Node) -> None:
        self._cost(node)

    def _cost(self, node: Node) -> None:
        node.cost_us = max((each.cost_us for each in _active(Processor, node)), default=0)


@dataclass(frozen=True, slots=True, kw_only=True)
class SlowIngress(NodeFault):
    """A node takes this much longer for each frame, and for each new delta or trust record."""

    frame_cost_us: int = 0
    delta_cost_us: int = 0

    def strike(self, world: World, node: Node) -> None:
        node.frame_cost_us += self.frame_cost_us
        node.delta_cost_us += self.delta_cost_us

    def mend(self, world: World, node: Node) -> None:
        node.frame_cost_us -= self.frame_cost_us
        node.delta_cost_us -= self.delta_cost_us


def start_again(world: World, node: Node) -> None:
    """Restarts a stopped node and lets it rejoin, unless an active fault keeps it down."""
    if node.is_up or any(fault.keeps_down for fault in node.troubles):
        return
    others = [n.identity.endpoint for n in world.nodes if n is not node][:SEED_COUNT]
    world.start(node, others)
    world.note("restarted" if node.boot > 1 else "arrived late")


def replace_identity(world: World, node: Node) -> None:
    """Gives the node a new identity, which no copy of its disk has."""
    old = node.identity
    name = f"{old.name.split('.')[0]}.{node.boot + 1}"
    org = world.federation.orgs[old.org]
    before = old.record.record
    record = org.node(name, NodePlace(before.region, before.zone, before.cell))
    identity = Identity(
        org=old.org,
        name=name,
        region=old.region,
        record=record,
        endpoint=old.endpoint,
        agents=old.agents,
        is_issuer=old.is_issuer,
    )
    world.rename(node, identity)


# Faults in case files.

_CLASSES: Final = (
    NetworkFault,
    Crash,
    Absent,
    Leaving,
    Disk,
    OtherDisk,
    LyingDisk,
    BitFlip,
    TornRecord,
    ClockFault,
    Processor,
    SlowIngress,
    OtherBuild,
    Surrounded,
    PartialView,
    Revocation,
)


def case_kind(cls: type) -> str:
    """The name of a fault or disturbance class in case files."""
    return "Weather" if cls is NetworkFault else cls.__name__


_BY_NAME: Final[dict[str, type[Fault]]] = {case_kind(cls): cls for cls in _CLASSES}


def register(cls: type[Fault]) -> type[Fault]:
    """A class decorator that lets case files contain a fault defined in another module."""
    _BY_NAME[case_kind(cls)] = cls
    return cls


def plain(fault: Fault) -> dict[str, Any]:
    """The fault as JSON data, without the fields that have their default value."""
    return _plain(fault)


def _plain(value: Any) -> dict[str, Any]:
    data: dict[str, Any] = {"kind": case_kind(type(value))}
    for each in fields(value):
        held = getattr(value, each.name)
        if held != each.default:
            is_part = isinstance(held, Disturbance)
            data[each.name] = _plain(held) if is_part else held
    return data


def parse(data: dict[str, Any]) -> Fault:
    """Parses a fault from JSON data. Raises `ConfigError` for an invalid kind, field or value."""
    kind = data.get("kind")
    cls = _BY_NAME.get(str(kind))
    if cls is None:
        raise ConfigError(
            f"unknown fault {kind}", hint="check that this version of hive wrote the case"
        )
    given = {name: value for name, value in data.items() if name != "kind"}
    if isinstance(given.get("disturbance"), dict):
        given["disturbance"] = _disturbance(given["disturbance"])
    return build_checked(cls, given, kind=case_kind(cls))


def _disturbance(data: dict[str, Any]) -> Disturbance:
    cls = getattr(link_faults, str(data.get("kind")), None)
    if not (isinstance(cls, type) and issubclass(cls, Disturbance)) or cls is Disturbance:
        raise ConfigError(f"unknown disturbance {data.get('kind')}")
    given = {
        name: tuple(value) if isinstance(value, list) else value
        for name, value in data.items()
        if name != "kind"
    }
    return build_checked(cls, given)
