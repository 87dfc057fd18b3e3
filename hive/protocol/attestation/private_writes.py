"""Decides which writes may go on while the freshness issuers are unreachable."""

from __future__ import annotations

from hive.protocol.core import Core
from hive.trust.records import IssuerRecord
from hive.wire.clock import Now


def may_write_stale(core: Core, namespace: str, now: Now) -> bool:
    """Whether a local write needs no statements from the federation's freshness issuers (P19).

    An organisation revokes its nodes and agents on its own issuer node, so that issuer's statement
    is enough for a private namespace. The issuer node itself cannot miss such a revocation.
    """
    own = core.live_chain(core.own.record, now)
    root = core.trust.root
    if own is None or root is None or not core.access.is_private(namespace):
        return False
    if core.freshness.is_fresh_within_org(now):
        return True
    if own.issuer in (*root.record.freshness_issuers, *core.trust.freshness_issuers):
        return False
    return any(
        isinstance(signed.record, IssuerRecord) and core.custody.holds(signed.record.key.digest)
        for signed in filter(None, map(core.trust.signed, own.record_ids))
    )
