"""The verified organisation, region and protocol version of other nodes."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol

from hive.protocol.limits.bounded import BoundedMap
from hive.trust.verification.chain import Chain
from hive.wire.ids import Inception, PeerId

REGION_COUNT_MAX: Final = 8_192


class Attested(Protocol):
    """A contact's verified chain, and the protocol version agreed with it (0 before that)."""

    chain: Chain
    version: int


class Location(Protocol):
    """Which node this is, and where."""

    peer: PeerId
    org: Inception
    region: str


class Contacts:
    """Answers questions about a peer id. `get` finds a contact in the handshake table."""

    __slots__ = ("get", "own", "regions")

    def __init__(self, own: Location, get: Callable[[PeerId], Attested | None]) -> None:
        self.own = own
        self.get = get
        self.regions: BoundedMap[PeerId, str] = BoundedMap(REGION_COUNT_MAX)
        """Regions from verified node records. An entry can outlive its contact."""

    def speaks(self, peer: PeerId, version: int) -> bool:
        """Whether the protocol version agreed with a contact is at least `version`.

        False for an unknown peer, and until a greeting has succeeded.
        """
        contact = self.get(peer)
        return contact is not None and contact.version >= version

    def org_of(self, peer: PeerId) -> Inception | None:
        """The organisation of this node or of a contact."""
        if peer == self.own.peer:
            return self.own.org
        contact = self.get(peer)
        return None if contact is None else contact.chain.org

    def region_of(self, peer: PeerId) -> str | None:
        """The region of this node or of a contact."""
        return self.own.region if peer == self.own.peer else self.regions.get(peer)
