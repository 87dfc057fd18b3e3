"""An in-memory network with seeded delays and partitions, behind the node's carriers.

Datagrams can overtake each other, and a partition drops them. Streams behave like TCP: they keep
their order, stall during a partition and break if it lasts. The TLS handshake and the checks of
certificates are the shipped ones; the frames after it are not encrypted, to save time.
"""

from __future__ import annotations

import hashlib
import itertools
import ssl
from collections import Counter, deque
from collections.abc import Callable, Iterable
from contextvars import copy_context
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, cast

import trio

from hive.addresses import Address, format_address
from hive.batches import batched
from hive.errors import ConfigError, TransportError
from hive.node.network.sockets import Sockets
from hive.transport.datagrams.udp import UdpConfig
from hive.transport.frames import seconds
from hive.transport.loopback import LoopbackCarrier, LoopbackNetwork
from hive.transport.ports import StreamHandler
from hive.transport.stream_config import StreamConfig
from hive.transport.tls.streams import TlsStreams

from ..engine.network import HEADER_BYTES
from .determinism import Environment
from .handshakes import Offer, Offers, Session, handshake

TICK_US: Final = 1_000
"""A delivery takes one to three of these."""
STALL_S_MAX: Final = seconds(StreamConfig().frame_deadline_us)
"""The `TCP_USER_TIMEOUT` of a real stream."""
SYN_RETRY_S: Final = 1
SEGMENT_BYTES: Final = 4_096
QUEUE_S: Final = 0.2
"""A stream's sender waits while a line's queue is longer than this."""


@dataclass(slots=True)
class Line:
    """A host's connection to the network. The rate limits each direction; 0 means no limit."""

    delay_s: float = 0
    bytes_per_s: int = 0
    received_bytes: int = 0
    up_free_s: float = 0
    down_free_s: float = 0


class Network(LoopbackNetwork):
    """The hosts of one run, and the partitions between them."""

    def __init__(self, environment: Environment) -> None:
        super().__init__()
        self.later = partial(environment.schedule, tick_us=TICK_US)
        self.acceptors: dict[Address, tuple[Host, Callable[[_StreamEnd, Address], None]]] = {}
        self.stalled: dict[_StreamEnd, float] = {}
        """The streams that wait for the end of a partition, and since when."""
        self.traffic = hashlib.sha256()
        """A running digest of every datagram and frame that was sent, and of its time."""
        self.sent_bytes: Counter[str] = Counter()
        """By host, with the same overhead for a packet as among simulated peers."""
        self.lines: dict[str, Line] = {}
        """The hosts that are distant or slow."""
        self.hidden: dict[str, set[str]] = {}
        """The hosts that accept no connections, each with the hosts that it has sent to."""
        self.reboot_counts: Counter[str] = Counter()
        """By host. A reboot loses what the host's stalled streams have yet to deliver."""
        self._cuts: set[tuple[str, str]] = set()
        self._sides: dict[str, int] = {}
        self._side_numbers = itertools.count()

    def partition(self, addresses: Iterable[str]) -> None:
        """Lets these hosts reach only each other."""
        self._sides |= dict.fromkeys(addresses, next(self._side_numbers))
        self._resume()

    def put_beside(self, host: str, other: str) -> None:
        """Puts a host on another one's side of the partitions."""
        if other in self._sides:
            self._sides[host] = self._sides[other]
        else:
            self._sides.pop(host, None)

    def cut(self, one: str, other: str) -> None:
        """Removes only the route between two hosts."""
        self._cuts |= {(one, other), (other, one)}

    def heal(self) -> None:
        self._sides.clear()
        self._cuts.clear()
        self._resume()

    def connects(self, one: str, other: str) -> bool:
        return self._sides.get(one) == self._sides.get(other) and (one, other) not in self._cuts

    def passes_firewalls(self, source: str, target: str) -> bool:
        """A hidden host receives only replies to its datagrams, and none from another one."""
        if source in self.hidden:
            self.hidden[source].add(target)
            return target not in self.hidden
        return target not in self.hidden or source in self.hidden[target]

    def transit(self, source: str, target: str, size: int) -> tuple[float, float]:
        """Queues bytes on both hosts' lines. Returns their time in the queues, and their delay."""
        if not self.lines:
            return 0, 0
        up, down = self.lines.get(source, Line()), self.lines.get(target, Line())
        at_s = now_s = trio.current_time()
        if up.bytes_per_s:
            at_s = up.up_free_s = max(at_s, up.up_free_s) + size / up.bytes_per_s
        if down.bytes_per_s:
            at_s = down.down_free_s = max(at_s, down.down_free_s) + size / down.bytes_per_s
        down.received_bytes += size
        return at_s - now_s, up.delay_s + down.delay_s

    def record(self, source: str, payload: bytes) -> None:
        self.sent_bytes[source] += len(payload) + HEADER_BYTES
        self.traffic.update(b"%f" % trio.current_time() + payload)

    def _resume(self) -> None:
        for end in self.stalled:
            self.later(end.deliver)


class Host:
    """The sockets of one process. Once it is killed, nothing that it sends arrives."""

    def __init__(self, network: Network, ip: str) -> None:
        self.network, self.ip = network, ip
        self.is_killed = False
        self.streams: dict[_StreamEnd, None] = {}
        self.sockets = Sockets(
            partial(_Datagrams, self), partial(_Streams, self), lambda: [("eth0", ip)]
        )

    def kill(self) -> None:
        self.is_killed = True
        for end in list(self.streams):
            end.close()


class _Datagrams(LoopbackCarrier):
    receive_buffer_bytes = UdpConfig().buffer_bytes

    def __init__(self, host: Host, address: Address) -> None:
        super().__init__(host.network, address)
        self._host = host

    def transmit(self, address: Address, datagram: bytes) -> None:
        host, network = self._host, self._host.network
        if network.hidden and not network.passes_firewalls(host.ip, address[0]):
            return
        if not host.is_killed and network.connects(host.ip, address[0]):
            network.record(host.ip, datagram)
            after_s = sum(network.transit(host.ip, address[0], len(datagram)))
            network.later(partial(super().transmit, address, datagram), after_s=after_s)


class _StreamEnd(trio.abc.Stream):
    """One end of a connection. Only a slow line blocks sending. An empty chunk ends the stream."""

    other: _StreamEnd
    offer: Offer
    session: Session

    def __init__(self, host: Host) -> None:
        self._host, self._network = host, host.network
        self._reboot_count = host.network.reboot_counts[host.ip]
        self._sent: list[bytes] = []
        self._in_transit: deque[bytes] = deque()
        self._received: deque[bytes] = deque()
        self._reader = trio.lowlevel.ParkingLot()
        self._is_closed = False
        self._writable_at = 0.0
        """Until then, a slow line holds more than `QUEUE_S` of what this end has sent."""
        host.streams[self] = None

    def getpeercert(self, binary_form: bool) -> bytes | None:
        return self.session.peer_certificate

    def selected_alpn_protocol(self) -> str | None:
        return self.session.protocol

    @property
    def has_unsent(self) -> bool:
        return self._is_closed or trio.current_time() < self._writable_at

    def send_nowait(self, data: bytes) -> None:
        if not self._is_closed:
            self._network.record(self._host.ip, data)
            for segment in self._segments(data):
                self._writable_at = trio.current_time() + self._transmit(segment) - QUEUE_S

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        await trio.lowlevel.checkpoint_if_cancelled()
        if self._is_closed:
            raise trio.BrokenResourceError
        if self.has_unsent:
            await trio.sleep_until(self._writable_at)
        self._network.record(self._host.ip, bytes(data))
        for segment in self._segments(bytes(data)):
            if (queued_s := self._transmit(segment)) > QUEUE_S:
                await trio.sleep(queued_s - QUEUE_S)

    def _segments(self, data: bytes) -> list[bytes]:
        size = SEGMENT_BYTES if self._network.lines else len(data) or 1
        return list(batched(data, size))

    def _transmit(self, chunk: bytes) -> float:
        """Returns how long the chunk waits for the lines."""
        queued_s, delay_s = self._network.transit(self._host.ip, self.other._host.ip, len(chunk))
        if queued_s or delay_s or self._in_transit:
            self._in_transit.append(chunk)
            self._network.later(
                lambda: self._send(self._in_transit.popleft()), after_s=queued_s + delay_s
            )
        else:
            self._send(chunk)
        return queued_s

    def _send(self, chunk: bytes) -> None:
        if not self._sent or self in self._network.stalled:
            self._network.later(self.deliver)
        self._sent.append(chunk)

    def deliver(self) -> None:
        stalled, now_s = self._network.stalled, trio.current_time()
        has_rebooted = self._network.reboot_counts[self._host.ip] > self._reboot_count
        is_buffer_lost = has_rebooted and self in stalled
        since_s = stalled.pop(self, now_s)
        if is_buffer_lost or now_s - since_s > STALL_S_MAX:
            self.close()
            self._sent = [b""]
        if not self._network.connects(self._host.ip, self.other._host.ip):
            stalled[self] = since_s
            return
        self.other._received += self._sent
        self.other._reader.unpark()
        self._sent = []

    async def wait_send_all_might_not_block(self) -> None:
        await trio.lowlevel.checkpoint()

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        await trio.lowlevel.checkpoint_if_cancelled()
        while not self._received and not self._is_closed:
            await self._reader.park()
        if self._is_closed:
            raise trio.BrokenResourceError
        chunk = self._received[0][:max_bytes]
        if rest := self._received[0][len(chunk) :]:
            self._received[0] = rest
        elif chunk:
            self._received.popleft()
        return chunk

    def close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            del self._host.streams[self]
            self._reader.unpark()
            self._transmit(b"")

    async def aclose(self) -> None:
        self.close()
        await trio.lowlevel.checkpoint()


class _Streams(TlsStreams):
    """`TlsStreams` with the methods that touch a socket replaced."""

    def __init__(self, host: Host, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._contexts = cast("Any", Offers(self._contexts))
        self._host, self._network = host, host.network

    async def serve(
        self,
        address: Address,
        handler: StreamHandler,
        nursery: trio.Nursery,
        *,
        task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED,
    ) -> None:
        async def accept(end: Any, source: Address) -> None:
            async with end:
                await self._accept(end, source, handler)

        context = copy_context()  # the new task belongs to this node, not to the one that dials

        def start(end: _StreamEnd, source: Address) -> None:
            context.run(lambda: nursery.start_soon(accept, end, source))

        self._network.acceptors[address] = self._host, start
        try:
            task_status.started(address)
            await trio.sleep_forever()
        finally:
            del self._network.acceptors[address]

    async def _open(self, address: Address, source: str | None) -> Any:
        own, network = self._host, self._network
        with trio.move_on_after(seconds(self._config.dial_deadline_us)):
            await trio.sleep(seconds(2 * TICK_US))
            if address[0] in network.hidden and address[0] != own.ip:
                await trio.sleep_forever()
            while not network.connects(own.ip, address[0]):  # noqa: ASYNC110
                await trio.sleep(SYN_RETRY_S)
            if address in network.acceptors:
                host, accept = network.acceptors[address]
                if not (own.is_killed or host.is_killed):
                    here, there = _StreamEnd(own), _StreamEnd(host)
                    here.other, there.other = there, here
                    accept(there, (own.ip, network.free_port()))
                    return here
        raise TransportError(f"nothing is listening at {format_address(address)}")

    async def _handshake(self, transport: Any, context: Any, *, is_server: bool) -> Any:
        """Waits for the other end's offer. The plain stream then stands in for the TLS stream."""
        transport.offer = context
        with trio.fail_after(seconds(self._config.handshake_deadline_us)):
            await transport.send_all(b"hello")
            if not await transport.receive_some():
                raise trio.BrokenResourceError
        client = transport.other if is_server else transport
        try:
            transport.session = handshake(client.offer, client.other.offer)[is_server]
        except (ssl.SSLError, ConfigError) as error:
            raise trio.BrokenResourceError from error
        return transport
