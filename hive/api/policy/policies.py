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
from hive.api.policy.equal_proposals import approved_equal, pending_equals
from hive.errors import ConfigError, NotPermitted, StateError
from hive.memory.deltas.delta import ACTION_OF
from hive.policy import dead_rules, document
from hive.policy.actions import PROPOSE, Action, Party, Proposal, approver_of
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
    elif node.access.policies.is_unreadable(namespace) and concerns(call, namespace):
        decision = Decision(DENY, f"this node cannot read the policy of {namespace}")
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
    draft = _drafted(call, source)
    if not approved_equal(call.node.approvals.actions(), draft):
        _checked(call, draft)
    return changes(call, draft)


@operation(agents=True, cost=Cost.ANSWER)
async def policy_propose(
    call: Call,
    source: Source,
    approve: Annotated[bool, "Also sign the caller's approval."] = False,
    wait_s: Wait = WAIT_S,
) -> ActionView:
    """Propose a policy. An agent may do so only where a current policy names it as an approver.

    A policy that is in force with the same text and owners is not proposed again. With `approve`,
    the caller votes on every equal pending proposal, and makes its own only if there is none.
    """
    await refresh(call)
    draft, approvals = _drafted(call, source), call.node.approvals
    if approved_equal(approvals.actions(), draft):
        await actions.catch_up(call)  # this node may lack a later version
    changed = changes(call, draft)
    if action := approved_equal(approvals.actions(), draft):
        has_acted = False
        changed["warnings"] = []
    else:
        action, has_acted = await _submit(call, draft, approve)
    found = await actions.outcome_of(call, action, wait_s if approve else 0)
    found["changes"] = changed
    found["changed"] = has_acted
    call.warnings[:] = [
        each for each in dict.fromkeys(call.warnings) if each not in changed["warnings"]
    ]
    return found


async def _submit(call: Call, draft: Proposal, approve: bool) -> tuple[Action, bool]:
    """Returns the action that is furthest along, and whether this call added to the log."""
    _require_sound(call, draft)
    voter = approver_of(actions.signing_chain(call)) if approve else None
    if is_new := not (usable := _usable(call, draft, voter)):
        action = call.node.approvals.check_proposal(draft)
        if approve or call.acts_as_agent:
            _require_approver(call, action)
        await enable_solo(call.node)
        await require_protocol(call.node, document.parse(draft.source).protocol)
        await propose(call.node, PROPOSE, draft.to_body())
        # Another owner may have proposed the same meanwhile.
        usable = _usable(call, draft, voter) or [action]
    unsigned = [each for each in usable if voter and all(v.party != voter for v in each.votes)]
    approved = await _approve_all(call, draft, unsigned)
    return approved or usable[0], is_new or bool(unsigned)


def _usable(call: Call, draft: Proposal, voter: Party | None) -> list[Action]:
    """The equal pending proposals that `voter` can approve or has approved.

    Without a voter, only our organisation's count. So an owner can always make a proposal that no
    other organisation can withdraw.
    """
    equal = pending_equals(call.node.approvals.actions(), draft, call.now_ms)
    if voter is None:
        return [action for action in equal if action.proposal.proposer == draft.proposer]
    return [
        action
        for action in equal
        if action.may_vote(voter)
        if all(vote.approves for vote in action.votes if vote.party == voter)
    ]


async def _approve_all(call: Call, draft: Proposal, equal: list[Action]) -> Action | None:
    """Votes until one of the proposals is approved, which makes the others stale. Returns it."""
    approvals = call.node.approvals
    for action in equal:
        if approved_equal(approvals.actions(), draft):
            break
        try:
            await actions.cast_vote(call, action.id.hex(), "", approves=True)
        except StateError:
            await actions.catch_up(call)
            if not approved_equal(approvals.actions(), draft):  # by another owner's last vote
                raise
    return approved_equal(approvals.actions(), draft)


async def check_proposal(call: Call, source: str) -> None:
    """Raises what a new proposal with the caller's approval would before its first effect."""
    _require_approver(call, _checked(call, _drafted(call, source)))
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
    private = list(filter(call.node.access.is_private, names))
    return {"sources": document.from_settings(residency, days, private)[::-1]}


def _drafted(call: Call, source: str) -> Proposal:
    proposal = call.node.approvals.draft_policy(source)
    if not concerns(call, proposal.namespace):
        hint = "see `hive capabilities`"
        raise NotPermitted(f"this agent has no rights in {proposal.namespace}", hint=hint)
    return proposal


def _checked(call: Call, proposal: Proposal) -> Action:
    _require_sound(call, proposal)
    return call.node.approvals.check_proposal(proposal)


def _require_sound(call: Call, proposal: Proposal) -> None:
    policy = document.parse(proposal.source)
    _require_converted(call, policy)
    # A faulty rule that is already in force gets a warning, so that the rest can still be changed.
    active = call.node.access.policies.of(policy.namespace).active.policies
    readable = (p for p in active if p.namespace == policy.namespace and not p.unreadable)
    dead_rules.require_none(policy, next(readable, None))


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
