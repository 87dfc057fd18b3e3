"""Findings about the state that full standbys share."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Final

from hive.node.assembly.parts import NodeParts
from hive.node.reporting.findings import READS, WRITES, Code, Finding, sentence, stopping
from hive.wire.ids import peer_id

DIFFERENCES_SHOWN: Final = 32


def outage_findings(node: NodeParts) -> list[Finding]:
    error = node.revocation_obstacle()
    if error is None or node.identity.removal.own:
        return []
    found = Code.TOKEN_REVOCATIONS_BLOCKED.finding(
        "This node cannot learn which tokens were revoked, so it accepts none.",
        sentence(error.hint),
        str(error),
        severity="error",
    )
    return [stopping(found, READS, WRITES)]


def rule_findings(node: NodeParts) -> list[Finding]:
    """Only a notice, because a node can be meant to keep memories longer than the others."""
    if not (differences := list(islice(node.kinds.node_rules.differences(), DIFFERENCES_SHOWN))):
        return []
    return [
        Code.RULES_DIFFER.finding(
            "Other nodes of this organisation have different `residency` or `retention` settings.",
            "Unless that is intended, give them the same rules in config.toml and restart them.",
            "; ".join(differences),
            severity="info",
        )
    ]


def findings(node: NodeParts) -> Iterator[Finding]:
    if failure := node.tokens.save_failure:
        yield Code.TOKEN_REVOCATIONS_UNSAVED.finding(
            "This node refuses revoked tokens, but cannot store their revocation. After a restart "
            "they would work again, unless a standby has the revocation.",
            f"{sentence(failure.hint)} The node tries again every second.",
            str(failure),
        )
    if node.identity.removal.own:  # its standbys are right to refuse it
        return
    for kind, error in (node.standbys.errors | node.standbys.digests.replica.errors).items():
        yield Code.STANDBY_STATE_FAILED.finding(
            "This node cannot read or store some of the state that its organisation shares.",
            "Remove the cause. The node tries again within a minute.",
            f"{kind}: {error}",
        )
    for standby, reason in node.standbys.failures():
        is_running = node.network.is_connected(peer_id(standby.identity, standby.org))
        yield Code.STANDBY_UNREACHED.finding(
            f"Tokens, agents and other shared state do not reach the standby {standby.name}.",
            "It catches up when both nodes run. If it is running, see `hive doctor` there. "
            "If it is gone for good, retire it.",
            reason,
            severity="warning" if is_running else "info",
        )
