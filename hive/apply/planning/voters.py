"""The step that starts the governance log, or changes its voters."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from hive.apply.desired import Desired, code_of
from hive.apply.observed import REMOVED, Row
from hive.apply.planning.context import Context
from hive.apply.steps import Action, Step, holds, manual, ready, waiting, waiting_for
from hive.federation.requests import VOTERS

SUBJECT: Final = "voters"


def voters_step(context: Context) -> Step:
    desired, log = context.desired, context.observed.governance
    orgs = [*(voter.partition("/")[0] for voter in desired.voters), *desired.issuers]
    if step := context.without_members(SUBJECT, orgs):
        return step
    resolved = [_node_id(context, voter) for voter in desired.voters]
    if obstacles := [each for each in resolved if isinstance(each, Step)]:
        absent = [name for step in obstacles for name in step.waiting_for]
        others = (step for step in obstacles if not step.waiting_for)
        return next(others, waiting_for(SUBJECT, absent, "connect"))
    ids = sorted(each for each in resolved if isinstance(each, str))
    if not log["enabled"]:
        return _enabling(context, ids)
    if log["changing"] or not log["voters"]:
        return waiting(SUBJECT, "the voters are changing")
    if ids == sorted(voter["node"] for voter in log["voters"]) and not _options(desired, log):
        return holds(SUBJECT, _terms(desired))
    return _change(context, ids)


def voter_requests(context: Context) -> list[Row]:
    """The pending requests that seem to have the file's terms. The operation compares the keys."""
    desired, log = context.desired, context.observed.governance
    ids = [_node_id(context, voter) for voter in desired.voters]
    options = _options(desired, log)
    return [
        request
        for request in context.pending(VOTERS)
        if request["is_current"] and len(request["voters"]) == len(ids)
        if all(id in request["voters"] for id in ids)
        if request.get("faults") == options.get("faults")
        if ("new_freshness_issuers" in request) == ("issuers" in options)
    ]


def _terms(desired: Desired) -> str:
    return code_of("voters", desired.voters, str(desired.faults), desired.issuers)


def _options(desired: Desired, log: Row) -> dict[str, object]:
    """The arguments for what differs, besides the voters."""
    options: dict[str, object] = {}
    if desired.faults not in (None, log["faults"]):
        options["faults"] = desired.faults
    if desired.issuers and list(desired.issuers) != log["issuers"]:
        options["issuers"] = list(desired.issuers)
    return options


def _node_id(context: Context, label: str) -> str | Step:
    """The id of the node that ORG/NAME means, or else what stands in the way."""
    observed = context.observed
    org, _, name = label.partition("/")
    nodes = observed.nodes_named(org, name)
    removed = [node["id"] for node in nodes if node["state"] in REMOVED]
    voting = [
        voter
        for voter in observed.governance["voters"]
        if (voter["org"], voter["name"]) == (org, name) and voter["node"] not in removed
    ]
    active = [node for node in nodes if node["state"] == "active" and node["role"] != "unknown"]
    ids: list[str] = [voter["node"] for voter in voting] or [node["id"] for node in active]
    if not ids and removed and len(removed) == len(nodes):
        return manual(SUBJECT, f"{label} was revoked or retired: edit the file")
    if not ids:
        return waiting_for(SUBJECT, [label], "connect")
    if len(ids) > 1:
        return manual(SUBJECT, f"several nodes are named {label}", f"hive retire {name}")
    is_this_node = any(node["id"] == observed.own["id"] for node in nodes)
    if is_this_node and voting and (ids != [observed.own["id"]] or not voting[0]["has_known_key"]):
        return _other_voter(label, voting[0], active)
    return ids[0]


def _other_voter(label: str, voter: Row, namesakes: Sequence[Row]) -> Step:
    """The voter has this node's name, but is not this node.

    It is forged, unless the organisation has such a node. A restore into a new home leaves one.
    """
    if not voter["has_known_key"] or all(node["id"] != voter["node"] for node in namesakes):
        text = f"the voter {label} has another id or key than this node"
        return manual(SUBJECT, text, "hive governance voters")
    text = f"the voter is {voter['label']}, another node with this name"
    if voter["connected"]:
        return manual(SUBJECT, f"{text}, and it is running: apply the file there")
    command = f"hive retire {voter['label']}"
    return manual(SUBJECT, f"{text}: if it is lost for good, move its vote here", command)


def _command(desired: Desired, log: Row, action: str) -> str:
    words = [f"--voter {voter}" for voter in desired.voters]
    options = _options(desired, log)
    words += [f"--faults {desired.faults}"] if "faults" in options else []
    words += [f"--issuer {name}" for name in desired.issuers if "issuers" in options]
    return f"hive governance {action} {' '.join(words)} -o {action}.charter"


def _enabling(context: Context, ids: Sequence[str]) -> Step:
    """Only a sole holder starts the log. Two holders who both did so would fork it."""
    desired, observed = context.desired, context.observed
    log = observed.governance
    if not context.is_holder:
        return context.waiting_for_holders(SUBJECT, ())
    if len(observed.root.holders) > 1 or not observed.own["has_root_key"]:
        text = "the log's first charter needs the holders' signatures"
        return manual(SUBJECT, text, _command(desired, log, "enable"))
    options = _options(desired, log)
    return ready(
        SUBJECT,
        f"start the log with {', '.join(desired.voters)}",
        Action("governance_draft", {"action": "enable", "voters": list(ids), **options}),
        risks=_risks(desired, log, ids),
        after=_terms(desired),
    )


def _change(context: Context, ids: Sequence[str]) -> Step:
    desired, log = context.desired, context.observed.governance
    equal = voter_requests(context)
    if not context.is_holder:
        return context.waiting_for_holders(SUBJECT, equal)
    if not log["available"]:
        return waiting(SUBJECT, "no quorum of the present voters answers")
    if step := context.without_vote(SUBJECT, equal, _command(desired, log, "voters")):
        return step
    present = sorted(f"{voter['org']}/{voter['name']}" for voter in log["voters"])
    options = _options(desired, log)
    faults = f", faults {log['faults']} -> {desired.faults}" if "faults" in options else ""
    arguments = {"voters": list(ids), **options, "charter_index": log["charter_index"]}
    return ready(
        SUBJECT,
        f"sign {', '.join(present)} -> {', '.join(desired.voters)}{faults}",
        Action("governance_request", arguments),
        risks=_risks(desired, log, ids),
        before=code_of("log", log["generation"], log["charter_index"], ids),
        after=_terms(desired),
    )


def _risks(desired: Desired, log: Row, ids: Sequence[str]) -> Iterator[str]:
    for voter in log["voters"]:
        if voter["node"] not in ids:
            yield f"it removes the voter {voter['org']}/{voter['label']}"
    if any(id in log["former_voters"] for id in ids):
        yield "it adds a voter that was removed before"
    if desired.faults is not None and desired.faults < log["faults"]:
        yield "it lowers `faults`"
    if "issuers" in _options(desired, log):
        present, wanted = ", ".join(log["issuers"]), ", ".join(desired.issuers)
        yield f"it changes the freshness issuers from {present} to {wanted}"
