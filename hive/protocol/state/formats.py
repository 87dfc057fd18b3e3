"""The oldest wire protocol that the federation admits."""

from __future__ import annotations

from hive.lazy_dataclass import dataclass
from hive.wire.version import OWN, Versions


@dataclass(slots=True)
class Formats:
    """The oldest protocol that the federation still admits, as far as this node knows.

    It starts at this release's floor. The governance log's `upgrade` command can raise it.
    """

    protocol: int = OWN.floor

    @property
    def versions(self) -> Versions:
        """The protocols that this node accepts in a handshake."""
        return Versions(self.protocol, OWN.newest)

    def raise_to(self, protocol: int) -> None:
        """Notes an upgrade. The protocol never falls."""
        self.protocol = max(self.protocol, protocol)
