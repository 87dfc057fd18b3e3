"""The operations that end a node or an agent."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AsyncExitStack
from typing import Annotated, Final, Literal, NotRequired, TypedDict

import trio

from hive.api.admin import clones, revocations
from hive.api.admin.invites import cancel_exposed_invites
from hive.api.admin.trust import Wait
from hive.api.calls.call import Call
from hive.api.calls.operation import operation
from hive.api.calls.schema import Range
from hive.api.retirement import handover
from hive.api.retirement.collecting import collect
from hive.api.retirement.names import choose_subject, label_of, named
from hive.api.retirement.plan import Plan
from hive.api.retirement.vote import move_vote
from hive.errors import ConfigError, HiveError, StateError
from hive.node.concurrency.waiting import until
from hive.node.issuer.head_collector import WAIT_S
from hive.node.node import Node
from hive.node.presentation.views import View
from hive.protocol.consensus.nodes.members import Member
from hive.trust.revocation import COMPROMISED, RETIRED
from hive.wire.ids import Inception

NEWS_S: Final = 30
DRAIN_S_MIN: Final = 30
"""How long `revoke` waits for a drain, unless `wait_s` is longer."""


class Retirement(TypedDict):
    """The plan of a retirement, and how far it has come."""

    node: Annotated[str, "Its label. Pass that in later calls."]
    state: Literal["planned", "waiting", "retired", "already_retired"]
    is_running: bool
    successor: str
    moves_keys: bool
    actions: list[str]
    obstacles: Annotated[list[str], "What depends on the node. Each stops the retirement."]
    losses: Annotated[list[str], "What may be lost with a node that does not answer."]
    collected: list[str]
    fingerprint: NotRequired[Annotated[str, "Of the request `voters`, while it waits."]]
    waiting_for: NotRequired[list[str]]
    warnings: NotRequired[list[str]]


@operation(destructive=True)
async def retire(
    call: Call,
    name: str,
    to: Annotated[str, "The successor. By default, a newer namesake or a standby."] = "",
    plan_only: Annotated[bool, "Stop after reading `sources`, and return the plan."] = False,
    accept_losses: Annotated[bool, "Needed for a node that does not answer."] = False,
    sources: Annotated[Sequence[str], "Its backups, key backups or Postgres URLs."] = (),
    passphrase: Annotated[str, "That of the key backups, in base64."] = "",
    planned_successor: Annotated[str, "Fail if the successor is no longer this one."] = "",
    fingerprint: Annotated[str, "From the previous call, to learn of a rejection."] = "",
    wait_s: Annotated[int, Range(0, 300), "How long to wait for the root's holders."] = 0,
) -> Retirement:
    """Drain a node of this organisation, hand over its roles, and then revoke it for good."""
    node = call.node
    await _await_news(node)
    entries = named(node, name)
    voters = [voter.node for voter in node.governance.status().voters]
    retired = [entry.member for entry in entries if entry.is_retired]
    unfinished = [member for member in retired if member.node in voters]  # after `revoke`
    if len(retired) == len(entries) and not unfinished:
        collected = await collect(call, sources, passphrase, to)
        return _already_retired(retired[-1], collected.lines)
    _require_issuer(node)
    wanted = [entry.member.node for entry in (*entries, *(named(node, to) if to else ()))]
    survey = await node.holdings.survey(wanted)
    subject = unfinished[0] if unfinished else choose_subject(node, entries, survey)
    if sources and survey.find(subject.node):
        raise ConfigError(f"{subject.name} is running, so it needs no backup", hint="omit --from")
    collected = await collect(call, sources, passphrase, to)
    if sources:
        survey = await node.holdings.survey(among=[member.node for member, _ in survey.answered])
    plan = Plan(node, subject, survey, to)
    await plan.check()
    if not collected.is_complete:
        plan.obstacles.append(
            "this node did not admit all entries from --from: repeat the command on a standby that "
            "may hold them, or omit --from to go on without them"
        )
    result = _view(plan, collected.lines, [] if unfinished else list(plan.losses()))
    is_gone = not (plan.is_running or unfinished)
    if plan_only:
        result["losses"] += await handover.revoke(plan, is_dry_run=True) if is_gone else []
        return result
    _require_agreed(result, planned_successor, may_be_silent=accept_losses or not is_gone)
    try:
        if request := await move_vote(plan, fingerprint, wait_s):
            result["state"] = "waiting"
            result["fingerprint"] = request.get("fingerprint", fingerprint)
            result["waiting_for"] = request.get("waiting_for", [])
            return result
        if plan.is_running:
            call.warnings += await handover.retire_running(plan)
        elif is_gone:
            await _require_still_gone(plan)
            result["losses"] += await handover.revoke(plan)
    except HiveError as error:
        error.hint = error.hint or f"{plan.name} was not retired; repeat the command to continue"
        raise
    result["state"] = "retired"
    return result


def _require_agreed(plan: Retirement, successor: str, *, may_be_silent: bool) -> None:
    if plan["obstacles"]:
        raise StateError("; ".join(plan["obstacles"]), hint=f"{plan['node']} was not retired")
    if not (plan["is_running"] or may_be_silent):
        hint = "start it, or repeat the command to see what may be lost"
        raise StateError(f"{plan['node']} does not answer, and was not retired", hint=hint)
    if successor not in ("", plan["successor"]):
        hint = f"repeat the command to see the new plan, or pass --to {successor}"
        raise StateError(f"{successor} is no longer the successor", hint=hint)


async def _await_news(node: Node) -> None:
    """A node that has just joined or started may not know the voters and policies yet."""

    def is_informed() -> bool:
        is_new = node.networking.first_catch_up.is_new()
        return not (is_new or node.governance.status().is_catching_up)

    await node.identity.head_collector.await_peers(WAIT_S)
    if node.network.connected_count:
        await until(is_informed, handover.POLL_S, NEWS_S)
        if node.governance.status().is_catching_up:
            raise StateError("this node is still fetching the governance log", hint="try again")


def _require_issuer(node: Node) -> None:
    node.identity.issuer_service.require_issuer()
    if node.records.is_revoked(node.own.record):
        raise StateError("this node was revoked", hint="run this on its successor or a standby")


async def _require_still_gone(plan: Plan) -> None:
    id = plan.subject.node
    if plan.is_voter and (await plan.node.holdings.survey(among=[id])).find(id):
        raise StateError(f"{plan.name} has returned meanwhile")


def _view(plan: Plan, collected: list[str], losses: list[str]) -> Retirement:
    return Retirement(
        node=label_of(plan.subject),
        state="planned",
        is_running=plan.is_running,
        successor=plan.label(plan.successor) if plan.successor else "",
        moves_keys=plan.moves_keys,
        actions=list(plan.steps()),
        obstacles=plan.obstacles,
        losses=losses,
        collected=collected,
    )


def _already_retired(member: Member, collected: list[str]) -> Retirement:
    return Retirement(
        node=label_of(member),
        state="already_retired",
        is_running=False,
        successor="",
        moves_keys=False,
        actions=[],
        obstacles=[],
        losses=[],
        collected=collected,
    )


@operation(destructive=True)
async def revoke(
    call: Call,
    name: str,
    reason: str = "compromised",
    dry_run: bool = False,
    keep: Annotated[Sequence[str], "Clones of the node that stay valid."] = (),
    wait_s: Wait = WAIT_S,
) -> View:
    """Revoke an identity's current key, or retire it. What it signed before stays valid.

    Identities that enrolled from a copy of a node's disk are revoked with it.
    """
    node = call.node
    standbys = {member.identity.hex(): member.name for member in node.standbys.members()}
    is_drained = False
    async with AsyncExitStack() as stack:
        plan = await _plan_without_handover(call, name) if reason == RETIRED else None
        if plan and plan.is_running and not dry_run:
            await stack.enter_async_context(handover.holding_drain(plan))
            is_drained = await _try_drain(call, plan, max(wait_s, DRAIN_S_MIN))
        elif plan:
            is_drained = plan.is_running
        if plan and not dry_run:
            await node.retirement.take_over_rotations()
        done = await clones.revoke(
            node, name, reason, keep, is_dry_run=dry_run, wait_s=wait_s, is_drained=is_drained
        )
    if reason == COMPROMISED and (stolen := standbys.get(done["subject"])):
        await cancel_exposed_invites(call, stolen, is_dry_run=dry_run)
    return done


async def _plan_without_handover(call: Call, name: str) -> Plan | None:
    """Warns of all that `retire` would refuse or ask about. None for an agent."""
    node = call.node
    record = revocations.find_member(node, name)
    revocations.signer_for(node, record)
    entry = node.roster.find(Inception(record.inception))
    if entry is None or node.roster.without_own_exit(entry).is_removed:
        return None
    if name == record.name and any(other.is_retired for other in named(node, name)):
        call.warnings.append(
            f"an earlier {name} was already retired; this is the newer {label_of(entry.member)}"
        )
    await node.identity.head_collector.await_peers(WAIT_S / 2)
    plan = Plan(node, entry.member, await node.holdings.survey([record.inception]), None)
    try:
        await plan.check()
    except HiveError as error:
        call.warnings.append(f"{plan.name} could not be checked: {error}")
    call.warnings += [*plan.obstacles, *plan.losses()]
    return plan


async def _try_drain(call: Call, plan: Plan, wait_s: int) -> bool:
    reason = f"that took over {wait_s} s"
    with trio.move_on_after(wait_s):
        try:
            await handover.drain(plan)
            await handover.move_state(plan)
        except HiveError as error:
            reason = str(error)
        else:
            return True
    call.warnings.append(f"{plan.name} was not drained, so keep its home: {reason}")
    return False
