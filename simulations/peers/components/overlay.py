"""Builds a stable dissemination overlay and its workload.

Neighbours are drawn at random, then the shipped machines complete their views. Shuffles and relay
probes are scheduled after the end of the run.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from hive.errors import ConfigError
from hive.protocol.dissemination.disseminator import Disseminator
from hive.protocol.dissemination.events import InterestHeard, LinkOpened, MemberKnown, Place, Say
from hive.protocol.dissemination.messages import CELL, ID_BYTES, NeighbourReply
from hive.protocol.machine import Received, Ticked
from hive.protocol.messages import DELTA_COUNT_MAX
from hive.protocol.settings.dissemination import DisseminationConfig, TreeConfig, ViewConfig
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now, WallUs
from hive.wire.ids import PeerId

from ...engine.randomness import Draws
from .gossip import PAYLOAD_BYTES
from .standalone import standalone_disseminator

SECONDS_MAX: Final = 1_800
ORGS: Final = 8
OUTLOOKS: Final = ViewConfig().outlook_count
NEVER_US: Final = 1 << 60
AGES_US: Final = tuple(SECOND_US << doubling for doubling in range(13))
"""The ages at which a new view refreshes itself.

After the last, the next refresh is more than `SECONDS_MAX` away.
"""
EVERYTHING: Final = ("",)
STRANGER: Final = PeerId(bytes(20))
"""A fictitious member with no links. Knowing it makes a cell too large for a full mesh."""
WARM_INTERVAL_US: Final = 500 * MILLISECOND_US
SETTLE_US: Final = 2 * SECOND_US


@dataclass(frozen=True, slots=True, kw_only=True)
class OverlayConfig:
    """The size and workload of a dissemination run.

    `peer_count`: the number of nodes, at least 10.
    `neighbour_count`: neighbours per node, from 3 to 6. A few nodes get fewer.
    `warm_count`: deltas that the first author writes, two per second, to build the tree.
    `delta_count`: the measured deltas. `author_count` authors take turns to write `at_once` of them
    every `interval_us`.
    `payload_bytes`: the size of a delta.
    `loss_ppm`: the rate at which frames are dropped, as by a full send queue.
    `tree`: the settings of every node.
    """

    peer_count: int = 1_000
    neighbour_count: int = ViewConfig().active_max
    warm_count: int = 10
    delta_count: int = 40
    at_once: int = 1
    interval_us: int = 300 * MILLISECOND_US
    author_count: int = 20
    payload_bytes: int = PAYLOAD_BYTES
    loss_ppm: int = 0
    tree: TreeConfig = field(default_factory=TreeConfig)

    def __post_init__(self) -> None:
        if self.peer_count < ViewConfig().mesh_max + 2:
            raise ConfigError("a cell of fewer than 10 nodes is a mesh, which has no trees")
        if not 3 <= self.neighbour_count <= 6:
            raise ConfigError("a node must have 3 to 6 neighbours")
        if min(self.delta_count, self.at_once, self.author_count, self.interval_us) < 1:
            raise ConfigError("the delta count, author count and interval must be positive")
        if min(self.warm_count, self.loss_ppm) < 0 or self.payload_bytes < ID_BYTES:
            raise ConfigError(
                f"rates must not be negative, and a delta must be at least {ID_BYTES} bytes"
            )
        if self.written_count > DELTA_COUNT_MAX:
            raise ConfigError(
                f"at most {DELTA_COUNT_MAX} deltas are supported (the limit of one message)"
            )
        if self.end_us > SECONDS_MAX * SECOND_US:
            raise ConfigError(f"at most {SECONDS_MAX} virtual seconds")

    @property
    def written_count(self) -> int:
        """The number of deltas, including those of the warm-up."""
        return self.warm_count + self.delta_count

    @property
    def warm_us(self) -> int:
        """The time at which the first measured delta is written."""
        return (self.warm_count + 1) * WARM_INTERVAL_US

    @property
    def end_us(self) -> int:
        """The end of the run, which leaves the last delta time to reach every node."""
        return self.warm_us + -(-self.delta_count // self.at_once) * self.interval_us + SETTLE_US

    def written(self, seed: bytes) -> list[tuple[int, int]]:
        """The time and author of each delta."""
        draws = Draws(seed, "authors")
        authors = [draws.below(self.peer_count) for _ in range(self.author_count)]
        first = [((turn + 1) * WARM_INTERVAL_US, authors[0]) for turn in range(self.warm_count)]
        return first + [
            (self.warm_us + turn // self.at_once * self.interval_us, authors[turn % len(authors)])
            for turn in range(self.delta_count)
        ]

    def neighbours(self, seed: bytes) -> Iterator[tuple[int, int]]:
        """Yields the pairs of neighbours.

        They come from the cycle of successors and from random cycles, plus a random matching if
        `neighbour_count` is odd. A pair may repeat, and then counts once.
        """
        draws, order = Draws(seed, "neighbours"), list(range(self.peer_count))
        yield from zip(order, order[1:] + order[:1], strict=True)
        for _ in range(self.neighbour_count // 2 - 1):
            yield from _ring(order, draws)
        if self.neighbour_count % 2:
            pairs = list(_ring(order, draws))
            yield from pairs[: self.peer_count - 1 : 2]

    def outlooks(self, seed: bytes) -> Iterator[tuple[int, int]]:
        """Yields candidates for outlooks: a node's extra links to other organisations.

        A candidate is skipped later if it is already linked to the node, or shares an organisation
        with the node or with another of its outlooks.
        """
        draws, order = Draws(seed, "outlooks"), list(range(self.peer_count))
        for _ in range(OUTLOOKS):
            yield from _ring(order, draws)

    def machine(self, neighbour_count: int) -> DisseminationConfig:
        """The settings of a machine that keeps `neighbour_count` neighbours and seeks no others."""
        cell = ViewConfig(
            active_max=neighbour_count,
            own_choice_min=1,
            mesh_max=neighbour_count,
            shuffle_interval_us=NEVER_US,
            fill_rest_us=NEVER_US,
            successor_retry_us=0,
        )
        return DisseminationConfig(cell=cell, tree=replace(self.tree, probe_interval_us=NEVER_US))


def _ring(order: list[int], draws: Draws) -> Iterator[tuple[int, int]]:
    """Shuffles `order`, and pairs each node with the next to form a cycle."""
    for last in range(len(order) - 1, 0, -1):
        other = draws.below(last + 1)
        order[last], order[other] = order[other], order[last]
    return zip(order, order[1:] + order[:1], strict=True)


def clock(since_rest_us: int) -> Now:
    """The machines' clock at `since_rest_us` after their views became stable."""
    now_us = AGES_US[-1] + since_rest_us
    return Now(MonotonicUs(now_us), WallUs(now_us))


@dataclass(frozen=True, slots=True)
class Overlay:
    """The machines of a cell and their peer ids, by number."""

    peers: Sequence[PeerId]
    machines: Sequence[Disseminator]


def build_overlay(config: OverlayConfig, seed: bytes) -> Overlay:
    """Builds the machines of a cell, with stable views and open streams."""
    count = config.peer_count
    linked: list[dict[int, None]] = [{} for _ in range(count)]
    for one, other in config.neighbours(seed):
        linked[one][other] = linked[other][one] = None
    peers = list(map(peer_of, range(count)))
    made = Overlay(peers, [_machine(config, peers, n, linked[n], seed) for n in range(count)])
    _link_outlooks(made, _choose_outlooks(config, linked, seed))
    for age_us in AGES_US[1:]:
        for machine in made.machines:
            said = machine.handle(Ticked(), clock(age_us - AGES_US[-1]))
            assert not said, "views at rest say nothing"
    return made


def peer_of(number: int) -> PeerId:
    """A node's id. Its rank rises with its number."""
    return PeerId((number + 1).to_bytes(len(STRANGER), "big"))


def place_of(number: int) -> Place:
    """A node's place. All nodes share one cell, and organisations are assigned in turn."""
    return Place(bytes([number % ORGS]), "here", CELL)


def _machine(
    config: OverlayConfig,
    peers: Sequence[PeerId],
    number: int,
    linked: dict[int, None],
    seed: bytes,
) -> Disseminator:
    """A machine that is linked to its neighbours, and has left full-mesh mode."""
    place, settings = place_of(number), config.machine(len(linked))
    made = standalone_disseminator(
        settings, peers[number], place, EVERYTHING, lambda *_: True, seed
    )
    young = clock(-AGES_US[-1])
    for other in linked:
        made.handle(MemberKnown(peers[other], place_of(other)), young)
        _open(made, peers[other], place_of(other), young)
    made.handle(MemberKnown(STRANGER, place), young)
    for other in linked:
        made.handle(Received(peers[other], NeighbourReply(CELL, 1).to_body()), young)
    assert not made.cell.is_mesh
    return made


def _open(machine: Disseminator, peer: PeerId, place: Place, now: Now) -> None:
    """Tells a machine that a stream has opened to a peer that subscribes to everything."""
    machine.handle(LinkOpened(peer, place), now)
    machine.handle(InterestHeard(peer, EVERYTHING), now)


def _choose_outlooks(
    config: OverlayConfig, linked: list[dict[int, None]], seed: bytes
) -> list[tuple[int, int]]:
    """Chooses the outlooks among the candidates, as (node, outlook) pairs."""
    orgs: list[list[int]] = [[number % ORGS] for number in range(config.peer_count)]
    taken = []
    for one, other in config.outlooks(seed):
        if other not in linked[one] and other % ORGS not in orgs[one]:
            linked[one][other] = linked[other][one] = None
            orgs[one].append(other % ORGS)
            taken.append((one, other))
    return taken


def _link_outlooks(made: Overlay, taken: list[tuple[int, int]]) -> None:
    """Runs the protocol exchange that sets up the chosen outlooks, and opens their streams."""
    peers, machines, now = made.peers, made.machines, clock(AGES_US[0] - AGES_US[-1])
    for one, other in taken:
        machines[one].handle(MemberKnown(peers[other], place_of(other)), now)
    asked = [
        (number, effect)
        for number, machine in enumerate(machines)
        for effect in machine.handle(Ticked(), now)
    ]
    by_peer = dict(zip(peers, machines, strict=True))
    for one, ask in asked:
        assert isinstance(ask, Say)
        by_peer[ask.receiver].handle(MemberKnown(peers[one], place_of(one)), now)
        for reply in by_peer[ask.receiver].handle(Received(peers[one], ask.payload), now):
            if isinstance(reply, Say):
                machines[one].handle(Received(ask.receiver, reply.payload), now)
    for one, other in taken:
        _open(machines[one], peers[other], place_of(other), now)
        _open(machines[other], peers[one], place_of(one), now)
        assert peers[other] in machines[one].outlooks
