"""Finds queued writes, and shows a call those that it may see."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache
from typing import Protocol

from hive.api.outbox.use import Use
from hive.memory.deltas.log import Held
from hive.node.issuer.own_machines import personal_namespace
from hive.node.node import Node
from hive.node.outbox.reader import OutboxReader
from hive.node.storage.memory_reader import MemoryReader
from hive.protocol.policy.queued_writes import Queued
from hive.wire.ids import DeltaId, Inception


class _Scope(Protocol):
    def trees(self, prefix: str) -> tuple[str, ...]: ...

    def covers(self, prefix: str, namespace: str) -> bool: ...


class _Call(Protocol):
    """What a reader uses of a `Call`."""

    node: Node
    outbox_use: Use
    acts_as_agent: bool

    @property
    def agent(self) -> Inception: ...

    @property
    def scope(self) -> _Scope: ...

    def may_read(self, namespace: str) -> bool: ...


def is_queued(node: Node, id: bytes) -> bool:
    """Whether the id is the provisional one of a write that is not sent, or was refused."""
    return id in node.outbox.entries


def queued_writes(node: Node) -> Mapping[DeltaId, Queued]:
    """Every agent's, oldest first. `Call.memories.writes` has those that a caller may see."""
    return node.outbox.entries


def sent_as(node: Node, id: DeltaId) -> Held | None:
    """The delta that a sent write has become, by its provisional id; None for any other id."""
    return node.outbox.sent_as(id)


def real_id(node: Node, id: DeltaId) -> DeltaId:
    """Maps the provisional id of a sent write to its delta's, and any other id to itself."""
    return node.outbox.real_id(id)


def reader(call: _Call, is_wanted: Callable[[Queued], bool] | None = None) -> MemoryReader | None:
    """A snapshot with the wanted, readable queued writes; None if the outbox plays no part.

    By default it has those that the caller sees: an agent its own, and the operator all.
    """
    node = call.node
    if not (call.outbox_use.is_visible and node.outbox.entries):
        return None
    wants = is_wanted or _seen_by(call)
    may_read = cache(call.may_read)

    def is_visible(queued: Queued) -> bool:
        return wants(queued) and may_read(queued.write.namespace)

    # A queued write can be a project's copy, or replace one, so a listing must consider both.
    def is_left_behind(id: bytes, prefix: str) -> bool:
        beside = node.relocator.hidden_beside(id)
        return bool(beside) and call.scope.covers(prefix, beside) and may_read(beside)

    hidden = node.relocator.hidden_by_queued
    return OutboxReader(node, is_visible, is_left_behind, hidden, call.scope.trees)


def _seen_by(call: _Call) -> Callable[[Queued], bool]:
    sees_all = call.outbox_use.shows_all and not call.acts_as_agent
    is_pooled = _has_pooled_outbox(call.node)

    def is_seen(queued: Queued) -> bool:
        if sees_all or queued.write.author == call.agent:
            return True
        return is_pooled and _only_awaits_connection(call.node, queued)

    return is_seen


def _has_pooled_outbox(node: Node) -> bool:
    """Whether agents see each other's queued writes, as on a person's further machine.

    That queues every write while the first machine is off, and all its agents work for one person.
    """
    own = node.trust.chain_of(node.own.record)
    return own is not None and bool(personal_namespace(own.capabilities))


def _only_awaits_connection(node: Node, queued: Queued) -> bool:
    """False for a refused write, and for one that a known policy could refuse or hold."""
    policies = node.access.policies.of(queued.write.namespace).active.policies
    return queued.state == "queued" and not policies
