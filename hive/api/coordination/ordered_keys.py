"""Keys in a coordinated namespace, where the orderer's table names each key's current version.

A write locks its keys, checks its conditions, stores its deltas on two nodes, and then swaps their
ids into the table. The swap is the commit: a delta that the table never names is never current.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Final

import trio

from hive.api.calls.admission import decide
from hive.api.calls.call import Call
from hive.api.calls.drafts import checked_key
from hive.api.calls.pacing import paced_map
from hive.api.coordination.requests import Ordering, is_coordinated
from hive.errors import NotPermitted, NotYetReplicated
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.expiry import expires_at_ms
from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import Life, Version
from hive.node import clocks, views
from hive.policy.decisions import ALLOW, DENY
from hive.protocol.commands import Subscribe
from hive.protocol.coordination.messages import ANY_REVISION, TTL_MS_MAX, Change, Status, Verb
from hive.protocol.coordination.table import NO_VALUE, Entry
from hive.protocol.durability.commands import AwaitDurable, Durable
from hive.wire.clock import HLC_AHEAD_MS_MAX, SECOND_US
from hive.wire.ids import DeltaId

ARRIVAL_S_MAX: Final = 10
COPY_WAIT_S_MAX: Final = 10
POLL_S: Final = 0.002
POLL_S_MAX: Final = 0.2


class OrderedKeys:
    """Some keys of one namespace, as the orderer reported them."""

    def __init__(self, call: Call, namespace: str) -> None:
        self._call, self._node, self._namespace = call, call.node, namespace
        self.ordering = Ordering(call, namespace)
        self._entries: dict[str, Entry] = {}
        self.current: dict[str, Held | None] = {}
        self.is_committed = False

    async def read(self, verb: Verb, keys: Sequence[str], overwritten: Sequence[str] = ()) -> None:
        """Fills `current`. It waits for each version to arrive, unless the key is `overwritten`."""
        keys, unread = list(dict.fromkeys(keys)), set(overwritten)
        changes = [Change(self.ordering.digest("key", checked_key(key))) for key in keys]
        answer = await self.ordering.ask(verb, changes)
        self._entries = dict(zip(keys, answer.entries, strict=True))
        inherited = await self._inherited([key for key in keys if not self._entries[key].revision])
        deadline = trio.current_time() + ARRIVAL_S_MAX
        for key, entry in self._entries.items():
            held = inherited.get(key)
            if entry.value != NO_VALUE and entry.is_live(_now_ms()):
                id = DeltaId(entry.value)
                held = self._stored(id) if key in unread else await self._arrival(id, deadline)
            self.current[key] = held if held and self._key_of(held) == key else None
            await trio.lowlevel.checkpoint()

    def _key_of(self, held: Held) -> str | None:
        """None unless the delta is a readable version in this namespace."""
        if held.state is not State.LIVE or held.delta.header.namespace != self._namespace:
            return None
        content = views.content_in(self._node.retention.as_of_now(held).delta)
        return content.key if content else None

    def _stored(self, id: DeltaId) -> Held | None:
        """The version or its reissue; None if it or its body has not arrived."""
        held = self._call.get(self._node.history.current_id(id))
        if held and not held.delta.body and self._node.render.log_entry(held)["state"] == "missing":
            return None
        return held

    async def _arrival(self, id: DeltaId, deadline: float) -> Held:
        pause_s = POLL_S
        while (held := self._stored(id)) is None:
            if pause_s == POLL_S and (self._call.acts_as_agent or self._node.settings.agent):
                self._node.driver.tell(Subscribe(self._call.agent, self._namespace))
            if trio.current_time() >= deadline or not self._node.address:
                raise NotYetReplicated(
                    f"this node does not hold {id.hex()[:16]}, the key's current version",
                    hint="try again. If a revocation cut it off, restore it (`hive cut-off list`), "
                    "or write the key without a condition",
                )
            await trio.sleep(pause_s)
            pause_s = min(POLL_S_MAX, pause_s * 2)
        return held

    async def _inherited(self, keys: Sequence[str]) -> dict[str, Held | None]:
        """For each key, the latest version of any owner from before the table, if there is one."""
        node, found = self._node, dict[str, Version]()
        for org in node.access.holders.owners(self._namespace) if keys else ():
            lives = await node.lives.keyed(self._namespace, org, keys, whole=True)
            for key, life in zip(keys, lives, strict=True):
                if version := self._last_unordered(life):
                    found[key] = max(version, found.get(key, version))
        return {key: self._call.get(version.id) for key, version in found.items()}

    def _last_unordered(self, life: Life) -> Version | None:
        lease = self._node.facades.governance.orderer_lease(self.ordering.prefix)
        for version in reversed(life.versions):
            header = None if version.is_cut_off else self._node.history.header_of(version.id)
            is_older = version.signed_ms < lease.emptied_ms
            if header and (is_older or max(header.epochs, default=0) < self.ordering.epoch):
                return version if life.is_readable(version) else None
        return None

    async def commit_writes(self, ids: Sequence[DeltaId]) -> None:
        """Makes the keyed ones of these stored deltas current."""
        stored = await paced_map(self._call.require_stored, ids)
        versions = {
            content.key: held
            for held in stored
            if (content := views.content_in(held.delta)) and content.key is not None
        }
        if versions:
            await self._await_second_copy(tuple(each.delta.id for each in versions.values()))
            await self._swap(
                {key: (x.delta.id, expires_at_ms(x.delta.header)) for key, x in versions.items()}
            )

    async def commit_removal(self, key: str) -> None:
        """Makes the key absent."""
        if self.current[key] or self._entries[key].value != NO_VALUE:
            await self._swap({key: (NO_VALUE, 1)})

    async def _await_second_copy(self, ids: tuple[DeltaId, ...]) -> None:
        """The table must not name a version that is lost with this node."""
        command = AwaitDurable(self._namespace, ids, "quorum:2", SECOND_US, False)
        for _ in range(COPY_WAIT_S_MAX):
            lease = self._node.facades.governance.orderer_lease(self.ordering.prefix)
            if lease.peers == [self._node.own.peer]:
                return
            if isinstance(await self._node.driver.ask(command), Durable):
                return
        raise self.ordering.unavailable("too few holders stored the new version", False)

    async def _swap(self, values: dict[str, tuple[bytes, int]]) -> None:
        """`values` has each key's new id and the time at which that ends."""
        # An entry must stay for good if an inherited version would reappear without it.
        checked = {key for key, entry in self._entries.items() if entry.until_ms}
        ending = [key for key, (_, end_ms) in values.items() if end_ms and key not in checked]
        kept = await self._inherited(ending)
        changes, now_ms = [], _now_ms()
        for key, (id, end_ms) in values.items():
            old = self._entries.get(key)  # None for a part whose expiry follows its locked head
            is_long_over = old and not old.is_live(now_ms - HLC_AHEAD_MS_MAX)  # it may be dropped
            expected = ANY_REVISION if old is None else 0 if is_long_over else old.revision
            ttl_ms = min(max(1, end_ms - now_ms), TTL_MS_MAX) if end_ms and key not in kept else 0
            changes.append(Change(self.ordering.digest("key", key), expected, id, ttl_ms))
        answer = await self.ordering.ask(Verb.SWAP, changes)
        if answer.status is not Status.OK:
            cause = "this write was delayed, and another has replaced the key"
            raise self.ordering.unavailable(cause, answer.is_uncertain)
        self.is_committed = True


def _now_ms() -> int:
    return clocks.read().wall_us // 1_000


async def ordered_version(call: Call, namespace: str, key: str) -> Held | None:
    """A linearizable read of a key in a coordinated namespace that the caller may read."""
    keys = OrderedKeys(call, namespace)
    await keys.read(Verb.READ, [key])
    return keys.current[key]


@asynccontextmanager
async def ordered_write(
    call: Call, namespace: str, keys: Sequence[str], overwritten: Sequence[str] = ()
) -> AsyncIterator[OrderedKeys | None]:
    """Locks keys, and commits what the block writes. It yields None unless they are coordinated.

    Enter it before `SharedState.editing`, so that other edits do not wait for the network.
    """
    access, first = call.node.access, len(call.stored)
    ordered = OrderedKeys(call, namespace) if keys and is_coordinated(call, namespace) else None
    if ordered is None or not call.may_read(namespace):
        yield None
        if keys and call.stored[first:] and is_coordinated(call, namespace):
            cause = "the namespace became coordinated during the write"
            raise Ordering(call, namespace).unavailable(cause, True)
        return
    if call.node.own.org not in access.holders.owners(namespace):
        hint = "see `hive capabilities`"
        raise NotPermitted(f"only the owners of {namespace} may change its keys", hint=hint)
    call.require_key_on_node("change a key in a coordinated namespace")
    call.may_queue = False
    try:
        await ordered.read(Verb.LOCK, keys, overwritten)
        yield ordered
        await ordered.commit_writes(call.stored[first:])
    finally:
        if not ordered.is_committed:
            ordered.ordering.unlock()


def require_immediate(call: Call, namespace: str, kind: Kind) -> None:
    """Refuses a write that would wait for approval, because no lock lasts that long."""
    if decide(call, kind, namespace).effect not in (ALLOW, DENY):
        raise NotPermitted(
            f"this write needs approval, and a key in the coordinated {namespace} cannot wait",
            hint="leave the key out, or use a namespace that is not coordinated",
        )
