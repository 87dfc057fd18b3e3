"""Steps that invite this organisation's nodes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from hive.apply.desired import PLAIN, STANDBY, WRITER, DesiredNode, Right, code_of
from hive.apply.observed import REMOVED, Row, rights_of
from hive.apply.planning.context import Context
from hive.apply.planning.members import missing_rights
from hive.apply.steps import Action, Step, holds, manual, ready, waiting, waiting_for


def node_steps(context: Context) -> Iterator[Step]:
    for wanted in context.own.nodes:
        subject = f"node {wanted.name}"
        known = context.observed.nodes_named(context.own.name, wanted.name)
        present = [node for node in known if node["state"] not in REMOVED]
        differences = [list(_differences(context, wanted, node)) for node in present]
        if not present:
            yield _invitation(context, subject, wanted, known)
        elif not all(differences):
            yield holds(subject)
        elif (wanted.role, differences[0]) == (STANDBY, ["role"]):
            command = f"hive invite {wanted.name} --standby"
            yield manual(subject, "it has joined, but is no standby", command)
        else:
            text = f"it has joined with another {' and '.join(differences[0])}"
            yield manual(subject, f"{text}: edit the file, or replace it", _retire(wanted))


def unable_to_issue(context: Context, subject: str) -> Step | None:
    """The step for a node or an agent that this node cannot make now."""
    if not context.observed.own["has_issuer_key"]:
        return manual(subject, "this node lacks the issuer key: use the first node")
    if missing_rights(context.own, context.observed.own_org):
        return waiting(subject, f"after {context.own.name} has its rights")
    return None


def _retire(node: DesiredNode) -> str:
    return f"hive retire {node.name}"


def _differences(context: Context, wanted: DesiredNode, node: Row) -> Iterator[str]:
    if wanted.region not in ("", node["region"]):
        yield "region"
    if node["role"] == "unknown":
        return
    for key, value in (("zone", wanted.zone), ("cell", wanted.cell)):
        if value not in ("", node[key]):
            yield key
    # A first node gets a standby's mark when it invites one.
    is_first = wanted.role == PLAIN and wanted == context.own.first_node
    if wanted.role != node["role"] and not (is_first and node["role"] == STANDBY):
        yield "role"
    elif wanted.rights and _as_writer(wanted.rights) != _as_writer(rights_of(node)):
        yield "list of rights"


def _as_writer(rights: Sequence[Right]) -> set[Right]:
    return {
        right._replace(actions=tuple(sorted({*right.actions, "issue_agent"}))) for right in rights
    }


def _has_expired_unused(context: Context, wanted: DesiredNode, expires_ms: int) -> bool:
    """Whether the node knows that of the invite with this expiry, or of one that replaced it."""
    return any(
        (each["kind"], each["name"]) == ("node", wanted.name) and each["expires_ms"] >= expires_ms
        for each in context.observed.expired_invites
    )


def _invitation(
    context: Context, subject: str, wanted: DesiredNode, removed: Sequence[Row]
) -> Step:
    terms = code_of("node", wanted.role, wanted.region, wanted.zone, wanted.cell, wanted.rights)
    delivery = context.record.deliveries.get(subject)
    invites = (each for each in context.observed.invites if each["kind"] == "node")
    invite = next((each for each in invites if each["name"] == wanted.name), None)
    if invite:
        # One that was made by hand is left alone, because a new invite would cancel it.
        is_own = delivery and (delivery.is_begun or delivery.result == str(invite["expires_ms"]))
        if not (delivery and is_own and (delivery.is_begun or delivery.terms != terms)):
            return waiting_for(subject, [wanted.name], "join")
    if step := unable_to_issue(context, subject):
        return step
    risks = [f"a node with this name was {node['state']}" for node in removed[:1]]
    expires_ms = int(delivery.result or 0) if delivery and not invite else 0
    has_ended = context.now_ms < expires_ms
    if has_ended:
        risks.append("its invite was used or cancelled")
    elif expires_ms and not _has_expired_unused(context, wanted, expires_ms):
        risks.append("its invite may have been cancelled before it expired")
    arguments = {
        "name": wanted.name,
        "region": wanted.region,
        "zone": wanted.zone,
        "cell": wanted.cell,
        "writer": wanted.role == WRITER,
        "standby": wanted.role == STANDBY,
        "capabilities": [right.as_argument() for right in wanted.rights],
    }
    history = [node["id"] for node in removed], delivery.result if delivery else ""
    step = ready(
        subject,
        f"invite it as a {wanted.role}" + (f" in {wanted.region}" if wanted.region else ""),
        Action("invite", arguments, secret_file=f"{wanted.name}.invite", terms=terms),
        risks=risks,
        before=code_of("node-history", history),
    )
    is_joining = has_ended and not removed  # it may have used the invite a moment ago
    return replace(step, waiting_for=(wanted.name,)) if is_joining else step
