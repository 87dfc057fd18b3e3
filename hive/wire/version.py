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


# The protocols of a governance log. A stored log starts at the first, and `upgrade` commands raise
# it. Each entry is judged by the protocol that the log had at its index.

EXTENSIONS: Final = 5
"""A log without an `upgrade` command."""

AGGREGATES: Final = 6
"""Policies may grant private aggregates and require custody."""

RECOVERY: Final = 7
"""Policies may audit reads and retire a namespace."""

NEW_FORMATS: Final = 7
"""The log takes anchor roots and policy watermarks."""

OWN_AUTHORITY: Final = 8
"""Policies may keep private namespaces working without the voters."""

COORDINATION: Final = 8
"""Policies may coordinate a namespace."""

SCREENING: Final = 8
"""Policies may refuse credentials."""

OWN: Final = Versions(15, 15)
"""The versions that this code speaks."""

UPGRADE_HINT: Final = (
    "upgrade the older of the two nodes: install the newer one's release there, and restart it"
)
