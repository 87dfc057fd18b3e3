"""Whether the federation has switched on the formats of protocol 7."""

from __future__ import annotations

from typing import Final

from hive.lazy_dataclass import dataclass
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
