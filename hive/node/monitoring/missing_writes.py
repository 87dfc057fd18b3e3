"""Findings about writes of other nodes that this node may lack. Call these on the event loop.

Reads go on, with a warning, because other nodes can cause each of these on all nodes at once.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.later_catch_up import State
from hive.node.monitoring import backlog
from hive.node.monitoring.federation import recovery
from hive.node.presentation.labels import listed_names
from hive.node.reporting.findings import Code, Finding, from_reason
from hive.policy.regions import admits
from hive.protocol.refusals import POLICY_UNREADABLE

MayRead = Callable[[str], bool]
"""Whether a read can return something at or below a prefix."""

_OUT_OF_CONTACT: Final = Code.OUT_OF_CONTACT.finding(
    "This node does not receive other nodes' writes and forgets at present.",
    "It catches up by itself once it has a working disk, a valid record and contact with them.",
    severity="info",  # another finding names the fault
)
_APART_FROM_OWN: Final = Code.OUT_OF_CONTACT.finding(
    "This node has lost contact with other nodes of its organisation, so it may lack their writes "
    "and forgets.",
    "It catches up by itself once they are back. `hive peers` lists the absent nodes.",
    severity="info",
)
_APART_FROM_ISSUERS: Final = Code.OUT_OF_CONTACT.finding(
    "This node has lost contact with the freshness issuers, so it may lack some writes and forgets "
    "of other organisations.",
    "It catches up by itself once they are back. `hive peers` lists the absent nodes.",
    severity="info",
)
_CATCHING_UP: Final = Code.CATCHING_UP.finding(
    "This node is fetching the writes and forgets that it has missed.",
    "Wait a few seconds.",
    severity="info",
)
_POLICIES_PENDING: Final = Code.POLICIES_PENDING.finding(
    "This node is fetching the governance log again, or applying a reset of it. Until then, "
    "agents can read no namespace.",
    "Wait. If this lasts, start a voter, or check the route to it.",
)


def findings(node: NodeParts, namespace: str, may_read: MayRead) -> list[Finding]:
    """For a read at or below `namespace`, which is "" for a read of everything."""
    policies = node.access.policies
    found = _residency_findings(node, namespace, may_read)
    found += [
        from_reason("warning", POLICY_UNREADABLE, f"{policy.namespace}: {policy.unreadable}")
        for policy in policies.unreadable()
        if may_read(policy.namespace)
    ]
    if policies.is_incomplete() or policies.has_unprotected_writes():
        found.append(_POLICIES_PENDING)
    if (ended := recovery.contact_findings(node)) and _reads_shared(node, may_read):
        found += ended
    if node.address is None:
        return found + _offline_findings(node)
    found += _catch_up_findings(node, may_read) or _backlog_findings(node, may_read)
    return found + _quota_findings(node, may_read)


def _offline_findings(node: NodeParts) -> list[Finding]:
    """A command that runs without a node has no contacts, so it knows only of an expired record."""
    is_valid = node.records.live_chain(node.own.record, clocks.read()) is not None
    return [] if is_valid or not node.governance.has_other_nodes() else [_OUT_OF_CONTACT]


def _catch_up_findings(node: NodeParts, may_read: MayRead) -> list[Finding]:
    catch_up = node.networking.listener.catch_up
    state = State.CURRENT if node.pool else catch_up.own_state()  # a pool's reads wait for a lease
    apart = _APART_FROM_OWN
    if state is State.CURRENT:
        state = catch_up.partner_state()
        apart = _APART_FROM_ISSUERS
        if state is State.CURRENT or not _reads_shared(node, may_read):
            return []
    if state is State.COMPARING:
        return [_CATCHING_UP]
    return [apart if catch_up.receives_writes() else _OUT_OF_CONTACT]


def _backlog_findings(node: NodeParts, may_read: MayRead) -> list[Finding]:
    """A partner's load must not add warnings to the private reads of an only node."""
    if not node.networking.listener.catch_up.has_backlog:
        return []
    has_own_contact = bool(node.network.org_contacts()) and node.pool is None
    return backlog.findings(node) if has_own_contact or _reads_shared(node, may_read) else []


def _reads_shared(node: NodeParts, may_read: MayRead) -> bool:
    access = node.access
    prefixes = access.holders.prefixes(node.own.org)
    return any(may_read(prefix) and not access.is_private(prefix) for prefix in prefixes)


def _quota_findings(node: NodeParts, may_read: MayRead) -> list[Finding]:
    incomplete = node.networking.listener.catch_up.incomplete_namespaces
    if not (names := sorted(filter(may_read, incomplete))):
        return []
    return [
        Code.WRITES_OVER_QUOTA.finding(
            "This node lacks some writes of other nodes, because they exceed one of its quotas.",
            "Raise this node's quotas in config.toml and restart it, or ask the authors to forget "
            "some of their memories.",
            listed_names(names),
        )
    ]


def _residency_findings(node: NodeParts, namespace: str, may_read: MayRead) -> list[Finding]:
    """A wider read lacks the namespaces of other regions by design, so it gets no warning for them.

    The exception is a rule of this node's settings that the other nodes evidently do not share.
    """
    access = node.access
    region = node.own.region
    is_excluded = namespace and not access.may_be_in((region,), namespace)
    names = [namespace] if is_excluded and may_read(namespace) else []
    names += [
        prefix
        for prefix in access.rules.settings.region_prefixes()
        if not access.is_resident(prefix) and may_read(prefix) and _is_disputed(node, prefix)
    ]
    if not names:
        return []
    return [
        Code.NAMESPACE_EXCLUDED.finding(
            f"A residency rule keeps a namespace out of this node's region, {region}, so this node "
            "shows none of its memories.",
            "Use a node in one of the rule's regions. If the rule is wrong, correct `residency` in "
            "config.toml and restart this node.",
            listed_names(dict.fromkeys(names)),
        )
    ]


def _is_disputed(node: NodeParts, prefix: str) -> bool:
    """Whether another member of the pool holds the prefix, or its rule allows no known node."""
    access = node.access
    if access.rules.of(prefix).is_set_by_policy:
        return False
    others = node.pool.voting.settings.of_others() if node.pool else ()
    if any(admits(other.rules().regions(prefix), node.own.region) for other in others):
        return True
    regions = access.rules.declared_regions(prefix)
    return not any(admits(regions, member.region) for member in node.roster.local_members())
