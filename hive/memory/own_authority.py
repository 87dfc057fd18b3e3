"""Where a trust chain counts after its organisation's record or the root has expired (P19).

Only the root's holders can renew those two records. A chain in which nothing else has expired is
*lapsed*, and still counts in the namespaces that its organisation owns alone.
"""

from __future__ import annotations

from hive.memory.namespaces import COMMONS, prefixes_of
from hive.trust.capability import covers_namespace
from hive.trust.chain import Chain
from hive.trust.state import TrustState


def is_valid_in(trust: TrustState, chain: Chain, namespace: str, at_ms: int) -> bool:
    """Whether what a chain signed at `at_ms` counts in a namespace, revocations and policy aside.

    A namespace that gains a co-owner keeps its history, provided that the root's holders have
    renewed the lapsed organisation. One that stays expired cannot backdate its way in.
    """
    if chain.is_valid_at(at_ms):
        return True
    if not chain.is_valid_within_org_at(at_ms) or covers_namespace(COMMONS, namespace):
        return False
    tenures = trust.org_history.tenures((*prefixes_of(namespace), ""))
    renewed_ms = [each.renewed_ms for each in tenures if each.org == chain.org]
    shared_ms = [each.since_ms for each in tenures if each.org != chain.org]
    return bool(renewed_ms) and (not shared_ms or at_ms < min(*shared_ms, max(renewed_ms)))
