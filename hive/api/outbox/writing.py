"""Decides whether a write goes to the outbox, and reports the refused ones."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Final, Protocol

from hive.errors import ConfigError, QuorumNotMet, Refused
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.delta import PARENT_COUNT_MAX, Kind
from hive.node.memories.admission import error_of
from hive.node.node import Node
from hive.node.outbox.sender import OFFLINE_REFUSALS, named_by
from hive.policy.regions import admits
from hive.protocol.policy.queued_writes import Queued
from hive.protocol.refusals import OUTSIDE_POLICY_REGIONS, Refusal
from hive.trust.records import chain_digest
from hive.trust.verification.chain import Chain
from hive.wire.ids import DeltaId, Inception

QUEUED_WARNING: Final = (
    "queued in this node's outbox: no other node has it, and it is checked when the node reconnects"
)
STALE_WARNING: Final = (
    "this node's copy needed no change, but it may be outdated: repeat the call once it reconnects"
)
_ORIGIN_PARENT_COUNT: Final = 2


class _Call(Protocol):
    """What a write uses of a `Call`."""

    node: Node

    @property
    def chain(self) -> Chain: ...


def refusal_warnings(node: Node, author: Inception | None) -> list[str]:
    """Reports an agent's refused writes, or without an agent all of them."""
    entries = node.outbox.entries.values()
    refused = [x for x in entries if x.write.refusal and author in (None, x.write.author)]
    return [
        f"queued writes were refused ({len(refused)}), such as {each.id.hex()[:12]}: "
        f"{each.write.refusal}. See `hive outbox list`; a text that is kept can be read by its id"
        for each in refused[:1]
    ]


async def write(
    call: _Call,
    namespace: str,
    drafts: Sequence[Draft],
    store: Callable[[], Awaitable[tuple[DeltaId, ...]]],
    before_queueing: Callable[[Sequence[DeltaId]], Awaitable[None]] | None,
) -> tuple[tuple[DeltaId, ...], tuple[Queued, ...]]:
    """Runs `store`, or queues the drafts if the node is offline or they must follow queued ones.

    Returns their ids, and their entries in the outbox if they were queued.
    """
    node, agent = call.node, call.chain
    if not _must_follow(node, agent.identity, namespace, drafts):
        log = chain_digest(agent.identity, node.own.inception, namespace)
        head = node.store.head(log)
        try:
            return await store(), ()
        except (Refused, QuorumNotMet) as error:
            if isinstance(error, Refused) and error.reason not in OFFLINE_REFUSALS:
                raise
            await node.driver.wait_for_writes()
            if node.store.head(log) != head:  # a part may be stored, and must not be repeated
                raise
    if not admits(node.access.rules.regions(namespace), node.own.region):
        raise error_of(Refusal(OUTSIDE_POLICY_REGIONS))
    if any(len(each.parents) + _ORIGIN_PARENT_COUNT > PARENT_COUNT_MAX for each in drafts):
        hint = f"a queued write has room for {PARENT_COUNT_MAX - _ORIGIN_PARENT_COUNT}"
        raise ConfigError("too many parents", hint=hint)
    queued = await node.outbox.add(agent, namespace, drafts, before_queueing)
    return tuple(each.id for each in queued), queued


def is_offline(call: _Call, namespace: str) -> bool:
    """Whether a write would have to wait, so that the node may have missed other nodes' changes."""
    is_refused = outage_refusal(call, namespace) is not None
    return is_refused or _has_queued(call.node, call.chain.identity, namespace)


def outage_refusal(call: _Call, namespace: str) -> Refusal | None:
    """The refusal that a write would get now because the node is out of contact."""
    refusal = call.node.writes.refusal(call.chain.identity, namespace)
    return refusal if refusal and refusal.reason.code in OFFLINE_REFUSALS else None


def _must_follow(node: Node, author: Inception, namespace: str, drafts: Sequence[Draft]) -> bool:
    """Whether the drafts would overtake a queued write. A forget may."""
    entries = node.outbox.entries
    if not entries or all(each.kind == Kind.FORGET for each in drafts):
        return False
    names_queued = any(id in entries for each in drafts for id in named_by(each))
    return names_queued or _has_queued(node, author, namespace)


def _has_queued(node: Node, author: Inception, namespace: str) -> bool:
    return any(
        (x.write.author, x.write.namespace) == (author, namespace) and x.state == "queued"
        for x in node.outbox.entries.values()
    )
