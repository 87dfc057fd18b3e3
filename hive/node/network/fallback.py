"""Moves a contact's datagrams to a TCP tunnel when UDP fails, and back when it works again.

Every handshake starts on UDP. If it gets no answer, it is repeated over a tunnel. A contact that
stops answering is probed, and then gets a new handshake. The end that dialled a tunnel keeps
probing the contact's UDP address, and an answer there moves the contact and closes the tunnel.

The protocol layer sees only UDP addresses, whichever path is in use.

A handshake moves to a tunnel after about 1.5 s, or 0.3 s if the node has a proxy or already uses a
tunnel. UDP is probed again every 10 s. The tunnel carries the same encrypted datagrams as UDP, with
the same cookies, trust checks and rate limits. Memories use their own connection.

Tunnelling the datagrams keeps one implementation of membership and discovery, which the simulator
tests. Its cost is a second connection per peer, on which a lost packet delays the ones behind it.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

import trio

from hive.addresses import Address, format_address
from hive.errors import TransportError
from hive.node import clocks
from hive.node.network.datagrams import Datagrams
from hive.node.network.reachability import isolation, source_for
from hive.node.reporting.logs import Log
from hive.protocol import events as ev
from hive.protocol.limits.bounded import BoundedMap
from hive.transport.datagrams import events as wire
from hive.transport.datagrams import packets
from hive.transport.datagrams.machine import DatagramMachine
from hive.transport.frames import FrameStream
from hive.transport.tls.streams import TlsStreams
from hive.transport.tls.tunnels import Tunnel, Tunnels, is_tunnel, udp_address
from hive.wire.clock import MILLISECOND_US, SECOND_US, Now
from hive.wire.ids import PeerId

UDP: Final = "udp"
TCP: Final = "tcp"
PROXY: Final = "proxy"

UDP_WAIT_US: Final = 1_200 * MILLISECOND_US
"""How long a handshake waits for an answer over UDP. Discovery allows 3 s for both attempts."""
UDP_WAIT_SHORT_US: Final = 200 * MILLISECOND_US
"""The same for a node that has a proxy, or has already had to dial a tunnel."""
REDIAL_US: Final = 3 * SECOND_US
"""The least time between attempts to one address. The protocol adds its own backoff."""
DIALS_MAX: Final = 32
ADDRESSES_MAX: Final = 1_024
CHECK_INTERVAL_S: Final = 2
SILENCE_US: Final = 3 * SECOND_US
UNANSWERED_COUNT_MAX: Final = 3
"""A contact is probed after this many datagrams to it and `SILENCE_US` without one from it."""
UDP_PROBE_INTERVAL_US: Final = 10 * SECOND_US


class FallbackDatagrams(Datagrams):
    """Datagrams over UDP or tunnels.

    `attend` runs a function that feeds the machine. `hosts` are the node's listen addresses,
    `own_port` returns its advertised UDP port, and `tls_port_of` the TCP port that a known peer
    signed for a UDP address, or 0. `stretch` returns the factor by which an overloaded node waits
    longer.
    """

    def __init__(
        self,
        machine: DatagramMachine,
        transmit_udp: Callable[[Address, bytes], None],
        post: Callable[[ev.Event], None],
        *,
        attend: Callable[[Callable[[], None]], None],
        streams: TlsStreams,
        hosts: tuple[str, ...],
        own_port: Callable[[], int],
        tls_port_of: Callable[[Address], int],
        stretch: Callable[[], int],
        log: Log,
        receive_buffer_bytes: int,
    ) -> None:
        super().__init__(
            machine,
            self._transmit,
            post,
            clocks.read,
            on_version_mismatch=log.version_mismatch,
            receive_buffer_bytes=receive_buffer_bytes,
        )
        self._transmit_udp, self._attend, self._streams = transmit_udp, attend, streams
        self._hosts, self._own_port, self._tls_port_of = hosts, own_port, tls_port_of
        self._stretch = stretch
        self._log = log
        self.tunnels = Tunnels(self._deliver)
        self._nursery: trio.Nursery | None = None
        self._dials = trio.Semaphore(DIALS_MAX)
        self._tried_at_us: BoundedMap[Address, int] = BoundedMap(ADDRESSES_MAX)
        self._tls_ports: BoundedMap[Address, int] = BoundedMap(ADDRESSES_MAX)
        self._probe_at_us: dict[Address, int] = {}  # for each dialled tunnel
        self._silent: set[PeerId] = set()
        self._is_answered: BoundedMap[bytes, bool] = BoundedMap(ADDRESSES_MAX)
        """For each UDP handshake that is falling back, by id: whether its COOKIE has arrived."""

    def path_of(self, peer: PeerId) -> str:
        """`UDP`, `TCP` or `PROXY`."""
        contact = self.machine.contact(peer)
        tunnel = self.tunnels.open.get(contact.address) if contact else None
        if tunnel is None:
            return UDP
        return PROXY if tunnel.is_dialled and self._streams.is_proxied(tunnel.address[0]) else TCP

    async def run(self, *, task_status: trio.TaskStatus[None]) -> None:
        """Dials tunnels and checks the contacts' paths until cancelled."""
        try:
            async with trio.open_nursery() as self._nursery:
                task_status.started()
                while True:
                    await trio.sleep(CHECK_INTERVAL_S)
                    for event in (*self._check_silent(), *self._check_tunnels()):
                        self._attend(partial(self.feed, event))
        finally:
            self._nursery = None

    async def accept(self, stream: FrameStream) -> None:
        """Runs a tunnel that another node dialled."""
        await self.tunnels.carry(stream, self._own_port())

    # Between the machine and the protocol.

    def perform(self, effect: ev.Effect) -> bool:
        if isinstance(effect, ev.Dial) and effect.tls_port:
            self._tls_ports.put((effect.endpoint.host, effect.endpoint.port), effect.tls_port)
        return super().perform(effect)

    def _endpoint(self, address: Address) -> ev.Endpoint:
        return ev.Endpoint(*udp_address(address))

    def _reached(self, reached: wire.PeerReached) -> None:
        self.tunnels.proven(reached.address, reached.peer_id)
        super()._reached(reached)

    def _unreachable(self, failed: wire.PeerUnreachable) -> None:
        """Ignores the failure of a UDP handshake that succeeded over a tunnel."""
        is_by_udp = failed.peer_id is None or self.path_of(failed.peer_id) == UDP
        if is_by_udp or is_tunnel(failed.address):
            super()._unreachable(failed)

    # Between the machine and the network.

    def handle_datagram(self, address: Address, untrusted: bytes, now: Now) -> Address | None:
        """Also notes late answers over UDP, even if the machine has given up on them."""
        if untrusted and untrusted[0] == packets.COOKIE:
            conversation = untrusted[1 : 1 + packets.CONVERSATION_BYTES]
            if conversation in self._is_answered:
                self._is_answered.put(conversation, True)
        return super().handle_datagram(address, untrusted, now)

    def _deliver(self, address: Address, untrusted: bytes) -> None:
        def handle() -> None:
            self.handle_datagram(address, untrusted, clocks.read())

        self._attend(handle)

    def _transmit(self, address: Address, datagram: bytes) -> None:
        kind = datagram[0] if datagram else None
        if not is_tunnel(address):
            self._transmit_udp(address, datagram)
            if kind == packets.HELLO:
                self._fall_back_if_unanswered(address, packets.conversation_untrusted(datagram))
        elif not self.tunnels.transmit(address, datagram) and kind == packets.SEALED:
            self._transmit_udp(udp_address(address), datagram)

    # Falling back.

    def _fall_back_if_unanswered(self, address: Address, conversation: bytes) -> None:
        began_us, now_us = self.machine.unanswered_since_us(address), clocks.read().monotonic_us
        is_blocked = bool(self._probe_at_us) or self._streams.is_proxied(address[0])
        wait_us = UDP_WAIT_SHORT_US if is_blocked else UDP_WAIT_US
        if self._nursery is None or began_us is None or now_us < began_us + wait_us:
            return
        tried_at_us = self._tried_at_us.get(address)
        if tried_at_us is None or now_us >= tried_at_us + REDIAL_US:
            self._tried_at_us.put(address, now_us)
            self._is_answered.put(conversation, False)
            udp_works = partial(self._udp_works, address, conversation, began_us)
            self._nursery.start_soon(self._fall_back, address, udp_works)

    def _udp_works(self, address: Address, conversation: bytes, began_us: int) -> bool:
        """Whether the address has answered over UDP since this handshake began."""
        contact = self.machine.contact_at(address)
        is_heard = contact is not None and contact.heard_us >= began_us
        return is_heard or bool(self._is_answered.get(conversation))

    async def _fall_back(self, address: Address, udp_works: Callable[[], bool]) -> None:
        """Repeats a handshake over the tunnels that replace `address`, or over a new one.

        An accepted tunnel does not prevent a new one: several nodes behind a NAT may name the same
        UDP address.
        """
        if extra_us := (self._stretch() - 1) * UDP_WAIT_US:
            await trio.sleep(extra_us / SECOND_US)
            if udp_works():
                return
        existing = [t for t in self.tunnels.open.values() if udp_address(t.address) == address]
        for each in existing:
            self._attend(partial(self.feed, wire.Dialled(each.address)))
        if any(each.is_dialled for each in existing):
            return
        stream = await self._dial(address)
        if stream is None:
            return
        # Nodes behind one proxy share its address, so their own ports would not tell them apart.
        own_port = 0 if self._streams.is_proxied(address[0]) else self._own_port()
        try:
            tunnel = await self.tunnels.carry(stream, own_port, partial(self._opened, udp_works))
        finally:
            await stream.abort()
        if tunnel is not None:
            self._closed(tunnel)

    async def _dial(self, address: Address) -> FrameStream | None:
        host = address[0]
        if not self._streams.is_proxied(host) and isolation(self._hosts, [host]):
            return None  # a node that listens only on loopback stays on this machine
        if not self._dials.value or not self.tunnels.has_room(is_dialled=True):
            self.tunnels.drops["no_place"] += 1
            return None
        port = self._tls_port_of(address) or self._tls_ports.get(address) or address[1]
        self._dials.acquire_nowait()
        try:
            return await self._streams.dial_tunnel((host, port), source_for(self._hosts, host))
        except TransportError as error:
            self.tunnels.drops["dial"] += 1
            self._log.write("debug", "tunnel_failed", reason=str(error), hint=error.hint)
            return None
        finally:
            self._dials.release()

    def _opened(self, udp_works: Callable[[], bool], tunnel: Tunnel) -> None:
        """Starts the handshake, unless UDP was only slow and has answered meanwhile."""
        self._probe_at_us[tunnel.address] = 0
        address = udp_address(tunnel.address)
        if udp_works():
            tunnel.scope.cancel()
            return
        self._log.write("info", "tunnel_opened", address=format_address(address))
        self._attend(partial(self.feed, wire.Dialled(tunnel.address)))

    def _closed(self, tunnel: Tunnel) -> None:
        """Reconnects a contact that still used the tunnel, because it may be unable to dial."""
        del self._probe_at_us[tunnel.address]
        if self.machine.contact_at(tunnel.address) is not None:
            self._attend(partial(self.feed, wire.Dialled(udp_address(tunnel.address))))

    # Periodic checks.

    def _check_silent(self) -> list[wire.Event]:
        """Probes the contacts that stopped answering, and redials those that ignored the probe.

        An open tunnel is not probed, because it has its own keepalives.
        """
        heard_by_us = clocks.read().monotonic_us - SILENCE_US * self._stretch()
        probed, self._silent = self._silent, set()
        events: list[wire.Event] = []
        for contact in self.machine.silent_contacts(UNANSWERED_COUNT_MAX, heard_by_us):
            if contact.address in self.tunnels.open:
                continue
            address = udp_address(contact.address)
            if contact.peer_id in probed:
                contact.unanswered_count = 0
                events.append(wire.Dialled(address))
            else:
                self._silent.add(contact.peer_id)
                events.append(wire.PathProbed(contact.peer_id, address))
        return events

    def _check_tunnels(self) -> list[wire.Event]:
        """Keeps the tunnels that are in use, and tries UDP again for the dialled ones."""
        now_us = clocks.read().monotonic_us
        events: list[wire.Event] = []
        for address, tunnel in self.tunnels.open.items():
            contact = self.machine.contact_at(address)
            if contact is None:
                continue
            tunnel.keep()
            if tunnel.is_dialled and now_us >= self._probe_at_us[address]:
                self._probe_at_us[address] = now_us + UDP_PROBE_INTERVAL_US
                events.append(wire.PathProbed(contact.peer_id, udp_address(address)))
        return events
