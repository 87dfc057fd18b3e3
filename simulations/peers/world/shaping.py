"""Carries the traffic of nodes whose links have a limited speed.

A packet passes its sender's uplink, the network with its latency and faults, and its receiver's
downlink. Each link is a `LinkQueue`. A frame travels in segments, so a large one blocks neither
datagrams nor other streams. While a stream has no room, its frames wait in the shipped `Outbox`,
which reorders them and drops the excess as on a real node.

Traffic between two nodes with unlimited links does not come here.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial
from typing import Final, NamedTuple, Protocol

from hive.node.concurrency.origins import origin_of
from hive.node.network.outbox import Outbox
from hive.protocol import events as ev
from hive.transport.tls.streams import UNSENT_BYTES_MAX

from ...engine.link_faults import Packet
from ...engine.link_queue import QUEUE_US, LinkQueue
from ...engine.network import Network
from .events import Frame, LinkTimer, NodeEvent
from .nodes import Node
from .traffic import kind_of, kind_of_frame

SEGMENT_BYTES: Final = 1_400

OnPassed = Callable[[Packet, str, int, int], None]
"""Takes a packet, its kind of traffic, how many of its bytes pass a link, and when they do."""


class WorldPort(Protocol):
    """The part of the `World` interface that `Shaper` uses."""

    network: Network
    performing: ev.Effect | None

    @property
    def now_us(self) -> int:
        """Virtual time."""

    def put(self, delay_us: int, destination: int, source: int, what: NodeEvent) -> None:
        """Schedules an event at a node."""


class _Link(NamedTuple):
    mbit_s: float
    up: LinkQueue
    down: LinkQueue


@dataclass(slots=True, eq=False)
class _Flow:
    """The streams from one node to another."""

    window_bytes: float
    """What the slower link sends during the latency and a full queue."""
    outbox: Outbox = field(default_factory=Outbox)
    transmit: Callable[[Frame], None] | None = None
    stream: int = 0
    """The stream of the frames in the outbox."""
    waiting_bytes: int = 0
    """Of the segments that wait for the queue of either link."""
    in_flight_bytes: int = 0
    last_arrival_us: int = 0
    is_taking: bool = False

    @property
    def has_room(self) -> bool:
        is_in_window = self.in_flight_bytes < self.window_bytes + UNSENT_BYTES_MAX
        return is_in_window and self.waiting_bytes < UNSENT_BYTES_MAX


class _Segment(NamedTuple):
    flow: _Flow
    packet: Packet
    kind: str
    bytes_count: int
    event: NodeEvent | None
    """What arrives with it, if it is the last segment of its packet."""


class Shaper:
    """The links of all nodes."""

    def __init__(self, world: WorldPort) -> None:
        self.on_sent: OnPassed | None = None
        self.on_received: OnPassed | None = None
        self.dropped_frame_count = 0
        self._world = world
        self._limited: dict[int, _Link] = {}
        self._unlimited = self._new_link(0, math.inf)
        self._flows: dict[tuple[int, int], _Flow] = {}
        self._mirrors: dict[tuple[int, int], list[LinkQueue]] = {}

    def limit(self, number: int, mbit_s: float) -> None:
        """Sets the speed of a node's link in each direction, before the node starts."""
        if mbit_s < math.inf:
            self._limited[number] = self._new_link(number, mbit_s)

    def mirror(self, source: int, destinations: Iterable[int], onto: int) -> None:
        """Makes the uplink of `onto` also carry the streams from `source` to these nodes.

        The copies only take time on that link. They arrive nowhere, and are not counted.
        """
        if link := self._limited.get(onto):
            for destination in destinations:
                self._mirrors.setdefault((source, destination), []).append(link.up)

    def is_limited(self, source: int, destination: int) -> bool:
        return source in self._limited or destination in self._limited

    def queues(self) -> dict[int, tuple[LinkQueue, LinkQueue]]:
        """By node number, the uplink and downlink of each limited link."""
        return {number: (link.up, link.down) for number, link in self._limited.items()}

    def _new_link(self, number: int, mbit_s: float) -> _Link:
        schedule = partial(self._schedule, number)
        return _Link(mbit_s, LinkQueue(mbit_s, schedule), LinkQueue(mbit_s, schedule))

    def _link_of(self, number: int) -> _Link:
        return self._limited.get(number, self._unlimited)

    def _schedule(self, number: int, at_us: int, action: Callable[[], None]) -> None:
        self._world.put(at_us - self._world.now_us, number, number, LinkTimer(action))

    # Datagrams.

    def send_datagram(self, packet: Packet, event: NodeEvent) -> None:
        """A datagram that the network loses still uses its sender's link."""
        now_us, kind = self._world.now_us, kind_of(self._world.performing)
        left_us = self._link_of(packet.source).up.add_datagram(packet.bytes_count, now_us)
        if left_us is None:
            return
        if self.on_sent:
            self.on_sent(packet, kind, packet.bytes_count, left_us)
        if packet.is_lost:
            return
        receive = partial(self._receive_datagram, packet, kind, event)
        for at_us in (packet.at_us, *packet.copies_at_us):
            self._schedule(packet.destination, at_us + left_us - now_us, receive)

    def _receive_datagram(self, packet: Packet, kind: str, event: NodeEvent) -> None:
        world = self._world
        at_us = self._link_of(packet.destination).down.add_datagram(
            packet.bytes_count, world.now_us
        )
        if at_us is None:
            return
        if self.on_received:
            self.on_received(packet, kind, packet.bytes_count, at_us)
        world.put(at_us - world.now_us, packet.destination, packet.source, event)

    # Outboxes.

    def queue_frame(
        self, node: Node, other: int, frame: Frame, transmit: Callable[[Frame], None]
    ) -> None:
        """Calls `transmit` once the stream has room, unless the outbox drops the frame."""
        flow, payload, core = self._flow(node.number, other), frame.payload, node.machine.core
        if flow.stream != frame.stream:
            flow.stream, flow.outbox = frame.stream, Outbox()
        flow.transmit, outbox = transmit, flow.outbox
        if outbox.is_repeat(payload):
            return
        lane = outbox.lane_of(payload, partial(origin_of, core, sender_org=core.own.org))
        if outbox.is_full:
            self.dropped_frame_count += 1
            outbox.shed(lane, len(payload))
        outbox.put(payload, lane)
        self._take_frames(flow)

    def discard_frames(self, source: int, destination: int) -> None:
        """Empties the outbox of a stream that has ended."""
        if flow := self._flows.get((source, destination)):
            flow.outbox = Outbox()

    def _take_frames(self, flow: _Flow) -> None:
        if flow.is_taking:
            return
        flow.is_taking = True
        while flow.transmit and flow.has_room and not flow.outbox.is_empty:
            flow.transmit(Frame(flow.stream, flow.outbox.take()))
        flow.is_taking = False

    def _flow(self, source: int, destination: int) -> _Flow:
        flow = self._flows.get((source, destination))
        if flow is None:
            mbit_s = min(self._link_of(source).mbit_s, self._link_of(destination).mbit_s)
            window_us = self._world.network.topology.base_us(source, destination) + QUEUE_US
            flow = self._flows[source, destination] = _Flow(mbit_s / 8 * window_us)
        return flow

    # Segments.

    def send_on_stream(self, packet: Packet, event: NodeEvent) -> None:
        """Delivers the event once all bytes of the packet have passed both links."""
        flow, uplink = (
            self._flow(packet.source, packet.destination),
            self._link_of(packet.source).up,
        )
        if isinstance(event, Frame):
            kind = kind_of_frame(event.payload)
        else:
            kind = kind_of(self._world.performing)
        flow.waiting_bytes += packet.bytes_count
        flow.in_flight_bytes += packet.bytes_count
        was_taking, flow.is_taking = flow.is_taking, True  # no frame may get between the segments
        for left in range(packet.bytes_count, 0, -SEGMENT_BYTES):
            size = min(left, SEGMENT_BYTES)
            segment = _Segment(flow, packet, kind, size, event if size == left else None)
            uplink.add_segment(flow, size, self._world.now_us, partial(self._on_uplink, segment))
        flow.is_taking = was_taking

    def _on_uplink(self, segment: _Segment, left_us: int) -> None:
        flow, packet = segment.flow, segment.packet
        flow.waiting_bytes -= segment.bytes_count
        if self.on_sent:
            self.on_sent(packet, segment.kind, segment.bytes_count, left_us)
        for uplink in self._mirrors.get((packet.source, packet.destination), ()):
            uplink.add_segment(flow, segment.bytes_count, self._world.now_us, _discard)
        at_us = max(left_us + packet.at_us - packet.sent_us, flow.last_arrival_us)
        flow.last_arrival_us = at_us
        self._schedule(packet.destination, at_us, partial(self._reach_downlink, segment))
        self._take_frames(flow)

    def _reach_downlink(self, segment: _Segment) -> None:
        segment.flow.waiting_bytes += segment.bytes_count
        downlink = self._link_of(segment.packet.destination).down
        on_queued = partial(self._on_downlink, segment)
        downlink.add_segment(segment.flow, segment.bytes_count, self._world.now_us, on_queued)

    def _on_downlink(self, segment: _Segment, at_us: int) -> None:
        world, flow, packet = self._world, segment.flow, segment.packet
        flow.waiting_bytes -= segment.bytes_count
        flow.in_flight_bytes -= segment.bytes_count
        if self.on_received:
            self.on_received(packet, segment.kind, segment.bytes_count, at_us)
        if segment.event is not None:
            world.put(at_us - world.now_us, packet.destination, packet.source, segment.event)
        self._take_frames(flow)


def _discard(left_us: int) -> None:
    """A mirrored segment goes no further than the uplink."""
