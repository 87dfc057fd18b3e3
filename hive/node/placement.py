"""Where a new node belongs: checked as people write it, and chosen where nobody says.

A cell takes 512 members, the dead of the last hours among them. Who invites puts newcomers into
its own cell while that has room, because whoever is few is best off together; then into further
cells of the same cluster, by rendezvous hash of the newcomer, so that inviters which know nothing
of each other fill them alike. What it counts are the node records it knows: those of its whole
cell, and all that it issued.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from hive.errors import ConfigError
from hive.memory.namespaces import is_namespace
from hive.trust.capability import NAME_BYTES_MAX
from hive.trust.issuing import NodePlace
from hive.trust.records import NodeRecord
from hive.wire.ids import digest

ZONE: Final = "zone-1"
CELL: Final = "cell-1"
"""A cluster of this name with one cell, until it is full."""
NEWCOMERS_MAX: Final = 384
"""Nodes of a cell from which on nobody is put there who did not ask for it. The rest of its 512
places is for those, and for first nodes of organisations, which nobody invites."""
FURTHER_CELLS: Final = 8
"""Cells that a cluster grows beside its first: some 4,000 nodes, the size of a planned cluster."""
_LETTERS: Final = f"a-z, 0-9, '.', '_' or '-', at most {NAME_BYTES_MAX} characters"


def require_place(place: NodePlace) -> None:
    """Raises `ConfigError` where a region, zone or cell is not written as it must be."""
    for what, name in (("region", place.region), ("zone", place.zone)):
        if not is_namespace(name) or "/" in name or len(name) > NAME_BYTES_MAX:
            raise ConfigError(
                f"{name!r} is not a valid {what}",
                hint=f"use a name such as {what}-1, made of {_LETTERS}",
            )
    require_cell(place.cell)


def require_region(region: str, allowed: Sequence[str]) -> None:
    """Raises `ConfigError` unless an organisation's regions, empty for all, include this one."""
    if allowed and region not in allowed:
        raise ConfigError(
            f"the organisation may not run nodes in the region {region!r}",
            hint=f"pass --region with one of: {', '.join(allowed)}",
        )


def require_cell(name: str) -> None:
    """Raises `ConfigError` for what is neither `cluster/cell` nor the name of a cluster."""
    if not is_namespace(name) or name.count("/") > 1 or len(name) > NAME_BYTES_MAX:
        raise ConfigError(
            f"{name!r} is not a valid cell",
            hint=f"use cluster/cell, such as rhine/a, made of {_LETTERS}",
        )


def cell_for(
    newcomer: bytes, region: str, near: str, nodes: Iterable[NodeRecord], now_ms: int
) -> str:
    """The cell of a newcomer, by its key's digest; `near` is the cell of who invites it.

    Raises `ConfigError` where the cluster has no room left that this node knows of.
    """
    members: dict[str, dict[bytes, None]] = {}
    for node in nodes:
        if node.region == region and node.not_after_ms > now_ms:
            members.setdefault(node.cell, {})[node.inception] = None

    def has_room(cell: str) -> bool:
        return len(members.get(cell, ())) < NEWCOMERS_MAX

    cluster = near.partition("/")[0]
    if has_room(near):
        return near
    further = [f"{cluster}/further-{number}" for number in range(1, FURTHER_CELLS + 1)]
    free = [cell for cell in further if has_room(cell)]
    if not free:
        raise ConfigError(
            f"every cell of the cluster {cluster} in {region} is full",
            hint="start a new cluster: `hive invite --cell CLUSTER/CELL`",
        )
    return min(free, key=lambda cell: digest("hive/cell", cell.encode() + newcomer))
