"""Simulates the shipped dissemination machine alone.

The rest is modelled: deaths are reported after `DETECTION_US`, pushes are stored after
`INGRESS_US`, and reconciliation is an exact exchange every `ROUND_US`. Payloads are not verified.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field, replace
from typing import Any, Final

from hive.protocol.dissemination.disseminator import Disseminator
from hive.protocol.dissemination.events import (
    DeltasStored,
    Effect,
    InterestHeard,
    LinkClosed,
    LinkOpened,
    LinkUnwanted,
    LinkWanted,
    Locate,
    MemberKnown,
    MemberLost,
    Place,
    Pushed,
    Say,
    StoredDelta,
)
from hive.protocol.dissemination.messages import ID_BYTES
from hive.protocol.machine import Received, Send, Ticked
from hive.protocol.messages import Interest, Push
from hive.protocol.settings.dissemination import DisseminationConfig
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.ids import PeerId
from hive.wire.schema import label_of_untrusted

from ...engine.harness import EngineHarness
from ...engine.network import Network
from ...engine.randomness import MILLION, Draws, entity_key
from ...engine.scheduler import Engine
from ...engine.topology import Topology
from .standalone import standalone_disseminator

DETECTION_US: Final = 5 * SECOND_US
INGRESS_US: Final = 2 * MILLISECOND_US
ROUND_US: Final = 15 * SECOND_US
DIAL_US: Final = 20 * MILLISECOND_US
KNOWN_MAX: Final = 512
PAYLOAD_BYTES: Final = 600

TICK, DATAGRAM, FRAME, STORE, OPEN, CLOSE, KNOW, LOSE = range(1, 9)


@dataclass(slots=True)
class DeliveryRecord:
    """The delivery record of one delta."""

    author: int
    made_at_us: int
    namespace: str
    residency: tuple[str, ...]
    copies: int = 0
    crossings: dict[tuple[str, str], int] = field(default_factory=dict)
    hops: dict[int, int] = field(default_factory=dict)
    arrived_at_us: dict[int, int] = field(default_factory=dict)
    repaired: int = 0


@dataclass(slots=True)
class GossipNode:
    """One node: its dissemination machine and its driver's state."""

    number: int
    peer: PeerId
    place: Place
    machine: Disseminator
    since_us: int
    """The time at which the node joined."""
    is_up: bool = True
    is_silent: bool = False
    """A hostile node, which receives deltas but forwards none."""
    links: dict[int, None] = field(default_factory=dict)
    held: dict[bytes, None] = field(default_factory=dict)
    tick_at: int | None = None


class GossipWorld(EngineHarness[GossipNode]):
    """A network of dissemination machines, with a record of every delivery."""

    tick_mark = TICK

    def __init__(
        self,
        topology: Topology,
        seed: bytes,
        config: DisseminationConfig | None = None,
        *,
        frame_loss_ppm: int = 0,
        is_repaired: bool = False,
    ) -> None:
        self.network = Network(topology, seed)
        self.engine = Engine(self._deliver)
        self.nodes: list[GossipNode] = []
        self.fates: dict[bytes, DeliveryRecord] = {}
        self.leaks: list[tuple[int, str]] = []
        """The receiver and namespace of each message that violated residency.

        It must stay empty.
        """
        self.frame_bytes = 0
        self.payload_bytes = 0
        self.restricted: dict[str, tuple[str, ...]] = {}
        self._config = config or DisseminationConfig.for_simulation()
        self._seed = seed
        self._draws = Draws(seed, "gossip")
        self._loss = Draws(seed, "frame loss", b"")
        self._loss_ppm = frame_loss_ppm
        self._is_repaired = is_repaired
        self._numbers: dict[PeerId, int] = {}
        self._round_at = ROUND_US

    # Set-up.

    def add(self, place: Place, interest: tuple[str, ...] = ("",), *, silent: bool = False) -> int:
        """Adds a node that knows no others, and returns its number."""
        number = self.engine.add_entity()
        peer = PeerId(hashlib.sha256(self._seed + entity_key(number)).digest()[:20])
        machine = standalone_disseminator(
            self._config, peer, place, interest, self._may, self._seed + b"node"
        )
        since_us = self.engine.now_us
        self.nodes.append(GossipNode(number, peer, place, machine, since_us, is_silent=silent))
        self._numbers[peer] = number
        return number

    def acquaint(self, number: int, others: list[int] | None = None) -> None:
        """Introduces a node to `others` and back, by default to at most `KNOWN_MAX` nodes."""
        up = [node.number for node in self.nodes if node.is_up and node.number != number]
        for other in others if others is not None else self._sample(up, KNOWN_MAX):
            self._know(number, other)
            self._know(other, number)

    def _know(self, number: int, other: int) -> None:
        layer = self.layer(self.nodes[number], self.nodes[other])
        if layer is None:
            return
        there = self.nodes[other]
        place = replace(there.place, layer=layer)
        self._post(self._draws.below(200_000), number, number, KNOW, (there.peer, place))

    def layer(self, one: GossipNode, other: GossipNode) -> int | None:
        """The layer on which two nodes may be neighbours.

        In this class all nodes share one cell.
        """
        return 0

    def _sample(self, pool: list[int], count: int) -> list[int]:
        count = min(count, len(pool))
        for first in range(count):
            other = first + self._draws.below(len(pool) - first)
            pool[first], pool[other] = pool[other], pool[first]
        return pool[:count]

    def _may(self, peer: PeerId, namespace: str, residency: tuple[str, ...]) -> bool:
        regions = self.restricted.get(namespace, ())
        region = self.nodes[self._numbers[peer]].place.region
        return (not regions or region in regions) and (not residency or region in residency)

    # User actions and faults.

    def publish(self, number: int, namespace: str = "commons/x", count: int = 1) -> list[bytes]:
        """Writes a batch of deltas at a node, and returns their ids."""
        node, ids = self.nodes[number], []
        residency = self.restricted.get(namespace, ())
        for _ in range(count):
            id = hashlib.sha256(b"delta" + len(self.fates).to_bytes(8, "big")).digest()[:ID_BYTES]
            self.fates[id] = DeliveryRecord(number, self.engine.now_us, namespace, residency)
            node.held[id] = None
            ids.append(id)
        self._feed(node, DeltasStored(tuple(map(self._stored, ids)), None))
        return ids

    def kill(self, number: int) -> None:
        """Crashes a node. The others learn of it after `DETECTION_US`."""
        node = self.nodes[number]
        node.is_up = False
        for other in list(node.links):
            self._post(DETECTION_US, other, number, CLOSE, number)
            node.links.pop(other, None)
        for other_node in self.nodes:
            if other_node.is_up:
                self._post(DETECTION_US, other_node.number, number, LOSE, node.peer)

    def run(self, seconds: float) -> None:
        """Advances virtual time, with rounds of reconciliation if they are enabled."""
        end = self.engine.now_us + int(seconds * SECOND_US)
        while self._is_repaired and self._round_at <= end:
            self.engine.run(self._round_at)
            self._round_at += ROUND_US
            for node in self.nodes:
                if node.is_up:
                    self._reconcile(node)
        self.engine.run(end)

    def _reconcile(self, node: GossipNode) -> None:
        """Each node exchanges all missing deltas with up to three neighbours, both ways."""
        for other in self._sample(list(node.links), 3):
            there = self.nodes[other]
            if not there.is_up or there.is_silent:
                continue
            for giver, taker in ((node, there), (there, node)):
                lacks = [id for id in giver.held if id not in taker.held and self._fits(id, taker)]
                if lacks:
                    self._store(taker, lacks, giver.peer, is_repair=True)

    def _fits(self, id: bytes, node: GossipNode) -> bool:
        fate = self.fates[id]
        return self._may(node.peer, fate.namespace, fate.residency)

    # Events.

    def _post(self, delay_us: int, to: int, source: int, kind: int, what: Any) -> None:
        self.engine.post(delay_us, to, source, (kind, what), kind)

    def _deliver(self, destination: int, source: int, event: Ticked | tuple[int, Any]) -> None:
        node = self.nodes[destination]
        if isinstance(event, Ticked) or not node.is_up:
            self._receive(node, event)
            return
        kind, what = event
        if kind == FRAME:
            if source in node.links:
                self._frame(node, source, what)
        elif kind == DATAGRAM:
            self._feed(node, Received(self.nodes[source].peer, what))
        elif kind == STORE:
            self._store(node, what, self.nodes[source].peer)
        elif kind == OPEN:
            self._open(node, self.nodes[what])
        elif kind == CLOSE:
            self._close(node, self.nodes[what])
        elif kind == KNOW:
            self._feed(node, MemberKnown(*what))
        else:
            self._feed(node, MemberLost(what))

    def _perform_one(self, node: GossipNode, effect: Effect) -> None:
        now_us = self.engine.now_us
        match effect:
            case Send():
                self._send(node, self._numbers[effect.receiver], effect.payload)
            case Say():
                to = self._numbers[effect.receiver]
                packet = self.network.packet(node.number, to, len(effect.payload), now_us)
                if not packet.is_lost:
                    wait = packet.at_us - now_us
                    self._post(wait, to, node.number, DATAGRAM, effect.payload)
            case LinkWanted():
                to = self._numbers[effect.peer]
                if to not in node.links and self.nodes[to].is_up:
                    self._post(DIAL_US, node.number, node.number, OPEN, to)
            case LinkUnwanted():
                to = self._numbers[effect.peer]
                self._post(0, node.number, node.number, CLOSE, to)
            case Locate():
                self._know(node.number, self._numbers[effect.peer])

    def _open(self, one: GossipNode, other: GossipNode) -> None:
        """Both ends of a link change in one event, so that no link stays half open."""
        layer = self.layer(one, other)
        if other.number in one.links or not other.is_up or layer is None:
            return
        for node, there in ((one, other), (other, one)):
            node.links[there.number] = None
            self._feed(node, LinkOpened(there.peer, replace(there.place, layer=layer)))

    def _close(self, one: GossipNode, other: GossipNode) -> None:
        for node, there in ((one, other), (other, one)):
            if there.number in node.links:
                del node.links[there.number]
                self._feed(node, LinkClosed(there.peer))

    def _send(self, node: GossipNode, to: int, payload: bytes) -> None:
        if to not in node.links:
            return
        label = label_of_untrusted(payload)
        if node.is_silent and label != Interest.LABEL:
            return
        self.frame_bytes += len(payload)
        self._look_for_leaks(to, label, payload)
        if (
            self._loss_ppm
            and label != Interest.LABEL
            and self._loss.below(MILLION) < self._loss_ppm
        ):
            return
        now_us = self.engine.now_us
        packet = self.network.frame(node.number, to, len(payload), now_us)
        if not packet.is_lost:
            self._post(packet.at_us - now_us, to, node.number, FRAME, payload)

    def _look_for_leaks(self, to: int, label: str, payload: bytes) -> None:
        """Searches an outgoing frame for namespaces and ids that its receiver may not see."""
        if not self.restricted or label == Interest.LABEL:
            return
        there = self.nodes[to]
        for namespace in self.restricted:
            if not self._may(there.peer, namespace, ()):
                is_named = namespace.encode() in payload
                ids = [id for id, fate in self.fates.items() if fate.namespace == namespace]
                if is_named or any(id in payload for id in ids):
                    self.leaks.append((to, namespace))

    # Frames.

    def _frame(self, node: GossipNode, source: int, payload: bytes) -> None:
        label = label_of_untrusted(payload)
        sender = self.nodes[source].peer
        if label == Interest.LABEL:
            message = Interest.from_body_untrusted(payload)
            self._feed(node, InterestHeard(sender, message.prefixes))
        elif label == Push.LABEL:
            self._pushed(node, source, Push.from_body_untrusted(payload))
        else:
            self._feed(node, Received(sender, payload))

    def _pushed(self, node: GossipNode, source: int, push: Push) -> None:
        sender = self.nodes[source]
        ids = tuple(envelope[:ID_BYTES] for envelope in push.envelopes)
        for id in ids:
            fate = self.fates[id]
            fate.copies += 1
            self.payload_bytes += PAYLOAD_BYTES
            here, there = sender.place.region, node.place.region
            if here != there:
                fate.crossings[here, there] = fate.crossings.get((here, there), 0) + 1
            fate.hops.setdefault(node.number, push.hops)
        size = sum(map(len, push.envelopes))
        is_aside = bool(push.is_aside)
        self._feed(node, Pushed(sender.peer, push.hops, is_aside, push.gateway, ids, size))
        fresh = [id for id in ids if id not in node.held]
        if fresh:
            self._post(INGRESS_US, node.number, source, STORE, fresh)

    def _store(
        self, node: GossipNode, ids: list[bytes], source: PeerId, *, is_repair: bool = False
    ) -> None:
        fresh = [id for id in ids if id not in node.held]
        for id in fresh:
            fate = self.fates[id]
            node.held[id] = None
            fate.arrived_at_us[node.number] = self.engine.now_us
            fate.repaired += is_repair
        if fresh:
            self._feed(node, DeltasStored(tuple(map(self._stored, fresh)), source))

    def _stored(self, id: bytes) -> StoredDelta:
        fate = self.fates[id]
        filling = bytes(PAYLOAD_BYTES - ID_BYTES)
        return StoredDelta(id, fate.namespace, fate.residency, fate.made_at_us, id + filling)

    # Measurements.

    def missed(self, ids: list[bytes]) -> int:
        """The number of missing deliveries of these deltas to running nodes that may hold them."""
        up = [node for node in self.nodes if node.is_up and not node.is_silent]
        return sum(1 for id in ids for node in up if id not in node.held and self._fits(id, node))

    def redundancy(self, ids: list[bytes]) -> float:
        """The relative message redundancy (RMR): payloads sent per delivery, minus one.

        Deliveries by reconciliation are not counted.
        """
        fates = [self.fates[id] for id in ids]
        needed = sum(len(fate.arrived_at_us) - fate.repaired for fate in fates)
        return sum(fate.copies for fate in fates) / needed - 1 if needed else 0.0

    def last_hops(self, ids: list[bytes]) -> list[int]:
        """For each delta the hops of its farthest delivery, ascending."""
        return sorted(max(self.fates[id].hops.values(), default=0) for id in ids)

    def latencies_us(self, ids: list[bytes]) -> list[int]:
        """The sorted latencies of all deliveries. For a node that joined later, from its join."""
        return sorted(
            at - max(self.fates[id].made_at_us, self.nodes[number].since_us)
            for id in ids
            for number, at in self.fates[id].arrived_at_us.items()
        )
