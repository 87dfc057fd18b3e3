from __future__ import annotations

import pytest

from hive.protocol.discovery.contact import subnet_of


@pytest.mark.parametrize(
    ("host", "subnet"),
    [
        ("10.1.2.3", "4:a0102"),
        ("::ffff:10.1.2.3", "4:a0102"),
        ("2001:db8:1:2::3", "6:20010db80001"),
        ("Peer.Example", "peer.example"),
    ],
)
def test_subnets_are_24_and_48_bits(host: str, subnet: str) -> None:
    assert subnet_of(host) == subnet
