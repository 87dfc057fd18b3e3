"""Operations that check, propose and explain policies."""

from __future__ import annotations

from typing import Annotated, Any, TypedDict

from hive.api.calls.arguments import require_namespace
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.governance import enable_solo, propose, require_protocol, solo_charter
from hive.api.policy import actions
from hive.api.policy.actions import WAIT_S, ActionView, Wait, concerns, refresh
from hive.api.policy.changes import Changes, changes
from hive.errors import ConfigError, NotPermitted
from hive.memory.deltas.delta import ACTION_OF
from hive.policy import dead_rules, document
from hive.policy.actions import PROPOSE, Action, approver_of
from hive.policy.decisions import DENY, Decision
from hive.policy.model import ACTION_NAMES, AGENT_ACTIONS, AGGREGATE, Policy, PolicyError
from hive.trust.capability import covers_namespace
from hive.trust.records import DAY_MS

Source = Annotated[str, "The text of a policy file."]


class PolicyView(TypedDict):
    """One policy that is `active` or `prepared`."""

    namespace: str
    epoch: int
    state: str
    settings: dict[str, Any]
    source: str


class Policies(TypedDict):
    """Policies, outermost first. `effective` combines the active ones of the named namespace."""

    policies: list[PolicyView]
    effective: dict[str, Any] | None


class Explanation(TypedDict):
    """`decision` is allow, deny or approval."""

    decision: str
    reason: str
    agent: str
    action: str
    namespace: str
    region: str
    epochs: list[int]
    policies: list[str]


class Sources(TypedDict):
    """Policy files, innermost namespace first."""

    sources: list[str]


@operation(agents=True, read_only=True, cost=Cost.ANSWER)
async def policy_show(
    call: Call, namespace: Annotated[str, "Only the policies that apply here."] = ""
) -> Policies:
    """Show the policies in force."""
    if namespace:
        require_namespace(namespace)
    await refresh(call)
    table = call.node.access.policies
    newest = {(v.policy.namespace, not v.activated_at_ms): v for v in table.versions}
    shown: list[PolicyView] = [
        {
            "namespace": name,
            "epoch": version.epoch,
            "state": "prepared" if is_prepared else "active",
            "settings": version.policy.settings(),
            "source": version.policy.source,
        }
        for (name, is_prepared), version in sorted(newest.items())
        if covers_namespace(name, namespace or name) and concerns(call, name)
    ]
    if not (namespace and shown and concerns(call, namespace)):
        return {"policies": shown, "effective": None}
    active = table.of(namespace).active
    effective = {
        "epoch": table.of(namespace).epochs[0],
        "regions": list(active.regions or ("*",)),
        "holders": sorted({name for names in active.values("holders") for name in names}),
        "readers": sorted({name for names in active.values("readers") for name in names}),
        "retention_days": active.retention_ms // DAY_MS or None,
        "durability": list(active.durability or ("local",)),
        "retired": table.is_retired(namespace),
        "audit_reads": table.of(namespace).audits_reads,
    }
    return {"policies": shown, "effective": effective}


@operation(agents=True, read_only=True, cost=Cost.ANSWER)
async def policy_explain(
    call: Call,
    namespace: Annotated[str, "The namespace to ask about."],
    action: Annotated[str, f"One of {', '.join(AGENT_ACTIONS)}."] = "recall",
    region: Annotated[str, "Suppose that the agent is in this region."] = "",
) -> Explanation:
    """Say whether the agent may do something, and which policy or rule decides it."""
    require_namespace(namespace)
    if action not in AGENT_ACTIONS:
        raise ConfigError("unknown action", hint=f"use one of {', '.join(AGENT_ACTIONS)}")
    node, agent, at_ms = call.node, call.chain, call.now_ms
    policy, region = node.access.policies.of(namespace), region or node.own.region
    kind = next((kind for kind, name in ACTION_NAMES.items() if name == action), None)
    if node.access.policies.is_retired(namespace) and concerns(call, namespace):
        decision = Decision(DENY, f"{namespace} is retired")
    elif action == AGGREGATE:
        is_remote = region != node.own.region
        decision = node.access.decide_aggregate(
            agent, namespace, at_ms, region, cross_region=is_remote
        )
    elif kind is None:
        decision = node.access.decide_recall(agent, namespace, at_ms, region)
    elif agent.allows(ACTION_OF[kind], namespace, region, at_ms):
        decision = node.access.decide_write(agent, kind, namespace, region, at_ms)
    else:
        decision = Decision(DENY, f"no capability covers {action} in {namespace}")
    is_shown = concerns(call, namespace)
    return {
        "decision": decision.effect,
        "reason": decision.reason or "the agent has the right, and no policy forbids it",
        "agent": f"{agent.org_name}/{agent.name}",
        "action": action,
        "namespace": namespace,
        "region": region,
        "epochs": list(policy.epochs) if is_shown else [],
        "policies": [each.namespace for each in policy.in_force[-1].policies if is_shown],
    }


@operation(agents=True, read_only=True, cost=Cost.ANSWER)
async def policy_diff(call: Call, source: Source) -> Changes:
    """Check a policy as the voters would, and show what it would change."""
    await refresh(call)
    return changes(call, _checked(call, source).proposal)


@operation(agents=True, cost=Cost.ANSWER)
async def policy_propose(
    call: Call,
    source: Source,
    approve: Annotated[bool, "Also sign the caller's approval."] = False,
    wait_s: Wait = WAIT_S,
) -> ActionView:
    """Propose a policy. An agent may do so only where a current policy names it as an approver."""
    await refresh(call)
    action = _checked(call, source)
    if approve or call.acts_as_agent:
        _require_approver(call, action)
    policy = document.parse(action.proposal.source)
    changed = changes(call, action.proposal)
    await enable_solo(call.node)
    await require_protocol(call.node, policy.protocol)
    await propose(call.node, PROPOSE, action.proposal.to_body())
    found = actions.view(call, action)
    if approve:
        found = await actions.policy_approve(call, found["id"], wait_s=wait_s)
    found["changes"] = changed
    call.warnings[:] = [each for each in call.warnings if each not in changed["warnings"]]
    return found


async def check_proposal(call: Call, source: str) -> None:
    """Raises what `policy_propose` with `approve` would before its first effect."""
    action = _checked(call, source)
    _require_approver(call, action)
    await solo_charter(call.node)


def _require_approver(call: Call, action: Action) -> None:
    if not action.may_vote(approver_of(actions.signing_chain(call))):
        hint = "ask the node's operator to propose it"
        raise NotPermitted("this agent is not an approver of the namespace", hint=hint)


@operation(read_only=True, cost=Cost.ANSWER)
async def policy_from_settings(call: Call) -> Sources:
    """Convert this node's `residency` and `retention` settings, where no policy exists yet."""
    settings, existing = call.node.settings, call.node.access.policies.prefixes
    rules = settings.rules()
    names = [name for name in (*settings.residencies, *settings.lives_ms) if name not in existing]
    residency = {name: rules.regions(name) for name in names}
    days = {name: rules.life_ms(name) // DAY_MS for name in names}
    return {"sources": document.from_settings(residency, days)[::-1]}


def _checked(call: Call, source: str) -> Action:
    proposal = call.node.approvals.draft_policy(source)
    if not concerns(call, proposal.namespace):
        hint = "see `hive capabilities`"
        raise NotPermitted(f"this agent has no rights in {proposal.namespace}", hint=hint)
    policy = document.parse(proposal.source)
    _require_converted(call, policy)
    # A faulty rule that is already in force gets a warning, so that the rest can still be changed.
    active = call.node.access.policies.of(policy.namespace).active.policies
    dead_rules.require_none(
        policy, next((p for p in active if p.namespace == policy.namespace), None)
    )
    return call.node.approvals.check_proposal(proposal)


def _require_converted(call: Call, policy: Policy) -> None:
    """A policy replaces the settings below it, which must not loosen them by accident."""
    settings = call.node.settings
    for key, prefixes in (("regions", settings.residencies), ("retention_days", settings.lives_ms)):
        for name in prefixes if getattr(policy, key) else ():
            is_below = name != policy.namespace and covers_namespace(policy.namespace, name)
            if is_below and not call.node.access.policies.of(name).active.values(key):
                raise PolicyError(
                    f"`{key}` would replace this node's setting for {name}",
                    policy.line_of(key),
                    hint=f"first convert {name}: `hive policy propose --from-settings`",
                )
