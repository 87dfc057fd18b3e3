"""The fault classes, as plain data so that a failing case can be shrunk.

A fault starts at `at_us` and, if it lasts, ends after `for_us` or when healing begins.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from dataclasses import dataclass, fields
from typing import Any, Final, TypeVar

from hive.errors import ConfigError
from hive.protocol.commands import Leave
from hive.trust.identity.issuing import NodePlace
from hive.wire.clock import MILLISECOND_US
from hive.wire.version import OWN, VERSION_MAX, Versions

from ..engine import link_faults
from ..engine.link_faults import Disturbance
from ..world.case_fields import made
from ..world.events import PowerCut
from ..world.federation import START_US
from ..world.nodes import Identity, Node
from ..world.simulation import World

DRIFT_PPM_MAX: Final = 100_000
GOODBYE_US: Final = 750 * MILLISECOND_US
"""How long a node that leaves goes on, as the shipped one does."""
WHOLE_COUNT: Final = 1 << 20
"""More batches than ever wait for a disk: who stops in order loses none."""

Wrong = TypeVar("Wrong", bound="NodeFault")


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault(ABC):
    """Something goes wrong for a while."""

    name: str
    at_us: int
    for_us: int = 0

    @property
    def ends_us(self) -> int:
        """When it is over."""
        return self.at_us + self.for_us

    @abstractmethod
    def begin(self, world: World) -> None:
        """It goes wrong."""

    @abstractmethod
    def end(self, world: World) -> None:
        """It is right again."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Weather(Fault):
    """A disturbance of links."""

    disturbance: Disturbance

    def _key(self) -> str:
        return f"{self.name} {self.at_us} {self.disturbance}"

    def begin(self, world: World) -> None:
        world.network.begin(self._key(), self.disturbance, self.ends_us)

    def end(self, world: World) -> None:
        world.network.end(self._key())


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeFault(Fault):
    """Something goes wrong with one node. What several do to it together holds until each has
    ended: none ends another."""

    node: int

    @property
    def keeps_down(self) -> bool:
        """Whether the node cannot run meanwhile."""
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
        """It goes wrong, beside all that is wrong already."""

    @abstractmethod
    def mend(self, world: World, node: Node) -> None:
        """It is right again, but for what else is wrong."""


def _those(kind: type[Wrong], node: Node) -> list[Wrong]:
    """What of one kind is wrong with a node now, as it began."""
    return [trouble for trouble in node.troubles if isinstance(trouble, kind)]


@dataclass(frozen=True, slots=True, kw_only=True)
class Crash(NodeFault):
    """A node dies and starts again; `survivors` batches had just reached the disk. With `at_write`
    it dies not at once but in the middle of its next write, if there is one in time."""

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
        if not _those(Crash, node):
            node.power_cut = None
        start_again(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class Absent(NodeFault):
    """A node is not there from the beginning and arrives when this ends."""

    @property
    def keeps_down(self) -> bool:
        return True

    def strike(self, world: World, node: Node) -> None:
        """It was never started."""

    def mend(self, world: World, node: Node) -> None:
        start_again(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class Leaving(NodeFault):
    """A node says goodbye, stops when that is on its way, and comes back."""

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
        if _those(Leaving, node):
            return
        node.may_author = True
        if node.is_up:
            world.stop(node)
        start_again(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class Disk(NodeFault):
    """A disk is full, fails or is slow: `slowness` times the usual sync."""

    is_full: bool = False
    is_failing: bool = False
    slowness: int = 1

    def strike(self, world: World, node: Node) -> None:
        wrong = _those(Disk, node)
        node.disk.is_full = any(each.is_full for each in wrong)
        node.disk.is_failing = any(each.is_failing for each in wrong)
        node.disk.slowness = max((each.slowness for each in wrong), default=1)

    def mend(self, world: World, node: Node) -> None:
        self.strike(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class OtherDisk(NodeFault):
    """A node dies and comes back with another content: that of an earlier time (`share_ppm` of
    its history), none, or another node's (`of`). As the product demands of a store that lies
    elsewhere than it was written, it comes back under a new identity."""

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
        reborn(world, node)

    def mend(self, world: World, node: Node) -> None:
        start_again(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class BitFlip(NodeFault):
    """A bit of one stored body flips, and stays so: the `number`-th body, at byte `at`."""

    number: int
    at: int

    def strike(self, world: World, node: Node) -> None:
        flipped = node.disk.store.flip(self.number, self.at)
        if flipped is not None:
            node.disk.flipped[flipped] = world.flipped[flipped] = None
            world.note("bit flipped")

    def mend(self, world: World, node: Node) -> None:
        """Nobody does."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TornRecord(NodeFault):
    """One stored record does not decode any more, and is passed over. At the end its operator has
    found it (`hive doctor`), replaces the store with an empty one that peers refill, which belongs
    to a new identity."""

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
        reborn(world, node)
        start_again(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class OtherBuild(NodeFault):
    """A node runs a build that speaks from version `floor` to `newest`, for a while."""

    floor: int
    newest: int

    def __post_init__(self) -> None:
        if not self.floor <= self.newest <= VERSION_MAX:
            raise ConfigError(f"a build's versions must satisfy floor <= newest <= {VERSION_MAX}")

    def strike(self, world: World, node: Node) -> None:
        """The build that came last runs."""
        if node.is_up:
            world.stop(node)
        builds = [Versions(each.floor, each.newest) for each in _those(OtherBuild, node)]
        node.versions = builds[-1] if builds else OWN
        start_again(world, node)

    def mend(self, world: World, node: Node) -> None:
        self.strike(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class Surrounded(NodeFault):
    """All that a node reaches are liars, and these keep from it whatever they can: it sees
    members that answer, and hears nothing. Where nobody lies, or the node does, nothing happens."""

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
        if not _those(Surrounded, node):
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
        return world.nodes[self.node % len(world.federation.orgs)]

    def begin(self, world: World) -> None:
        issuer = self.issuer(world).number
        others = tuple(each.number for each in world.nodes if each.number != issuer)
        cut = link_faults.Cut(sources=(issuer,), destinations=others)
        world.network.begin(repr(self), cut, self.ends_us)

    def end(self, world: World) -> None:
        world.network.end(repr(self))


@dataclass(frozen=True, slots=True, kw_only=True)
class LyingDisk(NodeFault):
    """The disk says that it synced and did not, until the power is lost. No promise covers what
    is lost, nor the sequences that are then signed twice."""

    def strike(self, world: World, node: Node) -> None:
        node.disk.lie()

    def mend(self, world: World, node: Node) -> None:
        if node.is_up:
            world.note("batches lied about", world.stop(node))
        start_again(world, node)


@dataclass(frozen=True, slots=True, kw_only=True)
class ClockFault(NodeFault):
    """A clock is set wrong (`jump_us`) and runs wrong (`drift_ppm`)."""

    jump_us: int = 0
    drift_ppm: int = 0

    def __post_init__(self) -> None:
        if abs(self.drift_ppm) > DRIFT_PPM_MAX:
            raise ConfigError(f"clock drift must not exceed {DRIFT_PPM_MAX} ppm")

    def strike(self, world: World, node: Node) -> None:
        node.clock.jump(self.jump_us)
        self._run(world, node)

    def mend(self, world: World, node: Node) -> None:
        """The clock is set right, whatever it drifted meanwhile, but for other jumps."""
        self._run(world, node)
        true_us = START_US + world.now_us + sum(each.jump_us for each in _those(ClockFault, node))
        node.clock.jump(true_us - node.clock.read(world.now_us).wall_us)

    def _run(self, world: World, node: Node) -> None:
        drift_ppm = sum(each.drift_ppm for each in _those(ClockFault, node))
        node.clock.drift(drift_ppm, world.now_us)


@dataclass(frozen=True, slots=True, kw_only=True)
class Processor(NodeFault):
    """Each happening costs a node this long; a pause is one that costs all of it."""

    cost_us: int = 0
    is_pause: bool = False

    def strike(self, world: World, node: Node) -> None:
        if self.is_pause:
            node.free_us = max(node.free_us, world.now_us + self.for_us)
        self._cost(node)

    def mend(self, world: World, node: Node) -> None:
        self._cost(node)

    def _cost(self, node: Node) -> None:
        node.cost_us = max((each.cost_us for each in _those(Processor, node)), default=0)


def start_again(world: World, node: Node) -> None:
    """A node that is down, and that nothing keeps down, greets everybody it may have known."""
    if node.is_up or any(trouble.keeps_down for trouble in node.troubles):
        return
    others = [n.identity.endpoint for n in world.nodes if n is not node][:8]
    world.start(node, others)
    world.note("restarted" if node.boot > 1 else "arrived late")


def reborn(world: World, node: Node) -> None:
    """The issuer gives the node an identity that no copy of its disk can have."""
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
    Weather,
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
    OtherBuild,
    Surrounded,
    PartialView,
)
_BY_NAME: Final[dict[str, type[Fault]]] = {cls.__name__: cls for cls in _CLASSES}


def register(cls: type[Fault]) -> type[Fault]:
    """Faults of other modules can stand in case files too."""
    _BY_NAME[cls.__name__] = cls
    return cls


def plain(fault: Fault) -> dict[str, Any]:
    """The fault for JSON, what has its default left out."""
    return _plain(fault)


def _plain(value: Any) -> dict[str, Any]:
    data: dict[str, Any] = {"kind": type(value).__name__}
    for each in fields(value):
        held = getattr(value, each.name)
        if held != each.default:
            is_part = isinstance(held, Disturbance)
            data[each.name] = _plain(held) if is_part else held
    return data


def parse(data: dict[str, Any]) -> Fault:
    """A fault from JSON. ConfigError: a kind, field or value that no fault has."""
    kind = data.get("kind")
    cls = _BY_NAME.get(str(kind))
    if cls is None:
        raise ConfigError(
            f"unknown fault {kind}", hint="check that this version of hive wrote the case"
        )
    given = {name: value for name, value in data.items() if name != "kind"}
    if isinstance(given.get("disturbance"), dict):
        given["disturbance"] = _disturbance(given["disturbance"])
    return made(cls, given)


def _disturbance(data: dict[str, Any]) -> Disturbance:
    cls = getattr(link_faults, str(data.get("kind")), None)
    if not (isinstance(cls, type) and issubclass(cls, Disturbance)) or cls is Disturbance:
        raise ConfigError(f"unknown disturbance {data.get('kind')}")
    given = {
        name: tuple(value) if isinstance(value, list) else value
        for name, value in data.items()
        if name != "kind"
    }
    return made(cls, given)
