"""Chooses the sending socket on a node with several interfaces, or with both IPv4 and IPv6.

A reply leaves by the socket that received the request, because peers track contacts by source
address. That socket is remembered only for validated addresses, since source addresses can be
spoofed. For other destinations, the kernel's routing table decides.
"""

from __future__ import annotations

import socket
from collections.abc import Sequence
from typing import Final

from hive.addresses import Address
from hive.transport.datagrams.source_addresses import SourceAddresses
from hive.transport.datagrams.udp import UdpCarrier
from hive.transport.ports import DatagramCarrier

HEARD_COUNT_MAX: Final = 16_384
"""Addresses whose socket is remembered, about 200 bytes each; the oldest goes first."""


class Interfaces:
    """Routes outgoing datagrams to carriers. Separate tasks receive from and flush each carrier."""

    def __init__(self, carriers: Sequence[DatagramCarrier]) -> None:
        assert carriers, "a node has at least one socket"
        self.carriers = tuple(carriers)
        self._heard_by: dict[Address, DatagramCarrier] = {}
        self._asked: tuple[DatagramCarrier, Address] | None = None
        self._sources: SourceAddresses | None = None

    def answering(self, carrier: DatagramCarrier, address: Address) -> None:
        """Routes replies to `address` through the carrier that received its current datagram."""
        self._asked = carrier, address
        self._sources = carrier.sources if isinstance(carrier, UdpCarrier) else None
        if self._sources:
            self._sources.answering(address)

    def answered(self) -> None:
        """The batch has been handled."""
        if self._sources:
            self._sources.end_batch()
        self._asked = None

    def heard(self, carrier: DatagramCarrier, address: Address) -> None:
        """Remembers which carrier to use for this address."""
        if self._sources:
            self._sources.confirm(address)
        if len(self.carriers) == 1 or self._heard_by.get(address) is carrier:
            return
        self._heard_by.pop(address, None)
        if len(self._heard_by) >= HEARD_COUNT_MAX:
            del self._heard_by[next(iter(self._heard_by))]
        self._heard_by[address] = carrier

    def transmit(self, address: Address, datagram: bytes) -> None:
        """Sends from the right socket; never waits, never raises."""
        self._carrier_for(address).transmit(address, datagram)

    def _carrier_for(self, address: Address) -> DatagramCarrier:
        if len(self.carriers) == 1:
            return self.carriers[0]
        if self._asked is not None and self._asked[1] == address:
            return self._asked[0]
        heard = self._heard_by.get(address)
        return heard or self._routed(address)

    def _routed(self, address: Address) -> DatagramCarrier:
        is_v6 = ":" in address[0]
        fitting = [each for each in self.carriers if (":" in each.address[0]) == is_v6]
        if len(fitting) < 2:
            return fitting[0] if fitting else self.carriers[0]
        source = source_towards(address[0])
        chosen = next((each for each in fitting if each.address[0] == source), fitting[0])
        self.heard(chosen, address)
        return chosen


def source_towards(host: str) -> str:
    """The address from which the kernel would send there; empty without a route. Sends nothing."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect((host, 9))
        except OSError, TypeError:
            return ""
        name: str = probe.getsockname()[0]
    return name
