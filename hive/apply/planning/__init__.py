"""Compares a file with the federation, and returns a step for each subject. It does no I/O.

The steps come in the order in which they depend on each other: members, voters, the root, policies,
and then this organisation's nodes and agents.

An accepted file can be stale: somebody may have changed the federation by hand since. Three rules
keep it from undoing that. Each makes the step need `--allow`:

1. The federation's own history shows a removal, such as an earlier root or a revoked node.
2. The home's record shows that the subject held before.
3. The node was restored, so that it may lack that history and that record. This never ends, because
   any later file can still list what was removed. All steps without another risk share one code.

Any other code covers the state that it changes, so it allows that change only once. Each action
also names that state, and its operation fails if it has changed since the plan was made.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from hive.apply.desired import Desired, code_of
from hive.apply.observed import Observed, has_left
from hive.apply.planning.agents import agent_steps
from hive.apply.planning.context import Context
from hive.apply.planning.members import member_steps
from hive.apply.planning.nodes import node_steps
from hive.apply.planning.policies import policy_steps
from hive.apply.planning.root import root_step
from hive.apply.planning.unlisted import unlisted_steps
from hive.apply.planning.voters import voters_step
from hive.apply.record import Record
from hive.apply.steps import Status, Step, manual, waiting


def plan(
    desired: Desired,
    observed: Observed,
    record: Record,
    *,
    now_ms: int,
    allowed: Collection[str],
    has_secrets_folder: bool,
) -> list[Step]:
    """Raises `ConfigError` if the file does not fit this federation."""
    require_federation(desired, observed.org_list["federation"])
    own = desired.member_with_id(observed.own["org_id"])
    _require_same_members(desired, observed)
    context = Context(desired, observed, record, own, now_ms)
    if has_left(observed.own_org):
        return [manual(f"member {own.name}", "this organisation has left the federation")]
    steps = list(member_steps(context))
    voters = [voters_step(context)] if desired.voters else []
    voters_hold = all(step.status is Status.HOLDS for step in voters)
    steps += voters
    if desired.root:
        steps.append(root_step(context, desired.root, voters_hold=voters_hold))
    steps += policy_steps(context, voters_hold=voters_hold)
    steps += node_steps(context)
    steps += agent_steps(context)
    checked = [_checked(context, step, allowed, has_secrets_folder) for step in steps]
    return [*checked, *unlisted_steps(context)]


def require_federation(desired: Desired, federation: str) -> None:
    if federation != desired.federation:
        raise desired.federation_line.error(
            f"the file is for another federation; this home's is {federation}",
            "check the file, or choose another home with --home",
        )


def _require_same_members(desired: Desired, observed: Observed) -> None:
    """Requests and policies name organisations, so each name must mean the pinned id."""
    by_id = {member.id: member for member in desired.members.values()}
    hint = "do not accept this file before you know who changed it; see `hive apply --print`"
    for org in observed.orgs:
        named, pinned = desired.members.get(org["name"]), by_id.get(org["id"])
        if named and named is not pinned:
            problem = f"{named.name} has another id in the federation: {org['id']}"
            raise named.line.error(problem, hint)
        if pinned and pinned is not named:
            raise pinned.line.error(f"this is the id of {org['name']}", hint)


def _checked(
    context: Context, step: Step, allowed: Collection[str], has_secrets_folder: bool
) -> Step:
    """Applies the rules that hold for every action."""
    if step.action is None:
        return step
    own, record = context.observed.own, context.record
    if own["may_lack_revocations"]:
        text = "this node was restored, and may lack revocations; see `hive doctor`"
        return replace(waiting(step.subject, text), command="hive confirm-revocations")
    secret_file = step.action.secret_file
    risks = step.risks
    if record.held.get(step.subject) == step.after:
        risks += ("it held before, and has changed since",)
    change = (step.subject, step.before, step.after) if risks else ()
    if own["restored_ms"]:
        risks += ("this node was restored, and cannot know whether it was removed before that",)
    if risks:
        code = code_of("allow", context.desired.digest, own["restored_ms"], change)[:19]
        step = replace(step, risks=risks, code=code)
        if code not in allowed:
            return replace(step, status=Status.GUARDED)
    if secret_file and not has_secrets_folder:
        return manual(step.subject, f"pass --secrets DIR, which receives {secret_file}")
    return step
