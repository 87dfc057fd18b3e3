"""Where a node gets its carriers: from the operating system, or from a simulated network."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from typing import Final, NamedTuple, Protocol

from hive.addresses import Address
from hive.node.network.local_addresses import system_interfaces
from hive.transport.datagrams.udp import UdpCarrier
from hive.transport.ports import DatagramCarrier
from hive.transport.tls.streams import TlsStreams


class BoundCarrier(DatagramCarrier, Protocol):
    """A datagram carrier that reports the size of its receive buffer."""

    receive_buffer_bytes: int


class Sockets(NamedTuple):
    """The constructors of the two carriers. `streams` takes the arguments of `TlsStreams`."""

    datagrams: Callable[[Address], BoundCarrier]
    streams: Callable[..., TlsStreams]
    interfaces: Callable[[], list[tuple[str, str]]]
    """Lists the name and address of the machine's interfaces."""


_SYSTEM: Final = Sockets(UdpCarrier, TlsStreams, system_interfaces)
SOCKETS: Final = ContextVar("sockets", default=_SYSTEM)
"""The simulator sets this in the task that runs a node, and the node's other tasks inherit it."""
