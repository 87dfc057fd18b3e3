"""A session of the OpenAI Agents SDK: one unindexed memory for each item.

A node stores and replicates a long list of items in several steps. Each item of such a list names
a marker that is written after the last one, and readers skip items whose marker is absent.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import Any, Final

from agents import SessionSettings, TResponseInputItem
from agents.memory.session import await_session_mutation
from agents.memory.session_settings import coerce_session_settings, resolve_session_limit
from anyio import to_thread

from hive.api.calls.results import Memory
from hive.client.adapters.collection import Collection, ScopeId, key_prefix_of
from hive.client.client import PAGE_COUNT, Client
from hive.errors import Conflict
from hive.node.clocks import entropy

UNMARKED_COUNT_MAX: Final = 16
UNMARKED_CHARACTERS_MAX: Final = 64 * 1_024
"""A list within both limits is signed and stored in one step."""


class HiveSession:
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
        """The latest items, oldest first."""
        limit = resolve_session_limit(limit, self.session_settings)
        if limit is not None and limit <= 0:
            return []
        return await to_thread.run_sync(self._latest, limit)

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        """Adds all items or none. Like the other changes, it finishes even if it is cancelled."""
        texts = [json.dumps(item) for item in items]
        await await_session_mutation(to_thread.run_sync(self._add, texts))

    async def pop_item(self) -> TResponseInputItem | None:
        """Erases the latest item and returns it. Concurrent pops get different items."""
        return await await_session_mutation(to_thread.run_sync(self._pop))

    async def clear_session(self) -> None:
        await await_session_mutation(to_thread.run_sync(self._items.forget_all, self._prefix))

    def _add(self, texts: list[str]) -> None:
        shared: dict[str, Any] = {"indexed": False, "ttl_s": self._ttl_s}
        memories = [{"key": self._new_key(), "text": text, **shared} for text in texts]
        if len(texts) > UNMARKED_COUNT_MAX or sum(map(len, texts)) > UNMARKED_CHARACTERS_MAX:
            marker = self._items.marker(self._new_key()) | shared
            for position, memory in enumerate(memories):
                memory["metadata"] = {"marker": marker["key"], "position": position}
            memories.append(marker)
        self._items.put(memories)

    def _new_key(self) -> str:
        return self._prefix + entropy(16).hex()

    def _newest_first(self, page_count: int) -> Iterator[tuple[Memory, TResponseInputItem]]:
        """Like the SDK's own sessions, it skips an item that is not JSON."""
        is_complete: dict[str | None, bool] = {None: True}
        for memory in self._items.whole(self._items.list(self._prefix, count=page_count)):
            if (key := memory["metadata"].get("marker")) not in is_complete:
                is_complete[key] = self._is_complete(str(key), memory)
            if is_complete[key]:
                with suppress(json.JSONDecodeError):
                    yield memory, json.loads(memory["text"])

    def _is_complete(self, marker_key: str, newest_seen: Memory) -> bool:
        """False also if the rest of the list and its marker arrived after the listing began."""
        if self._items.get(marker_key) is None:
            return False
        now = self._items.list(self._prefix, where={"marker": marker_key}, count=1)
        position = newest_seen["metadata"]["position"]
        return bool(next(now, newest_seen)["metadata"]["position"] <= position)

    def _latest(self, limit: int | None) -> list[TResponseInputItem]:
        found = self._newest_first(min(limit or PAGE_COUNT, PAGE_COUNT))
        return [item for _, item in islice(found, limit)][::-1]

    def _pop(self) -> TResponseInputItem | None:
        for memory, item in self._newest_first(1):
            with suppress(Conflict):  # another caller has popped it
                self._items.forget(memory["key"], if_version=memory["id"])
                return item
        return None
