"""Tells the operator about the renewals that need a person."""

from __future__ import annotations

from typing import Final

from hive.federation.renewal import WARNING_MS, Authority, ends_of
from hive.federation.unattended import holders_of
from hive.node.assembly.parts import NodeParts
from hive.node.home import ISSUER, ORG
from hive.node.issuer.schedule import scheduled_until_ms
from hive.node.reporting.findings import Code, Finding
from hive.trust.records import DAY_MS, IssuerRecord, OrgRecord, RootRecord
from hive.wire.clock import iso_time

SCHEDULE_REMEDY: Final = "Sign further records: `hive org renew --unattended --dir DIR`."


def filled_in(remedy: str, record: Authority) -> str:
    """A remedy with the record's name, root holders and threshold."""
    if isinstance(record, RootRecord):
        terms = f"{' '.join(holders_of(record))} --threshold {record.threshold}"
        return remedy.replace("HOLDERS --threshold N", terms)
    return remedy.replace("NAME", record.name) if isinstance(record, OrgRecord) else remedy


def why_not_automatic(node: NodeParts) -> str:
    """A sentence to append to a finding's cause, or ""."""
    failure = node.identity.org_renewal.failure
    return f" Automatic renewal failed: {failure}." if failure else ""


def _manual_issuer_end_ms(node: NodeParts, now_ms: int) -> int:
    """When the issuer expires, if this node has its key but cannot renew it; otherwise 0."""
    keys, ends = node.keyring.names(), ends_of(node.trust, node.own.record, now_ms)
    if ISSUER not in keys or node.identity.departure.own:
        return 0
    if ORG in keys and all(x.threshold == 1 for x, _ in ends if isinstance(x, OrgRecord)):
        return 0
    return next((end_ms for x, end_ms in ends if isinstance(x, IssuerRecord)), 0)


def schedule_end_ms(node: NodeParts, now_ms: int) -> int:
    """When the issuer records that were signed in advance run out; 0 if none are relied on."""
    end_ms = scheduled_until_ms(node.trust, node.store)
    return end_ms if end_ms and 0 < _manual_issuer_end_ms(node, now_ms) <= end_ms else 0


def findings(node: NodeParts, now_ms: int) -> list[Finding]:
    if not 0 < (left_ms := schedule_end_ms(node, now_ms) - now_ms) < WARNING_MS:
        return []
    return [
        Code.ISSUER_SCHEDULE_EXPIRING.finding(
            cause="The issuer records that were signed in advance run out.",
            remedy=SCHEDULE_REMEDY,
            detail=f"{left_ms // DAY_MS} days left",
        )
    ]


def advice(node: NodeParts, now_ms: int) -> list[str]:
    """An issuer record lasts only 30 days, so a finding that far ahead would never go away."""
    if schedule_end_ms(node, now_ms) or (end_ms := _manual_issuer_end_ms(node, now_ms)) <= now_ms:
        return []
    return [
        f"The issuer's record expires at {iso_time(end_ms)}. Unless another node has the "
        "organisation's key, renew it before then: `hive org renew --dir DIR`."
    ]
