"""The report of `hive doctor`: the findings of `health` after fresh trials, and full scans.

An open dashboard shows the same findings in two parts. It polls `current_report`, and calls
`scan_report` on request.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from typing import Final

import trio

from hive.node.assembly.parts import NodeParts
from hive.node.monitoring import (
    health,
    network_checks,
)
from hive.node.monitoring.federation import (
    membership,
    recovery,
    shared_state,
    stolen_keys,
)
from hive.node.monitoring.refused_writes import write_findings
from hive.node.monitoring.resources import (
    embedder,
    key_backups,
    search,
    store,
)
from hive.node.presentation.views import View
from hive.node.reporting.findings import Code, Finding, from_reason, harm_of, since_start
from hive.node.storage.trial_write import try_write
from hive.protocol import refusals

_SEVERITIES: Final = ("error", "warning", "info")


async def diagnose(node: NodeParts, surveyed: Sequence[Finding]) -> View:
    """Every finding, errors first. `surveyed` are those that needed answers of other nodes."""
    await _run_trials(node)
    common = health.common_findings(node, write_findings(node))
    found = [*common, *await _key_findings(node), *surveyed]
    return await trio.to_thread.run_sync(_whole_report, node, found)


def current_report(node: NodeParts) -> View:
    """The part of `diagnose` that only reads what the node has recorded."""
    return _report(node, health.common_findings(node, write_findings(node)))


async def scan_report(node: NodeParts, surveyed: Sequence[Finding]) -> list[Finding]:
    """The findings of `diagnose` that `current_report` lacks. A failed trial appears there."""
    await _run_trials(node)
    found = [*await _key_findings(node), *surveyed]
    return _ranked(found + await trio.to_thread.run_sync(_scan_findings, node))


def doctor(node: NodeParts, on_writes: Sequence[Finding] | None = None) -> View:
    """A blocking `diagnose`, which tries neither the index nor the embedder.

    A caller in a worker thread passes the result of `write_findings` as `on_writes`.
    """
    try_write(node.store)
    on_writes = write_findings(node) if on_writes is None else on_writes
    return _whole_report(node, health.common_findings(node, on_writes))


async def _run_trials(node: NodeParts) -> None:
    await search.try_search(node)
    await embedder.try_model(node)
    if not node.driver.is_commit_late:  # the trial would wait too
        await trio.to_thread.run_sync(try_write, node.store)


async def _key_findings(node: NodeParts) -> list[Finding]:
    return [*await stolen_keys.findings(node), *key_backups.agent_findings(node)]


def _scan_findings(node: NodeParts) -> list[Finding]:
    return [
        *key_backups.backup_findings(node),
        *store.scan_findings(node),
        *node.facades.diagnostics.holder_findings(),
        *recovery.cut_off_findings(node),
    ]


def _whole_report(node: NodeParts, found: Sequence[Finding]) -> View:
    return _report(node, [*found, *_scan_findings(node)])


def _report(node: NodeParts, found: Sequence[Finding]) -> View:
    findings = [
        *found,
        *node.facades.diagnostics.fork_findings(),
        *shared_state.rule_findings(node),
    ]
    findings += _past_refusals(node, {finding["code"] for finding in findings})
    findings = _ranked(membership.with_findings(node, findings))
    refuses = any(
        finding["severity"] == "error" and finding["code"] != Code.INCONSISTENT.label
        for finding in findings
    )
    report = {"refuses_writes": refuses, "findings": findings}
    return {**report, "paths": paths} if (paths := network_checks.paths(node)) else report


def _ranked(findings: Sequence[Finding]) -> list[Finding]:
    """Errors first, and each finding with its harm."""
    ordered = sorted(findings, key=lambda finding: _SEVERITIES.index(finding["severity"]))
    return [{**finding, "harm": harm_of(finding)} for finding in ordered]


def _past_refusals(node: NodeParts, current: Container[str]) -> list[Finding]:
    """The refusals since the start, apart from those whose codes are among `current`."""
    routine = [refusals.DUPLICATE, refusals.CHAIN_UNKNOWN]  # every new node meets both
    if not node.facades.statistics.queues().delta_count:
        routine.append(refusals.POLICY_UNKNOWN)  # in a catch-up, deltas overtake their policies
    return [
        {
            **from_reason("info", reason, since_start(count)),
            "cause": f"Earlier, a write was refused. {reason.cause}",
        }
        for code, reason in refusals.REASONS.items()
        if (count := node.metrics.refused[code]) and reason not in routine and code not in current
    ]
