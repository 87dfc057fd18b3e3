"""Whether the federation has switched on the formats of protocol 7."""

from __future__ import annotations

from typing import Final

from hive.lazy_dataclass import dataclass
from hive.protocol.ports import StoreReader
from hive.wire.codec import encode
from hive.wire.version import NEW_FORMATS, OWN, Versions

POSITION_META: Final = "governance/position"


@dataclass(slots=True)
class Formats:
    """The oldest protocol that the federation still admits, as far as this node knows.

    The governance log's `upgrade` command or the root's holders raise it, and it never falls.
    """

    protocol: int = OWN.floor

    @property
    def is_upgraded(self) -> bool:
        """Whether this node may write records and commands that older nodes cannot read.

        Nodes learn of the switch at different times. So a node reads the new formats regardless,
        and the log's `validate` and `apply` ask `Ledger.is_upgraded`, which is replicated state.
        """
        return self.protocol >= NEW_FORMATS

    @property
    def versions(self) -> Versions:
        """The protocols that this node accepts in a handshake."""
        return Versions(self.protocol, OWN.newest)

    def raise_to(self, protocol: int) -> None:
        """Notes an upgrade. One to an earlier protocol than `NEW_FORMATS` affects only the log."""
        if protocol >= NEW_FORMATS:
            self.protocol = max(self.protocol, protocol)


def protocol_without_log(reader: StoreReader) -> int | None:
    """The protocol that a store needs, if it certainly has no governance log; otherwise None.

    Such a store has no position, or exactly the one of `ledger.first_position`. Any other
    value, even a damaged one, is left to the ledger.
    """
    stored = reader.meta(POSITION_META)
    if stored is None:
        return OWN.floor
    no_entries = 1, 0, 0, (), (), False, 0
    for protocol in range(NEW_FORMATS, OWN.newest + 1):
        if stored == encode(("governance-upgraded-position", 1, protocol, no_entries)):
            return protocol
    return None
