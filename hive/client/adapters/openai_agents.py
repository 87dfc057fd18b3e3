"""A session of the OpenAI Agents SDK: one unindexed memory for each item.

A node stores and replicates a long list of items in several steps. Each item of such a list names
a marker that is written after the last one, and readers skip items whose marker is absent.

The SDK's wrappers for encryption and compaction are safe only with sessions that have its private
hooks: the history window, a pop with validation, and those for compaction. Without the latter, a
compaction clears the session before it adds the summary. `_compaction_scope` makes every
compaction use a snapshot instead, also through an `EncryptedSession`.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import dropwhile, islice, takewhile
from typing import Any, Final

from agents import SessionSettings, TResponseInputItem
from agents.memory.session import (
    SessionABC,
    _compaction_tail,
    _CompactionSnapshot,
    await_session_mutation,
)
from agents.memory.session_settings import coerce_session_settings, resolve_session_limit
from anyio import to_thread

from hive.api.calls.results import Memory
from hive.client.adapters.collection import Collection, ScopeId, key_prefix_of
from hive.client.client import PAGE_COUNT, Client
from hive.errors import Conflict, NotYetDurable
from hive.node.clocks import entropy

_Stored = tuple[Memory, TResponseInputItem]

UNMARKED_COUNT_MAX: Final = 16
UNMARKED_CHARACTERS_MAX: Final = 64 * 1_024
"""A list within both limits is signed and stored in one step."""
_ALL_COUNT: Final = 2**31 - 1
"""The limit with which the SDK asks for all items. None would mean the session's default."""
_BRANCH: Final = ("main",)
_TAIL_ID: Final = 1
"""The SDK compares the ids of last items to tell a session's branches apart. This one has a single
branch, and `_replace` checks the stored items itself, so a constant is enough."""


class HiveSession(SessionABC):
    """Keeps a conversation in `NAMESPACE/openai.session`. The id is any string."""

    def __init__(
        self,
        session_id: str,
        client: Client,
        namespace: str | None = None,
        *,
        scope_id: ScopeId = None,
        ttl_s: float | None = None,
        session_settings: SessionSettings | dict[str, Any] | None = None,
        durability: str = "",
    ) -> None:
        """With `ttl_s`, each item is erased that long after it was added."""
        self.session_id = session_id
        self.session_settings = coerce_session_settings(session_settings or {})
        self._items = Collection(client, "openai.session", namespace, scope_id, durability)
        self._prefix, self._ttl_s = key_prefix_of(session_id), ttl_s

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        """The latest items, oldest first. A negative limit means all, as in `SQLiteSession`."""
        limit = resolve_session_limit(limit, self.session_settings)
        if window := self._take_history_window():
            window.limit = limit  # the runner then drops a tool's output whose call is cut off
        if tail := _compaction_tail.get():
            tail.row_id = _TAIL_ID
        count = None if limit is None or limit < 0 else limit
        return [item for _, item in await to_thread.run_sync(self._latest, count)]

    _windowed_get_items = get_items

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        """Adds all items or none. Like the other changes, it finishes even if it is cancelled."""
        texts = [json.dumps(item) for item in items]
        await await_session_mutation(to_thread.run_sync(self._add, texts))

    async def pop_item(self) -> TResponseInputItem | None:
        """Erases the latest item and returns it. Concurrent pops get different items."""
        return await self._pop_item_with_validation()

    _validatable_pop = pop_item

    async def _pop_item_with_validation(
        self, validate: Callable[[TResponseInputItem], None] | None = None
    ) -> TResponseInputItem | None:
        """The item stays if `validate` raises, as `EncryptedSession`'s does with a wrong key."""
        return await await_session_mutation(to_thread.run_sync(self._pop, validate))

    async def clear_session(self) -> None:
        await await_session_mutation(to_thread.run_sync(self._items.forget_all, self._prefix))

    _compaction_scope = _BRANCH

    def _transforms_items(self) -> bool:
        """Whether this is a subclass that may store items in another form."""
        methods = type(self).get_items, type(self).add_items
        return methods != (HiveSession.get_items, HiveSession.add_items)

    async def _get_compaction_snapshot(
        self, limit: int, *, prune_prefix: Callable[[TResponseInputItem], bool] | None = None
    ) -> _CompactionSnapshot | None:
        """The latest items, and a function that replaces the last of them with a summary.

        That function also erases the oldest items for as long as `prune_prefix` accepts them.
        """
        if self._transforms_items():
            return await self._snapshot_through_subclass(limit, prune_prefix)
        found = await to_thread.run_sync(self._latest, limit + 1)
        latest = found[max(0, len(found) - limit) :]

        async def replace_suffix(start: int, output: list[TResponseInputItem]) -> bool:
            replaced = [memory["key"] for memory, _ in latest[start:]]
            texts = [json.dumps(item) for item in output]
            if not replaced:
                return False
            replacing = to_thread.run_sync(self._replace, replaced, texts, prune_prefix)
            return bool(await await_session_mutation(replacing))

        items = [item for _, item in latest]
        return _CompactionSnapshot(items, len(found) <= limit, replace_suffix, tail_id=_TAIL_ID)

    async def _snapshot_through_subclass(
        self, limit: int, is_pruned: Callable[[TResponseInputItem], bool] | None
    ) -> _CompactionSnapshot | None:
        """A subclass's items need not match the stored ones, so it can only replace them all."""
        keys = await to_thread.run_sync(self._keys)
        history = await self.get_items(_ALL_COUNT)
        items = list(dropwhile(is_pruned, history)) if is_pruned else history
        if len(items) > limit:
            return None

        async def replace_suffix(start: int, output: list[TResponseInputItem]) -> bool:
            if not keys or await to_thread.run_sync(self._keys) != keys:
                return False
            erased = await to_thread.run_sync(self._items.forgettable_ids, keys)
            with suppress(NotYetDurable):  # the forget follows in the same log, and waits for both
                await self.add_items([*items[:start], *output])
            await to_thread.run_sync(self._items.forget_ids, erased)
            return True

        return _CompactionSnapshot(items, True, replace_suffix, tail_id=_TAIL_ID)

    def _keys(self) -> list[str]:
        return [memory["key"] for memory, _ in self._latest(None)]

    def _replace(
        self,
        replaced: list[str],
        texts: list[str],
        is_pruned: Callable[[TResponseInputItem], bool] | None,
    ) -> bool:
        """False, with no change, unless the session still ends with the keys in `replaced`.

        It adds before it erases, so a failure in between leaves both and loses nothing.
        """
        stored = self._latest(None if is_pruned else len(replaced))
        if [memory["key"] for memory, _ in stored[-len(replaced) :]] != replaced:
            return False
        pruned = takewhile(lambda each: is_pruned and is_pruned(each[1]), stored[: -len(replaced)])
        erased = self._items.forgettable_ids([*replaced, *(each["key"] for each, _ in pruned)])
        added = [self._new_key() for _ in texts]
        with suppress(NotYetDurable):  # the forget follows in the same log, and waits for both
            self._add(texts, added)
        if added and self._keys_before(added[0], len(replaced)) != replaced:
            self._items.put([], deleted=added)  # another caller changed the session meanwhile
            return False
        self._items.forget_ids(erased)
        return True

    def _keys_before(self, key: str, count: int) -> list[str]:
        keys = (memory["key"] for memory, _ in self._newest_first(PAGE_COUNT))
        return list(islice(dropwhile(key.__ne__, keys), 1, count + 1))[::-1]

    def _add(self, texts: list[str], keys: Sequence[str] = ()) -> None:
        shared: dict[str, Any] = {"indexed": False, "ttl_s": self._ttl_s}
        keyed = zip(keys or [self._new_key() for _ in texts], texts, strict=True)
        memories = [{"key": key, "text": text, **shared} for key, text in keyed]
        if len(texts) > UNMARKED_COUNT_MAX or sum(map(len, texts)) > UNMARKED_CHARACTERS_MAX:
            marker = self._items.marker(self._new_key()) | shared
            for position, memory in enumerate(memories):
                memory["metadata"] = {"marker": marker["key"], "position": position}
            memories.append(marker)
        self._items.put(memories)

    def _new_key(self) -> str:
        return self._prefix + entropy(16).hex()

    def _newest_first(self, page_count: int) -> Iterator[_Stored]:
        """Like the SDK's own sessions, it skips an item that is null or not JSON."""
        is_complete: dict[str | None, bool] = {None: True}
        for memory in self._items.whole(self._items.list(self._prefix, count=page_count)):
            if (key := memory["metadata"].get("marker")) not in is_complete:
                is_complete[key] = self._is_complete(str(key), memory)
            if is_complete[key]:
                with suppress(json.JSONDecodeError):
                    if (item := json.loads(memory["text"])) is not None:
                        yield memory, item

    def _is_complete(self, marker_key: str, newest_seen: Memory) -> bool:
        """False also if the rest of the list and its marker arrived after the listing began."""
        if self._items.get(marker_key) is None:
            return False
        now = self._items.list(self._prefix, where={"marker": marker_key}, count=1)
        position = newest_seen["metadata"]["position"]
        return bool(next(now, newest_seen)["metadata"]["position"] <= position)

    def _latest(self, limit: int | None) -> list[_Stored]:
        found = self._newest_first(min(limit or PAGE_COUNT, PAGE_COUNT))
        return list(islice(found, limit))[::-1]

    def _pop(
        self, validate: Callable[[TResponseInputItem], None] | None
    ) -> TResponseInputItem | None:
        for memory, item in self._newest_first(1):
            if validate:
                validate(item)
            with suppress(Conflict):  # another caller has popped it
                self._items.forget(memory["key"], if_version=memory["id"])
                return item
        return None
