"""Decides which writes may go on while the freshness issuers are unreachable."""

from __future__ import annotations

from hive.memory.namespaces import COMMONS
from hive.protocol.core import Core
from hive.trust.capability import covers_namespace
from hive.trust.records import IssuerRecord
from hive.wire.clock import Now


def may_write_stale(core: Core, namespace: str, now: Now) -> bool:
    """Whether a local write needs no freshness statements: an exception to P4.

    An organisation without a freshness issuer depends on others for statements. But its own
    revocations are made on its issuer node, so that node cannot miss one. It may therefore write to
    namespaces that no other organisation holds or reads.
    """
    own = core.live_chain(core.own.record, now)
    root = core.trust.root
    if own is None or root is None:
        return False
    if own.issuer in (*root.record.freshness_issuers, *core.trust.freshness_issuers):
        return False
    if covers_namespace(COMMONS, namespace) or core.access.holders.of(namespace) != (own.org,):
        return False
    if any(org != own.org for each in core.policies.of(namespace).in_force for org in each.readers):
        return False
    return any(
        isinstance(signed.record, IssuerRecord) and core.custody.holds(signed.record.key.digest)
        for signed in filter(None, map(core.trust.signed, own.record_ids))
    )
