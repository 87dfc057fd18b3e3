"""Steps that propose and approve policies."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from hive.apply.desired import DesiredPolicy, Line, code_of
from hive.apply.observed import Row, is_unreadable, was_refused
from hive.apply.planning.context import Context
from hive.apply.reading import policy_errors_at
from hive.apply.steps import Action, Status, Step, holds, manual, ready, waiting, waiting_for
from hive.policy import dead_rules, document
from hive.policy.model import Policy, PolicyError
from hive.policy.table import overlaps
from hive.trust.capability import any_covers_namespace

_RESTRICTIONS: Final = (
    "description",
    "regions",
    "durability",
    "max_lag_seconds",
    "rules",
    "custody",
    "audit_reads",
    "keep_without_voters",
    "coordinated",
)
"""The settings that neither erase data nor give anybody access or a vote. Others need `--allow`."""


def policy_steps(context: Context, *, voters_hold: bool) -> Iterator[Step]:
    """Overlapping policies take turns, because approving one makes the other's proposal stale."""
    unfinished: list[str] = []
    for wanted in sorted(context.desired.policies, key=lambda each: each.policy.namespace):
        policy = wanted.policy
        subject = f"policy {policy.namespace}"
        active = context.observed.active_policy(policy.namespace)
        if active and active["source"] == policy.source:
            step = holds(subject, code_of("policy", policy.source))
        else:
            _require_proposable(context, wanted, active)
            earlier = [name for name in unfinished if overlaps(name, policy.namespace)]
            if not voters_hold:
                step = waiting(subject, "after the voters")
            elif earlier:
                step = waiting(subject, f"after the policy of {earlier[0]}")
            else:
                step = _change(context, subject, wanted, active)
        if step.status is not Status.HOLDS:
            unfinished.append(policy.namespace)
        yield step


def _require_proposable(context: Context, wanted: DesiredPolicy, active: Row | None) -> None:
    """The checks that only a new policy must pass. Raises `ConfigError`."""
    policy, members = wanted.policy, context.desired.members
    replaced = document.parse(active["source"]) if active and not is_unreadable(active) else None
    with policy_errors_at(wanted.start):
        document.check_new(policy.source)
        dead_rules.require_none(policy, replaced)
        if not _proposers(context, policy):
            problem = f"no member of the file owns {policy.namespace}"
            hint = "correct it, or add it to its owner's `namespaces`"
            raise PolicyError(problem, policy.line_of("namespace"), hint=hint)
        for name in policy.named_orgs:
            if name not in members:
                lines = enumerate(policy.source.split("\n"), 1)
                line = next((number for number, text in lines if name in text), 1)
                raise PolicyError(f"no member is named {name!r}", line, hint="add it to `members`")


def _proposers(context: Context, policy: Policy) -> list[str]:
    members = context.desired.members.values()
    return [x.name for x in members if any_covers_namespace(x.namespaces, policy.namespace)]


def _change(context: Context, subject: str, wanted: DesiredPolicy, active: Row | None) -> Step:
    policy = wanted.policy
    observed, own = context.observed, context.own.name
    owners = [
        member.name
        for member in context.desired.members.values()
        if any(overlaps(name, policy.namespace) for name in member.namespaces)
    ]
    if step := context.without_members(subject, (*owners, *policy.named_orgs)):
        return step
    equal = [each for each in observed.policy_actions if each.get("source") == policy.source]
    if prepared := [each for each in equal if each["state"] == "prepared"]:
        nodes = prepared[0]["waiting_for"]
        return waiting_for(subject, nodes, "confirm") if nodes else waiting(subject, "activating")
    pending = [each for each in equal if each["state"] == "pending"]
    for proposal in pending:
        if any(vote["by"] == own and not vote["approves"] for vote in proposal["votes"]):
            command = f"hive policy pending {proposal['id'][:12]}"
            return manual(subject, "this organisation rejected it", command)
    lacking = [action for action in pending if own in _lacking_approvers(action)]
    if pending and not lacking:
        return waiting_for(subject, _lacking_approvers(pending[0]), "approve")
    if not pending and own not in _proposers(context, policy):
        return waiting_for(subject, _proposers(context, policy))
    if not observed.governance["available"]:
        return waiting(subject, "no quorum of the voters answers")
    if not observed.own["has_issuer_key"]:
        return manual(subject, "this node lacks the issuer key: use the first node")
    refused = [each["id"] for each in equal if was_refused(each)]
    if lacking:
        text = f"approve the proposal {lacking[0]['id'][:12]}"
        action = Action("policy_approve", {"id": lacking[0]["id"], "wait_s": 5})
    else:
        text = "propose it"
        action = Action("policy_propose", {"source": policy.source})
    state = observed.governance["generation"], active["epoch"] if active else 0, refused
    return ready(
        subject,
        text,
        action,
        risks=_risks(context, wanted, active, refused),
        before=code_of("policy-state", state),
        after=code_of("policy", policy.source),
    )


def _lacking_approvers(action: Row) -> list[str]:
    voted = [vote["by"] for vote in action["votes"]]
    unmet = (need for need in action["needs"] if need["approved"] < need["threshold"])
    return [name for need in unmet for name in need["approvers"] if name not in voted]


def _how_to_compare(start: Line) -> str:
    """`hive policy diff` reads only a policy file, in which the text starts on line 1."""
    if start.number == 1:
        return f"compare them with `hive policy diff {shlex.quote(start.file)}`"
    return "to compare them, save its `source` to a file and run `hive policy diff FILE`"


def _risks(
    context: Context, wanted: DesiredPolicy, active: Row | None, refused: Sequence[str]
) -> Iterator[str]:
    policy = wanted.policy
    if active:
        yield f"it replaces the policy in force: {_how_to_compare(wanted.start)}"
    for name, value in policy.settings().items():
        if name not in _RESTRICTIONS and (name, value) != ("refuse_credentials", True):
            effect = "erases data" if name in ("retention_days", "retired") else "grants rights"
            yield f"`{name}` {effect}"
    for namespace, regions in context.observed.residencies if policy.regions else ():
        if overlaps(namespace, policy.namespace) and regions != policy.regions:
            yield f"`regions` replaces this node's `residency` setting for {namespace}"
    if refused:
        yield "an equal proposal was rejected or withdrawn"
