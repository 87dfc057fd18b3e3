"""A network inside one process, under the same contract as sockets.

Identities are not authenticated, so use it only for tests and demonstrations of the layers above
transport. Datagrams are lost when a receiver's inbox is full.
"""

from __future__ import annotations

from collections import deque
from typing import Final

import trio

from hive.addresses import Address, format_address
from hive.errors import TransportError
from hive.transport.datagrams.packets import DATAGRAM_BYTES_MAX

_FIRST_FREE_PORT: Final = 49_152
_INBOX_COUNT: Final = 1_024
_DRAIN_COUNT: Final = 256


class LoopbackNetwork:
    """One in-process network: its carriers by address."""

    def __init__(self) -> None:
        self.carriers: dict[Address, LoopbackCarrier] = {}
        self._port = _FIRST_FREE_PORT

    def free_port(self) -> int:
        """Allocates a new port number."""
        self._port += 1
        return self._port


class LoopbackCarrier:
    """Datagrams between carriers of one network."""

    def __init__(self, network: LoopbackNetwork, address: Address) -> None:
        if not address[1]:
            address = (address[0], network.free_port())
        if address in network.carriers:
            raise TransportError(
                f"cannot bind {format_address(address)}", hint="the address is in use"
            )
        network.carriers[address] = self
        self._network = network
        self._address = address
        self._inbox: deque[tuple[Address, bytes]] = deque()
        self._has_incoming = trio.Event()
        self._is_closed = False

    @property
    def address(self) -> Address:
        """Where this carrier receives."""
        return self._address

    def transmit(self, address: Address, datagram: bytes) -> None:
        """Delivers at once, or loses it; never waits, never raises."""
        receiver = self._network.carriers.get(address)
        if receiver is not None and len(datagram) <= DATAGRAM_BYTES_MAX:
            receiver.put(self._address, datagram)

    def put(self, source: Address, datagram: bytes) -> None:
        """Queues an incoming datagram, or drops it if the inbox is full."""
        if len(self._inbox) < _INBOX_COUNT:
            self._inbox.append((source, datagram))
            self._has_incoming.set()

    async def receive(self) -> list[tuple[Address, bytes]]:
        """Waits for at least one datagram and returns a bounded batch."""
        await trio.lowlevel.checkpoint()
        while not self._inbox and not self._is_closed:
            self._has_incoming = trio.Event()
            await self._has_incoming.wait()
        if self._is_closed:
            raise TransportError("the socket is closed")
        return [self._inbox.popleft() for _ in range(min(len(self._inbox), _DRAIN_COUNT))]

    async def flush(self) -> None:
        """There is no outbox; waits until cancelled."""
        await trio.sleep_forever()

    def close(self) -> None:
        """Releases the address. A pending `receive` raises `TransportError`."""
        self._network.carriers.pop(self._address, None)
        self._is_closed = True
        self._has_incoming.set()
