"""Datagrams and streams between simulated nodes.

Datagrams go through the shipped transport, with its cookies, encryption and replay windows. A
stream opens with one frame each way, and a lost or corrupted frame breaks it for both ends.
"""

from __future__ import annotations

from functools import partial
from typing import Final, Protocol, TypeAlias

from hive.addresses import Address
from hive.node.network.datagrams import Datagrams
from hive.protocol import events as ev
from hive.transport.datagrams.config import DatagramConfig
from hive.transport.datagrams.events import OwnIdentity
from hive.transport.datagrams.machine import DatagramMachine
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream

from ...engine.link_faults import Packet
from ...engine.network import Network, corrupted
from ...engine.randomness import Draws, entity_key
from .events import Datagram, Frame, LocalEvent, NodeEvent, StreamBroken, Syn, SynAck
from .nodes import Node
from .shaping import Shaper

SYN_BYTES: Final = 60
BREAK_US: Final = SECOND_US
"""How long a broken stream takes to be noticed."""

Arrival: TypeAlias = Datagram | Syn | SynAck | Frame | StreamBroken


class WorldPort(Protocol):
    """The part of the `World` interface that `Links` uses."""

    network: Network
    nodes: list[Node]
    seed: bytes
    shaper: Shaper

    @property
    def now_us(self) -> int:
        """Virtual time."""

    def now(self, node: Node) -> Now:
        """The node's own clocks."""

    def note(self, name: str, count: int = 1) -> None:
        """Counts an occurrence for the coverage report."""

    def put(self, delay_us: int, destination: int, source: int, what: NodeEvent) -> None:
        """Schedules an event at a node."""

    def handle(self, node: Node, event: ev.Event) -> None:
        """Passes an event to the node's peer."""

    def arm(self, node: Node, deadline: MonotonicUs | None) -> None:
        """Sets the node's timer for the deadline."""

    def number_of(self, peer: PeerId) -> int | None:
        """The node number of a peer, or None if it is unknown."""


class Links:
    """Carries datagrams and stream frames between nodes."""

    def __init__(self, world: WorldPort, config: DatagramConfig) -> None:
        self._world = world
        self._config = config
        self._by_address: dict[Address, int] = {}
        self._corruption_draws: dict[int, Draws] = {}
        self._broken_streams: dict[tuple[int, int], None] = {}
        """The (sender, stream) pairs that have lost a frame. Their later frames are dropped."""

    def add(self, node: Node) -> None:
        """Registers the node's address."""
        at = node.identity.endpoint
        self._by_address[at.host, at.port] = node.number

    def remove(self, node: Node) -> None:
        """Drops all later datagrams to the node's address."""
        at = node.identity.endpoint
        del self._by_address[at.host, at.port]

    def begin(self, node: Node, own: OwnIdentity, seed: bytes) -> None:
        """Creates the datagram transport of a node that starts. It knows no peers yet."""
        stream = Stream(seed, "datagrams", own.peer_id)
        datagrams = node.datagrams = Datagrams(
            DatagramMachine(self._config, own, stream),
            lambda address, datagram: self._transmit(node, address, datagram),
            lambda event: self._on_datagram_event(node, event),
            lambda: self._world.now(node),
            on_version_mismatch=lambda apart: None,
            receive_buffer_bytes=None,
        )
        datagrams.on_version_mismatch = lambda mismatch: self._world.note("versions apart")

    def end(self, node: Node) -> None:
        """Breaks the streams of a node that stops, and counts the datagrams that it dropped."""
        self.hang_up(node)
        for other in node.streams:
            self._world.shaper.discard_frames(node.number, other)
        self.note_drops(node)
        node.forget_links()

    def note_drops(self, node: Node) -> None:
        """Adds a running node's dropped datagrams to the coverage counts, by reason."""
        if node.datagrams is not None:
            for reason, count in sorted(node.datagrams.machine.drops.items()):
                self._world.note(f"dropped: {reason}", count)

    # Network effects.

    def perform(self, node: Node, effect: ev.Effect) -> bool:
        """Performs a network effect. Returns False for any other effect."""
        datagrams = node.datagrams
        assert datagrams is not None, "a node that runs has datagrams"
        if datagrams.perform(effect):
            self._world.arm(node, datagrams.deadline)
            if isinstance(effect, ev.AdmitContact):
                self._admit(node, effect.peer)
            return True
        return self._perform_on_stream(node, effect)

    def _perform_on_stream(self, node: Node, effect: ev.Effect) -> bool:
        match effect:
            case ev.SendFrame():
                self._send_frame(node, effect)
            case ev.OpenStream():
                self._open(node, effect)
            case ev.RetireContact():
                self._retire(node, effect.peer)
            case ev.CloseStream():
                self._close(node, effect.peer)
            case _:
                return False
        return True

    def _admit(self, node: Node, peer: PeerId) -> None:
        """Accepts streams from the peer, unless its node has since taken a new identity."""
        other = self._world.number_of(peer)
        if other is not None:
            node.admitted[other] = None

    # Datagrams.

    def tick(self, node: Node) -> None:
        """Lets the datagram machine retransmit or time out whatever is due."""
        datagrams = node.datagrams
        if datagrams is None or datagrams.deadline is None:
            return
        if datagrams.deadline <= self._world.now(node).monotonic_us:
            datagrams.tick()
        self._world.arm(node, datagrams.deadline)

    def _on_datagram_event(self, node: Node, event: ev.Event) -> None:
        """Passes received messages to the peer at once, and queues the results of its own dials."""
        if isinstance(event, ev.DatagramOpened | ev.Greeted):
            self._world.handle(node, event)
            return
        if isinstance(event, ev.Reached) and event.version < node.versions.newest:
            self._world.note("met at an older version")
        self._enqueue(node, event)

    def _transmit(self, node: Node, address: Address, datagram: bytes) -> None:
        other = self._by_address.get(address)
        if other is None:
            return
        world = self._world
        packet = world.network.packet(node.number, other, len(datagram), world.now_us)
        if packet.is_corrupt and not packet.is_lost:
            world.note("datagram changed")
            world.nodes[other].changed_count += world.nodes[other].is_up
            datagram = corrupted(datagram, self._draws_of(node.number))
        self._carry_datagram(packet, Datagram(datagram))
        if not packet.is_lost:
            world.note("datagram repeated", len(packet.copies_at_us))

    def _carry_datagram(self, packet: Packet, datagram: Datagram) -> None:
        world = self._world
        if packet.is_lost:
            world.note("datagram lost")
        if world.shaper.is_limited(packet.source, packet.destination):
            world.shaper.send_datagram(packet, datagram)
        elif not packet.is_lost:
            for at_us in (packet.at_us, *packet.copies_at_us):
                world.put(at_us - world.now_us, packet.destination, packet.source, datagram)

    def _draws_of(self, number: int) -> Draws:
        draws = self._corruption_draws.get(number)
        if draws is None:
            key = entity_key(number)
            draws = self._corruption_draws[number] = Draws(self._world.seed, "changed bytes", key)
        return draws

    def _datagram(self, node: Node, source: int, event: Datagram) -> None:
        datagrams = node.datagrams
        if datagrams is None:
            return
        at = self._world.nodes[source].identity.endpoint
        datagrams.handle_datagram((at.host, at.port), event.payload, self._world.now(node))
        self._world.arm(node, datagrams.deadline)

    # Streams.

    def _open(self, node: Node, effect: ev.OpenStream) -> None:
        other = self._world.number_of(effect.peer)
        if other is None or other in node.streams or other in node.dialling:
            return
        node.stream_count += 1
        stream = node.number << 24 | node.stream_count
        node.dialling[other] = stream
        self._on_stream(node, other, stream, Syn(stream), SYN_BYTES)

    def _send_frame(self, node: Node, effect: ev.SendFrame) -> None:
        other = self._world.number_of(effect.receiver)
        stream = None if other is None else node.streams.get(other)
        if other is None or stream is None:
            return
        frame, shaper = Frame(stream, effect.payload), self._world.shaper
        if shaper.is_limited(node.number, other):
            shaper.queue_frame(node, other, frame, partial(self._transmit_frame, node, other))
        else:
            self._transmit_frame(node, other, frame)

    def _transmit_frame(self, node: Node, other: int, frame: Frame) -> None:
        self._on_stream(node, other, frame.stream, frame, len(frame.payload))

    def _on_stream(self, node: Node, other: int, stream: int, what: Arrival, size: int) -> None:
        world, way = self._world, (node.number, stream)
        if way in self._broken_streams:
            return
        packet = world.network.frame(node.number, other, size, world.now_us)
        is_there = world.nodes[other].is_up
        if packet.is_lost or packet.is_corrupt or not is_there:
            self._broken_streams[way] = None
            self._break(node.number, other, stream)
        else:
            self._carry_in_order(packet, what)

    def _carry_in_order(self, packet: Packet, what: Arrival) -> None:
        world = self._world
        if world.shaper.is_limited(packet.source, packet.destination):
            world.shaper.send_on_stream(packet, what)
        else:
            world.put(packet.at_us - world.now_us, packet.destination, packet.source, what)

    def _break(self, one: int, other: int, stream: int) -> None:
        self._world.note("stream broken")
        self._world.put(BREAK_US, one, one, StreamBroken(other, stream))
        self._world.put(BREAK_US, other, one, StreamBroken(one, stream))

    def _retire(self, node: Node, peer: PeerId) -> None:
        other = self._world.number_of(peer)
        if other is not None:
            node.admitted.pop(other, None)
            node.dialling.pop(other, None)
        self._close(node, peer)

    def _close(self, node: Node, peer: PeerId) -> None:
        """Closes the stream to a peer, which learns of it after the network delay."""
        other = self._world.number_of(peer)
        stream = None if other is None else node.streams.get(other)
        if other is not None and stream is not None:
            self._world.note("stream closed")
            self._world.shaper.discard_frames(node.number, other)
            self._world.put(0, node.number, node.number, StreamBroken(other, stream))
            self._on_stream(node, other, stream, StreamBroken(node.number, stream), SYN_BYTES)

    def hang_up(self, node: Node) -> None:
        """Breaks the streams of a node that stops, and fails all pending dials to and from it."""
        nodes = self._world.nodes
        callers = [(n.number, n.dialling[node.number]) for n in nodes if node.number in n.dialling]
        for other, stream in [*node.streams.items(), *node.dialling.items(), *callers]:
            self._world.put(BREAK_US, other, node.number, StreamBroken(node.number, stream))

    # Incoming traffic.

    def arrived(self, node: Node, source: int, event: Arrival) -> None:
        """Handles a datagram or stream event from another node."""
        match event:
            case Datagram():
                self._datagram(node, source, event)
            case Syn():
                self._accept(node, source, event)
            case SynAck():
                if node.dialling.get(source) == event.stream:
                    # Not queued: the first frame may arrive in the same microsecond.
                    self._world.handle(node, self._opened(node, source, event.stream))
            case Frame():
                if node.streams.get(source) == event.stream:
                    sender = self._world.nodes[source].id
                    self._world.handle(node, ev.FrameReceived(sender, event.payload))
            case StreamBroken():
                self._broken(node, event)

    def _accept(self, node: Node, source: int, event: Syn) -> None:
        """Accepts a stream. If both nodes dial at once, keeps that of the lower-numbered node."""
        if source in node.dialling and node.number < source:
            return
        node.dialling.pop(source, None)
        if source not in node.admitted:
            self._break(node.number, source, event.stream)
            return
        if source in node.streams:
            self._broken(node, StreamBroken(source, node.streams[source]))
        taken = SynAck(event.stream)
        self._on_stream(node, source, event.stream, taken, SYN_BYTES)
        self._enqueue(node, self._opened(node, source, event.stream))

    def _opened(self, node: Node, other: int, stream: int) -> ev.StreamOpened:
        node.dialling.pop(other, None)
        node.streams[other] = stream
        return ev.StreamOpened(self._world.nodes[other].id)

    def _broken(self, node: Node, event: StreamBroken) -> None:
        was_open = node.streams.get(event.entity) == event.stream
        was_dialled = node.dialling.get(event.entity) == event.stream
        if was_open:
            del node.streams[event.entity]
            self._world.shaper.discard_frames(node.number, event.entity)
        if was_dialled:
            del node.dialling[event.entity]
        if was_open or was_dialled:
            self._enqueue(node, ev.StreamClosed(self._world.nodes[event.entity].id))

    def _enqueue(self, node: Node, event: ev.Event) -> None:
        if node.is_draining:  # the stream's frames may be read next, and must follow this event
            node.lanes.put(event)
        else:
            self._world.put(0, node.number, node.number, LocalEvent(node.boot, event))
