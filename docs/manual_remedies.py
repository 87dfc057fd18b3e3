"""The findings that no `hive` command fixes, by what a person has to do instead.

The manual lists them. Every other finding has a test that runs its printed remedy, and
`tests/architecture/test_findings.py` checks that no finding is missing from both.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from hive.node.reporting.findings import Code

MANUAL_REMEDIES: Final[Mapping[str, tuple[Code, ...]]] = {
    "Repair or enlarge a disk": (
        Code.COORDINATION_TABLE_DAMAGED,
        Code.DISK_FULL,
        Code.DISK_HUNG,
        Code.DISK_LOW,
        Code.GRAPH_INDEX_FAILING,
        Code.POOL_DISK_FAILING,
        Code.SEARCH_FAILING,
        Code.SEARCH_INDEX_DAMAGED,
        Code.TOKEN_REVOCATIONS_UNSAVED,
    ),
    "Start another node, or repair the network": (
        Code.CLAIMS_STALLED,
        Code.FORMATS_PENDING,
        Code.HELD_OUTSIDE_RESIDENCY,
        Code.LEASES_STALLED,
        Code.NAME_UNRESOLVED,
        Code.PROXY_FAILED,
        Code.RECEIPTS_STALLED,
        Code.REPLICATION_STALLED,
        Code.STANDBY_UNREACHED,
        Code.TCP_FALLBACK,
        Code.TOKEN_REVOCATIONS_BLOCKED,
    ),
    "Repair or renew something outside hive": (
        Code.CUSTODY_TOKEN_EXPIRING,
        Code.CUSTODY_UNAVAILABLE,
        Code.EMBEDDER_UNAVAILABLE,
        Code.HTTP_CERTIFICATE_EXPIRING,
        Code.HTTP_CERTIFICATE_INVALID,
    ),
    "Change a setting or a policy": (
        Code.ALIAS_HIDES_NAMESPACE,
        Code.CONNECTIONS_NEAR_LIMIT,
        Code.DEAD_RULE,
        Code.INTEREST_EXCEEDED,
        Code.LAN_IN_PUBLIC,
        Code.NAMESPACE_EXCLUDED,
        Code.ORG_HELD_BACK,
        Code.POOL_SETTINGS_DIFFER,
        Code.RULES_DIFFER,
        Code.SEARCH_INDEX_FILLING,
        Code.SEARCH_INDEX_OVER_LIMIT,
        Code.STORE_FULL,
        Code.UDP_BUFFER_SMALL,
        Code.WRITES_OVER_QUOTA,
    ),
    "Upgrade a node": (Code.VERSIONS_APART,),
    "Investigate the reported error": (
        Code.CAPTURE_FAILED,
        Code.COORDINATION_TABLE_LOST,
        Code.DEFECT,
        Code.READ_FAILED,
        Code.RELOCATION_DELAYED,
        Code.RENEWAL_OVERDUE,
        Code.STANDBY_STATE_FAILED,
    ),
    "Wait, or use another node": (
        Code.BEHIND,
        Code.CATCHING_UP,
        Code.FORGETS_MISSING,
        Code.OUT_OF_CONTACT,
        Code.OUTBOX_WAITING,
        Code.POLICIES_PENDING,
        Code.POOL_NOT_CURRENT,
        Code.STOPPING,
    ),
}
