"""Decides which addresses a node advertises.

A configured address is used as given. A node bound to all interfaces periodically asks the kernel
for its source address towards the bootstrap peers or the default route, and keeps the old one while
there is no route. Addresses are signed again after a key rotation.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Final

from hive.custody.signer import HeldKey
from hive.node.config import NodeConfig
from hive.node.identity.records import peer_record
from hive.node.logs import Log
from hive.protocol.commands import Announce, Answer, Command
from hive.protocol.core import OwnNode
from hive.protocol.discovery.contact import ADDRESSES_MAX, Address
from hive.transport.addresses import format_address
from hive.transport.interfaces import source_towards
from hive.transport.udp import AddressAbsent, UdpCarrier
from hive.trust.keys import PublicKey

WATCH_INTERVAL_S: Final = 2
"""Between two looks at the own address."""
ANYWHERE: Final = {"0.0.0.0": "192.0.2.1", "::": "2001:db8::1"}
"""What stands for every interface, and an address of nobody behind the default route."""
ALONE: Final = {"0.0.0.0": "127.0.0.1", "::": "::1"}
CHANGES_PER_BOOT: Final = 1 << 16


@dataclass(frozen=True, slots=True)
class Bound:
    """An interface that is served."""

    host: str
    udp_port: int
    tls_port: int


def bind(carriers: list[UdpCarrier], settings: NodeConfig, log: Log) -> None:
    """Adds a socket for each interface; of several some may be down while a machine starts. Raises
    `TransportError` where none can be served."""
    absent: list[AddressAbsent] = []
    for host in settings.hosts:
        try:
            carriers.append(UdpCarrier((host, settings.udp_port)))
        except AddressAbsent as error:
            absent.append(error)
            hint = "restart the node once this machine has that address"
            log.write("warning", "interface_absent", address=host, hint=hint)
    if not carriers:
        raise absent[0]


class AdvertisedAddresses:
    """The addresses of one running node; `announced` are those that others were told."""

    def __init__(
        self,
        settings: NodeConfig,
        own: OwnNode,
        key: Callable[[], HeldKey],
        seeds: Callable[[], Sequence[tuple[str, int]]],
        log: Log,
    ) -> None:
        """`key` looks up the node's signing key of the moment, `seeds` the numeric addresses of
        those to greet first: a name has none before it was resolved."""
        self._settings = settings
        self._own, self._key, self._seeds, self._log = own, key, seeds, log
        self._announced_by: PublicKey | None = None
        self._sequence = own.boot * CHANGES_PER_BOOT
        self.bound: tuple[Bound, ...] = ()
        self.announced: tuple[Address, ...] = ()

    def serve(self, udp: Sequence[tuple[str, int]], tls_ports: Sequence[int]) -> None:
        """These interfaces and ports are served from now on."""
        pairs = zip(udp, tls_ports, strict=True)
        self.bound = tuple(Bound(host, port, tls_port) for (host, port), tls_port in pairs)

    def find(self) -> tuple[Address, ...]:
        """What may be announced now, the best first."""
        found: dict[Address, None] = {}
        for each in self.bound:
            is_first = ip_address(each.host) == ip_address(self._settings.listen)
            host = self._settings.advertise if is_first else ""
            if host := host or self._own_host(each.host):
                found[Address(host, each.udp_port, each.tls_port)] = None
        return tuple(found)[:ADDRESSES_MAX] or self.announced or self._alone()

    def _alone(self) -> tuple[Address, ...]:
        """This machine knows no way to any other."""
        return tuple(Address(ALONE[each.host], each.udp_port, each.tls_port) for each in self.bound)

    def _own_host(self, host: str) -> str:
        if host not in ANYWHERE:
            return host
        is_v6 = ":" in host
        fitting = [other for other, _ in self._seeds() if (":" in other) == is_v6]
        sources = (source_towards(other) for other in (*fitting[:1], ANYWHERE[host]))
        return next((source for source in sources if source), "")

    @property
    def udp(self) -> tuple[str, int] | None:
        """Where datagrams are heard, the first announced; None before that."""
        return (self.announced[0].host, self.announced[0].udp_port) if self.announced else None

    @property
    def tls(self) -> tuple[str, int] | None:
        """Where streams are accepted."""
        return (self.announced[0].host, self.announced[0].tls_port) if self.announced else None

    @property
    def doors(self) -> tuple[str, ...]:
        """Every `host:port` of this node, those for streams first: for who knows nothing of it, and
        may speak one kind of IP only."""
        tls = [(each.host, each.tls_port) for each in self.announced]
        udp = [(each.host, each.udp_port) for each in self.announced]
        return tuple(dict.fromkeys(map(format_address, (*tls, *udp))))

    async def tell(self, ask: Callable[[Command], Awaitable[Answer]]) -> bool:
        """Tells everybody where this node listens, if that or its key changed; whether it moved."""
        found, key = self.find(), self._key()
        is_elsewhere = found != self.announced
        if is_elsewhere or key.public != self._announced_by:
            self.announced, self._announced_by = found, key.public
            self._sequence += 1
            signed = peer_record(self._own, key, found, self._sequence)
            await ask(Announce(signed.body, signed.signature))
        if is_elsewhere:
            udp = ", ".join(format_address((each.host, each.udp_port)) for each in found)
            tls = ", ".join(format_address((each.host, each.tls_port)) for each in found)
            self._log.write("info", "listening", udp=udp, tls=tls)
        return is_elsewhere
