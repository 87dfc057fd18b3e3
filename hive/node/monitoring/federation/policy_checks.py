"""What `hive doctor` reports about the policies in force."""

from __future__ import annotations

from collections import Counter

from hive.memory.namespaces import prefixes_of
from hive.node.assembly.parts import NodeParts
from hive.node.facades.governance import SWITCH_HINT
from hive.node.reporting.findings import Code, Finding
from hive.policy import dead_rules


def held_findings(node: NodeParts) -> list[Finding]:
    """A warning while writes or forgets of this organisation are cut off by a policy."""
    names = Counter(each.delta.header.namespace for each in node.history.held_by_policies())
    if not names:
        return []
    return [
        Code.WRITES_HELD.finding(
            cause="Writes or forgets were not known when a policy that refuses them took effect. "
            "Their node was cut off or reverted, or backdated them. Or a governance reset "
            "dropped their policy or approval. They have no effect.",
            remedy="After a reset, first propose the dropped policies again. Read the entries with "
            "`hive cut-off list`. `hive cut-off restore ID` submits one under "
            "the current policy, and `hive cut-off drop --local ID` discards it. Both take "
            "--all.",
            detail=", ".join(f"{count} in {name}" for name, count in names.most_common(8)),
        )
    ]


def retirement_findings(node: NodeParts) -> list[Finding]:
    """A warning while this node has a tombstone for a retirement that the log no longer has.

    An owner's node has the retirement repeated. A partner's node has no way to ask for that.
    """
    policies = node.access.policies
    if policies.last_reset() is None:
        return []
    logged = {each.policy.namespace for each in policies.versions if each.policy.retired}
    return [
        Code.RETIREMENT_DROPPED.finding(
            cause="A governance reset dropped the retirement of a namespace. This node refuses "
            "it, but the nodes that had missed the retirement still store and serve it.",
            remedy=f"Run `hive policy retire {prefix}` on an owner's node with the issuer key.",
            detail=prefix,
        )
        for prefix in policies.retired
        if logged.isdisjoint(prefixes_of(prefix))
    ]


def switch_findings(node: NodeParts) -> list[Finding]:
    """A warning while the governance log has not switched to the current formats."""
    if not node.governance.is_switching:
        return []
    return [
        Code.FORMATS_PENDING.finding(
            cause="The governance log has not switched to the current formats. Until it does, this "
            "node's writes do not become final, and a modified node can backdate writes to avoid "
            "a policy.",
            remedy=f"{SWITCH_HINT[0].upper()}{SWITCH_HINT[1:]}.",
            detail=node.governance.describe_switch(),
        )
    ]


def findings(node: NodeParts) -> list[Finding]:
    """A warning for each faulty rule in a policy that the log already holds."""
    newest = {each.policy.namespace: each.policy for each in node.facades.policies.versions}
    return [
        Code.DEAD_RULE.finding(
            cause=f"A rule of the policy for {name} does not do what it says.",
            remedy=f"Its owner should propose a corrected policy: {error.hint}.",
            detail=str(error),
        )
        for name, policy in sorted(newest.items())
        if not policy.unreadable
        for error in dead_rules.mistakes(policy)
    ]
