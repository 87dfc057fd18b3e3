"""Protocol versions: each side says the oldest and the newest it speaks; the newest of both counts.

A node is refused only where the two ranges do not meet, so versions live side by side while a
federation is upgraded node by node. The floor rises when no node below it is left.
"""

from __future__ import annotations

from typing import Final

from hive.lazy_dataclass import dataclass

VERSION_MAX: Final = 255


@dataclass(frozen=True, slots=True)
class Versions:
    """The range of versions one side speaks."""

    floor: int
    newest: int

    def agreed(self, other: Versions) -> int | None:
        """The version both speak best; None where one lies below the other's floor."""
        best = min(self.newest, other.newest)
        return best if best >= max(self.floor, other.floor) else None

    def to_bytes(self) -> bytes:
        """Two bytes, as they stand in datagrams."""
        return bytes((self.floor, self.newest))


def versions_untrusted(two: bytes) -> Versions:
    """Decodes a version range. An empty range matches no peer."""
    return Versions(two[0], two[1])


EXTENSIONS: Final = 5
"""The first version that enforces holders and authority, and that accepts extension frames."""

AGGREGATES: Final = 6
"""The first version with private aggregates and with upgrades of the governance log."""

RECOVERY: Final = 7
"""The first version whose nodes help each other to recover from an operator's mistake."""

NEW_FORMATS: Final = 7
"""The version from which a governance log has the current formats."""

OWN_AUTHORITY: Final = 8
"""The first version in which private namespaces work without the rest of the federation."""

COORDINATION: Final = 8
"""The first version with coordinated namespaces."""

SCREENING: Final = 8
"""The first version whose policies can refuse credentials."""


OWN: Final = Versions(15, 15)
"""The versions that this code speaks."""

UPGRADE_HINT: Final = (
    "upgrade the older of the two nodes: install the newer one's release there, and restart it"
)
