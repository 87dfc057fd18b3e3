"""Operations that list and decide pending actions."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import Annotated, Any, Final, NotRequired, TypedDict

import trio

from hive.api.calls.arguments import digits_of
from hive.api.calls.call import Call
from hive.api.calls.content import bounded_text
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Warned
from hive.api.calls.schema import Range
from hive.api.governance import propose, read_index
from hive.api.policy.changes import Changes, changes, exposed_conversations
from hive.errors import NotFound, NotPermitted, QuorumNotMet, StateError
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.stored_text import TextSource, stored
from hive.node.approvals.pending_writes import written_by
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation import views
from hive.node.presentation.labels import NodeLabels
from hive.policy.actions import COMMENT_BYTES_MAX, VOTE, WITHDRAW, Action, approver_of
from hive.policy.model import ACTION_NAMES
from hive.policy.table import overlaps
from hive.protocol.policy.held_outcomes import HeldOutcome
from hive.protocol.policy.held_writes import PendingContent, WantContent
from hive.protocol.policy.proposals import signed_vote
from hive.trust.identity.departures import departures
from hive.trust.verification.chain import Chain

REFRESH_S: Final = 1.0
WAIT_S: Final = 20
_DROPPED_STATES: Final = {"pending": "withdrawn", "approved": "stale", "done": "stale"}
"""How the requesting node shows a write that it has dropped, by the state in the log."""

ActionId = Annotated[str, "The action's id, or a unique prefix of it."]
Comment = Annotated[str, "Kept in the governance log, which every organisation can read."]
Wait = Annotated[int, Range(0, 60), "Seconds to wait for an approved action to take effect."]


class QuorumView(TypedDict):
    """`threshold` of `approvers` must approve; `approved` have."""

    threshold: int
    approvers: list[str]
    approved: int


class VoteView(TypedDict):
    """A vote, with the record of the key that signed it."""

    by: str
    approves: bool
    comment: str
    record: str
    signature: str


class Target(TypedDict):
    """A delta that a pending forget would erase. Only `id` is set if this node lacks it."""

    id: str
    kind: NotRequired[str]
    author: NotRequired[str]
    body: NotRequired[dict[str, Any]]


class ActionView(Warned):
    """A policy change or a write. `waiting_for` lists nodes that have not confirmed a policy.

    A write is `done` once it meets its durability class. `ids` are its deltas, for `wait_durable`.
    `departed` is the former member whose memories a forget erases. `waits_for_departed` lists
    former members that count as approvers until the governance log has switched its formats.
    """

    id: str
    kind: str
    namespace: str
    state: str
    proposer: str
    proposed_at_ms: int
    changed_at_ms: int
    expires_at_ms: int
    epoch: int | None
    needs: list[QuorumView]
    votes: list[VoteView]
    waiting_for: list[str]
    ids: NotRequired[list[str]]
    note: NotRequired[
        Annotated[str, "On the requesting node: why it was dropped, or what it left."]
    ]
    follow_up: NotRequired[Annotated[str, "The forget of the versions that this one left."]]
    departed: NotRequired[str]
    waits_for_departed: NotRequired[list[str]]
    source: NotRequired[str]
    changes: NotRequired[Changes]
    changed: NotRequired[Annotated[bool, "Whether `policy_propose` added a proposal or a vote."]]
    content: NotRequired[list[dict[str, Any]] | None]
    erases: NotRequired[list[Target]]


class Actions(TypedDict):
    """Actions, oldest first."""

    actions: list[ActionView]


@operation(agents=True, read_only=True, tool="memory_pending_list", cost=Cost.ANSWER)
async def policy_pending(call: Call) -> Actions:
    """List the policy changes and writes that wait for approval or are taking effect."""
    await refresh(call)
    found = (view(call, each) for each in _visible(call) if each.is_open(call.now_ms))
    return {"actions": [each for each in found if each["state"] not in _DROPPED_STATES.values()]}


@operation(agents=True, read_only=True, cost=Cost.ANSWER)
async def policy_history(
    call: Call, namespace: Annotated[str, "Only at, above or below this namespace."] = ""
) -> Actions:
    """List every approved policy version and recent other actions, with their signed votes."""
    await refresh(call)
    found = (each for each in _visible(call) if overlaps(each.proposal.namespace, namespace))
    return {"actions": [view(call, each) for each in found]}


@operation(agents=True, read_only=True, cost=Cost.ANSWER)
async def policy_action(call: Call, id: ActionId) -> ActionView:
    """Show one action with its policy text or content, and what a forget would erase.

    `content` is null if it is unavailable, or if the caller may not read the namespace.
    """
    await refresh(call)
    action = _find(call, id)
    found, proposal = await _view_with_ids(call, action), action.proposal
    if proposal.source:
        found["source"] = proposal.source
        if found["state"] == "pending":
            found["changes"] = changes(call, proposal)
        return found
    found["content"] = None
    if action.is_open(call.now_ms) and call.may_read(proposal.namespace):
        answer = await call.node.driver.ask(WantContent(action.id))
        assert isinstance(answer, PendingContent)
        bodies = [each.to_draft().body for each in answer.drafts]
        source = TextSource(action.id, proposal.namespace)
        found["content"] = [stored(views.body_view(body), source) for body in bodies] or None
        if found["content"]:
            call.disclose(proposal.namespace)
        if ids := [id for each in bodies if isinstance(each, ForgetBody) for id in each.targets]:
            found["erases"] = await paced_map(partial(_target, call), ids)
    return found


def _target(call: Call, id: bytes) -> Target:
    held = call.get(id)
    if held is None:
        write = next((each for each in _visible(call) if each.id == id), None)
        if write is None:
            return {"id": id.hex()}
        return {
            "id": id.hex(),
            "kind": "pending write",
            "author": str(write.proposal.proposer),
            "body": {},
        }
    call.disclose(held.delta.header.namespace, [id])
    shown = call.node.render.delta(held)
    author = f"{shown['author_name']} of {shown['org_name']}"
    return {"id": id.hex(), "kind": shown["kind"], "author": author, "body": shown["body"]}


@operation(agents=True, destructive=True, tool="memory_pending_approve", cost=Cost.ANSWER)
async def policy_approve(
    call: Call, id: ActionId, comment: Comment = "", wait_s: Wait = WAIT_S
) -> ActionView:
    """Sign an approval as the agent; without an agent, the operator signs for the organisation."""
    return await outcome_of(call, await cast_vote(call, id, comment, approves=True), wait_s)


async def outcome_of(call: Call, action: Action, wait_s: int) -> ActionView:
    """Waits for an approved action to take effect, and shows it."""
    refreshed = partial(call.node.approvals.refreshed, action)
    await call.node.driver.progressed.until(
        lambda: refreshed().state not in ("prepared", "approved"), trio.current_time() + wait_s
    )
    action = refreshed()
    found = await _view_with_ids(call, action)
    if "note" in found:
        call.warnings.append(found["note"])
    elif action.state == "done" and action.proposal.node != call.node.own.inception:
        call.warnings += _remote_warnings(call, action, found)
    return found


def _remote_warnings(call: Call, action: Action, found: ActionView) -> Iterator[str]:
    """Only the requesting node has an action's note, so other nodes point to it."""
    hint, proposal = (
        f"run `hive policy pending {found['id'][:12]}` on the requesting node",
        action.proposal,
    )
    if found.get("ids") == []:
        yield f"the write was dropped, or has not reached this node: {hint}"
    for each in _visible(call) if found["kind"] == "forget" else ():
        later = each.proposal
        is_same_log = (later.author, later.namespace) == (proposal.author, proposal.namespace)
        if is_same_log and each.state == "pending" and later.at_ms >= call.now_ms:
            yield f"action {each.id.hex()[:16]} may cover versions that this forget left: {hint}"


@operation(agents=True, tool="memory_pending_reject", cost=Cost.ANSWER)
async def policy_reject(call: Call, id: ActionId, comment: Comment = "") -> ActionView:
    """Sign a rejection. The action is rejected once too few approvers are left."""
    return view(call, await cast_vote(call, id, comment, approves=False))


@operation(agents=True, cost=Cost.ANSWER)
async def policy_withdraw(call: Call, id: ActionId) -> ActionView:
    """Withdraw a pending action on the node that proposed it. Agents withdraw only their writes."""
    action = _find(call, id)
    if not call.caller.is_operator and action.proposal.author != call.agent:
        raise NotPermitted("this is not the agent's own write", hint="reject it instead")
    await propose(call.node, WITHDRAW, action.id)
    return view(call, _find(call, id))


async def cast_vote(call: Call, id: str, comment: str, *, approves: bool) -> Action:
    """Signs the caller's vote, and returns the action once the log has counted it."""
    node, comment = call.node, bounded_text("the comment", comment, COMMENT_BYTES_MAX)
    await catch_up(call)
    action, chain = _find(call, id), signing_chain(call)
    await node.held_review.review()
    if (outcome := node.approvals.outcome(action.id)).is_dropped:
        raise StateError(
            f"action {action.id.hex()[:12]} is withdrawn: {_note(call, action, outcome)}",
            hint="if the write is still wanted, its author can request it again",
        )
    if approves and action.proposal.source:
        call.warnings += exposed_conversations(call, action.proposal)
    key = node.signers.find(chain.key.digest)
    if key is None:
        hint = "vote on the node that has it, or run `hive keys recover BACKUP`"
        raise StateError("the approver's key is not on this node", hint=hint)
    sign = partial(signed_vote, action.id, chain, key.signer, approves=approves, comment=comment)
    vote = await trio.to_thread.run_sync(sign)
    node.approvals.check_vote(vote, call.now_ms)
    await propose(node, VOTE, vote.to_body())
    return _find(call, action.id.hex())


def signing_chain(call: Call) -> Chain:
    """The record under which the caller votes."""
    if call.acts_as_agent:
        call.require_key_on_node("sign a proposal or vote")
        return call.chain
    issuer = call.node.identity.issuer_service.issuer()
    chain = call.node.trust.chain_of(issuer[0].id) if issuer else None
    if chain is None:
        raise NotPermitted(
            "this node has no issuer key, so it cannot vote for the organisation",
            hint="use the node that has it, or vote as an approver: `hive policy approve ID "
            "--agent NAME`",
        )
    return chain


async def catch_up(call: Call) -> None:
    """Catches up with the log before a decision. Raises `QuorumNotMet` if no quorum answers."""
    node = call.node
    if node.governance.is_enabled and node.networking.servers.by_name():
        await refresh(call)  # a server relays a vote, but no read; the voters validate it
    else:
        await read_index(node)


async def refresh(call: Call) -> None:
    """Catches up with the log if that is quick. Without a quorum, the local state is shown."""
    if call.node.governance.is_enabled:
        with trio.move_on_after(REFRESH_S), suppress(QuorumNotMet):
            await read_index(call.node)


def concerns(call: Call, namespace: str) -> bool:
    """Whether the caller may learn about a namespace's policy."""
    if call.may_read(namespace):
        return True
    return any(overlaps(each.prefix, namespace) for each in call.chain.capabilities)


def _visible(call: Call) -> list[Action]:
    def is_visible(action: Action) -> bool:
        proposal = action.proposal
        if call.may_read(proposal.namespace) or action.may_vote(approver_of(call.chain)):
            return True
        return (
            concerns(call, proposal.namespace) if proposal.source else proposal.author == call.agent
        )

    return list(filter(is_visible, call.node.approvals.actions()))


def _find(call: Call, prefix: str) -> Action:
    digits = digits_of(prefix)
    found = [each for each in _visible(call) if each.id.hex().startswith(digits)]
    if not found:
        raise NotFound(f"no action with id {digits}", hint="see `hive policy pending`")
    if len(found) > 1:
        raise StateError(f"{len(found)} actions have id {digits}", hint="give more digits")
    return found[0]


async def _view_with_ids(call: Call, action: Action) -> ActionView:
    found, proposal = view(call, action), action.proposal
    is_written = action.state in ("approved", "done")
    if is_written and _may_see_ids(call, action) and call.node.store.heads(proposal.namespace, 1):
        found["ids"] = [id.hex() for id in await written_by(call.node.store, proposal)]
    return found


def _may_see_ids(call: Call, action: Action) -> bool:
    return call.may_read(action.proposal.namespace) or action.proposal.author == call.agent


def _note(call: Call, action: Action, outcome: HeldOutcome) -> str:
    """A note names ids, so an approver that may not read the namespace gets a general one."""
    note = outcome.note if _may_see_ids(call, action) else "the memory has changed"
    return f"the write was dropped, because {note}" if outcome.is_dropped else note


def view(call: Call, action: Action) -> ActionView:
    """An action as JSON, without its content."""
    proposal, awaited = action.proposal, call.node.approvals.awaited(action)
    labels = NodeLabels(call.node.trust) if awaited else None
    is_replaced = any(
        each.epoch > action.epoch and each.activated_at_ms
        for each in call.node.access.policies.versions
        if each.policy.namespace == proposal.namespace
    )
    kinds = dict.fromkeys(ACTION_NAMES[each.kind] for each in proposal.writes)
    found: ActionView = {
        "id": action.id.hex(),
        "kind": ",".join(kinds) or "policy",
        "namespace": proposal.namespace,
        "state": "superseded" if action.epoch and is_replaced else action.state_at(call.now_ms),
        "proposer": str(proposal.proposer),
        "proposed_at_ms": proposal.at_ms,
        "changed_at_ms": action.changed_at_ms,
        "expires_at_ms": proposal.expires_at_ms,
        "epoch": action.epoch or None,
        "needs": [
            {
                "threshold": each.threshold,
                "approvers": list(map(str, each.parties)),
                "approved": each.count(action.votes, approves=True),
            }
            for each in action.quorums
        ],
        "votes": [
            {
                "by": str(each.party),
                "approves": each.approves,
                "comment": each.comment,
                "record": each.record.hex(),
                "signature": each.signature.hex(),
            }
            for each in action.votes
        ],
        "waiting_for": sorted(
            labels.label(each.org, each.name, each.node) for each in awaited if labels
        ),
    }
    if proposal.writes and (outcome := call.node.approvals.outcome(action.id)).note:
        found["note"] = _note(call, action, outcome)
        if outcome.is_dropped:
            found["state"] = _DROPPED_STATES.get(action.state, action.state)
        if outcome.follow_up:
            found["follow_up"] = outcome.follow_up.hex()
    if proposal.departed:
        found["departed"] = proposal.departed.org_name
    if action.state == "pending" and call.node.governance.is_switching:
        gone = departures(call.node.trust).values()
        if names := [each.name for each in gone if action.involves(each.org)]:
            found["waits_for_departed"] = names
    return found
