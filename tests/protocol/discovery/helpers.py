"""Helpers that several test files of this package use."""

from __future__ import annotations

from dataclasses import replace

from hive.protocol.discovery.bucket import Bucket
from hive.protocol.discovery.contact import Contact
from hive.protocol.peer_records import Address
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.ids import Inception, PeerId

CONFIG = DiscoveryConfig()
OWN = PeerId(bytes(20))


def contact(number: int, org: int | None = None, subnet: int | None = None) -> Contact:
    """A contact at position `number`, by default with its own organisation and subnet."""
    org = number if org is None else org
    subnet = number if subnet is None else subnet
    host = f"fd00:{subnet >> 16 & 0xFFFF:x}:{subnet & 0xFFFF:x}::1"
    address = Address(host, 7000, 7001)
    return Contact(
        PeerId(number.to_bytes(20, "big")), Inception(org.to_bytes(32, "big")), (address,)
    )


def bucket(lower: int, upper: int, k: int) -> Bucket:
    return Bucket(lower, upper, replace(CONFIG, k=k, beta=1, alpha=1))
