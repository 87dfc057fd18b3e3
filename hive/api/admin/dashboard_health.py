"""The dashboard's findings, and its bounded reports on expiries, replication lag and erasure."""

from __future__ import annotations

from typing import Any, Final, TypedDict

from hive.api.admin.monitoring import survey
from hive.api.admin.tokens import revoked_agents
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.erasure.requests import SubjectRequest, request_view, stored_requests
from hive.federation.file import newest
from hive.federation.renewal import WARNING_MS, ends_of, is_ending
from hive.node.monitoring.doctor import current_report, scan_report
from hive.node.monitoring.federation import partners, renewals
from hive.node.monitoring.federation.expiry import REMEDIES
from hive.node.monitoring.resources import erasure
from hive.node.monitoring.resources.embedder import embedder_advice
from hive.node.presentation.views import View
from hive.node.runtime.maintenance.replication_lag import replication_status
from hive.store.lmdb.erasure.rewrite import erased_count
from hive.trust.records import DAY_MS, OrgRecord

ROW_COUNT_MAX: Final = 100
TOKEN_WARNING_MS: Final = 7 * DAY_MS


class Expiry(TypedDict):
    """`is_near`: a record is in the last quarter of its life, or a token in its last week.

    On a root holder, a partner's record is near in its last 30 days.
    """

    kind: str
    name: str
    expires_at_ms: int
    is_near: bool
    remedy: str


class Expiries(TypedDict):
    """Soonest first."""

    expiries: list[Expiry]
    truncated: bool


class Replication(TypedDict):
    """`namespaces` are rows of `status`: the most writes at risk first, then the longest lag.

    Those without another holder come last and do not count in `lag_ms`. Their lag grows for ever,
    and would hide a peer that is behind. `without_holder` is their part of `at_risk`.
    """

    namespaces: list[dict[str, Any]]
    namespace_count: int
    at_risk: int
    without_holder: int
    lag_ms: int


class Erasure(TypedDict):
    """`pending` of the `total` erased deltas await a pass, which starts in `next_pass_s`."""

    total: int
    pending: int
    within_s: int
    next_pass_s: int | None
    failure: str | None
    cut_off_bytes: int


class RequestStates(TypedDict):
    """Rows of `subject_requests` with empty `ids` and `reason`: unfinished first, then newest."""

    requests: list[SubjectRequest]
    request_count: int


@operation(read_only=True, cost=Cost.STORE)
async def dashboard_findings(call: Call) -> View:
    """Report the findings of `doctor` that need no scan. It is cheap enough to poll."""
    stamp = await _stamp(call)
    return {**current_report(call.node), **stamp}


@operation(read_only=True, cost=Cost.STORE)
async def dashboard_scan(call: Call) -> View:
    """Report the other findings of `doctor`, and its advice. It reads the whole store."""
    stamp = await _stamp(call)
    surveyed, advice = await survey(call)
    return {
        "findings": await scan_report(call.node, surveyed),
        "advice": advice + await embedder_advice(call.node),
        **stamp,
    }


async def _stamp(call: Call) -> View:
    """A scan can name a user's scope, so the page drops it when `erased_scope_count` changes."""
    stored = call.node.store.namespaces()
    visible = await call.node.driver.erased_scopes.visible(stored)
    return {"checked_at_ms": call.now_ms, "erased_scope_count": len(stored) - len(visible)}


@operation(read_only=True, cost=Cost.ANSWER)
async def dashboard_expiries(call: Call) -> Expiries:
    """List the next 100 expiries of the root, organisations, this node's issuer and tokens."""
    trust, now_ms = call.node.trust, call.now_ms
    ends = list(ends_of(trust, call.node.own.record, now_ms))
    for org in newest(call.node.identity.org_requests.ledger.founded.orgs, now_ms):
        chain = trust.chain_of(org.id)
        if chain and chain.org != call.node.own.org and not trust.is_revoked(chain):
            ends.append((org.record, chain.not_after_ms))
    found = [
        Expiry(
            kind="organisation" if isinstance(record, OrgRecord) else record.LABEL,
            name=getattr(record, "name", ""),
            expires_at_ms=end_ms,
            is_near=is_ending(record, end_ms, now_ms),
            remedy=renewals.filled_in(REMEDIES[record.LABEL], record),
        )
        for record, end_ms in ends
    ]
    if end_ms := renewals.schedule_end_ms(call.node, now_ms):
        found.append(
            Expiry(
                kind="issuer",
                name="records signed in advance",
                expires_at_ms=end_ms,
                is_near=end_ms - now_ms < WARNING_MS,
                remedy=renewals.SCHEDULE_REMEDY,
            )
        )
    due = partners.expiring(call.node, now_ms)
    for each in found:
        if each["kind"] == "organisation" and each["name"] in due:
            each["is_near"] = True
            each["remedy"] = partners.remedy(each["name"])
    found += [
        Expiry(
            kind="token",
            name=f"{token['agent']} {token['label']}".strip(),
            expires_at_ms=token["expires_at_ms"],
            is_near=token["expires_at_ms"] - now_ms < TOKEN_WARNING_MS,
            remedy=f"Create a new one: `hive token create --agent {token['agent']}`.",
        )
        for token in call.shared.tokens.expiring(now_ms, ROW_COUNT_MAX + 1, revoked_agents(call))
    ]
    # Tokens must not push the few trust records out of the list.
    found.sort(key=lambda each: (each["kind"] == "token", each["expires_at_ms"]))
    shown = sorted(found[:ROW_COUNT_MAX], key=lambda each: each["expires_at_ms"])
    return {"expiries": shown, "truncated": len(found) > ROW_COUNT_MAX}


def _is_only_holder(row: dict[str, Any]) -> bool:
    return row["holders"] < 2 and not row["orgs_without_known_nodes"]


@operation(read_only=True, cost=Cost.STORE)
async def dashboard_replication(call: Call) -> Replication:
    """Measure the replication lag, and list the 100 namespaces that are furthest behind."""
    rows = await replication_status(call.node.driver)
    rows.sort(key=lambda x: (_is_only_holder(x), -x["at_risk"], -x["lag_ms"], x["reachable"]))
    return {
        "namespaces": rows[:ROW_COUNT_MAX],
        "namespace_count": len(rows),
        "at_risk": sum(row["at_risk"] for row in rows),
        "without_holder": sum(row["at_risk"] for row in rows if _is_only_holder(row)),
        "lag_ms": max((row["lag_ms"] for row in rows if not _is_only_holder(row)), default=0),
    }


@operation(read_only=True, cost=Cost.ANSWER)
async def dashboard_erasure(call: Call) -> Erasure:
    """Report how much forgotten text still awaits an erasure pass on this node."""
    eraser, report = call.node.storage.eraser, erasure.status(call.node)
    return {
        "total": max(erased_count(call.node.store), report["pending"]),
        "pending": report["pending"],
        "within_s": report["within_s"],
        "next_pass_s": eraser.next_pass_s if report["pending"] else None,
        "failure": str(eraser.failure) if eraser.failure else None,
        "cut_off_bytes": report["cut_off_bytes"],
    }


@operation(read_only=True, cost=Cost.STORE)
async def dashboard_subject_requests(call: Call) -> RequestStates:
    """List the states of up to 100 erasure requests, sent and received, without their terms."""
    rows = [await request_view(call, each) for each in await stored_requests(call)]
    rows.sort(key=lambda row: (row["state"] not in ("open", "accepted"), -row["sent_at_ms"]))
    for row in rows:
        row["ids"], row["reason"] = [], ""  # a reason is free text, and may name the person
    return {"requests": rows[:ROW_COUNT_MAX], "request_count": len(rows)}
