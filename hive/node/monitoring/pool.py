"""The pool in `hive status` and among the findings."""

from __future__ import annotations

from collections.abc import Sequence

from hive.node.assembly.parts import NodeParts
from hive.node.pool import readiness
from hive.node.presentation.views import View
from hive.node.reporting.findings import READS, WRITES, Code, Finding, stopping
from hive.protocol.certified_log.entries import Voter
from hive.protocol.certified_log.quorum import quorum_size


def status(node: NodeParts) -> View:
    """The key `pool`, if the node has the setting."""
    if (pool := node.pool) is None:
        stopped = {"name": node.settings.http_pool, "primary": "", "is_ready": False, "nodes": []}
        return {"pool": stopped} if node.settings.http_pool else {}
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


def outage_findings(node: NodeParts) -> list[Finding]:
    if node.pool is None or node.stop.is_set():
        return []
    if (obstacle := readiness.obstacle(node.pool)) is None:
        return []
    code, cause, remedy, detail = obstacle
    return [stopping(code.finding(cause, remedy, detail, "error"), READS, WRITES)]


def disk_findings(node: NodeParts) -> list[Finding]:
    """A failing node that the others cannot replace stays ready for reads."""
    pool = node.pool
    if pool is None or not pool.watchdog.failure or pool.membership.is_sidelined:
        return []
    code, cause, remedy, detail = readiness.failing_disk(pool)
    return [stopping(code.finding(cause, remedy, detail, "error"), WRITES)]


def findings(node: NodeParts) -> list[Finding]:
    if (pool := node.pool) is None:
        return []
    members = pool.membership.members
    found = _voter_findings(node, members)
    states = [
        f"{member.name} is {state}"
        for member in members
        if member.peer != node.own.peer and (state := readiness.state_of(pool, member)) != "ready"
    ]
    if states:
        cause = "A node of the pool is not ready, so the pool survives fewer failures."
        found.append(Code.POOL_DEGRADED.finding(cause, readiness.LOST_REMEDY, ", ".join(states)))
    if differing := pool.voting.settings.differences():
        cause = "The pool's nodes have different settings, so their answers can differ."
        remedy = "Give them the same settings, and restart them one at a time."
        found.append(Code.POOL_SETTINGS_DIFFER.finding(cause, remedy, "; ".join(differing)))
    if len(members) in (1, 2):
        cause = f"A pool of {'two' if members[1:] else 'one'} cannot survive a crash of a node."
        remedy = "Run three nodes: `hive invite NAME --standby`, `hive join`, and set `http_pool`."
        found.append(Code.POOL_TOO_SMALL.finding(cause, remedy, readiness.names(members)))
    return found


def _voter_findings(node: NodeParts, members: Sequence[Voter]) -> list[Finding]:
    """Names this organisation's voters if the governance log cannot do without one of them."""
    if len(members) < 3 or not node.governance.is_enabled:
        return []
    target = node.governance.status().target
    own = [voter.name for voter in target.voters if voter.org == node.own.org]
    if not own or len(target.voters) > quorum_size(len(target.voters), target.faults):
        return []
    partners = [voter for voter in target.voters if voter.org != node.own.org]
    options = " ".join(f"--voter {voter.node.hex()[:12]}" for voter in (*members, *partners))
    cause = (
        f"The governance log needs {' and '.join(own)}. While such a voter is down, the pool "
        "refuses writes under a policy."
    )
    remedy = (
        f"Make the pool's nodes voters with `hive governance voters {options}`, on a node that has "
        "the root key. If other root holders must sign, add `-o FILE`."
    )
    return [Code.POOL_NEEDS_VOTER.finding(cause, remedy, ", ".join(own))]
