"""Addresses, pointers (unverified claims of a peer's address) and verified contacts."""

from __future__ import annotations

import ipaddress
from dataclasses import field
from functools import lru_cache
from typing import Final, Self

from kademlia.node import Node

from hive.lazy_dataclass import dataclass
from hive.protocol.peer_records import HOST_BYTES_MAX, Address
from hive.wire.codec import decode_untrusted, encode
from hive.wire.ids import PEER_ID_BYTES, Inception, PeerId

_SUBNET_BITS = {4: 24, 6: 48}
SUBNETS_KEPT: Final = 4_096
"""Size of the cache of host subnets, which all routing tables share."""


POINTER_BYTES_MIN = PEER_ID_BYTES + 1
POINTER_BYTES_MAX = PEER_ID_BYTES + HOST_BYTES_MAX + 16


def pointer_to(peer: PeerId, address: Address) -> bytes:
    """Encodes a pointer: an unverified claim that `peer` listens at `address`.

    Pointers are decoded only when followed, because most are for peers that are already known.
    """
    return peer + encode(address.to_plain())


def split_pointer_untrusted(untrusted: bytes) -> tuple[PeerId, bytes]:
    """Splits a pointer into its peer id and its still encoded address."""
    return PeerId(untrusted[:PEER_ID_BYTES]), untrusted[PEER_ID_BYTES:]


def address_from_untrusted(untrusted: bytes) -> Address:
    """Decodes the address part of a pointer. Raises `MalformedFrame`."""
    plain = decode_untrusted(untrusted, Address.SHAPE, bytes_max=POINTER_BYTES_MAX)
    return Address.from_plain(plain)


@lru_cache(maxsize=SUBNETS_KEPT)
def subnet_of(host: str) -> str:
    """The IPv4 /24 or IPv6 /48 of a host, or the name itself in lower case."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host.lower()
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    free_bits = address.max_prefixlen - _SUBNET_BITS[address.version]
    return f"{address.version}:{int(address) >> free_bits:x}"


def to_integer(untrusted_id: bytes) -> int:
    """The position of a 20-byte id or key in the 160-bit space."""
    return int.from_bytes(untrusted_id, "big")


@dataclass(frozen=True)
class Contact(Node):  # type: ignore[misc]  # kademlia carries no types
    """An immutable entry for a peer whose node record and peer record were verified.

    `addresses[0]` is the address that was actually reached, and its subnet counts for diversity.
    `sequence` is the peer record's. `rtt_us` is the smoothed round-trip time, or 0 if unknown.
    `fails` counts failed exchanges since the last reply. `heard_at` is the monotonic time of the
    last activity, in microseconds.
    """

    peer: PeerId
    org: Inception
    addresses: tuple[Address, ...]
    sequence: int = 0
    rtt_us: int = 0
    fails: int = 0
    heard_at: int = 0
    id: PeerId = field(init=False, repr=False, compare=False)
    long_id: int = field(init=False, repr=False, compare=False)
    ip: str = field(init=False, repr=False, compare=False)
    port: int = field(init=False, repr=False, compare=False)
    subnet: str = field(init=False, repr=False, compare=False)
    pointer: bytes = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        first = self.addresses[0]
        self.__dict__.update(
            id=self.peer,
            long_id=to_integer(self.peer),
            ip=first.host,
            port=first.udp_port,
            subnet=subnet_of(first.host),
            pointer=pointer_to(self.peer, first),
        )

    def same_home_as(self, node: Node) -> bool:
        """Compares by peer id, because addresses can be shared and can change."""
        return bool(self.id == node.id)

    def heard(self, now_us: int, rtt_us: int = 0) -> Self:
        """A copy that records activity at `now_us` and resets the failure count."""
        return self._with(fails=0, heard_at=now_us, rtt_us=rtt_us or self.rtt_us)

    def failed(self) -> Self:
        """A copy with one more failed exchange."""
        return self._with(fails=self.fails + 1)

    def updated_by(self, newer: Contact) -> Contact:
        """`newer` with this contact's timings, or this contact if `newer` has an older record."""
        if newer.sequence < self.sequence:
            return self
        return newer._with(rtt_us=self.rtt_us, heard_at=self.heard_at)

    def _with(self, **changes: int) -> Self:
        """A changed copy. Cheaper than `replace`, because derived fields are not recomputed."""
        changed = object.__new__(type(self))
        changed.__dict__.update(self.__dict__)
        changed.__dict__.update(changes)
        return changed
