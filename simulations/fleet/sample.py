"""Chooses the nodes that a fleet runs if its scenario sets `whole_cells`.

Cells are alike, so a few run whole and stand for the members of all. Of each other cell, a
*partial* one, only these nodes run:

- Its super-peers, through which shared writes cross between cells.
- Its issuers, which attest freshness.
- If there are private writes, the highest node of each organisation. A private namespace has its
  own tree, in which a node's parent has a higher id. So the tree must leave the cell at this node.

An election ranks each node by itself, so the nodes that run elect the same super-peers as the whole
cell would. That holds only while a fault hits a partial cell entirely or not at all.

A node of a partial cell has too few neighbours there. So its traffic within the cell is counted as
that of its *counterpart*, a node with the same role in a whole cell. The writes that it receives
are its own, because it gets each once, whether its parent is inside the cell or outside.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import cycle
from typing import NamedTuple

from hive.errors import ConfigError
from hive.protocol.membership.election import elect
from hive.protocol.membership.hierarchy import SEATS
from hive.protocol.state.place import Place as CellName

from ..engine.link_faults import Cut
from ..engine.topology import Place
from ..peers.faults.catalogue import Crash, Fault, NetworkFault
from ..peers.world.case_fields import nodes_of
from ..peers.world.federation import Org
from .settings import CELL_SIZE_MAX, WHOLE_RUN_HINT


class Cell(NamedTuple):
    """A cell, which sorts so that consecutive ones lie in different clusters."""

    number: int
    cluster: int

    @classmethod
    def of(cls, place: Place) -> Cell:
        return cls(place.cell, place.cluster)


@dataclass(frozen=True, slots=True)
class PlannedNode:
    """A node of the scenario, which may not run."""

    number: int
    org: Org
    region: str
    place: Place
    is_issuer: bool
    weight: float = 1.0
    """How many nodes it stands for."""
    absent_count: float = 0.0
    """Its share of its cell's absent members."""
    carried: tuple[int, ...] = ()
    """The absent nodes whose agents act on it."""
    counterpart: int | None = None
    """In a partial cell, the position of its counterpart among the nodes that run."""

    @property
    def name(self) -> str:
        return f"node-{self.number}"


@dataclass(frozen=True, slots=True)
class Sample:
    """The nodes that run, by their numbers in the scenario."""

    weights: dict[int, float]
    """For each, in order, how many nodes it stands for. The sum is the scenario's size."""
    super_peers: dict[Cell, tuple[int, ...]]
    """Those of each cell."""
    counterparts: dict[int, int]
    absent_counts: dict[int, float]
    """These two have each node that runs in a partial cell."""


def cells_of(places: Sequence[Place]) -> dict[Cell, list[int]]:
    """The numbers of each cell's nodes."""
    cells: dict[Cell, list[int]] = defaultdict(list)
    for number, place in enumerate(places):
        cells[Cell.of(place)].append(number)
    return dict(sorted(cells.items()))


def require_cell_sizes(places: Sequence[Place]) -> None:
    """Raises `ConfigError` if a cell has more nodes than hive allows."""
    size = max(Counter(map(Cell.of, places)).values())
    if size > CELL_SIZE_MAX:
        said = f"a cell would have {size} nodes, and hive allows {CELL_SIZE_MAX}"
        raise ConfigError(said, hint="raise world.cells or world.clusters")


def partial_cells(places: Sequence[Place], whole_count: int, faults: Sequence[Fault]) -> list[Cell]:
    """The cells that do not run whole. Raises `ConfigError` if a fault needs one of them whole."""
    cells = cells_of(places)
    lost = {Cell.of(places[number]) for fault in faults for number in _lost_nodes(fault)}
    partial = sorted(cells, key=lambda cell: cell in lost)[whole_count:]
    for fault, numbers in _targets(faults):
        hit_counts = Counter(Cell.of(places[number]) for number in numbers)
        for cell in filter(hit_counts.__contains__, partial):
            if not isinstance(fault, Crash | NetworkFault) or hit_counts[cell] < len(cells[cell]):
                raise ConfigError(
                    f"whole_cells cannot answer the fault {fault.label!r}: it hits "
                    f"{hit_counts[cell]} of the {len(cells[cell])} nodes of "
                    f"{places[cells[cell][0]].cell_name} one by one, and most of them are not run",
                    hint=WHOLE_RUN_HINT,
                )
    return partial


def _lost_nodes(fault: Fault) -> tuple[int, ...]:
    """The nodes that a fault stops or cuts off."""
    if not isinstance(fault, NetworkFault):
        return nodes_of(fault)
    return fault.disturbance.sources if isinstance(fault.disturbance, Cut) else ()


def _targets(faults: Sequence[Fault]) -> Iterator[tuple[Fault, set[int]]]:
    """Each fault with a set of nodes that it treats alike. Equal crashes count as one fault."""
    outages: dict[Fault, set[int]] = defaultdict(set)
    for fault in faults:
        if isinstance(fault, Crash):
            outages[replace(fault, node=0)].add(fault.node)
        elif isinstance(fault, NetworkFault):
            yield fault, set(fault.disturbance.sources)
            yield fault, set(fault.disturbance.destinations)
        else:
            yield fault, set(nodes_of(fault))
    yield from outages.items()


def sample_of(
    nodes: Sequence[PlannedNode], partial: Sequence[Cell], *, has_private_writes: bool
) -> Sample:
    """The nodes that run. The ordinary members of the whole cells stand for the absent ones."""
    cells = cells_of([node.place for node in nodes])
    super_peers: dict[Cell, tuple[int, ...]] = {}
    needed = {node.number for node in nodes if node.is_issuer}
    for cell, numbers in cells.items():
        super_peers[cell], highest = _super_peers_and_highest([nodes[each] for each in numbers])
        needed.update(super_peers[cell], highest if has_private_writes else ())
    whole = sorted(set(cells).difference(partial))
    ordinary = [number for cell in whole for number in cells[cell] if number not in needed]
    if not ordinary:
        raise ConfigError(
            "the whole cells have no ordinary member that could stand for those of the others",
            hint="cells this small need no shortcut: set world.whole_cells to 0",
        )
    weight = (len(nodes) - len(needed)) / len(ordinary)
    weights = dict.fromkeys(needed, 1.0) | dict.fromkeys(ordinary, weight)
    whole_super_peers = cycle(number for cell in whole for number in super_peers[cell])
    whole_members = cycle(ordinary)
    sample = Sample(dict(sorted(weights.items())), super_peers, {}, {})
    for cell in partial:
        running = [number for number in cells[cell] if number in needed]
        for number in running:
            alike = whole_super_peers if number in super_peers[cell] else whole_members
            sample.counterparts[number] = next(alike)
            sample.absent_counts[number] = len(cells[cell]) / len(running) - 1
    return sample


def _super_peers_and_highest(
    members: Sequence[PlannedNode],
) -> tuple[tuple[int, ...], tuple[int, ...]]:
    """A cell's super-peers, and its node with the highest id in each organisation."""
    by_id = {node.org.peer_id_of(node.name): node for node in members}
    scope = CellName.of(members[0].region, members[0].place.cell_name).cell_scope
    elected = elect(scope, ((id, node.org.id) for id, node in by_id.items()), SEATS)
    highest = {by_id[id].org.name: by_id[id].number for id in sorted(by_id)}
    return tuple(by_id[id].number for id in elected), tuple(highest.values())
