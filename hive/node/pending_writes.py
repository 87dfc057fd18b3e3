"""Turns a write that needs approval into a pending action."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hive.errors import DeltaTooLarge, QuorumNotMet, StateError
from hive.memory.authoring import Draft
from hive.node import clocks
from hive.node.monitoring.writes import describe_voters
from hive.node.node import Node
from hive.policy.actions import PROPOSE, WRITE_COUNT_MAX, OrgBinding, Party, Proposal
from hive.protocol.commands import Declined
from hive.protocol.consensus.service import Decided, Propose
from hive.protocol.policy.held_writes import CONTENT_BYTES_MAX, HeldDraft, HeldWrite
from hive.trust.chain import Chain
from hive.trust.records import chain_digest


async def request_approval(
    node: Node,
    agent: Chain,
    namespace: str,
    drafts: Sequence[Draft],
    durability: str,
    orgs: tuple[OrgBinding, ...] = (),
) -> bytes:
    """Stores and proposes the write; returns the action's id. A retry gets the same action."""
    core, service = node.peer.core, node.peer.policy
    now_ms = clocks.read().wall_us // 1_000
    held = tuple(HeldDraft(int(d.kind), d.body.to_body(), d.parents) for d in drafts)
    if len(held) > WRITE_COUNT_MAX or sum(len(each.body) for each in held) > CONTENT_BYTES_MAX:
        raise DeltaTooLarge(
            f"writes to {namespace} need approval, and this one is too large to review",
            hint=f"send at most {WRITE_COUNT_MAX} items and {CONTENT_BYTES_MAX // 1024} KiB",
        )
    for id, entry in service.held_writes.held.items():
        if durability not in ("", entry.write.durability):
            continue
        action, earlier = service.approvals.actions.get(id), entry.write.proposal
        is_same_log = (earlier.author, earlier.namespace) == (agent.identity, namespace)
        is_open = is_same_log and action is not None and action.is_open(now_ms)
        if is_open and _unsalted([d.to_draft() for d in entry.write.drafts]) == _unsalted(drafts):
            return id
    proposal = Proposal(
        node=core.own.inception,
        proposer=Party(agent.org, agent.org_name, agent.name),
        record=agent.leaf,
        at_ms=now_ms,
        namespace=namespace,
        orgs=orgs,
        author=agent.identity,
        writes=tuple(each.ref for each in held),
    )
    service.approvals.check_proposal(proposal, now_ms)
    hint = "see `hive governance status` and `hive policy pending`, then repeat the write"
    if core.access.gate.is_unavailable:
        raise QuorumNotMet(
            f"the write needs approval, but the voters are unreachable; {describe_voters(node)}",
            hint=hint,
        )
    head = node.store.head(chain_digest(agent.identity, core.own.inception, namespace))
    stored = await node.driver.ask(
        HeldWrite(proposal, head.sequence if head else 0, held, durability)
    )
    if isinstance(stored, Declined):
        refusal = stored.refusal
        raise StateError(refusal.detail or refusal.reason.cause, hint=refusal.reason.remedy)
    answer = await node.driver.ask(Propose(PROPOSE, proposal.to_body()))
    assert isinstance(answer, Decided)
    if not answer.outcome.ok:
        error = QuorumNotMet if answer.outcome.is_unavailable else StateError
        raise error(f"the write needs approval, but {answer.outcome.refusal}", hint=hint)
    return proposal.id


def _unsalted(drafts: Sequence[Draft]) -> list[Draft]:
    return [replace(each, body=replace(each.body, salt=b"")) for each in drafts]
