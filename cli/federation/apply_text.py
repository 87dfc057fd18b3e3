"""Shows a set-up file and its plan."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from hive.apply.desired import PLAIN, Desired, Member, Right
from hive.apply.runner import Outcome
from hive.apply.steps import Status, Step

from ..common.output import counted, table, unbroken
from ..common.session import Session

_SETTLED = (Status.HOLDS, Status.UNLISTED)


def report(session: Session, desired: Desired, outcome: Outcome, *, is_dry_run: bool) -> None:
    data = {
        "revision": desired.revision,
        "digest": desired.digest,
        "accepted": outcome.is_accepted,
        "changed": bool(outcome.done),
        "waiting_for": outcome.waiting_for,
        "done": [{"subject": step.subject, "text": step.text} for step in outcome.done],
        "steps": [_as_json(step) for step in outcome.steps],
        "warnings": list(dict.fromkeys(outcome.warnings)),
    }
    needs_acceptance = not (outcome.is_accepted or outcome.is_complete)
    is_shown = needs_acceptance and (is_dry_run or not session.can_ask)
    summary = f"{describe_file(desired)}\n\n" if is_shown else ""
    session.emit(data, summary + describe_plan(desired, outcome))
    if needs_acceptance:
        session.say(
            "This home has not accepted the file. Review it, compare the new ids over another "
            f"channel, and pass --accept {desired.digest}"
        )


def _as_json(step: Step) -> dict[str, Any]:
    shown = {
        "subject": step.subject,
        "status": step.status.value,
        "text": step.text,
        "waiting_for": list(step.waiting_for),
        "command": step.command,
        "risks": list(step.risks),
        "code": step.code,
    }
    return {key: value for key, value in shown.items() if value}


def describe_plan(desired: Desired, outcome: Outcome) -> str:
    rows = [("done", f"{step.subject}: {step.text}") for step in outcome.done]
    if held := [step.subject for step in outcome.steps if step.status is Status.HOLDS]:
        rows.append((Status.HOLDS, _counted_subjects(held)))
    rows += [
        row for step in outcome.steps if step.status is not Status.HOLDS for row in _rows(step)
    ]
    return f"Revision {desired.revision}, digest {desired.digest}\n{table(rows)}"


def describe_progress(outcome: Outcome) -> str:
    steps = (step for step in outcome.steps if step.status not in _SETTLED)
    return table([row for step in steps for row in _rows(step)])


def _counted_subjects(subjects: Sequence[str]) -> str:
    """For example "3 members, root, 2 policies"."""
    kinds = [subject.partition(" ")[0] for subject in subjects]
    return ", ".join(
        kind if kind in subjects else counted(kinds.count(kind), kind, _plural(kind))
        for kind in dict.fromkeys(kinds)
    )


def _plural(kind: str) -> str:
    return "policies" if kind == "policy" else f"{kind}s"


def _rows(step: Step) -> Iterator[tuple[str, str]]:
    text = f"{step.subject}: {step.text}" if step.text else step.subject
    yield step.status, text + (f" (`{step.command}`)" if step.command else "")
    if step.status is Status.GUARDED:
        yield "", f"Needs --allow {step.code}, because {'; '.join(step.risks)}."


def describe_file(desired: Desired) -> str:
    """All that accepting the file agrees to, including the steps that are not due yet."""
    rows = [("federation", desired.federation)]
    for member in desired.members.values():
        rows += _member_rows(member)
    if desired.root:
        rows.append(("root", str(desired.root)))
    if desired.voters:
        faults = f", with faults = {desired.faults}" if desired.faults else ""
        rows.append(("voters", ", ".join(desired.voters) + faults))
    if desired.issuers:
        rows.append(("issuers", ", ".join(desired.issuers)))
    for policy, start in desired.policies:
        settings = ", ".join(name for name in policy.settings() if name != "description")
        rows.append(("policy", f"{policy.namespace}: {settings} (in {unbroken(start.file)})"))
    return table(rows)


def _member_rows(member: Member) -> Iterator[tuple[str, str]]:
    yield "member", f"{member.name}: id {member.id}"
    terms = [f"owns {', '.join(member.namespaces)}", f"{member.node_quota} nodes"]
    terms += [f"in {', '.join(member.regions)}"] if member.regions else []
    terms += [f"asserts {', '.join(member.assertions)}"] if member.assertions else []
    terms += [f"invited by {member.invited_by}"] if member.invited_by else []
    terms += [f"at {member.address}"] if member.address else []
    yield "", "; ".join(terms)
    for node in member.nodes:
        role = f", {node.role}" if node.role != PLAIN else ""
        region = f" in {node.region}" if node.region else ""
        yield "", f"node {node.name}{role}{region}{_rights(node.rights)}"
    for agent in member.agents:
        token = ", with a token" if agent.has_token else ""
        yield "", f"agent {agent.name}{token}{_rights(agent.rights)}"


def _rights(rights: Sequence[Right]) -> str:
    if not rights:
        return ""
    allowed = " ".join(f"{right.prefix}={','.join(right.actions)}" for right in rights)
    return f": {' '.join((allowed, *rights[0].assertions))}"
