"""Turns a write that needs approval into a pending action."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import Any, Final, Protocol

import trio

from hive.errors import DeltaTooLarge, QuorumNotMet, StateError
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.expiry import without_expiry
from hive.node import clocks
from hive.node.facades.governance import Governance
from hive.node.memories.admission import error_of
from hive.node.runtime.driver import Driver
from hive.policy.actions import PROPOSE, WRITE_COUNT_MAX, OrgBinding, Party, Proposal, WriteRef
from hive.protocol.commands import Declined
from hive.protocol.consensus.service import Decided, Propose
from hive.protocol.peer import Peer
from hive.protocol.policy.held_writes import CONTENT_BYTES_MAX, DropWrite, HeldDraft, HeldWriteV2
from hive.protocol.ports import StoreReader
from hive.protocol.refusals import STORE_FAILED, STORE_FULL
from hive.store.lmdb.store import LmdbStore
from hive.trust.records import chain_digest
from hive.trust.verification.chain import Chain
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId, Inception

_TIME_FIELDS: Final = ("expires_at_ms", "valid_from_ms", "valid_until_ms", "created_at_ms")
_PAGE_COUNT: Final = 256


class Proposing(Protocol):
    """The parts of a node that request an approval."""

    peer: Peer
    driver: Driver
    store: LmdbStore
    governance: Governance


async def request_approval(
    node: Proposing,
    agent: Chain,
    namespace: str,
    drafts: Sequence[Draft],
    durability: str,
    orgs: tuple[OrgBinding, ...] = (),
    requested_at_ms: int = 0,
    before_proposing: Callable[[bytes], Awaitable[None]] | None = None,
) -> bytes:
    """Stores and proposes the write; returns the action's id. A retry gets the same action.

    `requested_at_ms` is when the client's call began, before any relative time was resolved.
    """
    facades, approvals = node.driver.facades, node.driver.facades.approvals
    now_ms = clocks.read().wall_us // 1_000
    requested_at_ms = requested_at_ms or now_ms
    held = tuple(HeldDraft(int(d.kind), d.body.to_body(), d.parents) for d in drafts)
    if len(held) > WRITE_COUNT_MAX or sum(len(each.body) for each in held) > CONTENT_BYTES_MAX:
        raise DeltaTooLarge(
            f"writes to {namespace} need approval, and this one is too large to review",
            hint=f"send at most {WRITE_COUNT_MAX} items and {CONTENT_BYTES_MAX // 1024} KiB",
        )
    for id, entry in approvals.drafts.held.items():
        if durability not in ("", entry.write.durability):
            continue
        action, earlier = approvals.action(id), entry.write.proposal
        log = agent.identity, facades.own.inception, namespace
        is_same_log = (earlier.author, earlier.node, earlier.namespace) == log
        is_open = is_same_log and action is not None and action.is_open(now_ms)
        if is_open and _is_repeat(entry.write, drafts, requested_at_ms, now_ms):
            return id
    proposal = Proposal(
        node=facades.own.inception,
        proposer=Party(agent.org, agent.org_name, agent.name),
        record=agent.leaf,
        at_ms=now_ms,
        namespace=namespace,
        orgs=orgs,
        author=agent.identity,
        writes=tuple(each.ref for each in held),
    )
    approvals.check_proposal(proposal)
    hint = "see `hive governance status` and `hive policy pending`, then repeat the write"
    if facades.access.gate.is_unavailable:
        raise QuorumNotMet(
            "the write needs approval, but the voters are unreachable; "
            f"{node.governance.describe_voters()}",
            hint=hint,
        )
    if before_proposing:
        await before_proposing(proposal.id)
    head = node.store.head(chain_digest(agent.identity, facades.own.inception, namespace))
    rules = tuple(int(each.on_conflict) for each in drafts)
    stored = await node.driver.ask(
        HeldWriteV2(
            proposal, head.sequence if head else 0, held, durability, requested_at_ms, rules
        )
    )
    if isinstance(stored, Declined):
        refusal = stored.refusal
        if refusal.reason in (STORE_FAILED, STORE_FULL):  # as for a write that needs no approval
            raise error_of(refusal)
        raise StateError(refusal.detail or refusal.reason.cause, hint=refusal.reason.remedy)
    answer = await node.driver.ask(Propose(PROPOSE, proposal.to_body()))
    assert isinstance(answer, Decided)
    if not answer.outcome.ok:
        if approvals.action(proposal.id) is None:  # no other node could find the drafts
            await node.driver.ask(DropWrite(proposal.id, "its request failed"))
        error = QuorumNotMet if answer.outcome.is_unavailable else StateError
        raise error(f"the write needs approval, but {answer.outcome.refusal}", hint=hint)
    return proposal.id


def _is_repeat(held: HeldWriteV2, drafts: Sequence[Draft], began_ms: int, now_ms: int) -> bool:
    """Whether drafts, made between the two times, come from the same request as a held write.

    A `ttl_s` or a time `now` gives a later time in each call. It is the same request if that time
    has moved by as much as the clock has between the two calls.
    """
    first_call = range(held.requested_at_ms, held.proposal.at_ms + 1)
    elapsed = range(began_ms - held.proposal.at_ms, now_ms - held.requested_at_ms + 1)

    def is_same(old: Draft, new: Draft) -> bool:
        ignored: dict[str, Any] = {"salt": old.body.salt}
        for name in _TIME_FIELDS:
            before, after = getattr(old.body, name, None), getattr(new.body, name, None)
            if isinstance(before, int) and isinstance(after, int):
                is_relative = name == "expires_at_ms" or before in first_call
                ignored[name] = before if is_relative and after - before in elapsed else after
        has_same_parents = without_expiry(old.parents) == without_expiry(new.parents)
        return has_same_parents and replace(new.body, **ignored) == old.body

    return (
        len(held.drafts) == len(drafts)
        and held.on_conflict in ((), tuple(each.on_conflict for each in drafts))
        and all(map(is_same, (each.to_draft() for each in held.drafts), drafts, strict=False))
    )


async def written_by(store: StoreReader, proposal: Proposal) -> list[DeltaId]:
    """The stored deltas of an approved write, which the governance log does not name."""
    head = store.head(chain_digest(Inception(proposal.author), proposal.node, proposal.namespace))
    found, last = list[DeltaId](), head.sequence if head else 0
    while head and last and len(found) < len(proposal.writes):
        count = min(last, _PAGE_COUNT)
        last -= count
        page = await trio.to_thread.run_sync(store.chain_slice, head.chain, last + 1, count)
        found[:0] = [
            delta.id
            for delta in (each.delta for each in page)
            if WriteRef.of(delta.header.kind, delta.header.commitment) in proposal.writes
        ]
        if page and hlc_wall_ms(page[0].delta.header.hlc) < proposal.at_ms:
            break
    return found
