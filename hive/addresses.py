"""Parses and formats network addresses, and groups them by subnet.

An address is (numeric host, port). Unauthenticated senders are rate-limited per subnet: /24 for
IPv4 and /48 for IPv6. Each non-numeric host, as used by the loopback network, is its own subnet.
"""

from __future__ import annotations

import ipaddress
import re
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from functools import lru_cache
from typing import Final, TypeAlias

from hive.errors import ConfigError

Address: TypeAlias = tuple[str, int]

PORT_MAX: Final = 65_535
NAME_LENGTH_MAX: Final = 253
_LABEL: Final = "[A-Za-z0-9_](?:[A-Za-z0-9_-]{0,61}[A-Za-z0-9])?"
_NAME: Final = re.compile(rf"{_LABEL}(?:\.{_LABEL})*\.?")
_NUMBERS: Final = re.compile(r"[0-9.]+")
"""A host of only digits and dots is treated as an IP address, never as a DNS name."""
_IPV4_SUBNET_BYTES: Final = 3
_IPV6_SUBNET_BYTES: Final = 6


def subnet_of(address: Address) -> bytes:
    """The bytes that name the address's subnet."""
    return _subnet_of_host(address[0])


@lru_cache(maxsize=4_096)
def _subnet_of_host(name: str) -> bytes:
    host = name.partition("%")[0]
    try:
        parsed = ipaddress.ip_address(host)
    except ValueError:
        return b"n" + host.encode("utf-8", "replace")
    if isinstance(parsed, ipaddress.IPv6Address):
        if parsed.ipv4_mapped is None:
            return b"6" + parsed.packed[:_IPV6_SUBNET_BYTES]
        parsed = parsed.ipv4_mapped
    return b"4" + parsed.packed[:_IPV4_SUBNET_BYTES]


def crowder_among(held: Sequence[Address], newcomer: Address) -> int | None:
    """The index in a full table of the entry to evict for `newcomer`.

    This is the oldest entry of the subnet with the most entries or, failing that, of the host with
    the most entries in the newcomer's subnet. None if neither eviction would even out the shares.
    """
    subnets, own = [subnet_of(each) for each in held], subnet_of(newcomer)
    crowder = oldest_of_most(subnets, own)
    if crowder is not None:
        return crowder
    near = [place for place, subnet in enumerate(subnets) if subnet == own]
    crowder = oldest_of_most([held[place][0] for place in near], newcomer[0])
    return None if crowder is None else near[crowder]


def oldest_of_most(names: Sequence[str | bytes], own: str | bytes) -> int | None:
    """The first index of the most frequent name, if its count exceeds that of `own` by two or more.
    Otherwise None."""
    if not names:
        return None
    most, count = Counter(names).most_common(1)[0]
    return names.index(most) if count > names.count(own) + 1 else None


def is_numeric(host: str) -> bool:
    """Whether the host is an IP address. Passing a name to a socket would block on DNS.

    `ipaddress` accepts any zone id after a `%`, but sockets raise on one that has no ASCII form.
    """
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return host.isascii() and host.isprintable()


def address_bytes(address: Address) -> bytes:
    """A unique encoding of the address, for use as MAC input."""
    return address[1].to_bytes(4, "big") + address[0].encode("utf-8", "replace")


def parse_address(text: str) -> Address:
    """`192.0.2.1:7000` or `[2001:db8::1]:7000`; raises `ConfigError`."""
    host, separator, port = text.rpartition(":")
    if not separator or not port.isascii() or not port.isdigit() or int(port) > PORT_MAX:
        raise ConfigError(
            f"{text!r} is not host:port", hint="use the form 192.0.2.1:7000 or [::1]:7000"
        )
    host = host.removeprefix("[").removesuffix("]")
    try:
        numeric = ipaddress.ip_address(host)
    except ValueError:
        raise ConfigError(
            f"{host!r} is not a numeric address", hint="resolve the name first; [::1]:7000 for IPv6"
        ) from None
    return str(numeric), int(port)


def parse_seed(text: str) -> Address:
    """Like `parse_address`, but also accepts a DNS name such as `seed.example.org:7000`."""
    host, _, port = text.rpartition(":")
    if not _NAME.fullmatch(host) or len(host) > NAME_LENGTH_MAX or _NUMBERS.fullmatch(host):
        return parse_address(text)
    if not (port.isascii() and port.isdigit() and 0 < int(port) <= PORT_MAX):
        raise ConfigError(f"{text!r} has no port", hint="use the form seed.example.org:7440")
    return host.lower(), int(port)


def parse_advertised(text: str) -> Address:
    """An IP address or DNS name with an optional port, which is 0 if absent."""
    bare = text[1:-1] if text.startswith("[") and text.endswith("]") else text
    if is_numeric(bare):
        return str(ipaddress.ip_address(bare)), 0
    with suppress(ConfigError):
        if ":" not in text:
            return parse_seed(f"{text}:1")[0], 0
        host, port = parse_seed(text)
        if port:
            return host, port
    raise ConfigError(
        f"{text!r} is not an address to advertise",
        hint="use HOST or HOST:PORT, such as hive.example.org, 192.0.2.1:7440 or [::1]:7440",
    )


def format_address(address: Address) -> str:
    """The text that `parse_address` reads."""
    host, port = address
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
