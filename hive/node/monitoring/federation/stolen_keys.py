"""Lists the keys that the thief of a revoked node can still use, each with the next command."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from typing import Final

import trio

from hive.errors import HiveError
from hive.federation.file import current_orgs, holds_root
from hive.node.assembly.parts import NodeParts
from hive.node.home import ISSUER, ORG
from hive.node.monitoring.federation.thefts import (
    StolenAgent,
    StolenNode,
    as_stolen,
    has_valid_issuer_key,
    has_valid_org_key,
    issuer_rotations_left,
    stolen_agents,
    stolen_nodes_of,
    stolen_root,
)
from hive.node.presentation.labels import full_label, listed_names
from hive.node.reporting.findings import Code, Finding
from hive.trust.identity.departures import departures
from hive.trust.records import NodeRecord

AGENT_FINDING_COUNT_MAX: Final = 10
_KEY_NAMES: Final = {
    Code.ROOT_KEY_STOLEN: "root",
    Code.ORG_KEY_STOLEN: "organisation",
    Code.ISSUER_KEY_STOLEN: "issuer",
}
_MOVE: Final = "`hive init --move --up`, which keeps your memories and agents under new keys"


async def findings(node: NodeParts) -> list[Finding]:
    """This organisation's stolen keys, and those of a partner that endanger the federation."""
    own = stolen_nodes_of(node.trust, node.own.org)
    own = [stolen for stolen in own if stolen.record.inception != node.own.inception]
    found = [finding for stolen in own for finding in _org_findings(node, stolen)]
    earlier_step = next(filter(None, (_step_before_agents(node, stolen) for stolen in own)), "")
    found += _agent_findings(await stolen_agents(node, own), earlier_step)
    for partner in _partners_to_check(node):
        for stolen in stolen_nodes_of(node.trust, partner):
            found += _org_findings(node, stolen)
        await trio.lowlevel.checkpoint()
    return found


def _partners_to_check(node: NodeParts) -> list[bytes]:
    """A partner's theft matters if it is a root holder, or if this node can expel it."""
    if node.trust.root is None or node.trust.own_exits():
        return []
    may_expel = _can_sign_root(node)
    holders = {key.holder for key in node.trust.root.record.keys}
    orgs = (org.record for org in current_orgs(node.trust) if org.record.inception != node.own.org)
    return [org.inception for org in orgs if may_expel or org.name in holders]


def _can_sign_root(node: NodeParts) -> bool:
    try:
        return holds_root(node.trust, node.keyring)
    except HiveError:  # the check of custody reports a key that cannot be read
        return False


def _org_findings(node: NodeParts, stolen: StolenNode) -> Iterator[Finding]:
    trust = node.trust
    is_own = stolen.chain.org == node.own.org
    label = full_label(stolen.record.name, stolen.record.inception)
    who = label if is_own else f"{label} of {stolen.chain.org_name}"

    def finding(code: Code) -> Finding:
        cause = f"{who} was revoked as stolen, and its {_KEY_NAMES[code]} key is still valid."
        return code.finding(cause, _next_step(node, stolen))

    if stolen_root(trust, stolen):
        yield finding(Code.ROOT_KEY_STOLEN)
    if (is_own or _can_sign_root(node)) and has_valid_org_key(trust, stolen):
        yield finding(Code.ORG_KEY_STOLEN)
    if is_own and has_valid_issuer_key(trust, stolen):
        yield finding(Code.ISSUER_KEY_STOLEN)


def _next_step(node: NodeParts, stolen: StolenNode) -> str:
    """The remedy of the highest stolen key, because its thief could undo any other."""
    return _step_before_agents(node, stolen) or _end_previous_issuer(node, stolen)


def _step_before_agents(node: NodeParts, stolen: StolenNode) -> str:
    """Empty once new keys of agents are out of the thief's reach."""
    trust = node.trust
    root = stolen_root(trust, stolen)
    needs_move = root or has_valid_org_key(trust, stolen)
    if stolen.chain.org == node.own.org and ISSUER not in node.keyring.names():
        follow = " Once that has moved, run `hive join INVITE --move --up` here."
        return f"Follow `hive doctor` on the first node or a standby.{follow if needs_move else ''}"
    if root and root.threshold == 1:
        return _leave_federation(node, stolen)
    if needs_move:
        return _replace_organisation(node, stolen)
    if has_valid_issuer_key(trust, stolen) and (count := issuer_rotations_left(trust, stolen)):
        if ORG not in node.keyring.names():
            return (
                f"Run `hive org rotate issuer`{_times(count)} on the node with the organisation's "
                "key. If that key is offline, add `--dir DIR --federation FILE -o PROPOSAL`."
            )
        return f"Run `hive org rotate issuer`{_times(count)}."
    return ""


def _leave_federation(node: NodeParts, stolen: StolenNode) -> str:
    if stolen.chain.org != node.own.org:
        return (
            f"The thief controls this federation. Ask {stolen.chain.org_name} for an invite to its "
            "new one, and run `hive join INVITE --move --up`. To go on alone, run "
            "`hive init --move --up`."
        )
    if node.trust.org_count == 1:
        return f"Run {_MOVE}."
    return f"The thief controls this federation. Run {_MOVE}. Then invite your partners again."


def _replace_organisation(node: NodeParts, stolen: StolenNode) -> str:
    """The root is safe, so its holders can expel the organisation."""
    assert node.trust.root is not None
    root, name = node.trust.root.record, stolen.chain.org_name
    holders = [key.holder for key in root.keys if key.holder != name]
    if holders and len(holders) < len(root.keys):
        return _remove_holder(node, stolen, holders)
    expel = f"`hive org expel {name} --reason compromised`"
    if stolen.chain.org != node.own.org:
        return f"Run {expel}. It can then join again under a new name."
    rejoin = "To join again under a new name, run `hive join INVITE --move --up` instead."
    if stolen.chain.org in departures(node.trust):
        return f"Run {_MOVE}. {rejoin}"
    return f"Run {_MOVE}, and have a root holder ({listed_names(holders)}) run {expel}. {rejoin}"


def _remove_holder(node: NodeParts, stolen: StolenNode, others: Sequence[str]) -> str:
    """If the threshold needs every holder, it must be lowered first, but not for the thief's key.

    Each change replaces a holder's key with its successor, so two changes lock the thief out.
    """
    assert node.trust.root is not None
    holders, threshold = others, node.trust.root.record.threshold
    if threshold > len(others):
        holders = [*others, stolen.chain.org_name]
        threshold = threshold if stolen_root(node.trust, stolen) else len(others)
    command = shlex.join(["hive", "org", "holders", *holders, "--threshold", str(threshold)])
    if len(holders) > len(others) and threshold == node.trust.root.record.threshold:
        command += " --renew"
    return f"Each root holder runs `{command}`, which says whose turn is next."


def _end_previous_issuer(node: NodeParts, stolen: StolenNode) -> str:
    keys = shlex.quote(str(node.home.keys)) if ORG in node.keyring.names() else "DIR"
    return (
        f"End the previous key: run `hive org revoke {stolen.chain.org_name} --kind "
        f"previous-issuer -o end`, `hive org sign end --dir {keys} -o end.sig`, `hive org combine "
        "end end.sig -o end.revocation` and `hive org admit end.revocation`."
    )


def _agent_findings(agents: Sequence[StolenAgent], earlier_step: str) -> list[Finding]:
    """One for each of the first agents. While an earlier step is due, one for all of them."""
    names = [agent.local_name or agent.record.name for agent in agents]
    if agents and earlier_step:
        cause = "A node that was revoked as stolen has agents' keys that are still valid."
        return [Code.AGENT_KEY_STOLEN.finding(cause, earlier_step, listed_names(names))]
    more_count = len(agents) - AGENT_FINDING_COUNT_MAX
    return [
        Code.AGENT_KEY_STOLEN.finding(
            cause=f"A node that was revoked as stolen has a key of the agent {name}.",
            remedy=_agent_remedy(agent),
            detail=f"{more_count:,} further agents follow these" if more_count > 0 else "",
        )
        for name, agent in zip(names, agents[:AGENT_FINDING_COUNT_MAX], strict=False)
    ]


def _agent_remedy(agent: StolenAgent) -> str:
    times = _times(agent.rotations_left)
    if not agent.local_name:
        label = full_label(agent.record.name, agent.record.inception)
        return f"Run `hive revoke {label}`. If another node has its key, rotate it there{times}."
    rotate = f"`hive keys rotate {agent.local_name}`{times}"
    if agent.is_derived and agent.rotations_left > 1:
        return f"Run `hive keys reseed`, unless you have since the theft. Then run {rotate}."
    return f"Run {rotate}."


def _times(count: int) -> str:
    return " twice" if count > 1 else ""


def revocation_warnings(node: NodeParts, subject: NodeRecord, now_ms: int) -> list[str]:
    """Names the organisation's keys that stay valid when this node is revoked as stolen."""
    stolen = as_stolen(node.trust, subject.inception, now_ms)
    found = list(_org_findings(node, stolen)) if stolen else []
    if not found:
        return []
    codes = {finding["code"] for finding in found}
    names = ", ".join(name for code, name in _KEY_NAMES.items() if code.label in codes)
    return [
        f"{subject.name} has these keys, which stay valid: {names}, and its agents'. "
        f"{found[0]['remedy']} `hive doctor` lists the keys that are left"
    ]
