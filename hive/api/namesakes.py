"""Finds the members that share a name, so that no operation chooses among them in silence.

Two nodes can each issue an agent `app`, and a replacement often has its predecessor's name.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import islice
from typing import Annotated, Final, TypedDict

from hive.api.calls.call import Call
from hive.api.calls.member_names import Among, member_names
from hive.api.calls.operation import Cost, operation
from hive.node import clocks
from hive.node.node import Node
from hive.node.presentation.labels import full_label, listed_names
from hive.node.presentation.views import View
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord, NodeRecord
from hive.wire.ids import Inception

_RESULT_KEYS: Final = {"name": ("node",), "to": ("successor", "node")}
"""By argument, where the result of `retire` has the members that it can mean."""


class Namesake(TypedDict):
    kind: Annotated[str, "`agent` or `node`."]
    label: str
    inception: str
    local_name: Annotated[str, "Its name on this node; empty if it is elsewhere."]


class Namesakes(TypedDict):
    members: list[Namesake]


@operation(read_only=True, cost=Cost.ANSWER)
async def namesakes(call: Call, name: str, among: Among = "members") -> Namesakes:
    """List this organisation's unrevoked agents and nodes that a name fits."""
    return {"members": _members_named(call.node, name, among)}


def namesake_warnings(
    node: Node, verb: str, arguments: Mapping[str, object], result: View
) -> list[str]:
    """Names the members that fit a name in a successful call, and that it did not choose."""
    warnings = []
    for argument, name, among in member_names(verb, arguments):
        if among == "members":  # a revocation fails instead
            continue
        if among == "nodes":
            chosen = [*map(result.get, _RESULT_KEYS[argument])]
        elif _has_several_keys(node, name) and (agent := node.agents.find(name)):
            chosen = [agent.hex()]
        else:
            continue
        others = [
            member["local_name" if among == "local_agents" else "label"]
            for member in _members_named(node, name, among)
            if member["inception"] not in chosen and member["label"] not in chosen
            if among != "nodes" or name not in chosen  # a result labels every shared name
        ]
        if others:
            warnings.append(also_fits(name, others))
    return warnings


def also_fits(name: str, others: Sequence[str]) -> str:
    """The warning about the members that a command did not choose."""
    return (
        f"the name {name} also fits {listed_names(others)}, which this command did not "
        f"choose. To mean that one, give {others[0]} as the name"
    )


def _has_several_keys(node: Node, name: str) -> bool:
    """A cheap test for the many calls that name an acting agent. It reads no record."""
    stored = node.trust.stored
    return stored is None or len(list(islice(stored.series_named(name), 2))) > 1


def _members_named(node: Node, name: str, among: Among) -> list[Namesake]:
    if among == "nodes":  # the roster also has nodes whose records this node has never seen
        name = name.removeprefix(f"{node.identity.org_requests.ledger.org_name}/")
        return [
            _view(node, NodeRecord.LABEL, name, member.node)
            for member in node.roster.local_members()
            if (member.org, member.name) == (node.own.org, name)
        ]
    newest: dict[bytes, Signed[AgentRecord | NodeRecord]] = {}
    for signed in node.trust.named(name, clocks.now_ms()):
        record = signed.record
        before = newest.get(record.inception, signed)
        if record.org == node.own.org and record.generation >= before.record.generation:
            newest[record.inception] = signed
    members = [
        _view(node, signed.record.LABEL, signed.record.name, inception)
        for inception, signed in newest.items()
        if not node.trust.is_signer_locally_revoked(signed.id)
    ]
    if among == "members":
        return members
    agents = (member for member in members if member["kind"] == AgentRecord.LABEL)
    return [agent for agent in agents if agent["local_name"]]


def _view(node: Node, kind: str, name: str, inception: bytes) -> Namesake:
    is_own = inception == node.own.inception
    local_name = name if is_own else node.agents.name_of(Inception(inception))
    label = full_label(name, inception)
    return Namesake(kind=kind, label=label, inception=inception.hex(), local_name=local_name)
