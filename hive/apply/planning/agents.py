"""Steps that issue this organisation's agents, and create their tokens."""

from __future__ import annotations

from collections.abc import Iterator

from hive.apply.desired import DesiredAgent
from hive.apply.observed import TOKEN_LABEL, rights_of
from hive.apply.planning.context import Context
from hive.apply.planning.nodes import unable_to_issue
from hive.apply.steps import Action, Status, Step, holds, manual, ready, waiting


def agent_steps(context: Context) -> Iterator[Step]:
    for wanted in context.own.agents:
        step = _agent(context, f"agent {wanted.name}", wanted)
        yield step
        subject = f"token {wanted.name}"
        if wanted.has_token and step.status is Status.HOLDS:
            yield _token(context, subject, wanted)
        elif wanted.has_token:
            yield waiting(subject, "after its agent")


def _agent(context: Context, subject: str, wanted: DesiredAgent) -> Step:
    observed = context.observed
    local = [agent for agent in observed.agents if agent["name"] == wanted.name]
    known = local or [agent for agent in observed.other_agents if agent["name"] == wanted.name]
    valid = [agent for agent in known if not agent["revoked"]]
    if any(set(rights_of(agent)) == set(wanted.rights) for agent in valid):
        return holds(subject)
    if valid:
        text = "it has other rights, which cannot change: edit the file, or use a new name"
        return manual(subject, text, f"hive revoke {wanted.name}")
    if known:
        return manual(subject, "it was revoked: remove it from the file, or use a new name")
    capabilities = [right.as_argument() for right in wanted.rights]
    return unable_to_issue(context, subject) or ready(
        subject,
        "issue it",
        Action("agent_issue", {"name": wanted.name, "capabilities": capabilities}),
    )


def _token(context: Context, subject: str, wanted: DesiredAgent) -> Step:
    observed, record = context.observed, context.record
    if all(agent["name"] != wanted.name for agent in observed.agents):
        command = f"hive token create --agent {wanted.name}"
        return manual(subject, "its agent is on another node: create it there", command)
    delivery = record.deliveries.get(subject)
    is_lost = delivery is not None and delivery.is_begun
    if not is_lost and any(token["agent"] == wanted.name for token in observed.tokens):
        return holds(subject)
    risks = []
    if delivery and delivery.result:
        risks.append("its earlier token was revoked")
    elif f"agent {wanted.name}" not in record.issued:
        risks.append("this home has no record that `hive apply` issued its agent")
    arguments = {"agent": wanted.name, "label": TOKEN_LABEL}
    return ready(
        subject,
        "create it",
        Action("token_create", arguments, secret_file=f"{wanted.name}.token"),
        risks=risks,
        before=delivery.result if delivery else "",
    )
