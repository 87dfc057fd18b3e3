"""Validates a new node's region, zone and cell, and chooses a cell if none is given.

A cell has room for 512 members, including those that died in the last hours. An inviting node puts
new nodes into its own cell while it has room, because a small federation works best in one cell.
Then it chooses among further cells of the cluster by rendezvous hashing, so that independent
inviters fill them evenly. It counts the node records that it knows: those of its cell, and all that
it issued.

The inviter's cell counts as full at 384 nodes. There are eight further cells, which covers about
4,000 nodes.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from hive.errors import ConfigError
from hive.memory.namespaces import is_namespace
from hive.trust.capability import NAME_BYTES_MAX
from hive.trust.identity.issuing import NodePlace
from hive.trust.records import NodeRecord
from hive.wire.ids import digest

ZONE: Final = "zone-1"
CELL: Final = "cell-1"
"""The default cell. It is also the name of its cluster, which gets more cells once it is full."""
NEWCOMERS_MAX: Final = 384
"""The size at which a cell gets no more nodes automatically. The rest of its 512 places is for
nodes that name the cell, and for organisations' first nodes, which are not invited."""
FURTHER_CELLS: Final = 8
"""The cells that a cluster adds to its first one, for about 4,000 nodes in all."""
_LETTERS: Final = f"a-z, 0-9, '.', '_' or '-', at most {NAME_BYTES_MAX} characters"


def require_place(place: NodePlace) -> None:
    """Raises `ConfigError` for an invalid region, zone or cell name."""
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
    """Raises `ConfigError` unless the name has the form `cluster/cell` or `cluster`."""
    if not is_namespace(name) or name.count("/") > 1 or len(name) > NAME_BYTES_MAX:
        raise ConfigError(
            f"{name!r} is not a valid cell",
            hint=f"use cluster/cell, such as rhine/a, made of {_LETTERS}",
        )


def cell_for(
    newcomer: bytes, region: str, near: str, nodes: Iterable[NodeRecord], now_ms: int
) -> str:
    """The cell for a new node, given its key's digest and the inviting node's cell `near`.

    Raises `ConfigError` if all cells of the cluster are known to be full.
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
