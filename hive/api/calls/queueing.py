"""Decides whether a write goes to the outbox, and reports the refused ones."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Final, NamedTuple

from hive.api.calls.admission import Writer
from hive.api.calls.operation import Operation
from hive.errors import ConfigError, QuorumNotMet, Refused
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.delta import PARENT_COUNT_MAX, Kind
from hive.memory.durability import LOCAL
from hive.node.issuer.own_machines import personal_namespace
from hive.node.memories.admission import error_of
from hive.node.node import Node
from hive.node.outbox.sender import OFFLINE_REFUSALS, named_by
from hive.policy.regions import admits
from hive.protocol.policy.queued_writes import Queued
from hive.protocol.refusals import OUTSIDE_POLICY_REGIONS, Refusal
from hive.trust.records import chain_digest
from hive.wire.ids import DeltaId, Inception

QUEUED_WARNING: Final = (
    "queued in this node's outbox: no other node has it, and it is checked when the node reconnects"
)
STALE_WARNING: Final = (
    "this node's copy needed no change, but it may be outdated: repeat the call once it reconnects"
)
_ORIGIN_PARENT_COUNT: Final = 2


class OutboxUse(NamedTuple):
    """How one call uses the outbox."""

    is_visible: bool = False
    may_queue: bool = False
    shows_all: bool = False
    """The operator sees every agent's queued writes. A new version builds only on its author's."""
    is_asked: bool = False
    """The call itself chose the outbox, and not the node's setting."""

    @classmethod
    def of(cls, node: Node, operation: Operation, arguments: dict[str, Any]) -> OutboxUse:
        """Takes `queue` out of the arguments. A call that asks for replicas is never queued."""
        queue = arguments.pop("queue", None)
        if not operation.is_write:
            return cls(is_visible=True, shows_all=True)
        wants_replicas = arguments.get("durability", "") not in ("", LOCAL)
        if queue and wants_replicas:
            hint = "a queued write is on this node only: leave one of them out"
            raise ConfigError("`queue` and `durability` exclude each other", hint=hint)
        may_queue = (node.settings.outbox and not wants_replicas) if queue is None else queue
        may_queue = may_queue and not node.pool  # only this node would have the write
        is_forget = operation.destructive and bool(node.outbox.entries)
        return cls(may_queue or is_forget, may_queue, is_forget, bool(queue))


NO_OUTBOX: Final = OutboxUse()


def has_pooled_outbox(node: Node) -> bool:
    """Whether agents see each other's queued writes, as on a person's further machine.

    That queues every write while the first machine is off, and all its agents work for one person.
    """
    own = node.trust.chain_of(node.own.record)
    return own is not None and bool(personal_namespace(own.capabilities))


def only_awaits_connection(node: Node, queued: Queued) -> bool:
    """False for a refused write, and for one that a known policy could refuse or hold."""
    policies = node.access.policies.of(queued.write.namespace).active.policies
    return state_of(queued) == "queued" and not policies


def refusal_warnings(node: Node, author: Inception | None) -> list[str]:
    """Reports an agent's refused writes, or without an agent all of them."""
    entries = node.outbox.entries.values()
    refused = [x for x in entries if x.write.refusal and author in (None, x.write.author)]
    return [
        f"queued writes were refused ({len(refused)}), such as {each.id.hex()[:12]}: "
        f"{each.write.refusal}. See `hive outbox list`; a text that is kept can be read by its id"
        for each in refused[:1]
    ]


async def write_or_queue(
    call: Writer,
    namespace: str,
    drafts: Sequence[Draft],
    write: Callable[[], Awaitable[tuple[DeltaId, ...]]],
    before_queueing: Callable[[Sequence[DeltaId]], Awaitable[None]] | None,
) -> tuple[tuple[DeltaId, ...], tuple[Queued, ...]]:
    """Returns the ids of the drafts, and their entries in the outbox if they were queued."""
    node, agent = call.node, call.chain
    if not _must_follow(node, agent.identity, namespace, drafts):
        log = chain_digest(agent.identity, node.own.inception, namespace)
        head = node.store.head(log)
        try:
            return await write(), ()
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


def is_offline(call: Writer, namespace: str) -> bool:
    """Whether a write would have to wait, so that the node may have missed other nodes' changes."""
    is_refused = outage_refusal(call, namespace) is not None
    return is_refused or _has_queued(call.node, call.chain.identity, namespace)


def outage_refusal(call: Writer, namespace: str) -> Refusal | None:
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
        (x.write.author, x.write.namespace) == (author, namespace) and state_of(x) == "queued"
        for x in node.outbox.entries.values()
    )


def state_of(queued: Queued) -> str:
    if queued.write.refusal:
        return "refused"
    return "awaiting_approval" if queued.write.action else "queued"
