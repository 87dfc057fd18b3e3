"""Chooses the nodes that a fleet runs if its scenario sets `whole_cells`.

Cells are of one *kind* if the same faults hit them and their links have the same speed. A few of
each kind run whole, and stand for the members of that kind. Of each other cell, a *partial* one,
only these nodes run:

- Its super-peers, through which shared writes cross between cells.
- Its issuers, which attest freshness.
- If nodes restart, their bootstrap nodes. With others in their place, they would rejoin sooner.
- If there are private writes, the highest node of each organisation. A private namespace has its
  own tree, in which a node's parent has a higher id. So the tree must leave the cell at this node.

An election ranks each node by itself, so the nodes that run elect the same super-peers as the whole
cell would. That holds only while a fault hits a partial cell entirely or not at all.

A node of a partial cell has too few neighbours there. So its traffic within the cell is counted as
that of its *counterpart*, a node with the same role in a whole cell of its kind. The writes that it
receives are its own, because it gets each once, whether its parent is inside the cell or outside.
A limited link also carries what the counterpart sends to the members that stand for absent ones.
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
from hive.wire.ids import PeerId

from ..engine.partial_cells import PartialCell
from ..engine.topology import Place
from ..peers.faults.catalogue import SEED_COUNT, Crash, Fault, NetworkFault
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
    link_mbit_s: float
    weight: float = 1.0
    """How many nodes it stands for."""
    carried: tuple[int, ...] = ()
    """The absent nodes whose agents act on it."""
    counterpart: int | None = None
    """In a partial cell, the position of its counterpart among the nodes that run."""

    @property
    def name(self) -> str:
        return f"node-{self.number}"

    @property
    def id(self) -> PeerId:
        return self.org.peer_id_of(self.name)


@dataclass(frozen=True, slots=True)
class Sample:
    """The nodes that run, by their numbers in the scenario."""

    weights: dict[int, float]
    """For each, in order, how many nodes it stands for. The sum is the scenario's size."""
    super_peers: dict[Cell, tuple[int, ...]]
    """Those of each cell."""
    counterparts: dict[int, int]
    """For each node that runs in a partial cell."""


class Kind(NamedTuple):
    """The cells of one kind."""

    whole: list[Cell]
    partial: list[Cell]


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


def kinds_of_cells(
    places: Sequence[Place], speeds: Sequence[float], whole_count: int, faults: Sequence[Fault]
) -> list[Kind]:
    """`speeds` has each node's link speed. Raises `ConfigError` if a fault needs an absent node."""
    cells, targets = cells_of(places), list(_targets(faults))
    alike: dict[tuple[float, ...], list[Cell]] = defaultdict(list)
    for cell, numbers in cells.items():
        is_hit = (not hit.isdisjoint(numbers) for _, hit in targets)
        alike[speeds[numbers[0]], *is_hit].append(cell)
    kinds = [Kind(same[:whole_count], same[whole_count:]) for same in alike.values()]
    for cell in sorted(cell for kind in kinds for cell in kind.partial):
        numbers = cells[cell]
        for fault, hit in targets:
            hit_count = len(hit.intersection(numbers))
            is_uniform = isinstance(fault, Crash | NetworkFault) and hit_count == len(numbers)
            if hit_count and not is_uniform:
                raise ConfigError(
                    f"whole_cells cannot answer the fault {fault.label!r}: it hits "
                    f"{hit_count} of the {len(numbers)} nodes of "
                    f"{places[numbers[0]].cell_name} one by one, and most of them are not run",
                    hint=WHOLE_RUN_HINT,
                )
    return kinds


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
    nodes: Sequence[PlannedNode],
    kinds: Sequence[Kind],
    *,
    has_private_writes: bool,
    has_restarts: bool,
) -> Sample:
    """The nodes that run. The ordinary members of the whole cells stand for the absent ones."""
    cells = cells_of([node.place for node in nodes])
    super_peers: dict[Cell, tuple[int, ...]] = {}
    needed = {node.number for node in nodes if node.is_issuer}
    for cell, numbers in cells.items():
        super_peers[cell], highest = _super_peers_and_highest([nodes[each] for each in numbers])
        needed.update(super_peers[cell], highest if has_private_writes else ())
    if has_restarts:
        incomplete = {cell for kind in kinds for cell in kind.partial}
        needed.update(x.number for x in nodes[:SEED_COUNT] if Cell.of(x.place) in incomplete)
    weights = dict.fromkeys(needed, 1.0)
    counterparts: dict[int, int] = {}
    for whole, partial in kinds:
        ordinary = [number for cell in whole for number in cells[cell] if number not in needed]
        others = [number for cell in partial for number in cells[cell]]
        if others and not ordinary:
            raise ConfigError(
                "the whole cells have no ordinary member that could stand for those of the others",
                hint="cells this small need no shortcut: set world.whole_cells to 0",
            )
        absent_count = sum(number not in needed for number in others)
        weights |= {number: 1 + absent_count / len(ordinary) for number in ordinary}
        counterparts |= zip(filter(needed.__contains__, others), cycle(ordinary))
        for cell, model in zip(partial, cycle(whole)):
            own, theirs = (_by_id(nodes, super_peers[each]) for each in (cell, model))
            counterparts |= zip(own, cycle(theirs))
    return Sample(dict(sorted(weights.items())), super_peers, counterparts)


def absent_neighbours(running: Sequence[PlannedNode]) -> Iterator[tuple[int, int, list[int]]]:
    """Each node of a partial cell, its counterpart, and the members of the counterpart's cell that
    stand for absent ones. All are positions among the nodes that run."""
    cells = cells_of([node.place for node in running])
    for position, node in enumerate(running):
        if node.counterpart is not None:
            cell = cells[Cell.of(running[node.counterpart].place)]
            yield position, node.counterpart, [each for each in cell if running[each].weight > 1]


def partial_cells(running: Sequence[PlannedNode]) -> list[PartialCell]:
    """The partial cells of one kind share its absent nodes evenly."""
    cells = cells_of([node.place for node in running])
    models = {
        Cell.of(node.place): Cell.of(running[node.counterpart].place)
        for node in running
        if node.counterpart is not None
    }
    counts, found = Counter(models.values()), []
    for cell, model in models.items():
        members = [each for each in cells[model] if running[each].weight > 1]
        absent_count = sum(running[each].weight - 1 for each in members) / counts[model]
        if members:
            found.append(PartialCell(cells[cell], cells[model], members, absent_count))
    return found


def _by_id(nodes: Sequence[PlannedNode], numbers: Sequence[int]) -> list[int]:
    """In the order of their ranks in a broadcast tree, which decide how much they forward."""
    return sorted(numbers, key=lambda number: nodes[number].id, reverse=True)


def _super_peers_and_highest(
    members: Sequence[PlannedNode],
) -> tuple[tuple[int, ...], tuple[int, ...]]:
    """A cell's super-peers, and its node with the highest id in each organisation."""
    by_id = {node.id: node for node in members}
    scope = CellName.of(members[0].region, members[0].place.cell_name).cell_scope
    elected = elect(scope, ((id, node.org.id) for id, node in by_id.items()), SEATS)
    highest = {by_id[id].org.name: by_id[id].number for id in sorted(by_id)}
    return tuple(by_id[id].number for id in elected), tuple(highest.values())
