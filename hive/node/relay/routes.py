"""Routes: where to dial, and for which node the request is.

As text, a route is `HOST:PORT`, `HOST:PORT/NODE` or `HOST:PORT/issuer-ORG`. NODE and ORG are the
first 16 hex digits of a peer id and an organisation's id. They only direct the request, and the
requester verifies the answer as usual.

An invite lists its relays after the inviter's own addresses. Its format has no field for them, so
the secret of such an invite starts with a marker, the number of own addresses and the inviter's
NODE. Its other 160 bits are random.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from hive.errors import ConfigError

TARGET_BYTES: Final = 8
_ISSUER: Final = "issuer-"
_TARGET: Final = re.compile(rf"({_ISSUER})?([0-9a-f]{{16}})[0-9a-f]*")
_SECRET_MARKER: Final = b"via"


class Route(NamedTuple):
    address: str
    """Empty if this node is its own relay."""
    target: bytes = b""
    """Empty for the node at the address."""
    is_to_issuer: bool = False
    """Whether `target` names an organisation, whose issuer should answer."""

    @classmethod
    def to_node(cls, address: str, peer: bytes) -> Route:
        return cls(address, peer[:TARGET_BYTES])

    @classmethod
    def to_issuer(cls, address: str, org: bytes) -> Route:
        return cls(address, org[:TARGET_BYTES], is_to_issuer=True)

    @classmethod
    def parse(cls, text: str) -> Route:
        """Raises `ConfigError` for an invalid target. The address is not checked."""
        address, separator, target = text.partition("/")
        if not separator:
            return cls(address)
        if (found := _TARGET.fullmatch(target)) is None:
            hint = "use HOST:PORT, or HOST:PORT/NODE with at least 16 digits of a peer id"
            raise ConfigError(f"{text!r} is not a route", hint=hint)
        return cls(address, bytes.fromhex(found[2]), bool(found[1]))

    def __str__(self) -> str:
        if not self.target:
            return self.address
        return f"{self.address}/{_ISSUER if self.is_to_issuer else ''}{self.target.hex()}"


class InviteAddresses(NamedTuple):
    """Where a joiner reaches the node with the peer id `inviter`."""

    inviter: bytes
    own: tuple[str, ...]
    relays: tuple[str, ...]

    @property
    def addresses(self) -> tuple[str, ...]:
        return *self.own, *self.relays

    def secret(self, entropy: bytes) -> bytes:
        """The invite's secret, which is as long as `entropy`."""
        if not self.relays:
            return entropy
        prefix = _SECRET_MARKER + bytes([len(self.own)]) + self.inviter[:TARGET_BYTES]
        return prefix + entropy[len(prefix) :]


def invite_routes(addresses: Sequence[str], secret: bytes) -> list[str]:
    """The routes to the node that made an invite."""
    if not secret.startswith(_SECRET_MARKER):
        return list(addresses)
    own_count = secret[len(_SECRET_MARKER)]
    inviter = secret[len(_SECRET_MARKER) + 1 :]
    relayed = (Route.to_node(address, inviter) for address in addresses[own_count:])
    return [*addresses[:own_count], *map(str, relayed)]
