"""Lets forgets and subject requests reach the writes that wait for approval, on any node.

The governance log lists them, and their drafts are fetched as for an approver. A forget erases one
by naming the id of its action as a target. So it needs no message of its own: the forget is signed,
obeys the policy, and reaches a requesting node that was offline.

A forget of a whole scope needs no content.

Another node's draft is found only once this node's governance log lists its action.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

import trio

from hive.api.calls.call import Call
from hive.errors import MalformedFrame, NotPermitted
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.authoring import Draft, Pen, attach, compose
from hive.memory.deltas.bodies import Content, body_for
from hive.memory.deltas.delta import SALT_BYTES, Kind
from hive.memory.deltas.log import Held, State
from hive.node.concurrency import turns
from hive.policy.actions import Action, Proposal
from hive.protocol.policy.held_writes import PendingContent, WantContent, forget_of
from hive.trust.capability import FORGET_ANY, FORGET_OWN, covers_namespace
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.wire.clock import MILLISECOND_US, Hlc
from hive.wire.ids import DeltaId, Inception


@dataclass(slots=True)
class PendingWrite:
    action: Action
    drafts: list[Held]
    """Unsigned deltas, so that filters can judge them. Empty if their node did not send them."""

    @property
    def unsearched_warning(self) -> str:
        return (
            f"the pending write {self.action.id.hex()[:16]} was not searched, because its node did "
            "not send its content: repeat this when that node is reachable"
        )


def open_writes(call: Call, prefix: str) -> list[Action]:
    """The readable actions at or below a prefix whose drafts are held and not forgotten."""
    node = call.node
    held_here = {id for id, _, bodies in node.approvals.held_writes() if bodies}
    return [
        action
        for action in (*node.approvals.actions(), *node.approvals.unlisted_writes())
        for proposal in [action.proposal]
        if any(each.kind != Kind.FORGET for each in proposal.writes) and action.is_open(call.now_ms)
        if covers_namespace(prefix, proposal.namespace) and call.may_read(proposal.namespace)
        if action.id in held_here or proposal.node != node.own.inception
        if not forget_of(node.store, action.id, proposal)
    ]


def own_open_writes(call: Call, prefix: str) -> list[Action]:
    """Those of this organisation."""
    return [x for x in open_writes(call, prefix) if x.proposal.proposer.org == call.node.own.org]


async def with_drafts(call: Call, actions: Sequence[Action]) -> list[PendingWrite]:
    """Fetches all drafts at once, so absent nodes cost one `FETCH_TIMEOUT_US` together."""
    found = [PendingWrite(each, []) for each in actions]

    async def fetch(write: PendingWrite) -> None:
        answer = await call.node.driver.ask(WantContent(write.action.id))
        assert isinstance(answer, PendingContent)
        with suppress(MalformedFrame):  # of a newer release; it is reported as not searched
            drafts = [each.to_draft() for each in answer.drafts]
            write.drafts = _unsigned(call, write.action.proposal, drafts) if drafts else []

    with turns.waiting():
        async with trio.open_nursery() as nursery:
            for write in found:
                nursery.start_soon(fetch, write)
    return found


def as_target(call: Call, action: bytes, proposal: Proposal) -> Held:
    """An action in the form that forgets and receipts take."""
    (held,) = _unsigned(
        call, proposal, [Draft(Kind.MEMORY, body_for(Content(""), bytes(SALT_BYTES)))]
    )
    return replace(held, delta=replace(held.delta, id=DeltaId(action), body=b""))


def require_droppable(call: Call, action: Action) -> None:
    """Raises `NotPermitted` unless the agent could forget the write once it was stored."""
    proposal = action.proposal
    is_own = proposal.author == call.agent
    if not call.allows(FORGET_OWN if is_own else FORGET_ANY, proposal.namespace):
        raise NotPermitted(
            f"this agent may not forget the pending write {action.id.hex()[:16]}",
            hint=f"it needs `{'forget_own' if is_own else 'forget_any'}` in {proposal.namespace}",
        )


def _unsigned(call: Call, proposal: Proposal, drafts: Sequence[Draft]) -> list[Held]:
    pen = Pen(
        federation=call.node.federation,
        namespace=proposal.namespace,
        author=Inception(proposal.author),
        writer=proposal.node,
        leaf=proposal.record,
        epochs=(0,),
        lease=0,
        residency=(),
    )
    batch = compose(pen, drafts, None, Hlc(0), proposal.at_ms * MILLISECOND_US)
    return [Held(0, each, State.LIVE) for each in attach(batch, bytes(SIGNATURE_BYTES))]
