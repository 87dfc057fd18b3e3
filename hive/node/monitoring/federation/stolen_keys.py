"""Says what the thief of a revoked node can still do with its keys."""

from __future__ import annotations

from hive.node.issuer.own_machines import personal_namespace
from hive.node.node import Node
from hive.node.reporting.findings import Code, Finding
from hive.trust.identity.standbys import has_standby_mark, stolen_nodes
from hive.trust.records import NodeRecord
from hive.wire.ids import RecordId


def findings(node: Node, now_ms: int) -> list[Finding]:
    """A warning for each stolen standby whose issuer key is still valid."""
    stolen = {
        record.inception: record
        for _, record in stolen_nodes(node.trust, node.own.org)
        if has_standby_mark(record.capabilities) and _has_valid_issuer(node, record, now_ms)
    }
    return [
        Code.ISSUER_KEY_STOLEN.finding(
            cause=f"{record.name} was revoked as stolen, and its issuer key is still valid.",
            remedy=f"{warning(record)}.",
        )
        for record in stolen.values()
        if record.inception != node.own.inception
    ]


def _has_valid_issuer(node: Node, record: NodeRecord, now_ms: int) -> bool:
    chain = node.trust.chain_of(RecordId(record.issuer_record))
    if chain is None or node.trust.is_locally_revoked(chain):
        return False
    return chain.is_valid_within_org_at(now_ms)


def warning(subject: NodeRecord) -> str:
    """The keys that the node had, and how to replace them."""
    is_standby = has_standby_mark(subject.capabilities)
    if is_standby and personal_namespace(subject.capabilities):
        return (
            f"{subject.name} has all your keys, so its thief can still act as you. Run "
            "`hive init --move`, which keeps your memories under new keys, and have any team "
            "expel your old name"
        )
    if is_standby:
        return (
            f"{subject.name} has the issuer key and every agent's keys, and can still admit "
            "nodes: run `hive org rotate issuer`, rotate each agent's key twice, and run "
            '`hive org revoke ORG --kind previous-issuer`. See "Replace a stolen standby" in '
            "docs/operate/production.md"
        )
    # No record says which other nodes have the key.
    return (
        f"if {subject.name} has the issuer key, as the first node and a standby do, it can "
        "still admit nodes: for a standby, run `hive org rotate issuer`, then "
        "`hive org revoke ORG --kind previous-issuer`. If the organisation's key was "
        "stolen too, use `--kind issuer`, which ends all its nodes and agents for good"
    )
