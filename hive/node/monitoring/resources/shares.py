"""Reports each organisation's use of the store, and which organisations are held back."""

from __future__ import annotations

from itertools import product
from typing import Final

from hive.node.assembly.parts import NodeParts
from hive.node.presentation.views import View
from hive.node.reporting.findings import Code, Finding
from hive.protocol.limits.space import Resource
from hive.trust.records import OrgRecord

SHARES_SHOWN_MAX: Final = 64
_NAMES: Final = {
    Resource.STORE: "The store",
    Resource.DISK: "The disk",
    Resource.INDEX: "The search index",
}
_REMEDIES: Final = {
    Resource.STORE: "Raise `map_mib_max` in config.toml and restart the node",
    Resource.DISK: "Free space on the home's volume or enlarge it",
    Resource.INDEX: "Raise `search_memory_mib_max` in config.toml and restart the node",
}


def status(node: NodeParts) -> View:
    """Part of the section `store`. The largest share comes first."""
    statistics = node.facades.statistics
    names = _org_names(node)
    return {
        "capacity_bytes": statistics.capacity_bytes,
        "guaranteed_bytes": statistics.guaranteed_bytes,
        "shares": [
            {
                "org_name": names.get(share.org, ""),
                "bytes": share.bytes_count,
                "index_bytes": node.storage.index_shares.org_bytes[share.org],
                "logs": share.log_count,
                "entities": share.entity_count,
            }
            for share in statistics.store_shares()[:SHARES_SHOWN_MAX]
        ],
        "held_back": [
            {"org_name": name, "resource": resource.value} for name, resource in held_back(node)
        ],
    }


def held_back(node: NodeParts) -> list[tuple[str, Resource]]:
    """The name of each organisation that is held back, with the resource that is short."""
    names = _org_names(node)
    held = set[tuple[bytes, Resource]](node.facades.statistics.held_back().items())
    held |= {(org, Resource.INDEX) for org in node.storage.index_shares.refused - {node.own.org}}
    return sorted((names.get(org, org.hex()), resource) for org, resource in held)


def held_back_flags(node: NodeParts) -> dict[tuple[str, Resource], bool]:
    """For every organisation and resource, whether the pair is in `held_back`."""
    pairs = product(sorted(_org_names(node).values()), Resource)
    return dict.fromkeys(pairs, False) | dict.fromkeys(held_back(node), True)


def findings(node: NodeParts) -> list[Finding]:
    return [
        Code.ORG_HELD_BACK.finding(
            cause=f"{_NAMES[resource]} is filling up, and {name} uses more than its "
            "share. Its newer memories are missing on this node; its forgets still apply.",
            remedy=f"{_REMEDIES[resource]}, or ask {name} to forget some of its older "
            "memories. The missing ones arrive as soon as there is room.",
            detail=f"{name} is held back ({resource})",
        )
        for name, resource in held_back(node)
    ]


def _org_names(node: NodeParts) -> dict[bytes, str]:
    records = (signed.record for signed in node.trust.records_of(OrgRecord))
    return {record.inception: record.name for record in records if isinstance(record, OrgRecord)}
