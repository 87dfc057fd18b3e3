"""Stores a batch of memories, some of which may have a key or may have been stored before.

Every condition is checked before anything is written, under the lock that updates and forgets take.

Keys and versions are looked up in the graph index. While its file cannot be written, the node
builds that index in memory.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, contextmanager
from dataclasses import replace
from functools import cached_property
from typing import Final

import trio

from hive.api import outbox, projects
from hive.api.calls.arguments import Item
from hive.api.calls.call import Call
from hive.api.calls.content import checked_content, with_metadata_field
from hive.api.calls.drafts import memory_draft
from hive.api.calls.idempotency import LOOK_BACK_COUNT, Statement, short_hash, statement_of
from hive.api.calls.schema import ECHO_MAX
from hive.api.coordination.one_winner import require_one_winner
from hive.api.coordination.ordered_keys import OrderedKeys, ordered_write
from hive.api.lookup import current_in, life_of, lives_by_key, require_value
from hive.api.memories.part_expiry import expire_parts
from hive.api.memories.queued_puts import queued_statements, repeat_or_warn
from hive.api.memories.succession import (
    first_created_ms,
    is_unchanged,
    marked_as_update,
    next_ordered_version,
    next_version,
    replaced_by,
    successor,
)
from hive.errors import ConfigError, Conflict, HiveError, NotPermitted
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.authoring import Draft, OnConflict
from hive.memory.deltas.bodies import Content
from hive.memory.deltas.expiry import expires_at_ms
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import Life
from hive.memory.parts import is_adapter_namespace
from hive.memory.reissue import first_signed_ms
from hive.node.concurrency.pacing import paced_map
from hive.trust.records import chain_digest
from hive.wire.ids import DeltaId

SIGNING_DELAY_S_MAX: Final = 30
"""A `ttl_s` counts from the call, and the memory is signed a little later."""
_UNWRITTEN: Final = DeltaId(b"")


@dataclass(slots=True)
class Put:
    """One item and what became of it."""

    item: Item
    content: Content
    parents: list[DeltaId]
    draft: Draft | None = None
    """None if a stored memory, or an earlier item, already says it."""
    id: DeltaId = _UNWRITTEN
    repeats: Put | None = None
    replaces: DeltaId | None = None
    position: int = 0
    was_written: bool = False
    """By an earlier request with the same `Idempotency-Key`."""
    is_kept: bool = False
    """Whether `if_absent` has left the key's memory in place."""


class Batch:
    """The items of one call to one namespace."""

    def __init__(
        self, call: Call, namespace: str | None, *, once: bool, numbered: bool, check_locally: bool
    ) -> None:
        """With `numbered`, an error names the position of its item."""
        self._call, self._namespace = call, call.namespace(namespace)
        self._once, self._numbered = once, numbered
        self._check_locally = check_locally
        self._ordered: OrderedKeys | None = None

    async def store(self, items: Sequence[Item]) -> list[Put]:
        puts = await paced_map(lambda at: self._checked(at, items[at]), range(len(items)))
        used = (name for item in items for name in ("if_absent", "if_version") if item.get(name))
        if not self._check_locally and (condition := next(used, None)):
            require_one_winner(self._call, self._namespace, condition)
        if left := await self._store(puts):
            await self._store(left)
        for put in puts:
            put.id = (put.repeats or put).id
        return puts

    async def _store(self, puts: Sequence[Put]) -> list[Put]:
        """Returns the puts without a key that must wait until an orderer has committed the rest.

        Otherwise they would stay visible after a commit that failed.
        """
        call, left, self._ordered = self._call, list[Put](), None
        has_keys = any(put.content.key is not None for put in puts)
        log = chain_digest(call.agent, call.node.own.inception, self._namespace)
        hashes = {short_hash(put.content) for put in puts if self._once}
        if has_keys or self._once:
            await call.node.writes.wait_for_log(call.agent, self._namespace)
        async with AsyncExitStack() as locks:
            if has_keys:
                self._ordered = await locks.enter_async_context(self._ordering(puts))
            if has_keys or (self._once and call.memories.writes):  # the outbox is sent under it
                await locks.enter_async_context(self._editing(puts))
            if self._once:
                await locks.enter_async_context(call.shared.recent_writes.writing(log, hashes))
            if has_keys or self._once:
                await call.node.driver.wait_for_writes()
            if call.earlier:
                await paced_map(self._reuse_earlier_write, puts)
            if has_keys:
                await self._apply_keys(puts)
            unkeyed = [put for put in puts if put.draft and put.content.key is None]
            if self._once and unkeyed:
                stored = await self._recent([put.content for put in unkeyed])
                await self._drop_repeats(unkeyed, stored | queued_statements(call, self._namespace))
            if self._ordered:
                self._ordered.require_may_put((x.content, x.draft) for x in puts if x.draft)
                if left := [put for put in puts if put.draft and put.content.key is None]:
                    await call.check(self._namespace, [put.draft for put in puts if put.draft])
            due = [put for put in puts if put.draft and not (left and put.content.key is None)]
            drafts = [self._for_write(put.draft, put) for put in due if put.draft]
            made = await call.write(self._namespace, drafts) if drafts or not puts else ()
            for put, id in zip(due, made, strict=True):
                put.id = id
            if expiring := [put.id for put in puts if put.replaces and put.content.expires_at_ms]:
                await expire_parts(call, expiring)
        return left

    def _reuse_earlier_write(self, put: Put) -> None:
        id = self._call.earlier.id_of(put.position)
        if id and (self._ordered is None or self._ordered.was_committed(id)):
            put.id = id
            put.draft = None
            put.replaces = replaced_by(self._call, id)
            put.was_written = True

    def _for_write(self, draft: Draft, put: Put) -> Draft:
        draft = self._with_condition(draft, put.item)
        return replace(draft, item=put.position) if self._call.caller.journal else draft

    def _editing(self, puts: Sequence[Put]) -> AbstractAsyncContextManager[None]:
        pool = self._call.node.pool
        if pool and (keys := {put.content.key for put in puts if put.content.key is not None}):
            return pool.key_groups.editing(keys)
        return self._call.shared.editing

    async def _recent(self, wanted: Sequence[Content]) -> dict[Statement, Held]:
        """In a pool, an earlier primary may have taken the first attempt."""
        node = self._call.node
        found: dict[Statement, Held] = {}
        for writer in node.own_writers():
            log = chain_digest(self._call.agent, writer, self._namespace)
            recent = await self._call.shared.recent_writes.find(log, wanted, LOOK_BACK_COUNT)
            for said, held in recent.items():
                if said not in found or held.delta.header.hlc > found[said].delta.header.hlc:
                    found[said] = held
        return found

    def _ordering(self, puts: Sequence[Put]) -> AbstractAsyncContextManager[OrderedKeys | None]:
        items = {put.content.key: put.item for put in puts if put.content.key is not None}
        plain = [k for k, x in items.items() if not (x.get("if_absent") or x.get("if_version"))]
        return ordered_write(self._call, self._namespace, list(items), plain)

    def _with_condition(self, draft: Draft, item: Item) -> Draft:
        """Keeps a put's condition with its draft, in case that has to wait for approval."""
        if item.get("key") is None or item.get("if_version") is not None:
            return draft
        if not item.get("if_absent"):
            return replace(draft, on_conflict=OnConflict.OVERWRITE)
        return replace(draft, on_conflict=OnConflict.OMIT) if self._once else draft

    @contextmanager
    def _item(self, position: int) -> Iterator[None]:
        try:
            yield
        except HiveError as error:
            if not self._numbered:
                raise
            raise type(error)(f"item {position}: {error}", hint=error.hint) from None

    def _checked(self, position: int, item: Item) -> Put:
        with self._item(position):
            content = checked_content(item)
            conditions = item.get("if_absent", False) + (item.get("if_version") is not None)
            if conditions > (content.key is not None):
                raise ConfigError(
                    "`if_absent` and `if_version` need a key, and exclude each other",
                    hint="give `key` and one of them",
                )
            if "first_created_field" in item and content.key is None:
                raise ConfigError("`first_created_field` needs a key", hint="give `key`")
            parents = [self._call.find(id).delta.id for id in item.get("parents", ())]
            return Put(item, content, parents, memory_draft(content, parents), position=position)

    async def _apply_keys(self, puts: Sequence[Put]) -> None:
        call, positions = self._call, dict[str, int]()
        if not call.may_read(self._namespace):
            raise NotPermitted(
                f"a write with a key reads {self._namespace}, which this agent may not",
                hint="it needs `recall` there; or leave the key out",
            )
        for at, put in enumerate(puts):
            if (key := put.content.key) is not None and positions.setdefault(key, at) != at:
                raise ConfigError(
                    f"items {positions[key]} and {at} have the same key",
                    hint="keep the later one, or send it in the next call",
                )
        found = await lives_by_key(call, self._namespace, list(positions))
        for (key, at), life in zip(positions.items(), found, strict=True):
            await trio.lowlevel.checkpoint()
            if puts[at].was_written:
                continue
            with self._item(at):
                await self._apply_key(puts[at], key, life)
                if not (puts[at].draft or self._ordered) and self._is_offline:
                    await self._keep_unchanged(puts[at], life)

    @cached_property
    def _is_offline(self) -> bool:
        return outbox.is_offline(self._call, self._namespace)

    async def _keep_unchanged(self, put: Put, life: Life) -> None:
        call = self._call
        current = current_in(call, life)
        if_absent = put.item.get("if_absent", False)
        if current and repeat_or_warn(call, self._namespace, put.id, if_absent=if_absent):
            put.draft = await successor(call, life, current, put.content, put.parents)
            put.replaces = current.delta.id

    async def _apply_key(self, put: Put, key: str, life: Life) -> None:
        ordered, own = self._ordered, current_in(self._call, life)
        current = ordered.current(key) if ordered else own
        if field := put.item.get("first_created_field"):
            _keep_first_date(put, field, life, await self._newest(key, current))
        content = put.content
        if (version := put.item.get("if_version")) is not None:
            await require_value(self._call, key, await self._newest(key, current), version)
        if put.item.get("if_absent"):
            current = await self._newest(key, current)
        if current is None:
            return
        put.id, put.draft = current.delta.id, None
        put.is_kept = put.item.get("if_absent", False)
        if not put.is_kept:
            if self._once and own and own.delta.id == put.id and _has_same_expiry(put, current):
                kept = replace(content, expires_at_ms=expires_at_ms(current.delta.header))
                if is_unchanged(life, current, kept):
                    return
            succeed = next_ordered_version if ordered else next_version
            put.draft = await succeed(self._call, life, current, content, put.parents)
            put.replaces = current.delta.id if put.draft else None
            if put.draft and _is_adapter_edit(self._namespace, put.item):
                put.draft = await marked_as_update(self._call, life, put.draft)
        elif not self._once:
            raise Conflict(
                f"the key {key[:ECHO_MAX]!r} already has a memory, {current.delta.id.hex()[:12]}",
                hint="get it, or leave `if_absent` out to replace it",
            )
        elif not _has_same_expiry(put, current):
            self._call.warnings.append(f"the key {key[:ECHO_MAX]!r} keeps another expiry")

    async def _newest(self, key: str, current: Held | None) -> Held | None:
        """The value that a condition tests: the one that `get` returns, anywhere in a project."""
        if self._ordered:
            return current
        return await projects.follow_key(self._call, self._namespace, key, current)

    async def _drop_repeats(self, puts: Sequence[Put], stored: dict[Statement, Held]) -> None:
        """A stored memory counts only while it is the current version."""
        node, first = self._call.node, dict[tuple[Statement, object], Put]()
        for put in puts:
            await trio.lowlevel.checkpoint()
            assert put.draft is not None
            signed = node.writes.as_signed(put.draft, self._namespace)
            said = statement_of(put.content, signed.parents)
            expiry = put.item.get("ttl_s") or put.content.expires_at_ms
            if (earlier := first.setdefault((said, expiry), put)) is not put:
                put.draft, put.repeats = None, earlier
            elif (held := stored.get(said)) and _has_same_expiry(put, held):
                current = (await life_of(self._call, held)).current
                if current and current.id == held.delta.id:
                    put.draft, put.id = None, held.delta.id


def _is_adapter_edit(namespace: str, item: Item) -> bool:
    """An adapter edits an item by a put with `if_version`, so that put repeats most of its text."""
    return item.get("if_version") is not None and is_adapter_namespace(namespace)


def _keep_first_date(put: Put, field: str, life: Life, newest: Held | None) -> None:
    """Adds the creation time of the key's value to the metadata that will replace it."""
    if newest is None:
        return
    is_own = life.current is not None and life.current.id == newest.delta.id
    if is_own and is_unchanged(life, newest, put.content):
        return  # a repeat of the request that created the key must not write a second version
    put.content = with_metadata_field(put.content, field, first_created_ms(newest, field))
    put.draft = memory_draft(put.content, put.parents)


def _has_same_expiry(put: Put, stored: Held) -> bool:
    """A repeated `ttl_s` gives a later time, so it is compared with the stored lifetime."""
    header = stored.delta.header
    at_ms, ttl_s = expires_at_ms(header), put.item.get("ttl_s")
    if not (at_ms and isinstance(ttl_s, int | float) and ttl_s):
        return at_ms == put.content.expires_at_ms
    lifetime_s = (at_ms - first_signed_ms(header)) / 1_000
    return abs(lifetime_s - ttl_s) <= min(ttl_s / 10, SIGNING_DELAY_S_MAX)
