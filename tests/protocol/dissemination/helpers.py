"""Helpers that several test files of this package use."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hive.protocol.dissemination import events
from hive.protocol.dissemination.events import (
    DeltasStored,
    Effect,
    Event,
    InterestHeard,
    LevelsChanged,
    LinkOpened,
    MemberKnown,
    Place,
    Pushed,
    StoredDelta,
    ViewEffect,
)
from hive.protocol.dissemination.messages import CELL, ID_BYTES, RING, Graft, IHave, Prune
from hive.protocol.dissemination.views import PartialView
from hive.protocol.limits.load_meter import SPACING_US_MAX, LoadMeter
from hive.protocol.machine import Received, Send, Ticked
from hive.protocol.messages import Push
from hive.protocol.settings.dissemination import DisseminationConfig, TreeConfig, ViewConfig
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now, WallUs
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream
from hive.wire.schema import label_of_untrusted
from simulations.engine.topology import Topology, TopologyConfig, default_one_way_us
from simulations.peers.components import gossip
from simulations.peers.components.gossip_figures import SUPER_PEERS, CellsWorld
from simulations.peers.components.standalone import standalone_disseminator
from tests.support.protocol.builders import make_partial_view

OWN, ALICE, BOB, CAROL = (PeerId(bytes([number]) * 20) for number in range(4))
NAME = "acme/x"


def everywhere(peer: PeerId, namespace: str, residency: tuple[str, ...]) -> bool:
    return True


def at(now_us: int = 0) -> Now:
    return Now(MonotonicUs(now_us), WallUs(now_us))


def id_of(number: int) -> bytes:
    return bytes([number]) * 16


def delta(number: int, namespace: str = NAME, size: int = 100) -> StoredDelta:
    id = id_of(number)
    return StoredDelta(id, namespace, (), 0, id + bytes(size - 16))


def stored(*numbers: int, source: PeerId | None = None, namespace: str = NAME) -> DeltasStored:
    return DeltasStored(tuple(delta(number, namespace) for number in numbers), source)


class Bench:
    """A root that its near neighbours have grafted, by default in a partial view, not a mesh."""

    def __init__(
        self,
        *peers: PeerId,
        is_mesh: bool = False,
        tree: TreeConfig | None = None,
        may: object = everywhere,
        region: str = "eu",
        layer: int = CELL,
        seed: bytes = b"seed",
        probe_interval_us: int = 3_600 * SECOND_US,
    ) -> None:
        tree = replace(tree or TreeConfig(), probe_interval_us=probe_interval_us)
        config = DisseminationConfig(cell=ViewConfig(mesh_max=8 if is_mesh else 0), tree=tree)
        place = Place(b"org", "eu", CELL)
        self.machine = standalone_disseminator(config, OWN, place, ("",), may, seed)
        self.machine.handle(LevelsChanged({OWN: 1}), at())
        for peer in peers:
            self.link(peer, region, layer)

    def link(self, peer: PeerId, region: str = "eu", layer: int = CELL) -> None:
        place = Place(bytes(peer[:1]), region, layer)
        self.machine.handle(MemberKnown(peer, place), at())
        view = self.machine.ring if layer == RING else self.machine.cell
        if not view.is_mesh:
            view._take(peer, 1, MonotonicUs(0))
        self.machine.handle(LinkOpened(peer, place), at())
        self.machine.handle(InterestHeard(peer, ("",)), at())
        if region == "eu":
            self.hear(peer, Graft(NAME, b""))

    def tell(self, event: Event, now_us: int = 0) -> list[Send]:
        effects: Sequence[Effect] = self.machine.handle(event, at(now_us))
        return [each for each in effects if isinstance(each, Send)]

    def arrive(self, number: int, sender: PeerId, hops: int = 1, now_us: int = 0) -> list[Send]:
        pushed = self.tell(Pushed(sender, hops, False, b"", (bytes([number]) * 16,)), now_us)
        return [*pushed, *self.tell(stored(number, source=sender), now_us)]

    def tick(self, now_us: int) -> list[Send]:
        return self.tell(Ticked(), now_us)

    def hear(self, sender: PeerId, message: IHave | Graft | Prune, now_us: int = 0) -> list[Send]:
        return self.tell(Received(sender, message.to_body()), now_us)


def pushes(sends: list[Send]) -> list[PeerId]:
    return [each.receiver for each in sends if label_of_untrusted(each.payload) == Push.LABEL]


def labels(sends: list[Send]) -> list[tuple[str, PeerId]]:
    return [(label_of_untrusted(each.payload), each.receiver) for each in sends]


def flood_then_honest(bench: Bench) -> list[Send]:
    """One organisation writes before and after another's delta 1, in the same namespace."""
    flood = [replace(delta(number), org=b"flooder") for number in range(2, 100)]
    deltas = (*flood[:50], replace(delta(1), org=b"honest"), *flood[50:])
    return [send for each in deltas for send in bench.tell(DeltasStored((each,), None))]


def pushed_ids(sends: list[Send]) -> list[bytes]:
    frames = (send.payload for send in sends if label_of_untrusted(send.payload) == Push.LABEL)
    return [x[:ID_BYTES] for frame in frames for x in Push.from_body_untrusted(frame).envelopes]


PEER = b"p" * 20
SIZE = 1_024


class Writer:
    """A node with one neighbour."""

    def __init__(self):
        self.now_us = 10 * SECOND_US
        self.frames = []
        self.forbidden = set()
        self.uncommitted = set()
        self.count = 0
        self.meter = LoadMeter()
        place = events.Place(b"acme", "eu", CELL)
        self.machine = standalone_disseminator(
            DisseminationConfig(),
            b"w" * 20,
            place,
            ("",),
            lambda peer, namespace, regions: namespace not in self.forbidden,
            b"seed",
            is_durable=lambda payload: payload.id not in self.uncommitted,
            meter=self.meter,
        )
        self.tell(events.MemberKnown(PEER, place))
        self.tell(events.LinkOpened(PEER, place))
        self.tell(events.InterestHeard(PEER, ("",)))

    def tell(self, event):
        effects = self.machine.handle(event, Now(self.now_us, self.now_us))
        self.frames += [effect.payload for effect in effects if isinstance(effect, Send)]

    def hear(self, message):
        self.tell(Received(PEER, message.to_body()))

    def write(self, count=1, org=b"acme", namespace="commons"):
        ids = [(self.count + number).to_bytes(ID_BYTES) for number in range(count)]
        self.count += count
        for id in ids:
            delta = events.StoredDelta(id, namespace, (), 0, id.ljust(SIZE), id, org, (id,))
            self.tell(events.DeltasStored((delta,), None))
        return ids

    def receive(self, count, size):
        for _ in range(count):
            self.count += 1
            id = self.count.to_bytes(ID_BYTES)
            delta = events.StoredDelta(id, "commons", (), 0, bytes(size))
            self.tell(events.Pushed(PEER, 1, False, b"", (id,), size))
            self.tell(events.DeltasStored((delta,), PEER))

    @property
    def loads(self):
        """The node's load, and the one that reconciliation reads for `commons`."""
        congestion = self.machine.tree.congestion
        return congestion.load(self.now_us), congestion.load_in("commons", self.now_us)

    def wait(self):
        self.now_us += SPACING_US_MAX
        self.tell(Ticked())

    def sent(self, cls):
        frames = (frame for frame in self.frames if label_of_untrusted(frame) == cls.LABEL)
        return list(map(cls.from_body_untrusted, frames))

    @property
    def pushed(self):
        return [envelope[:ID_BYTES] for push in self.sent(Push) for envelope in push.envelopes]


WIRE_MS = 160
"""The longest link takes 110 ms, plus jitter and the hops within two regions."""
DELAY_US = 400 * MILLISECOND_US
LINE_BYTES_PER_S = 32_000


class World(CellsWorld):
    """One cell in each region. In the first, `bad_count` top ids belong to one organisation."""

    def __init__(self, cell_size, region_count=3, *, fault="", bad_count=0):
        regions = tuple(map(str, range(region_count)))
        delays = default_one_way_us(region_count)
        shape = TopologyConfig(regions=regions, cluster_count=region_count, one_way_us=delays)
        super().__init__(Topology(shape), bytes(8), DisseminationConfig.for_internet())
        self.network.topology.add_spread(cell_size * region_count)
        for number in range(cell_size * region_count):
            self.add(Place(bytes([number % 5]), regions[number % region_count], CELL))
        cell = self.nodes[::region_count]
        root = max(cell[:SUPER_PEERS], key=lambda node: node.peer)
        ordinary = sorted(cell[SUPER_PEERS:], key=lambda node: node.peer, reverse=True)
        self.bad = {node.number: node for node in [root, *ordinary][:bad_count]}
        self.good = [node for node in self.nodes if node.number not in self.bad]
        self.fault = fault
        self.line_free_us = 0
        for node in self.bad.values():
            node.place = replace(node.place, org=b"grinder")
            node.is_silent = fault == "silent"
        for node in self.nodes:
            self.acquaint(node.number, list(range(node.number)))
        self.run(10)

    def _post(self, delay_us, to, source, kind, what):
        is_sent = kind == gossip.FRAME and source in self.bad
        if self.fault == "unreachable" and kind == gossip.OPEN and {to, what} & set(self.bad):
            return
        if self.fault == "stores nothing" and kind == gossip.STORE and to in self.bad:
            return
        if self.fault == "slow link" and is_sent:
            delay_us += DELAY_US
        if self.fault == "slow ingress" and kind == gossip.STORE and to in self.bad:
            delay_us += DELAY_US
        if self.fault == "narrow line" and is_sent:
            start_us = max(self.line_free_us, self.engine.now_us)
            self.line_free_us = start_us + len(what) * SECOND_US // LINE_BYTES_PER_S
            delay_us += self.line_free_us - self.engine.now_us
        super()._post(delay_us, to, source, kind, what)

    def write(self, count, gap_s):
        ids = []
        for turn in range(count):
            ids += self.publish(self.good[turn * 7 % len(self.good)].number, f"commons/{turn % 3}")
            self.run(gap_s)
        self.run(3)
        return ids

    def times_ms(self, ids):
        """For each write, the time to the last good node. Fails if one lacks it."""
        times = []
        for fate in map(self.fates.get, ids):
            others = (node.number for node in self.good if node.number != fate.author)
            times.append(max(fate.arrived_at_us[number] for number in others) - fate.made_at_us)
        return [time_us / MILLISECOND_US for time_us in times]


NOW = Now(MonotonicUs(1), WallUs(1))
HERE = Place(b"acme", "eu", CELL)


def peer(number: int) -> PeerId:
    return PeerId(bytes([number]) * 20)


def crowded(config: ViewConfig, seed: bytes = b"seed") -> tuple[PartialView, set[PeerId]]:
    """Returns a view with four local and five remote members, and the set of the remote ones."""
    view = make_partial_view(config, CELL, peer(0), HERE, Stream(seed, "view", peer(0)))
    for number in range(1, 10):
        place = Place(bytes([number]), HERE.region if number < 5 else "far", CELL)
        view.handle(MemberKnown(peer(number), place), NOW)
        if config.mesh_max:
            view.handle(LinkOpened(peer(number), place), NOW)
    return view, {peer(number) for number in range(5, 10)}


def later(view: PartialView) -> list[ViewEffect]:
    return list(view.handle(Ticked(), Now(MonotonicUs(view.deadline or 0), NOW.wall_us)))
