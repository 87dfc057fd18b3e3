"""Tunnels: TLS connections that carry datagrams where UDP is blocked.

A tunnel uses the node's TCP port with its own ALPN name. Each end's first frame is its UDP port.
Every later frame is one datagram, or empty as a keepalive. TLS authenticates neither end: a tunnel
is trusted as little as UDP, and the datagram machine runs its usual handshake over it.

The machine sees a tunnel as one more address: the other end's host and UDP port, with the tunnel's
number in the bits above the port. Opening a tunnel therefore cannot divert a contact's traffic. A
contact moves to it only through a handshake or a path challenge.

A node opens at most 256 tunnels and accepts 512, two per peer. At most 64 of them may await a
handshake, each for 20 s.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import field
from itertools import count
from typing import Final

import trio

from hive.addresses import PORT_MAX, Address
from hive.errors import MalformedFrame, ProtocolViolation, RemoteError, TransportError
from hive.lazy_dataclass import dataclass
from hive.transport.frames import FrameStream
from hive.transport.tls.connection_limits import Places
from hive.wire.ids import PeerId

DIALLED_COUNT_MAX: Final = 256
ACCEPTED_COUNT_MAX: Final = 512
"""Half of the default `stream_count_max`, towards which accepted tunnels also count."""
UNPROVEN_COUNT_MAX: Final = 64
"""Accepted tunnels over which no handshake has completed."""
UNPROVEN_FRAMES_MAX: Final = 512
PER_PEER_COUNT_MAX: Final = 2
"""Both ends may dial at the same time."""
OUTBOX_COUNT_MAX: Final = 128
KEEPALIVE_S: Final = 15
UNUSED_S: Final = 20
"""A tunnel is closed when no contact has used it for this long. A handshake takes at most 15 s."""
_PORT_BITS: Final = 16


def is_tunnel(address: Address) -> bool:
    return address[1] > PORT_MAX


def udp_address(address: Address) -> Address:
    """The UDP address that a tunnel replaces. A UDP address is returned unchanged."""
    return address[0], address[1] & PORT_MAX


@dataclass(slots=True)
class Tunnel:
    """One open tunnel. Cancelling `scope` closes it."""

    address: Address
    is_dialled: bool
    scope: trio.CancelScope
    peer: PeerId | None = None
    """The peer that last completed a handshake or a path challenge over it."""
    outbox: list[bytes] = field(default_factory=list)
    has_outgoing: trio.Event = field(default_factory=trio.Event)

    def keep(self) -> None:
        """Postpones closing by `UNUSED_S`."""
        self.scope.deadline = trio.current_time() + UNUSED_S


class Tunnels:
    """The open tunnels. `deliver` receives each untrusted datagram with its tunnel's address."""

    def __init__(self, deliver: Callable[[Address, bytes], None]) -> None:
        self._deliver = deliver
        self._unproven = Places(UNPROVEN_COUNT_MAX)
        self._numbers = count()
        self.open: dict[Address, Tunnel] = {}
        self.drops: Counter[str] = Counter()

    def transmit(self, address: Address, datagram: bytes) -> bool:
        """Queues a datagram, or drops it if the outbox is full. False if the tunnel is closed."""
        tunnel = self.open.get(address)
        if tunnel is None:
            return False
        if len(tunnel.outbox) < OUTBOX_COUNT_MAX:
            tunnel.outbox.append(datagram)
            tunnel.has_outgoing.set()
        else:
            self.drops["outbox_full"] += 1
        return True

    def proven(self, address: Address, peer: PeerId) -> None:
        """Records that a peer was reached at an address, and closes its surplus tunnels: all of
        them if that is a UDP address."""
        others = [t for t in self.open.values() if t.peer == peer and t.address != address]
        kept_count = PER_PEER_COUNT_MAX - 1 if is_tunnel(address) else 0
        for each in others[::-1][kept_count:]:
            each.scope.cancel()
        if tunnel := self.open.get(address):
            tunnel.peer = peer
            tunnel.keep()
            self._unproven.leave(tunnel.scope)

    def has_room(self, *, is_dialled: bool) -> bool:
        open_count = sum(each.is_dialled == is_dialled for each in self.open.values())
        return open_count < (DIALLED_COUNT_MAX if is_dialled else ACCEPTED_COUNT_MAX)

    async def carry(
        self, stream: FrameStream, own_port: int, on_dialled: Callable[[Tunnel], None] | None = None
    ) -> Tunnel | None:
        """Runs a tunnel on a stream until it ends. Returns it, or None if it never opened.

        The end that dialled passes `on_dialled`, which is called once the tunnel is open. An
        `own_port` of 0 makes the other end use the connection's source port, as behind a NAT.
        """
        tunnel, is_dialled = None, on_dialled is not None
        with trio.move_on_after(UNUSED_S) as scope:
            try:
                if not is_dialled and not self._unproven.take(stream.address, scope):
                    self.drops["no_place"] += 1
                    return None
                address = await self._exchange_ports(stream, own_port)
                if self.has_room(is_dialled=is_dialled):
                    tunnel = self._add(address, scope, is_dialled=is_dialled)
                    if on_dialled is not None:
                        on_dialled(tunnel)
                    await self._run(tunnel, stream)
                else:
                    self.drops["no_place"] += 1
            except RemoteError, TransportError:
                self.drops["broken"] += 1
            finally:
                self._unproven.leave(scope)
                if tunnel is not None:
                    del self.open[tunnel.address]
        return tunnel

    async def _exchange_ports(self, stream: FrameStream, own_port: int) -> Address:
        await stream.send(own_port.to_bytes(2, "big"))
        untrusted = await stream.receive()
        if untrusted is None or len(untrusted) != 2:
            raise MalformedFrame("a tunnel must begin with a port")
        return stream.address[0], int.from_bytes(untrusted, "big") or stream.address[1]

    def _add(self, udp: Address, scope: trio.CancelScope, *, is_dialled: bool) -> Tunnel:
        numbers = (1 + each % PORT_MAX for each in self._numbers)
        addresses = ((udp[0], number << _PORT_BITS | udp[1]) for number in numbers)
        address = next(each for each in addresses if each not in self.open)
        tunnel = self.open[address] = Tunnel(address, is_dialled, scope)
        return tunnel

    async def _run(self, tunnel: Tunnel, stream: FrameStream) -> None:
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._send, tunnel, stream)
                await self._receive(tunnel, stream)
                nursery.cancel_scope.cancel()
        except* RemoteError, TransportError:
            self.drops["broken"] += 1

    async def _send(self, tunnel: Tunnel, stream: FrameStream) -> None:
        while True:
            with trio.move_on_after(KEEPALIVE_S):
                await tunnel.has_outgoing.wait()
            datagrams, tunnel.outbox, tunnel.has_outgoing = tunnel.outbox, [], trio.Event()
            await stream.send(*datagrams or [b""])

    async def _receive(self, tunnel: Tunnel, stream: FrameStream) -> None:
        frame_count = 0
        while (untrusted := await stream.receive()) is not None:
            frame_count += 1
            if tunnel.peer is None and frame_count > UNPROVEN_FRAMES_MAX:
                raise ProtocolViolation("a tunnel carried too many frames without a handshake")
            if untrusted:
                self._deliver(tunnel.address, untrusted)
            await trio.lowlevel.checkpoint()
