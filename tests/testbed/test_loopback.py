from __future__ import annotations

import itertools
import socket

from hive.testbed import loopback
from hive.testbed.loopback import free_addresses


def test_free_addresses_are_distinct_and_free_for_both_protocols() -> None:
    addresses = free_addresses(6)
    assert len(set(addresses)) == 6
    for address in addresses:
        port = int(address.rpartition(":")[2])
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            with socket.socket(socket.AF_INET, kind) as probe:
                probe.bind(("127.0.0.1", port))


def test_a_reserved_address_is_not_given_out_again(monkeypatch):
    monkeypatch.setattr(loopback, "_offsets", itertools.count())
    first = free_addresses(3)
    monkeypatch.setattr(loopback, "_offsets", itertools.count())  # as in another process
    assert not set(first) & set(free_addresses(3))
