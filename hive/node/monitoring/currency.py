"""Says what keeps a node from serving a call with current data.

`obstacles` is the one source of the readiness probes, the warnings of an answer, the explanation of
a refusal and these findings in `hive doctor`, so they cannot disagree. Each obstacle is a finding:

| Its `stops` has | A read | The probes |
|---|---|---|
| `reads` | Fails, or warns | Both fail |
| Only `writes` | Is not affected | `/readyz` fails |
| Nothing | Warns, if it is an obstacle of reads | Both pass |

An obstacle that a partner can cause never stops reads, because it could then stop all of an
organisation's nodes at once. The obstacles of reads are checked for each read, so on a healthy node
those checks must touch neither the disk nor the store.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from hive.errors import Refused
from hive.node.assembly.parts import NodeParts
from hive.node.monitoring import missing_writes, own_record, pool
from hive.node.monitoring.federation import fleet, recovery, shared_state
from hive.node.monitoring.refused_writes import write_findings
from hive.node.monitoring.resources import disk, postgres, search, store
from hive.node.reporting.findings import READS, WRITES, Calls, Code, Finding, stopping
from hive.node.retirement import gate
from hive.protocol import refusals
from hive.trust.capability import covers_namespace

_AFTER_FAILED_RENEWAL: Final = (
    refusals.LEAF_NOT_VALID.code,
    refusals.NO_LEASE.code,
    refusals.NOT_FRESH.code,
    refusals.WRITER_NOT_VALID.code,
)
"""The refusals whose own remedies blame the network when a renewal fails for another reason."""

OVERFLOW: Final = (
    "This node has more forgets waiting for their logs than it can track, so its answers "
    "leave out the forgetting organisation's entries in those namespaces."
)


def _everything(prefix: str) -> bool:
    return True


def obstacles(
    node: NodeParts,
    calls: Calls,
    namespace: str = "",
    may_read: Callable[[str], bool] = _everything,
) -> list[Finding]:
    """The obstacles of one kind of call, the worst first. Call it on the event loop.

    Without a `namespace`, reads cover everything and writes go to the default namespace.
    `may_read` says whether the caller can read anything at or below a prefix.
    """
    found = _node_findings(node)
    if calls == WRITES:
        refused = write_findings(node, [namespace or node.settings.namespace], all_agents=False)
        found = [finding for finding in found if WRITES in finding.get("stops", ())]
        return found + write_obstacles(node, refused, found)
    found += _missing_forget_findings(node, may_read)
    if any("stops" in finding for finding in found):  # it already says that data may be missing
        return found
    return found + missing_writes.findings(node, namespace, may_read)


def is_ready_for_reads(node: NodeParts) -> bool:
    return not any("stops" in finding for finding in _node_findings(node))


def is_outdated(node: NodeParts, prefixes: Sequence[str]) -> bool:
    """Whether a read of these prefixes would warn. With none, whether any read would."""

    def is_read(name: str) -> bool:
        return not prefixes or any(
            covers_namespace(name, prefix) or covers_namespace(prefix, name) for prefix in prefixes
        )

    return bool(obstacles(node, READS, "", is_read))


def write_obstacles(
    node: NodeParts, refused: Sequence[Finding], known: list[Finding]
) -> list[Finding]:
    """Completes the result of `write_findings`. `known` are the obstacles that the caller has."""
    codes = {finding["code"] for finding in known}
    found = [*refused, *store.size_findings(node), *disk.write_findings(node)]
    found += pool.disk_findings(node)
    return [_explained(node, finding) for finding in found if finding["code"] not in codes]


def _explained(node: NodeParts, finding: Finding) -> Finding:
    if (cause := _root_cause(node, finding["code"])) is None:
        return finding
    return {**finding, "remedy": cause["remedy"], "detail": cause["cause"]}


def explain(node: NodeParts, error: Refused) -> None:
    """Gives a refusal the remedy that its finding has."""
    departure = node.identity.departure.own if error.reason == refusals.REVOKED.code else None
    if departure and not node.identity.removal.own:
        error.hint = (
            f"{departure}. Agents that it has not revoked can still use its private "
            "namespaces, and `hive init --move` makes this home independent again"
        )
    if cause := _root_cause(node, error.reason):
        error.hint = cause["remedy"]


def _root_cause(node: NodeParts, code: str) -> Finding | None:
    """For a refusal that only follows from a failed renewal, the finding of that failure."""
    if code not in _AFTER_FAILED_RENEWAL:
        return None
    if own_record.is_valid(node) and node.network.is_fresh_within_org():
        return None
    return own_record.renewal_obstacle(node)


def _node_findings(node: NodeParts) -> list[Finding]:
    """The obstacles of reads that do not depend on the namespace. Only these can stop reads."""
    found = [
        *fleet.outage_findings(node),
        *own_record.outage_findings(node),
        *search.outage_findings(node),
        *postgres.outage_findings(node),
        *pool.outage_findings(node),
        *shared_state.outage_findings(node),
        *recovery.revert_findings(node),
    ]
    if node.write_gate.is_closed:
        found.append(stopping(Code.STOPPING.finding(gate.CAUSE, gate.REMEDY), READS, WRITES))
    elif node.stop.is_set():
        finding = Code.STOPPING.finding("This node is stopping.", "Use another node.")
        found.append(stopping(finding, READS, WRITES))
    return found


def _missing_forget_findings(node: NodeParts, may_read: Callable[[str], bool]) -> list[Finding]:
    statistics = node.facades.statistics
    if any(not name or may_read(name) for name in statistics.overflowed_namespaces()):
        remedy = "Use another node until this one has caught up."
        return [Code.FORGETS_MISSING.finding(OVERFLOW, remedy)]
    return []
