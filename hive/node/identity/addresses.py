"""Decides which addresses a node advertises.

A configured address is used as given. A node bound to all interfaces periodically asks the kernel
for its source address towards the bootstrap peers or the default route, and keeps the old one while
there is no route. Addresses are signed again after a key rotation. Its invites also list the other
interfaces, because a VPN is rarely the default route.

A node resolves its own DNS name and announces the result, so that no peer has to look up a name
that another organisation chose. Only invites carry the name itself.

It resolves the name every minute, in the address family of `--listen`. Until the name resolves, the
node announces its own address, and `hive doctor` warns.
"""

from __future__ import annotations

import math
import socket
from collections.abc import Awaitable, Callable, Sequence
from ipaddress import ip_address
from typing import Final

import trio

from hive.addresses import format_address, is_numeric, parse_advertised
from hive.custody.signer import Signer
from hive.lazy_dataclass import dataclass
from hive.node.config import NodeConfig
from hive.node.identity.records import peer_record
from hive.node.network.local_addresses import usable_hosts
from hive.node.network.sockets import SOCKETS, BoundCarrier
from hive.node.peer_cache import RESOLVE_TIMEOUT_S
from hive.node.reporting.logs import Log
from hive.protocol.commands import Announce, Answer, Command
from hive.protocol.core import OwnNode
from hive.protocol.peer_records import ADDRESSES_MAX, Address
from hive.transport.datagrams.interfaces import source_towards
from hive.transport.datagrams.udp import AddressAbsent
from hive.trust.crypto.keys import PublicKey
from hive.trust.identity.invite import ADDRESS_COUNT_MAX

WATCH_INTERVAL_S: Final = 2
"""The interval between checks of the node's own address."""
RESOLVE_INTERVAL_S: Final = 60
ANYWHERE: Final = {"0.0.0.0": "192.0.2.1", "::": "2001:db8::1"}
"""For each wildcard address, a documentation address that selects the default route."""
ALONE: Final = {"0.0.0.0": "127.0.0.1", "::": "::1"}
CHANGES_PER_BOOT: Final = 1 << 16


@dataclass(frozen=True, slots=True)
class Bound:
    """An interface on which the node listens."""

    host: str
    udp_port: int
    tls_port: int


def bind(carriers: list[BoundCarrier], settings: NodeConfig, log: Log) -> None:
    """Adds a socket for each interface that is up. Raises `TransportError` if none is."""
    absent: list[AddressAbsent] = []
    for host in settings.hosts:
        try:
            carriers.append(SOCKETS.get().datagrams((host, settings.udp_port)))
        except AddressAbsent as error:
            absent.append(error)
            hint = "restart the node once this machine has that address"
            log.write("warning", "interface_absent", address=host, hint=hint)
    if not carriers:
        raise absent[0]


class AdvertisedAddresses:
    """The addresses of a running node. `announced` are those that peers were last told."""

    def __init__(
        self,
        settings: NodeConfig,
        own: OwnNode,
        key: Callable[[], Signer],
        seeds: Callable[[], Sequence[tuple[str, int]]],
        log: Log,
    ) -> None:
        """`key` returns the node's current signing key, and `seeds` the bootstrap addresses that
        have been resolved."""
        self._settings = settings
        self._own, self._key, self._seeds, self._log = own, key, seeds, log
        self._announced_by: PublicKey | None = None
        self._sequence = own.boot * CHANGES_PER_BOOT
        host, self._port = parse_advertised(settings.advertise) if settings.advertise else ("", 0)
        self._host, self._name = (host, "") if is_numeric(host) else ("", host)
        self._resolve_at_s = -math.inf
        self.lookup_error = ""
        """Why the last lookup of the advertised name failed; empty if it did not."""
        self.bound: tuple[Bound, ...] = ()
        self.announced: tuple[Address, ...] = ()

    def serve(self, udp: Sequence[tuple[str, int]], tls_ports: Sequence[int]) -> None:
        """Records the interfaces and ports on which the node listens."""
        pairs = zip(udp, tls_ports, strict=True)
        self.bound = tuple(Bound(host, port, tls_port) for (host, port), tls_port in pairs)

    def find(self) -> tuple[Address, ...]:
        """The addresses to announce now, best first."""
        found: dict[Address, None] = {}
        for each in self.bound:
            is_first = ip_address(each.host) == ip_address(self._settings.listen)
            host, port = (self._host, self._port) if is_first and self._host else ("", 0)
            if host := host or self._own_host(each.host):
                found[Address(host, port or each.udp_port, port or each.tls_port)] = None
        return tuple(found)[:ADDRESSES_MAX] or self.announced or self._loopback()

    async def _resolve(self) -> None:
        """Resolves the advertised DNS name when due. A failed lookup keeps the last address."""
        if not self._name or trio.current_time() < self._resolve_at_s:
            return
        self._resolve_at_s = trio.current_time() + RESOLVE_INTERVAL_S
        listen, answers = ip_address(self._settings.listen), []
        family = socket.AF_INET6 if listen.version == 6 else socket.AF_INET
        reason = "it has no address that peers can use"
        try:
            with trio.fail_after(RESOLVE_TIMEOUT_S):
                answers = await trio.socket.getaddrinfo(self._name, 0, family, socket.SOCK_DGRAM)
        except (OSError, UnicodeError, trio.TooSlowError) as error:
            reason = str(error) or "timeout"
        hosts = sorted(str(answer[4][0]) for answer in answers)
        if not listen.is_loopback and self._name != "localhost":
            # /etc/hosts often maps a machine's own name to 127.0.1.1.
            hosts = [host for host in hosts if not ip_address(host).is_loopback]
        self.lookup_error = "" if hosts else reason
        if not hosts:
            self._log.write("warning", "name_unresolved", name=self._name, reason=reason)
        elif self._host not in hosts:
            self._host = hosts[0]

    def _loopback(self) -> tuple[Address, ...]:
        """Loopback addresses, for a machine without a route."""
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
        """The first announced UDP address, or None before the first announcement."""
        return (self.announced[0].host, self.announced[0].udp_port) if self.announced else None

    @property
    def tls(self) -> tuple[str, int] | None:
        """The first announced TLS address, or None before the first announcement."""
        return (self.announced[0].host, self.announced[0].tls_port) if self.announced else None

    @property
    def invite_addresses(self) -> tuple[str, ...]:
        """Every `host:port` for an invite: the DNS name, then TCP addresses, then UDP ones."""
        ports = [port for each in self.bound[:1] for port in (each.tls_port, each.udp_port)]
        named = [(self._name, self._port or port) for port in ports if self._name]
        addresses = [*self.announced, *self._of_all_interfaces()]
        # A joiner derives its own address from its route to the first one.
        addresses.sort(key=lambda address: ip_address(address.host).is_loopback)
        tls = [(address.host, address.tls_port) for address in addresses]
        udp = [(address.host, address.udp_port) for address in addresses]
        return tuple(dict.fromkeys(map(format_address, (*named, *tls, *udp))))[:ADDRESS_COUNT_MAX]

    def _of_all_interfaces(self) -> list[Address]:
        """Empty if the operator has chosen the addresses."""
        wildcards = [bound for bound in self.bound if bound.host in ANYWHERE]
        if self._settings.advertise or not wildcards:
            return []
        try:
            interfaces = SOCKETS.get().interfaces()
        except OSError as error:  # a sandbox may forbid netlink sockets
            self._log.write("warning", "interfaces_not_listed", reason=str(error))
            return []
        return [
            Address(host, bound.udp_port, bound.tls_port)
            for bound in wildcards
            for host in usable_hosts(interfaces, bound.host)
        ]

    async def announce_changes(self, ask: Callable[[Command], Awaitable[Answer]]) -> bool:
        """Announces the addresses if they or the key changed. True if the addresses changed."""
        await self._resolve()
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
