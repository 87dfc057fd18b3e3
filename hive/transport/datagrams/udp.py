"""Datagrams over UDP: a raw non-blocking socket, drained per wake-up.

Python has no recvmmsg; what makes UDP fast under trio is to wait for readability once and then
take everything that is there. A failed send or receive loses one datagram and is counted. ICMP
errors are not seen: the kernel does not report them on an unconnected socket.
"""

from __future__ import annotations

import errno
import socket
import sys
from collections import Counter
from collections.abc import Awaitable, Callable
from enum import StrEnum
from typing import TypeAlias

import trio

from hive.addresses import Address, format_address
from hive.errors import ConfigError, TransportError
from hive.lazy_dataclass import dataclass
from hive.transport.datagrams.packets import DATAGRAM_BYTES_MAX
from hive.transport.datagrams.source_addresses import Source, track

_Waiting: TypeAlias = Callable[[socket.socket], Awaitable[None]]


class Loss(StrEnum):
    """Why a datagram was not carried; the keys of `UdpCarrier.losses`."""

    OUTBOX_FULL = "outbox_full"
    NETWORK = "network"
    TOO_LARGE = "too_large"


@dataclass(frozen=True, slots=True, kw_only=True)
class UdpConfig:
    """Bounds of one socket."""

    drain_count: int = 256
    """Datagrams read per wake-up. Higher values starve other tasks; lower ones add wake-ups."""
    outbox_count: int = 512
    """Datagrams queued while the kernel's buffer is full. Higher values add delay under load."""
    buffer_bytes: int = 1 << 20
    """The requested size of the send and receive buffers. Lower values drop bursts."""

    def __post_init__(self) -> None:
        if min(self.drain_count, self.outbox_count, self.buffer_bytes) <= 0:
            raise ConfigError("UDP socket limits must be positive")


class AddressAbsent(TransportError):
    """The address is not currently assigned to this machine. Its interface may be down."""


class UdpCarrier:
    """One bound UDP socket, IPv4 or IPv6. A dual-stack node uses two carriers."""

    def __init__(self, address: Address, config: UdpConfig | None = None) -> None:
        """Binds; port 0 picks a free port. Raises `TransportError` or its subclass
        `AddressAbsent`."""
        self._config = config or UdpConfig()
        family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
        try:
            self._socket = socket.socket(family, socket.SOCK_DGRAM)
        except OSError as error:
            hint = "this machine has no IPv6: remove IPv6 addresses from `listen` and `also_listen`"
            raise AddressAbsent(f"cannot bind {format_address(address)}", hint=hint) from error
        try:
            self._prepare(family)
            self._socket.bind(address)
        except OSError as error:
            self._socket.close()
            hint = (
                "the port is in use, or the address is not local: change `listen`, `udp_port` and "
                "`tls_port` in the home's config.toml"
            )
            kind = AddressAbsent if error.errno == errno.EADDRNOTAVAIL else TransportError
            raise kind(f"cannot bind {format_address(address)}", hint=hint) from error
        name = self._socket.getsockname()
        self._address: Address = (name[0], name[1])
        self.sources = track(self._socket)
        granted = self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF)
        self.receive_buffer_bytes = granted // 2 if sys.platform == "linux" else granted
        """Linux silently caps the request at `net.core.rmem_max`, and reports twice the result."""
        self._outbox: list[tuple[Address, bytes, Source | None]] = []
        self._has_outgoing = trio.Event()
        self.losses: Counter[Loss] = Counter()

    def _prepare(self, family: int) -> None:
        self._socket.setblocking(False)
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, self._config.buffer_bytes)
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, self._config.buffer_bytes)
        if family == socket.AF_INET6:
            self._socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)

    @property
    def address(self) -> Address:
        """Where this carrier receives."""
        return self._address

    def transmit(self, address: Address, datagram: bytes) -> None:
        """Sends best effort, at once or from the bounded outbox; never waits, never raises."""
        if len(datagram) > DATAGRAM_BYTES_MAX:
            self.losses[Loss.TOO_LARGE] += 1
            return
        source = self.sources.choose(address) if self.sources else None
        if self._outbox or not self._try(address, datagram, source):
            if len(self._outbox) >= self._config.outbox_count:
                self.losses[Loss.OUTBOX_FULL] += 1
                return
            self._outbox.append((address, datagram, source))
            self._has_outgoing.set()

    def _try(self, address: Address, datagram: bytes, source: Source | None) -> bool:
        """False where the kernel's buffer is full; any other failure loses this datagram only."""
        try:
            if source is None:
                self._socket.sendto(datagram, address)
            else:
                self._socket.sendmsg([datagram], [source], 0, address)
        except BlockingIOError:
            return False
        except OSError, ValueError, OverflowError, TypeError:  # the last: a NUL in the host
            if source is not None:  # this host may have lost that address
                return self._try(address, datagram, None)
            self.losses[Loss.NETWORK] += 1
        return True

    async def receive(self) -> list[tuple[Address, bytes]]:
        """Waits for at least one datagram and returns up to `drain_count`."""
        while True:
            await self._wait(trio.lowlevel.wait_readable)
            batch = self._drain()
            if batch:
                return batch

    def _drain(self) -> list[tuple[Address, bytes]]:
        batch: list[tuple[Address, bytes]] = []
        if self.sources:
            self.sources.end_batch()
        receive = (self.sources or self._socket).recvfrom
        for _ in range(self._config.drain_count):
            try:
                untrusted, name = receive(DATAGRAM_BYTES_MAX + 1)
            except BlockingIOError:
                break
            except OSError:
                self.losses[Loss.NETWORK] += 1
                continue
            if len(untrusted) > DATAGRAM_BYTES_MAX:
                self.losses[Loss.TOO_LARGE] += 1
                continue
            batch.append((name[:2], untrusted))
        return batch

    async def flush(self) -> None:
        """Sends queued datagrams whenever the socket is writable; runs until cancelled."""
        while True:
            await self._has_outgoing.wait()
            while self._outbox:
                await self._wait(trio.lowlevel.wait_writable)
                while self._outbox and self._try(*self._outbox[0]):
                    del self._outbox[0]
            self._has_outgoing = trio.Event()

    async def _wait(self, wait: _Waiting) -> None:
        try:
            await wait(self._socket)
        except (OSError, ValueError, trio.ClosedResourceError) as error:
            raise TransportError("the socket is closed") from error

    def close(self) -> None:
        """Closes the socket. Waiting tasks get `TransportError`."""
        trio.lowlevel.notify_closing(self._socket)
        self._socket.close()
