"""Chooses the source address of datagrams that leave a socket bound to `0.0.0.0` or `::`.

The kernel picks the source by route, so a host with several addresses may answer from another
address than the one that was called, and the caller then uses that. `IP_PKTINFO` reports the
destination of each arrival and sets the source of each send.

An immediate answer uses the destination of its request. Later datagrams use the address at which
the peer completed a handshake, so that a forged datagram cannot change it.
"""

from __future__ import annotations

import socket
import sys
from collections import deque
from typing import Final, TypeAlias

from hive.addresses import Address
from hive.lazy_dataclass import dataclass
from hive.protocol.limits.bounded import BoundedMap

Source: TypeAlias = tuple[int, int, bytes]
"""A control message for `sendmsg`."""

PEER_COUNT_MAX: Final = 16_384
UNANSWERED_COUNT_MAX: Final = 32
"""After this many sends without an arrival the kernel chooses again: the route may have changed."""
_CONTROL_BYTES: Final = 64
_ANY: Final = bytes(4)


@dataclass(slots=True)
class _Confirmed:
    source: Source
    unanswered_count: int = 0


def track(bound: socket.socket) -> SourceAddresses | None:
    """None where the socket has only one address, or the system is not Linux."""
    is_wildcard = bound.getsockname()[0] in ("0.0.0.0", "::")
    return SourceAddresses(bound) if is_wildcard and sys.platform == "linux" else None


class SourceAddresses:
    """The local address to use for each remote address of one socket."""

    def __init__(self, bound: socket.socket) -> None:
        if bound.family == socket.AF_INET6:
            bound.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
        else:
            bound.setsockopt(socket.IPPROTO_IP, socket.IP_PKTINFO, 1)
        self._socket = bound
        self._batch: deque[tuple[Address, Source]] = deque()
        self._request: tuple[Address, Source] | None = None
        self._confirmed: BoundedMap[Address, _Confirmed] = BoundedMap(PEER_COUNT_MAX)

    def recvfrom(self, buffer_bytes: int) -> tuple[bytes, Address]:
        """Receives, and notes the destination unless the datagram fills the buffer (too large)."""
        untrusted, control, _, name = self._socket.recvmsg(buffer_bytes, _CONTROL_BYTES)
        if control and len(untrusted) < buffer_bytes:
            level, kind, info = control[0]
            # Keep the address and clear the interface index, so that routing still applies.
            info = info[:16] + _ANY if level == socket.IPPROTO_IPV6 else _ANY + info[4:8] + _ANY
            self._batch.append((name[:2], (level, kind, info)))
        return untrusted, name

    def answering(self, address: Address) -> None:
        """The next datagram of the batch, which came from `address`, is being handled."""
        is_noted = self._batch and self._batch[0][0] == address
        self._request = self._batch.popleft() if is_noted else None
        confirmed = self._confirmed.get(address)
        if confirmed and self._request == (address, confirmed.source):
            confirmed.unanswered_count = 0

    def confirm(self, address: Address) -> None:
        """The datagram being handled proved that its sender receives at `address`."""
        if self._request and self._request[0] == address:
            self._confirmed.put(address, _Confirmed(self._request[1]))

    def end_batch(self) -> None:
        """Forgets the destinations that were not confirmed."""
        self._request = None
        self._batch.clear()

    def choose(self, address: Address) -> Source | None:
        """The source for one datagram; None leaves the choice to the kernel."""
        if self._request and self._request[0] == address:
            return self._request[1]
        confirmed = self._confirmed.get(address)
        if confirmed is None or confirmed.unanswered_count >= UNANSWERED_COUNT_MAX:
            return None
        confirmed.unanswered_count += 1
        return confirmed.source
