"""The pool in `hive status` and among the findings."""

from __future__ import annotations

from hive.node.node import Node
from hive.node.presentation.views import View
from hive.node.reporting.findings import READS, WRITES, Code, Finding, stopping


def status(node: Node) -> View:
    """The key `pool`, if the node has the setting."""
    if (pool := node.pool) is None:
        stopped = {"name": node.settings.http_pool, "primary": "", "is_ready": False, "nodes": []}
        return {"pool": stopped} if node.settings.http_pool else {}
    from hive.node.pool import readiness

    membership = pool.membership
    nodes = [
        {
            "name": member.name,
            "state": readiness.state_of(pool, member),
            "is_voter": member.peer in membership.voters,
        }
        for member in sorted(membership.members, key=lambda member: member.name)
    ]
    leaders = (member for member in membership.members if member.peer == membership.leader)
    primary = readiness.names(leaders)
    is_ready = readiness.obstacle(pool) is None
    return {"pool": {"name": pool.name, "primary": primary, "is_ready": is_ready, "nodes": nodes}}


def outage_findings(node: Node) -> list[Finding]:
    if node.pool is None or node.stop.is_set():
        return []
    from hive.node.pool import readiness

    if (obstacle := readiness.obstacle(node.pool)) is None:
        return []
    code, cause, remedy, detail = obstacle
    return [stopping(code.finding(cause, remedy, detail, "error"), READS, WRITES)]


def findings(node: Node) -> list[Finding]:
    if (pool := node.pool) is None:
        return []
    from hive.node.pool import readiness

    found = []
    members = pool.membership.members
    states = [
        f"{member.name} is {state}"
        for member in members
        if member.peer != node.own.peer and (state := readiness.state_of(pool, member)) != "ready"
    ]
    if states:
        cause = "A node of the pool is not ready, so the pool survives fewer failures."
        found.append(Code.POOL_DEGRADED.finding(cause, readiness.LOST_REMEDY, ", ".join(states)))
    if len(members) in (1, 2):
        cause = f"A pool of {'two' if members[1:] else 'one'} cannot survive a crash of a node."
        remedy = "Run three nodes: `hive invite NAME --standby`, `hive join`, and set `http_pool`."
        found.append(Code.POOL_TOO_SMALL.finding(cause, remedy, readiness.names(members)))
    return found
