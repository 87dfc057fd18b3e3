"""Keys in a coordinated namespace, where the orderer's table names each key's current version.

A write locks its keys, checks its conditions, stores its deltas on two nodes, and then swaps their
ids into the table. The swap is the commit: a delta that the table never names is never current.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Final

import trio

from hive.api.calls.admission import decide
from hive.api.calls.call import Call
from hive.api.calls.content import checked_key
from hive.api.calls.drafts import refused
from hive.errors import HiveError, NotPermitted, NotYetReplicated, StoreError
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import TARGET_COUNT_MAX, Content
from hive.memory.deltas.delta import ACTION_OF, Kind
from hive.memory.deltas.expiry import expires_at_ms
from hive.memory.deltas.log import Held
from hive.node import clocks
from hive.node.concurrency.pacing import paced_map
from hive.node.coordination.outcomes import removal_record
from hive.node.coordination.requests import Ordering, is_coordinated
from hive.node.coordination.table import KeyTable
from hive.node.memories.admission import missing_right
from hive.node.monitoring.writes import with_nodes
from hive.node.presentation import views
from hive.policy.decisions import ALLOW, DENY
from hive.protocol.commands import Author, Declined, Subscribe
from hive.protocol.coordination.messages import Verb
from hive.protocol.coordination.table import NO_VALUE
from hive.protocol.durability.commands import AwaitDurable, Durable
from hive.protocol.refusals import LAW_DENIED, Refusal
from hive.trust.capability import FORGET_ANY
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId, RecordId

ARRIVAL_S_MAX: Final = 10
OVERWRITTEN_ARRIVAL_S_MAX: Final = 1
"""A put without a condition builds on the key's value if that comes soon, and else goes ahead."""
COPY_WAIT_S_MAX: Final = 10
_ENDED_EARLY: Final = "this write expired or was forgotten before it could be committed"


class OrderedKeys:
    """Some keys of one namespace, as the orderer reported them."""

    def __init__(self, call: Call, table: KeyTable) -> None:
        self._call, self._node, self._table = call, call.node, table
        self._namespace = table.namespace
        self.is_committed = False

    def value_id(self, key: str) -> DeltaId | None:
        """The id of `current`, or of a value that is cut off."""
        value = self._table.values[key]
        return value.id if value.held or value.is_missing else None

    def current(self, key: str) -> Held | None:
        return self._table.values[key].held

    def was_committed(self, id: DeltaId) -> bool:
        """Whether a stored version of one of these keys has ever been its value."""
        return id not in self._node.graph.uncommitted

    async def await_values(self, overwritten: Sequence[str] = (), *, forgets: bool = False) -> None:
        """Waits for the keys' versions; raises `NotYetReplicated` unless `overwritten`.

        A call that `forgets` does not need a version that is cut off.
        """
        call = self._call
        began_s = trio.current_time()
        optional = set(overwritten)
        committed = self._node.driver.followers.committed
        learned_count: int | None = None
        while missing := {key: x.id for key, x in self._table.values.items() if x.is_missing}:
            if learned_count is None and (call.acts_as_agent or self._node.settings.agent):
                self._node.driver.tell(Subscribe(call.agent, self._namespace))
            needed = [id for key, id in missing.items() if id and key not in optional]
            needed = [id for id in needed if not (forgets and self._node.store.cut_off(id))]
            limit_s = ARRIVAL_S_MAX if needed else OVERWRITTEN_ARRIVAL_S_MAX
            if trio.current_time() >= began_s + limit_s or not self._node.address:
                if not needed:
                    return
                raise NotYetReplicated(
                    f"this node does not hold {needed[0].hex()[:16]}, the key's current version",
                    hint="try again. If a revocation cut it off, restore it (`hive cut-off list`), "
                    "or write the key without a condition",
                )
            if learned_count == committed.count:
                await committed.wait(began_s + limit_s)
            learned_count = committed.count
            await self._node.key_order.learn(self._table)

    def require_may_put(self, puts: Iterable[tuple[Content, Draft]]) -> None:
        """Checks puts as what they do to their keys, whichever organisation wrote the values."""
        node, kinds, removes = self._node, dict[Kind, None](), False
        for content, draft in puts:
            kinds[draft.kind] = None
            value = None if content.key is None else self._table.values[content.key]
            if value and 0 < content.expires_at_ms <= clocks.now_ms():
                raise self._table.ordering.unavailable(_ENDED_EARLY, False)
            if value and (value.held or value.is_missing):
                kinds[Kind.SUPERSEDE] = None
                org = value.held and node.trust.org_of(RecordId(value.held.delta.header.leaf))
                removes |= bool(content.expires_at_ms) and org != node.own.org
        for kind in kinds:
            require_immediate(self._call, self._namespace, kind)
        if removes:
            self.require_may_remove("this expiry would remove")

    def require_may_remove(self, how: str) -> None:
        """For a value that is not among the versions that the call erases."""
        if not self._call.allows(FORGET_ANY, self._namespace):
            raise NotPermitted(f"{how} another agent's key", hint="it needs `forget_any`")
        require_immediate(self._call, self._namespace, Kind.FORGET)

    async def commit_writes(self, ids: Sequence[DeltaId]) -> None:
        """Makes the keyed ones of these stored deltas current."""
        stored = await paced_map(self._call.require_stored, ids)
        versions = {
            content.key: held
            for held in stored
            if (content := views.content_in(held.delta)) and content.key is not None
        }
        if self._table.values.keys() - versions.keys() and any(map(_is_erased_version, stored)):
            # Its key was erased with its text. Without a swap, that key keeps its previous value.
            raise self._table.ordering.unavailable(_ENDED_EARLY, False)
        if versions:
            await self._await_second_copy(tuple(each.delta.id for each in versions.values()))
            await self._table.swap(
                {key: (x.delta.id, expires_at_ms(x.delta.header)) for key, x in versions.items()}
            )
            self.is_committed = True

    @asynccontextmanager
    async def removing(self, key: str) -> AsyncIterator[None]:
        """Makes the key absent on all nodes at once, and puts it back if the block erases nothing.

        The caller has checked that the forgets will be accepted, but a disk can still fail.
        """
        table, first = self._table, len(self._call.stored)
        value, foreign = table.values[key], list[DeltaId]()
        if value.held or value.entry.value != NO_VALUE:
            if self._call.allows(FORGET_ANY, self._namespace):
                foreign = table.foreign_versions(key)[-TARGET_COUNT_MAX:]
            await self._require_may_forget_now(removal_record(foreign or [NO_VALUE]))
            await table.swap({key: (NO_VALUE, 1)})
            self.is_committed = True
        try:
            yield
            if foreign:
                await self._call.write(self._namespace, [removal_record(foreign)])
        except HiveError:
            if value.held and not self._call.stored[first:]:
                delta = value.held.delta
                await table.swap({key: (delta.id, expires_at_ms(delta.header))})
            raise

    async def _require_may_forget_now(self, sample: Draft) -> None:
        """The node must be able to write a forget, even if the removal needs none."""
        node, namespace = self._node, self._namespace
        await self._call.check(namespace, [sample])
        found = node.writes.prepare(Author(self._call.agent, namespace, (sample,)), None)
        if isinstance(found, Refusal):
            raise refused(Declined(with_nodes(node, found, namespace)))

    async def _await_second_copy(self, ids: tuple[DeltaId, ...]) -> None:
        """The table must not name a version that is lost with this node."""
        node, ordering = self._node, self._table.ordering
        command = AwaitDurable(self._namespace, ids, "quorum:2", SECOND_US, False)
        for _ in range(COPY_WAIT_S_MAX):
            if not node.governance.is_replicated_elsewhere(ordering.prefix, self._namespace):
                return
            if isinstance(await node.driver.ask(command), Durable):
                return
        raise ordering.unavailable("too few holders stored the new version", False)


def _is_erased_version(held: Held) -> bool:
    return held.delta.header.kind in (Kind.MEMORY, Kind.SUPERSEDE) and not held.delta.body


async def ordered_versions(call: Call, namespace: str, keys: Sequence[str]) -> list[Held | None]:
    """A linearizable read of keys in a coordinated namespace that the caller may read."""
    table = await call.node.key_order.read(namespace, [*map(checked_key, dict.fromkeys(keys))])
    await OrderedKeys(call, table).await_values()
    values = [table.values[key] for key in keys]
    is_recovered = any(value.is_recovered for value in values)
    if is_recovered and len(call.node.access.holders.owners(namespace)) > 1:
        call.warnings.append(
            f"the table of {namespace} was lost, so this is the key's latest stored version, which "
            "another organisation may have replaced; write or forget the key to settle it"
        )
    return [value.held for value in values]


@asynccontextmanager
async def ordered_write(
    call: Call,
    namespace: str,
    keys: Sequence[str],
    overwritten: Sequence[str] = (),
    *,
    forgets: bool = False,
) -> AsyncIterator[OrderedKeys | None]:
    """Locks keys, and commits what the block writes. It yields None unless they are coordinated.

    Enter it before `SharedState.editing`, so that other edits do not wait for the network.
    """
    node, first = call.node, len(call.stored)
    if not (keys and is_coordinated(node, namespace) and call.may_read(namespace)):
        yield None
        if keys and call.stored[first:] and is_coordinated(node, namespace):
            cause = "the namespace became coordinated during the write"
            raise Ordering(node, namespace).unavailable(cause, True)
        return
    if node.own.org not in node.access.holders.owners(namespace):
        hint = "see `hive capabilities`"
        raise NotPermitted(f"only the owners of {namespace} may change its keys", hint=hint)
    call.require_key_on_node("change a key in a coordinated namespace")
    call.may_queue = False
    table = await node.key_order.read(namespace, [*map(checked_key, keys)], Verb.LOCK)
    ordered = OrderedKeys(call, table)
    try:
        await ordered.await_values(overwritten, forgets=forgets)
        yield ordered
        await ordered.commit_writes(call.stored[first:])
    finally:
        if not ordered.is_committed:
            table.ordering.unlock()
        # Local reads must show the outcome, even if the orderer cannot be asked again.
        is_misjudged = node.graph.uncommitted or node.graph.displaced & {*call.stored[first:]}
        if call.stored[first:] and (is_misjudged or not ordered.is_committed):
            with suppress(StoreError):  # they report a failed index themselves
                await node.key_order.learn(table)


def require_immediate(call: Call, namespace: str, kind: Kind) -> None:
    """Refuses a write that the agent may not make, or that would wait longer than any lock."""
    if not call.allows(ACTION_OF[kind], namespace):
        if call.caller.task:
            raise call.caller.task.refusal(f"write a {kind.name.lower()} entry in {namespace}")
        raise missing_right(call.node, call.chain, ACTION_OF[kind], namespace)
    if (decision := decide(call, kind, namespace)).effect == DENY:
        raise refused(Declined(Refusal(LAW_DENIED, decision.reason)))
    if decision.effect != ALLOW:
        raise NotPermitted(
            f"this write needs approval, and a key in the coordinated {namespace} cannot wait",
            hint="leave the key out, or use a namespace that is not coordinated",
        )
