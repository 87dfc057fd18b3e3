"""Turns an agent's chain into requests to a namespace's policy, for `AccessPolicy`."""

from __future__ import annotations

from collections.abc import Iterable

from hive.memory.deltas.delta import ACTION_OF
from hive.memory.namespaces import COMMONS
from hive.policy.decisions import ALLOWED, DENY, Decision
from hive.policy.model import ACTION_NAMES, AGGREGATE, Request
from hive.policy.table import NamespacePolicy
from hive.protocol.state.holders import Holders
from hive.trust.capability import RECALL, Capability
from hive.trust.verification.chain import Chain


def write_request(agent: Chain, kind: int, namespace: str, region: str, at_ms: int) -> Request:
    """The policy request that describes a write."""
    used = (c for c in agent.capabilities if c.allows(ACTION_OF[kind], namespace, region, at_ms))
    who = agent.org_name, agent.name, region, _assertions(used)
    return Request(ACTION_NAMES[kind], namespace, *who, custody=agent.custody_class)


def decide_recall(
    policy: NamespacePolicy,
    holders: Holders,
    agent: Chain,
    namespace: str,
    at_ms: int,
    *,
    region: str,
    cross_region: bool,
) -> Decision:
    """Whether an agent in a region may read a namespace, by capability or by a reader grant."""
    used, is_owner = recall_capabilities(policy, holders, agent, namespace, at_ms, region)
    if not used or not agent.is_valid_within_org_at(at_ms):
        return Decision(DENY, f"no capability or reader grant covers {namespace}")
    if not agent.is_valid_at(at_ms) and not holders.is_sole_owner(agent.org, namespace):
        return Decision(DENY, f"the membership of {agent.org_name} has expired")
    if not policy:
        return ALLOWED
    who = agent.org_name, agent.name, region, _assertions(used)
    return policy.decide(Request("recall", namespace, *who, is_owner, cross_region))


def recall_capabilities(
    policy: NamespacePolicy, holders: Holders, agent: Chain, namespace: str, at_ms: int, region: str
) -> tuple[list[Capability], bool]:
    """The capabilities that a read would use, and whether they cover it without a grant."""
    used = [c for c in agent.capabilities if c.allows(RECALL, namespace, region, at_ms)]
    is_owner = bool(used)
    is_reader = all(agent.org in each.readers for each in policy.in_force)
    if is_reader and not is_owner and agent.org not in holders.owners(namespace):
        used = _unconfined(holders, agent, at_ms, region)
    return used, is_owner


def decide_aggregate(
    policy: NamespacePolicy,
    holders: Holders,
    agent: Chain,
    namespace: str,
    at_ms: int,
    *,
    region: str,
    cross_region: bool,
) -> Decision:
    """Whether a namespace may count towards an agent's aggregates, budget aside."""
    if not all(each.grant(agent.org) for each in policy.in_force):
        return Decision(DENY, f"{agent.org_name} has no aggregate grant for {namespace}")
    if not (used := _unconfined(holders, agent, at_ms, region)):
        return Decision(
            DENY, "a grant needs an agent that may recall its organisation's whole tree"
        )
    who = agent.org_name, agent.name, region, _assertions(used)
    is_owner = agent.org in holders.owners(namespace)
    return policy.decide(Request(AGGREGATE, namespace, *who, is_owner, cross_region))


def may_use_grants(holders: Holders, agent: Chain) -> bool:
    """False if the agent can never read more than its capabilities cover."""
    return any(_is_top(right.prefix, agent, holders) for right in agent.capabilities)


def _unconfined(holders: Holders, agent: Chain, at_ms: int, region: str) -> list[Capability]:
    return [
        each
        for each in agent.capabilities
        if each.allows(RECALL, each.prefix, region, at_ms) and _is_top(each.prefix, agent, holders)
    ]


def _is_top(prefix: str, agent: Chain, holders: Holders) -> bool:
    """Whether a prefix is the root of a tree that only the agent's organisation owns.

    A reader grant applies only to agents with a capability on such a prefix, so that it never
    widens the rights of an agent that was deliberately restricted.
    """
    is_private = prefix != COMMONS and holders.owners(prefix) == (agent.org,)
    return is_private and agent.org not in holders.owners(prefix.rpartition("/")[0])


def _assertions(capabilities: Iterable[Capability]) -> tuple[str, ...]:
    return tuple([each for capability in capabilities for each in capability.assertions])
