from __future__ import annotations

import pytest

from hive.addresses import format_address, parse_address, parse_advertised, subnet_of
from hive.errors import ConfigError


@pytest.mark.parametrize("text", ["192.0.2.1:7000", "[2001:db8::1]:7000", "127.0.0.1:0"])
def test_an_address_round_trips_through_parse_and_format(text: str) -> None:
    assert format_address(parse_address(text)) == text


@pytest.mark.parametrize("text", ["", "host", "example.org:1", "1.2.3.4:", "1.2.3.4:70000", ":1"])
def test_an_invalid_address_is_refused_with_a_hint(text: str) -> None:
    with pytest.raises(ConfigError) as refused:
        parse_address(text)
    assert refused.value.hint


def test_subnets_are_24_and_48_bits() -> None:
    assert subnet_of(("192.0.2.1", 1)) == subnet_of(("192.0.2.255", 2))
    assert subnet_of(("192.0.2.1", 1)) != subnet_of(("192.0.3.1", 1))
    assert subnet_of(("2001:db8:1::1", 1)) == subnet_of(("2001:db8:1:ffff::1", 1))
    assert subnet_of(("2001:db8:1::1", 1)) != subnet_of(("2001:db8:2::1", 1))
    assert subnet_of(("::ffff:192.0.2.9", 1)) == subnet_of(("192.0.2.1", 1))
    assert subnet_of(("fe80::1%eth0", 1)) == subnet_of(("fe80::2", 1))


@pytest.mark.parametrize(
    ("text", "parsed"),
    [
        ("192.0.2.1", ("192.0.2.1", 0)),
        ("192.0.2.1:80", ("192.0.2.1", 80)),
        ("2001:db8::1:80", ("2001:db8::1:80", 0)),
        ("[::1]", ("::1", 0)),
        ("[::1]:80", ("::1", 80)),
        ("Hive.example", ("hive.example", 0)),
        ("hive.example:80", ("hive.example", 80)),
    ],
)
def test_advertised_forms(text, parsed):
    assert parse_advertised(text) == parsed


@pytest.mark.parametrize("text", ["a:", ":80", "1.2.3", "a b", "a:65536", "[::1]:0", "[a]", "é"])
def test_invalid_advertised_forms(text):
    with pytest.raises(ConfigError, match="to advertise"):
        parse_advertised(text)
