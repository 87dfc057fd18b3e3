"""Where a trust chain counts after its organisation's record or the root has expired (P19).

Only the root's holders can renew those two records. A chain in which nothing else has expired is
*lapsed*, and still counts in the namespaces that its organisation owns alone.
"""

from __future__ import annotations

from collections.abc import Callable

from hive.memory.namespaces import COMMONS, prefixes_of
from hive.trust.capability import covers_namespace
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.ids import RecordId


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


def co_ownership_records(
    trust: TrustState, is_wanted: Callable[[str], bool] = lambda prefix: True
) -> list[RecordId]:
    """The records that show since when namespaces are shared, and that they still are.

    A renewal does not say when a prefix was granted, so without them `is_valid_in` would take a
    shared namespace's past for private. The two earliest owners decide, whoever the author is.
    """
    history = trust.org_history
    found: dict[RecordId, None] = {}
    for prefix in history.prefixes():
        if covers_namespace(COMMONS, prefix):
            continue
        tenures = history.tenures((*prefixes_of(prefix), ""))
        tenures.sort(key=lambda each: (each.since_ms, each.first))
        second = next((each for each in tenures if each.org != tenures[0].org), None)
        if second and is_wanted(prefix):
            found |= dict.fromkeys((tenures[0].first, tenures[0].last, second.first, second.last))
    return list(found)
