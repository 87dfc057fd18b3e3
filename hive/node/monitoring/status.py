"""Builds the status, peer, metrics and doctor reports."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from hive.errors import StoreError
from hive.federation.renewal import ENROL_ANEW, ROTATED_AWAY, ending, revoked_issuers
from hive.memory.deltas.delta import DELTA_BYTES_MAX
from hive.node import clocks
from hive.node.monitoring import backlog, network_checks, progress, projects, writes
from hive.node.monitoring.federation import (
    clones,
    membership,
    partners,
    policy_checks,
    recovery,
    renewals,
    seals,
)
from hive.node.monitoring.resources import connections, custody, erasure, postgres, shares
from hive.node.monitoring.resources.embedder import embedder_status
from hive.node.monitoring.topology import state_of
from hive.node.node import Node
from hive.node.presentation.labels import NodeLabels
from hive.node.presentation.views import View
from hive.protocol import refusals
from hive.protocol.authoring import log_ahead
from hive.protocol.persistence.damage import damaged_records
from hive.protocol.ports import PutMeta
from hive.protocol.reconciliation.digests import replica_digest
from hive.protocol.refusals import Reason, Refusal
from hive.store.lmdb import read_only
from hive.store.lmdb.consistency import Finding, check
from hive.store.lmdb.reindex import UNREADABLE
from hive.transport.addresses import format_address
from hive.trust.records import (
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RevocationRecord,
    RootRecord,
)
from hive.trust.revocation import ROTATED
from hive.wire.clock import HLC_AHEAD_MS_MAX, iso_time
from hive.wire.ids import Digest, RecordId

DAY_MS: Final = 86_400_000
TRIAL_META: Final = "trial"
NO_AGENT: Final = "This node has no agent, so it cannot write or recall memories."
_SEVERITIES: Final = ("error", "warning", "info")


def held(node: Node) -> Digest:
    """One digest over all stored namespaces; reads the whole time index."""
    return replica_digest(node.store, node.store.namespaces())


def shared(node: Node, held: Digest) -> Digest:
    """The digest of the namespaces that every node may hold: comparable across organisations."""
    stored = node.store.namespaces()
    names = tuple(
        name
        for name in stored
        if node.access.holders.is_shared(name) and node.access.is_unrestricted(name)
    )
    return held if names == stored else replica_digest(node.store, names)


def status(node: Node, held: Digest) -> View:
    """The report of `hive status`."""
    providers = node.facades.statistics.providers()
    usage, root = node.store.usage(), node.trust.root
    own = node.trust.signed(node.own.record)
    record = own.record if own is not None else None
    return {
        "node": {
            "name": node.own.name,
            "label": NodeLabels(node.trust).label(node.own.org, node.own.name, node.own.inception),
            "peer": node.own.peer.hex(),
            "region": node.own.region,
            "zone": record.zone if isinstance(record, NodeRecord) else "",
            "cell": node.own.cell,
            "org": _org_name(node),
            "custody_class": node.keyring.custody_class,
            "record_ends_ms": record.not_after_ms if isinstance(record, NodeRecord) else 0,
            "address": format_address(node.address) if node.address else "",
            "is_copy": node.is_copy,
            "issues": node.identity.issuer_service.is_open,
        },
        **membership.status(node),
        "federation": {
            "id": node.federation.hex(),
            "root": root.record.number if root else None,
            "revocations": node.trust.revocation_index,
        },
        "freshness": {
            "age_ms": node.network.freshness_age_ms(),
            "is_fresh": node.network.is_fresh(),
            "is_clock_ahead": node.network.is_clock_ahead(),
        },
        "writes": writes.writes_status(node),
        "implementations": node.facades.diagnostics.implementations(),
        "store": {
            "bytes_used": usage.bytes_used,
            "bytes_max": usage.bytes_max,
            "is_warning": usage.is_warning,
            "last_row": node.store.last_row(),
            "namespaces": list(node.store.namespaces()),
            "interest": node.network.interest,
            "residency": {
                prefix: list(regions)
                for prefix, regions in sorted(node.settings.residencies.items())
            },
            "retention_days": {
                prefix: ms // DAY_MS for prefix, ms in sorted(node.settings.lives_ms.items())
            },
            "damaged_entries": node.store.damaged_count,
            "bodies_ended": node.facades.storage.status().expired_body_count,
            **shares.status(node),
        },
        **({"custody": devices} if (devices := custody.status(node)) else {}),
        "erasure": erasure.status(node),
        **({"postgres": postgres.status(node)} if node.storage.postgres else {}),
        "policy": node.facades.diagnostics.policy_status(),
        "recall": {"row": node.indexer.followed_row, **embedder_status(node)},
        "peers": {"connected": node.network.connected_count, "known": len(node.network.contacts())},
        "connections": connections.status(node),
        "catch_up": progress.catch_up(node),
        "backlog": backlog.status(node),
        "stalled": progress.stalled(node),
        "providers": {"provided": providers.stored_by, "sought": providers.sought},
        "forks": len(node.history.forks()),
        "healed_forks": len(node.history.healed_forks()),
        "replica_digest": held.hex(),
    }


def _org_name(node: Node) -> str:
    chain = node.trust.chain_of(node.own.record)
    return chain.org_name if chain else ""


def peers(node: Node) -> list[View]:
    """Every contact with its state."""
    listed, labels = [], NodeLabels(node.trust)
    for known in node.network.contacts():
        peer, budget = known.peer, node.facades.statistics.budget_of(known.peer)
        listed.append(
            {
                "peer": peer.hex(),
                "name": known.chain.name,
                "label": labels.of(known.chain),
                "inception": known.chain.identity.hex(),
                "org_name": known.chain.org_name,
                "region": known.chain.region,
                "state": state_of(node, peer),
                "address": format_address((known.endpoint.host, known.endpoint.port)),
                "path": node.networking.listener.path_of(peer),
                "version": known.version,
                "stream": node.network.is_connected(peer),
                "health_permille": budget.health_permille,
                "provides": node.network.provided_by(peer),
                "is_shunned": budget.is_blocked,
            }
        )
    return listed


def metrics(node: Node) -> View:
    """The counters of all components."""
    found: dict[str, Any] = node.metrics.snapshot()
    statistics = node.facades.statistics
    discovery = statistics.discovery()
    found["reconciliation"] = statistics.replication().reconciliation_events
    found["waiting"] = statistics.queues().delta_count
    found["inbox"] = {"events": len(node.driver.inbox), "drops": node.driver.inbox.dropped_count}
    found["discovery"] = {"errands_finished": discovery.finished_count, **discovery.events}
    if node.driver.links is not None:
        found["stream_drops"] = dict(node.driver.links.drops)
    if node.driver.datagrams is not None:
        drops = node.driver.datagrams.machine.drops
        found["datagram_drops"] = {reason.value: count for reason, count in drops.items()}
    if (datagrams := node.networking.listener.datagrams) is not None:
        found["tunnel_drops"] = dict(datagrams.tunnels.drops)
    found["stream_ends"] = {
        end.value: count for end, count in node.networking.listener.streams.ends.items()
    }
    return found


def doctor(node: Node, on_writes: Sequence[View] | None = None) -> View:
    """Every finding, worst first. A caller in a worker thread must first run `write_findings` on
    the event loop, and pass the result as `on_writes`."""
    findings = [
        *ending_findings(node, clocks.read().wall_us // 1_000),
        *(write_findings(node) if on_writes is None else on_writes),
        *partners.findings(node),
        *renewals.findings(node, clocks.read().wall_us // 1_000),
        *_store_findings(node),
        *shares.findings(node),
        *connections.findings(node),
        *erasure.findings(node),
        *postgres.findings(node),
        *custody.findings(node),
        *policy_checks.findings(node),
        *policy_checks.held_findings(node),
        *node.facades.diagnostics.holder_findings(),
        *clones.findings(node),
        *recovery.cut_off_findings(node),
        *recovery.clock_findings(node),
        *recovery.revocation_findings(node),
        *recovery.contact_findings(node),
        *projects.findings(node),
        *recovery.void_record_findings(node),
        *seals.findings(node),
        *_other_findings(node),
    ]
    findings = membership.with_findings(node, findings)
    findings.sort(key=lambda finding: _SEVERITIES.index(finding["severity"]))
    refuses = any(
        each["severity"] == "error" and each["code"] != "inconsistent" for each in findings
    )
    report = {"refuses_writes": refuses, "findings": findings}
    return {**report, "paths": paths} if (paths := network_checks.paths(node)) else report


def _finding(severity: str, reason: Reason, detail: str) -> View:
    return {
        "code": reason.code,
        "step": reason.step,
        "severity": severity,
        "cause": reason.cause,
        "remedy": reason.remedy,
        "detail": detail,
    }


def write_findings(node: Node) -> list[View]:
    """The findings about refused writes.

    A finding is an error if the default agent cannot write to the default namespace, and a warning
    if only other writes are refused.
    """
    now = clocks.read()
    found = _clock_findings(node, now.wall_us // 1_000)
    if found:
        return found  # the other findings would be its consequences
    if node.network.is_clock_ahead():
        found.append(_finding("error", refusals.CLOCK_AHEAD, ""))
    outcomes = writes.default_writes(node)
    if not node.network.is_fresh():
        stale = Refusal(refusals.NOT_FRESH, node.network.describe_freshness())
        detail = writes.with_nodes(node, stale, node.settings.namespace).detail
        if working := [name for name, refusal in outcomes.items() if refusal is None]:
            detail += f"; writes still work in {', '.join(working)}"
        severity = "warning" if node.settings.namespace in working else "error"
        found.append(_finding(severity, stale.reason, detail))
    expired_agent = refusals.LEAF_NOT_VALID
    if node.records.live_chain(node.own.record, now) is None:
        expired_agent = replace(expired_agent, remedy=refusals.RENEW_NODE_FIRST)
        reason = _ended_by(node, node.own.record, refusals.WRITER_NOT_VALID)
        found.append(_finding("error", reason, f"the node {node.own.name}"))
    for inception, record in node.records.local_agents.items():
        signed, chain = node.trust.signed(record), node.records.live_chain(record, now)
        name = signed.record.name if signed and isinstance(signed.record, AgentRecord) else ""
        is_default = node.settings.agent in (name, inception.hex())
        severity = "error" if is_default else "warning"
        if chain is None:
            reason = _ended_by(node, record, expired_agent)
            found.append(_finding(severity, reason, f"the agent {name}"))
        elif node.history.is_quarantined(chain):
            found.append(_finding(severity, refusals.QUARANTINED, f"the agent {name}"))
    found += _agent_findings(node)
    if node.is_copy and not node.store.is_read_only:
        found.append(_finding("error", writes.COPIED_STORE, ""))
    return found + _namespace_findings(node, outcomes, found)


def _namespace_findings(
    node: Node, outcomes: Mapping[str, Refusal | None], reported: Sequence[View]
) -> list[View]:
    """The refusals that no finding about the whole node explains."""
    codes = [each["code"] for each in reported if each["severity"] == "error"]
    codes += [refusals.NOT_FRESH.code, refusals.STORE_FULL.code]
    severities = dict.fromkeys(map(log_ahead, writes.logs_ahead(node)), "warning")
    for name, refusal in outcomes.items():
        if refusal is None or refusal.reason.code in codes:
            continue
        if name == node.settings.namespace:
            severities[refusal] = "error"
        elif refusal.reason not in writes.INTENDED:
            severities.setdefault(refusal, "warning")
    return [_finding(severity, each.reason, each.detail) for each, severity in severities.items()]


def _clock_findings(node: Node, now_ms: int) -> list[View]:
    """Reports a clock that is behind the start of the node's own records."""
    chain = node.trust.chain_of(node.own.record)
    ahead_ms = chain.not_before_ms - now_ms if chain else 0
    if ahead_ms <= HLC_AHEAD_MS_MAX:
        return []
    return [
        {
            "code": "clock_behind",
            "step": 6,
            "severity": "error",
            "cause": (
                "This node's records are not valid yet: this machine's clock is behind, or was "
                "ahead when they were signed."
            ),
            "remedy": "Synchronise this machine's clock (NTP). If it is right, the home was made "
            "under a wrong clock: run `hive export -o all.jsonl`, then `hive import all.jsonl` in "
            "a new home.",
            "detail": f"they become valid at {iso_time(now_ms + ahead_ms)}",
        }
    ]


def _agent_findings(node: Node) -> list[View]:
    """Reports that the node has no agent, or lacks the one that its settings name."""
    wanted = node.settings.agent
    if node.agents.find(wanted) if wanted else node.records.local_agents:
        return []
    remedy = agent_remedy(node)
    cause = NO_AGENT
    if wanted:
        cause = f"The configured agent {wanted!r} does not exist on this node."
        remedy = f"set `agent` in config.toml to a name from `hive agent list`, or {remedy}"
    return [
        {
            "code": "no_agent",
            "step": 5,
            "severity": "error" if wanted else "info",
            "cause": cause,
            "remedy": f"{remedy[0].upper()}{remedy[1:]}.",
            "detail": "",
        }
    ]


def agent_remedy(node: Node) -> str:
    """The hint for getting an agent, which depends on whether this node may issue one."""
    if node.identity.issuer_service.agent_parent() is not None:
        return "issue one: `hive agent issue NAME`"
    return (
        "invite one: run `hive invite NAME --kind agent --allow PREFIX=remember,recall -o FILE` on "
        "the node that holds your organisation's issuer key, then `hive agent join FILE` on this "
        "node"
    )


def _ended_by(node: Node, record: RecordId, otherwise: Reason) -> Reason:
    """Why a record is invalid: a revocation, which renewal cannot fix, or else `otherwise`."""
    chain = node.trust.chain_of(record)
    if chain is None or not node.trust.is_locally_revoked(chain):
        return otherwise
    if chain.issuer in revoked_issuers(node.trust):
        remedy = f"Its issuer or organisation was revoked, and {ENROL_ANEW}."
        return replace(refusals.REVOKED, remedy=remedy)
    ids = set(node.trust.revocations_of(chain)).difference(node.trust.own_exits())
    records = (signed.record for signed in map(node.trust.signed, ids) if signed)
    if all(isinstance(record, RevocationRecord) and record.reason == ROTATED for record in records):
        return replace(refusals.REVOKED, remedy=f"{ROTATED_AWAY[0].upper()}{ROTATED_AWAY[1:]}.")
    return refusals.REVOKED


REMEDIES: Final[Mapping[str, str]] = {
    RootRecord.LABEL: (
        "The root holders must sign a successor: `hive org holders HOLDERS --threshold N`. "
        "Offline, each starts with `hive found succeed --dir DIR --federation FILE -o CARD`."
    ),
    OrgRecord.LABEL: (
        "Ask the root holders to renew it: `hive org extend NAME`, or offline "
        "`hive org propose --renew NAME --federation FILE -o "
        "PROPOSAL`. A running node fetches the renewal; otherwise use `hive org admit FILE`."
    ),
    IssuerRecord.LABEL: (
        "Renew it with the founder's keys: `hive org renew --dir DIR`. If it was renewed while "
        "this node was offline, run `hive up` to receive the renewal."
    ),
}
_LAPSE: Final = (
    "Without this record, shared namespaces cannot be written or replicated, and leave recall "
    "results after the offline window. Private namespaces do not need it."
)
_LAPSE_REMEDY: Final = (
    "Check this machine's clock first. Root holders whose keys are online renew it once their "
    "nodes are reachable. {renewal} If they are gone for good, run `hive init --move`."
)


def ending_findings(node: Node, now_ms: int) -> list[View]:
    """Reports the records in this node's trust chain that expire soon."""
    found = []
    chain = node.trust.chain_of(node.own.record)
    works_privately = chain is not None and chain.is_valid_within_org_at(now_ms)
    for record, end_ms in ending(node.trust, node.own.record, now_ms):
        remedy = renewals.filled_in(REMEDIES[record.LABEL], record)
        days = (end_ms - now_ms) // DAY_MS
        has_ended = days < 0
        is_issuer = isinstance(record, IssuerRecord)
        is_error = has_ended and (is_issuer or not works_privately)
        cause = "Everything issued under this record expires with it." if is_issuer else _LAPSE
        if has_ended and not is_issuer:
            remedy = _LAPSE_REMEDY.format(renewal=remedy)
        found.append(
            {
                "code": f"{record.LABEL}_ending",
                "step": 6,
                "severity": "error" if is_error else "warning",
                "cause": cause + renewals.why_not_automatic(node),
                "remedy": remedy,
                "detail": "expired" if has_ended else f"{days} days left",
            }
        )
    return found


def _store_findings(node: Node) -> list[View]:
    usage, found = node.store.usage(), []
    if usage.is_full:
        found.append(_finding("error", refusals.STORE_FULL, f"{usage.bytes_used} bytes used"))
    elif usage.is_warning:
        detail = f"{usage.bytes_used * 100 // usage.bytes_max} % used"
        found.append(_finding("warning", refusals.STORE_FULL, detail))
    found += _disk_findings(node)
    found += _residency_findings(node)
    found += _replaced_store_findings(node)
    try:
        disagreeing = check(node.store)
        records = damaged_records(node.store, node.federation)
    except UNREADABLE as error:
        disagreeing, records = (Finding("index", f"it does not decode: {error}"),), {}
    if disagreeing or records:
        node.storage.scrubber.request()
    faults = [each.text for each in disagreeing if each.table == "log"]
    found += _damage_findings(faults + [f"trust record {id.hex()}" for id in records])
    found += [
        {
            "code": "inconsistent",
            "step": 13,
            "severity": "error",
            "cause": f"The table {each.table} is inconsistent with the log.",
            "remedy": "Run `hive repair`.",
            "detail": each.text,
        }
        for each in disagreeing[:10]
        if each.table != "log"
    ]
    return found


def _damage_findings(faults: Sequence[str]) -> list[View]:
    """Reports corrupt entries, which are skipped while the rest of the store stays usable."""
    if not faults:
        return []
    return [
        {
            "code": "damaged_entries",
            "step": 13,
            "severity": "warning",
            "cause": "Some log entries are corrupted on disk and are being skipped.",
            "remedy": "Run `hive repair`, and check the disk.",
            "detail": f"{len(faults)} found, the first: {faults[0]}",
        }
    ]


def _residency_findings(node: Node) -> list[View]:
    """Reports stored namespaces that a later residency rule forbids on this node."""
    outside = [n for n in node.store.namespaces() if not node.access.may_reside(node.own.peer, n)]
    if not outside:
        return []
    return [
        {
            "code": "held_outside_residency",
            "step": 5,
            "severity": "warning",
            "cause": (
                "This store holds data that is restricted to other regions; recall excludes it."
            ),
            "remedy": "Under a policy it is handed over and erased: see `hive status`. Otherwise "
            "run `hive policy propose --from-settings`, or replace this node.",
            "detail": ", ".join(outside[:8]),
        }
    ]


def _replaced_store_findings(node: Node) -> list[View]:
    """Reports stores that a restore set aside, since they may still hold forgotten text."""
    replaced = node.home.replaced_stores
    if not replaced:
        return []
    return [
        {
            "code": "replaced_stores",
            "step": 13,
            "severity": "warning",
            "cause": (
                "A restore, a move or an interrupted backup left data in this home that forgets "
                "do not reach."
            ),
            "remedy": "Remove these paths when you no longer need them.",
            "detail": ", ".join(map(str, replaced)),
        }
    ]


def _disk_findings(node: Node) -> list[View]:
    """Tests the disk by writing a value of the largest delta size and then emptying it."""
    try:
        if node.store.is_read_only:
            raise read_only.refusal()
        for value in (bytes(DELTA_BYTES_MAX), b""):
            node.store.apply([PutMeta(TRIAL_META, value)])
    except StoreError as error:
        found = _finding("error", refusals.STORE_FAILED, str(error))
        return [found | {"remedy": f"{error.hint[:1].upper()}{error.hint[1:]}."}]
    return []


def _defect_findings(node: Node) -> list[View]:
    count = node.metrics.counts["events_failed"]
    if not count:
        return []
    return [
        {
            "code": "defect",
            "step": 0,
            "severity": "warning",
            "cause": (
                "An internal error occurred while handling a peer message or a user request; the "
                "node kept running."
            ),
            "remedy": "Report the `event_failed` lines in the node's log, and restart the node.",
            "detail": f"{count} times since this process started",
        }
    ]


def _other_findings(node: Node) -> list[View]:
    found = [*network_checks.findings(node), *_defect_findings(node)]
    routine = refusals.DUPLICATE, refusals.CHAIN_UNKNOWN  # every new node meets both
    for code, reason in refusals.REASONS.items():
        count = node.metrics.refused[code]
        if count and reason not in routine:
            found.append(_finding("info", reason, f"{count} times since this process started"))
    return found
