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
"""The version whose records and log commands are written only after `hive upgrade`."""

OWN_AUTHORITY: Final = 8
"""The first version in which private namespaces work without the rest of the federation."""

COORDINATION: Final = 8
"""The first version with coordinated namespaces."""

SCREENING: Final = 8
"""The first version whose policies can refuse credentials."""

RELAYED_RECEIPTS: Final = 9
"""The first version whose nodes carry receipts between holders that have no link."""

ANCHOR_ROUNDS: Final = 10
"""The first version whose nodes give writers more time to anchor in a larger federation."""

CATCH_UP_NOTICES: Final = 10
"""The first version whose nodes tell their neighbours that they are in their first catch-up."""

RELAYED_REQUESTS: Final = 11
"""The first version whose nodes pass requests on to nodes that accept no connections."""

MEMBER_FRESHNESS: Final = 11
"""The first version whose nodes count the freshness statements of member signers."""

RANKED_TREES: Final = 11
"""The first version whose nodes shape the broadcast trees by rank, and answer relay probes."""

PACED_LINKS: Final = 12
"""The first version with flow control for pushes."""

POOLS: Final = 13
"""The first version with the frames of pools."""

WORKLOAD_SALTS: Final = 13
"""The first version whose nodes follow a change of the workload seed."""

EARLY_FORGETS: Final = 14
"""The first version whose nodes exchange forgets ahead of their logs."""

ORG_DIGESTS: Final = 15
"""The first version in which all nodes of an organisation exchange digests of its decisions."""

FORMER_HOLDERS: Final = 15
"""The first version whose nodes send forgets to former holders."""

OWN: Final = Versions(15, 15)
"""The versions that this code speaks."""
