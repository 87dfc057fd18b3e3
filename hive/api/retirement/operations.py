"""The operations that end a node or an agent."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final, Literal, NotRequired, TypedDict

from hive.api.admin import clones, revocations
from hive.api.admin.invites import cancel_exposed_invites
from hive.api.admin.revocation_warnings import remaining_access
from hive.api.admin.trust import Wait
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Range
from hive.api.retirement import handover
from hive.api.retirement.collecting import Sources
from hive.api.retirement.handover import Handover
from hive.api.retirement.names import choose_subject, clones_of, label_of, named
from hive.api.retirement.plan import Plan
from hive.api.retirement.vote import move_vote
from hive.errors import ConfigError, HiveError, StateError
from hive.node import clocks
from hive.node.concurrency.waiting import until
from hive.node.issuer.head_collector import WAIT_S
from hive.node.node import Node
from hive.node.presentation.views import View
from hive.protocol.roster.members import Member
from hive.protocol.roster.nodes import RosterEntry
from hive.trust.revocation import COMPROMISED, RETIRED
from hive.wire.ids import Inception

NEWS_S: Final = 30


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
    left_behind: Annotated[list[str], "What only its machine has, and does not move."]
    collected: list[str]
    needs_keys: NotRequired[
        Annotated[bool, "A reset may need the keys in `sources`. `accept_losses` takes them."]
    ]
    fingerprint: NotRequired[Annotated[str, "Of the request `voters`, while it waits."]]
    waiting_for: NotRequired[list[str]]
    warnings: NotRequired[list[str]]


@operation(destructive=True, cost=Cost.STORE)
async def retire(
    call: Call,
    name: str,
    to: Annotated[
        str, "The successor. By default, a newer node of the same name, or a standby."
    ] = "",
    plan_only: Annotated[bool, "Check `sources`, return the plan, and change nothing."] = False,
    accept_losses: Annotated[
        bool, "Retire a node that does not answer, although its data may be lost."
    ] = False,
    sources: Annotated[Sequence[str], "The node's backups, key backups or Postgres URLs."] = (),
    passphrase: Annotated[str, "The passphrase of the key backups, in base64."] = "",
    planned_successor: Annotated[str, "Fail if the successor is no longer this one."] = "",
    fingerprint: Annotated[
        str,
        "The previous call's `fingerprint`. The call then reports if that request was rejected.",
    ] = "",
    wait_s: Annotated[int, Range(0, 300), "How long to wait for the root's holders."] = 0,
) -> Retirement:
    """Drain a node of this organisation, hand over its roles, and then revoke it for good."""
    node = call.node
    await _await_news(node)
    entries = named(node, name)
    voters = [voter.node for voter in node.governance.status().voters]
    retired = [entry.member for entry in entries if entry.is_retired]
    unfinished = [member for member in retired if member.node in voters]  # after `revoke`
    given = Sources(call, sources)
    if retired and not unfinished and _means_retired(call, entries, has_sources=bool(sources)):
        await given.inspect(passphrase, to)
        result = _already_retired(retired[-1], [*given.key_steps(), *given.data_steps()])
        if not plan_only:
            result["collected"] = [*await given.take_keys(), *await given.take_data(retired[-1])]
        return result
    _require_issuer(node)
    wanted = [entry.member.node for entry in (*entries, *(named(node, to) if to else ()))]
    survey = await node.holdings.survey(wanted)
    subject = unfinished[0] if unfinished else choose_subject(node, entries, survey)
    if sources and survey.find(subject.node):
        raise ConfigError(f"{subject.name} is running, so it needs no backup", hint="omit --from")
    await given.inspect(passphrase, to)
    plan = Plan(node, subject, survey, to, clones_of(node, subject))
    await plan.check()
    plan.obstacles += given.obstacles()
    is_gone = not (plan.is_running or unfinished)
    result = _view(plan, given, is_revoked=bool(unfinished))
    run = Handover(plan)
    if plan.leaves_vote:
        call.warnings += map(plan.vote_stays, plan.vote_obstacles)
    if plan_only:
        result["losses"] += (await run.preview())["warnings"] if is_gone else []
        return result
    is_agreed = accept_losses or not is_gone
    if is_agreed and result.get("needs_keys"):
        await given.take_keys()
    _require_agreed(result, planned_successor, may_be_silent=is_agreed)
    try:
        result["collected"] += await given.take_keys()
        request = None if plan.leaves_vote else await move_vote(plan, fingerprint, wait_s)
        # The call that follows the holders' approval may come without the sources. So a node whose
        # data is handed in is sealed now, and only its vote waits.
        if is_gone and (given.has_data or not request):
            await _require_still_gone(plan)
            result["losses"] += (await run.run())["warnings"]
        elif plan.is_running and not request:
            done = await run.run()
            call.warnings += [*run.warnings, *done["warnings"]]
    except HiveError as error:
        error.hint = error.hint or f"{plan.name} was not retired; repeat the command to continue"
        raise
    try:
        result["collected"] += await given.take_data(subject)
    except HiveError as error:
        error.hint = f"{plan.name} is retired; repeat the command with --from to take its data"
        raise
    result["state"] = "waiting" if request else "retired"
    if request:
        result["fingerprint"] = request.get("fingerprint", fingerprint)
        result["waiting_for"] = request.get("waiting_for", [])
    return result


def _means_retired(call: Call, entries: list[RosterEntry], *, has_sources: bool) -> bool:
    """Whether a name means its retired node, although a replacement may have that name too.

    A running replacement needs no backup. And after `revoke`, a script may run `retire` only to
    give the replacement the vote that it already has.
    """
    node = call.node
    left = [entry for entry in entries if not entry.is_retired]
    if has_sources:
        return all(node.network.is_connected(entry.peer) for entry in left)
    voters = {voter.node for voter in node.governance.status().voters}
    if not all(entry.member.node in voters for entry in left):
        return False
    call.warnings += (
        f"{label_of(entry.member)} has the same name, and stays; to retire it, give that label"
        for entry in left
    )
    return True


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


def _view(plan: Plan, sources: Sources, *, is_revoked: bool) -> Retirement:
    new_keys = sources.new_keys()
    losses = [] if is_revoked else list(plan.losses(new_keys))
    if not (is_revoked or sources.has_histories):
        losses += plan.history_losses()
    result = Retirement(
        node=label_of(plan.subject),
        state="planned",
        is_running=plan.is_running,
        successor=plan.label(plan.successor) if plan.successor else "",
        moves_keys=plan.moves_keys,
        actions=[*sources.key_steps(), *plan.steps(), *sources.data_steps()],
        obstacles=plan.obstacles,
        losses=losses,
        left_behind=plan.left_behind,
        collected=[],
    )
    if new_keys and plan.vote_obstacles and not plan.leaves_vote:
        result["needs_keys"] = True
    return result


def _already_retired(member: Member, actions: list[str]) -> Retirement:
    return Retirement(
        node=label_of(member),
        state="already_retired",
        is_running=False,
        successor="",
        moves_keys=False,
        actions=actions,
        obstacles=[],
        losses=[],
        left_behind=[],
        collected=[],
    )


@operation(destructive=True, cost=Cost.STORE)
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
    removal = node.identity.removal
    if removal.own and revocations.find_member(node, name).inception != node.own.inception:
        removal.require_not_retired()
    if reason == RETIRED:
        record = revocations.find_member(node, name)
        entry = node.roster.find(Inception(record.inception))
        if entry and not node.roster.without_own_exit(entry).is_removed:
            return await _revoke_as_retired(call, name, entry.member, keep, wait_s, dry_run)
    standbys = {member.identity.hex(): member.name for member in node.standbys.members()}
    done = await clones.revoke(node, name, reason, keep, is_dry_run=dry_run, wait_s=wait_s)
    if reason == COMPROMISED and (stolen := standbys.get(done["subject"])):
        await cancel_exposed_invites(call, stolen, is_dry_run=dry_run)
    return done


async def _revoke_as_retired(
    call: Call, name: str, subject: Member, keep: Sequence[str], wait_s: int, is_dry_run: bool
) -> View:
    """Runs the plan of `retire`, with its obstacles. It only warns of the possible losses."""
    node = call.node
    record = revocations.find_member(node, subject.node.hex())
    revocations.signer_for(node, record)  # raises before anybody is asked
    warnings = remaining_access(node, record, RETIRED, clocks.now_ms())
    if name == subject.name and any(other.is_retired for other in named(node, name)):
        warnings.append(
            f"an earlier {name} was already retired; this is the newer {label_of(subject)}"
        )
    kept = clones.kept_clones(node, record, RETIRED, keep)
    await node.identity.head_collector.await_peers(WAIT_S / 2)
    plan = Plan(node, subject, await node.holdings.survey([subject.node]), "", kept)
    await plan.check()
    if plan.obstacles:
        hint = f"{plan.name} was not retired. If it was stolen, revoke it as compromised"
        raise StateError("; ".join(plan.obstacles), hint=hint)
    warnings += [*map(plan.vote_stays, plan.vote_obstacles), *plan.losses(), *plan.history_losses()]
    actions = list(plan.steps())
    if plan.is_voter and plan.can_move_vote and not is_dry_run:
        warnings += await _move_vote_now(plan)
    run = Handover(plan, wait_s=wait_s)
    done = await (run.preview() if is_dry_run else run.run())
    call.warnings += dict.fromkeys([*warnings, *run.warnings])
    return {**done, "actions": actions, "left_behind": plan.left_behind}


async def _move_vote_now(plan: Plan) -> list[str]:
    """Returns a warning if a stopped node's vote must wait. A running node waits with its vote."""
    request = await move_vote(plan, "", 0)
    if request is None:
        return []
    command = f"`hive retire {label_of(plan.subject)}`"
    reason = f"the request `voters` awaits approval by {', '.join(request.get('waiting_for', ()))}"
    if plan.is_running:
        raise StateError(reason, hint=f"{plan.name} was not retired; {command} waits for that")
    return [plan.vote_stays(reason)]
