"""A peer's region, cluster and cell, taken from its verified record."""

from __future__ import annotations

from enum import IntEnum

from hive.lazy_dataclass import dataclass
from hive.wire.interning import interned


class Level(IntEnum):
    """The group to which a membership datagram belongs."""

    CELL = 0
    CLUSTER = 1
    """The ring of a cluster's super-peers."""
    REGION = 2
    """The ring of the representatives of all clusters, in all regions."""
    ASIDE = 3
    """Not a group: marks the non-SWIM messages in `ring_messages`."""


@dataclass(frozen=True, slots=True, order=True)
class Place:
    """A cell within a cluster within a region.

    A record names its cell as `cluster/cell`; a name without a slash is a cluster of one cell. A
    record's zone is its failure domain and is separate from its place. Cells should span zones.
    """

    region: str = ""
    cluster: str = ""
    cell: str = ""

    @classmethod
    def of(cls, region: str, cell: str) -> Place:
        """Parses the region and cell fields of a record."""
        cluster, _, inner = cell.partition("/")
        return interned(cls(region, cluster, inner))

    def shares_cluster(self, other: Place) -> bool:
        """Whether both cells are in the same cluster."""
        return (self.region, self.cluster) == (other.region, other.cluster)

    @property
    def cell_scope(self) -> str:
        """The cell's unique name, used in its elections and statements."""
        return _joined("cell", self.region, self.cluster, self.cell)

    @property
    def cluster_scope(self) -> str:
        """The cluster's unique name, used in its elections and statements."""
        return _joined("cluster", self.region, self.cluster)


def _joined(kind: str, *names: str) -> str:
    return "/".join((kind, *(name.replace("%", "%25").replace("/", "%2F") for name in names)))
