"""A session of the OpenAI Agents SDK: one unindexed memory for each item."""

from __future__ import annotations

import json
from itertools import islice

from agents import SessionSettings, TResponseInputItem
from agents.memory.session_settings import resolve_session_limit
from anyio import to_thread

from hive.client.adapters.collection import Collection, ScopeId, key_prefix_of
from hive.client.client import PAGE_COUNT, Client
from hive.node.clocks import entropy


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
        session_settings: SessionSettings | None = None,
    ) -> None:
        """With `ttl_s`, each item is erased that long after it was added."""
        self.session_id, self.session_settings = session_id, session_settings
        self._items = Collection(client, "openai.session", namespace, scope_id)
        self._prefix, self._ttl_s = key_prefix_of(session_id), ttl_s

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        """The latest items, oldest first."""
        limit = resolve_session_limit(limit, self.session_settings)
        if limit is not None and limit <= 0:
            return []
        return await to_thread.run_sync(self._latest, limit)

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        shared = {"indexed": False, "ttl_s": self._ttl_s}
        memories = [
            {"key": self._prefix + entropy(16).hex(), "text": json.dumps(item), **shared}
            for item in items
        ]
        await to_thread.run_sync(self._items.put, memories)

    async def pop_item(self) -> TResponseInputItem | None:
        """Erases the latest item and returns it. Concurrent pops get different items."""
        return await to_thread.run_sync(self._pop)

    async def clear_session(self) -> None:
        await to_thread.run_sync(self._items.forget_all, self._prefix)

    def _latest(self, limit: int | None) -> list[TResponseInputItem]:
        listed = self._items.list(self._prefix, count=min(limit or PAGE_COUNT, PAGE_COUNT))
        return [json.loads(each["text"]) for each in islice(self._items.whole(listed), limit)][::-1]

    def _pop(self) -> TResponseInputItem | None:
        while memory := next(self._items.whole(self._items.list(self._prefix, count=1)), None):
            item: TResponseInputItem = json.loads(memory["text"])
            if self._items.forget(memory["key"]):
                return item
        return None
