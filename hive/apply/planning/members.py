"""Steps that admit organisations, and that give members further rights."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator
from typing import Any, Final

from hive.apply.desired import Member, code_of
from hive.apply.invites import pinned_invite
from hive.apply.observed import Row, has_left
from hive.apply.planning.context import Context
from hive.apply.steps import Action, Step, holds, manual, ready, waiting, waiting_for
from hive.federation.invites import invite_digest
from hive.federation.requests import GRANT, JOIN, PENDING, pinned_fingerprint
from hive.memory.namespaces import COMMONS
from hive.node.trust.servers import server_in
from hive.trust.capability import any_covers_namespace

_ROLE_PREFIX: Final = "hive."
"""Reserved assertions give an organisation a role, such as signing freshness statements."""


def member_steps(context: Context) -> Iterator[Step]:
    for member in context.desired.members.values():
        subject = f"member {member.name}"
        org = context.observed.org(member)
        if org is None:
            yield _admission(context, subject, member)
        elif has_left(org):
            yield manual(subject, "it has left or was expelled: remove it from the file")
        else:
            yield _rights(context, subject, member, org)


def join_requests(context: Context, member: Member) -> list[Row]:
    """The pending requests that have exactly the member's id and rights."""
    invite = pinned_invite(context.desired, member)
    fingerprint = pinned_fingerprint(invite, bytes.fromhex(member.id))
    return [each for each in context.pending(JOIN) if each["fingerprint"] == fingerprint]


def grant_requests(context: Context, member: Member, org: Row) -> list[Row]:
    """The pending requests that add exactly the rights that the member lacks."""
    adds = missing_rights(member, org)
    named = (each for each in context.pending(GRANT) if each["name"] == member.name)
    return [each for each in named if adds and each.get("adds") == adds]


def missing_rights(member: Member, org: Row) -> dict[str, Any]:
    """As the arguments of `org_grant`. A record without regions allows all of them."""
    regions = member.regions if org["regions"] else ()
    missing = {
        "assertions": [name for name in member.assertions if name not in org["assertions"]],
        "regions": [name for name in regions if name not in org["regions"]],
        "nodes": member.node_quota if member.node_quota > org["nodes"] else 0,
    }
    return {key: value for key, value in missing.items() if value}


def _terms(member: Member) -> str:
    rights = member.namespaces, member.regions, member.assertions, member.node_quota
    return code_of("member", member.id, rights)


def _role_risks(assertions: Iterable[str]) -> list[str]:
    return [f"it gives the role {name}" for name in assertions if name.startswith(_ROLE_PREFIX)]


def _admission_risks(member: Member) -> list[str]:
    shared = [f"it shares all of {name}" for name in member.shared if name != COMMONS]
    return shared + _role_risks(member.assertions)


def _admission(context: Context, subject: str, member: Member) -> Step:
    if equal := join_requests(context, member):
        if not context.is_holder:
            return context.waiting_for_holders(subject, equal)
        rejections = sum(
            each.get("rejected_fingerprint") == equal[0]["fingerprint"]
            for each in context.rejected(JOIN)
            if context.own.name in each.get("rejected_by", ())
        )
        risks = _admission_risks(member)
        risks += ["this organisation rejected an equal request"] if rejections else []
        return context.without_vote(subject, equal, "") or ready(
            subject,
            f"approve its request to join, with the id {member.id}",
            _approval(context, equal),
            risks=risks,
            before=str(rejections) if rejections else "",
            after=_terms(member),
        )
    if member.invited_by == context.own.name:
        return _invitation(context, subject, member)
    if member.invited_by and (step := context.without_members(subject, [member.invited_by])):
        return step
    if member.invited_by:
        return waiting_for(subject, (member.invited_by, member.name))
    return waiting(subject, "it has no `invited_by`, so it needs an invite", [member.name])


def _approval(context: Context, equal: list[Row]) -> Action:
    request = next(each for each in equal if context.own.name in each["waiting_for"])
    which = {key: request.get(key, "") for key in ("name", "fingerprint", "at")}
    return Action("org_approve", which)


def _invitation(context: Context, subject: str, member: Member) -> Step:
    desired, observed = context.desired, context.observed
    terms = invite_digest(pinned_invite(desired, member))
    for request in observed.requests:
        if (request["kind"], request["name"]) != (JOIN, member.name):
            continue
        if request["sponsor"] == context.own.name and request["state"] == PENDING:
            text = "its pending request has another id or other rights"
            return manual(subject, text, f"hive org reject {member.name}")
        if request["state"] == "invited" and request.get("pinned", terms) == terms:
            return waiting_for(subject, [member.name], "apply" if "pinned" in request else "join")
    if server_in(member.assertions):
        return manual(subject, "a server joins with a secret invite", "hive mcp share --help")
    if (checkpoint := observed.governance["checkpoint"]) and not desired.checkpoint:
        return manual(subject, f'add `checkpoint = "{checkpoint}"` at the top of the file')
    invite = {
        "name": member.name,
        "id": member.id,
        "attempt": member.attempt,
        "checkpoint": desired.checkpoint,
        "namespaces": list(member.private),
        "shared": list(member.shared),
        "regions": list(member.regions),
        "assertions": list(member.assertions),
        "nodes": member.node_quota,
    }
    return ready(
        subject,
        f"invite the id {member.id}",
        Action("org_invite", invite),
        risks=_admission_risks(member),
        after=_terms(member),
    )


def _rights(context: Context, subject: str, member: Member, org: Row) -> Step:
    owned = org["namespaces"]
    if lacking := [name for name in member.namespaces if not any_covers_namespace(owned, name)]:
        text = f"it does not own {', '.join(lacking)}, and cannot gain namespaces: edit the file"
        return manual(subject, text)
    if org["regions"] and not member.regions:
        return manual(subject, f"it is bound to {', '.join(org['regions'])}: add `regions`")
    if not (missing := missing_rights(member, org)):
        return holds(subject, _terms(member))
    equal = grant_requests(context, member, org)
    if not context.is_holder:
        return context.waiting_for_holders(subject, equal)
    options = [f"--assertion {shlex.quote(name)}" for name in missing.get("assertions", ())]
    options += [f"--region {name}" for name in missing.get("regions", ())]
    options += [f"--nodes {missing['nodes']}"] if "nodes" in missing else []
    added = " ".join(options)
    if step := context.without_vote(subject, equal, f"hive org grant {member.name} {added}"):
        return step
    rejections = sum(
        (each["name"], each.get("adds")) == (member.name, missing)
        for each in context.rejected(GRANT)
    )
    risks = _role_risks(missing.get("assertions", ()))
    risks += ["an equal request was rejected"] if rejections else []
    grant = Action("org_grant", {"name": member.name, **missing})
    return ready(
        subject,
        f"sign a grant of {added}",
        _approval(context, equal) if equal else grant,
        risks=risks,
        before=f"{added} {rejections}",
        after=_terms(member),
    )
