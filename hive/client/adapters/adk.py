"""A memory service of Google's Agent Development Kit: one memory for each event with text."""

from __future__ import annotations

import warnings
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from anyio import to_thread
from google.adk.events import Event
from google.adk.memory import BaseMemoryService
from google.adk.memory.base_memory_service import SearchMemoryResponse
from google.adk.memory.memory_entry import MemoryEntry
from google.adk.sessions import Session
from google.genai.types import Content, Part

from hive.client.adapters.collection import Collection, ScopeId, key_prefix_of, well_formed
from hive.client.adapters.session_events import SESSION_MARK, SessionEvents, id_of, text_digest
from hive.client.client import Client
from hive.errors import NotYetDurable


class HiveMemoryService(BaseMemoryService):
    """Keeps memories in `NAMESPACE/adk.memory`. A search sees one application and one user."""

    def __init__(
        self,
        client: Client,
        namespace: str | None = None,
        *,
        scope_id: ScopeId = None,
        count: int = 10,
        durability: str = "",
    ) -> None:
        self._items = Collection(client, "adk.memory", namespace, scope_id, durability)
        self._count = count

    async def add_session_to_memory(self, session: Session) -> None:
        """Stores the events that are new or edited, and erases those that a rewind took back."""
        active = _active(session.events)
        rewound = {each.id for each in session.events} - {each.id for each in active}
        await self._store_events(session.app_name, session.user_id, session.id, active, {}, rewound)

    async def add_events_to_memory(
        self,
        *,
        app_name: str,
        user_id: str,
        events: Sequence[Event],
        session_id: str | None = None,
        custom_metadata: Mapping[str, object] | None = None,
    ) -> None:
        await self._store_events(app_name, user_id, session_id, events, custom_metadata, set())

    async def add_memory(
        self,
        *,
        app_name: str,
        user_id: str,
        memories: Sequence[MemoryEntry],
        custom_metadata: Mapping[str, object] | None = None,
    ) -> None:
        """Stores the entries. One with a known or deleted id replaces what that id holds."""
        items: dict[str, dict[str, Any]] = {}
        for entry in memories:
            item = _item(entry, user_id, None, custom_metadata)
            id = entry.id or text_digest(item["text"])
            if item["text"].strip():
                items[id] = item | {"key": key_prefix_of(app_name, user_id) + id}
            else:
                warnings.warn(f"the memory {id} has no text, so it is not stored", stacklevel=2)
        await to_thread.run_sync(self._items.put, items.values())

    async def search_memory(
        self, *, app_name: str, user_id: str, query: str
    ) -> SearchMemoryResponse:
        return await to_thread.run_sync(self._search, key_prefix_of(app_name, user_id), query)

    async def delete_memory(
        self, *, app_name: str, user_id: str, memory_id: str | None = None
    ) -> None:
        """Erases the text. An empty memory keeps the next add of its session from reviving it."""
        if not memory_id:
            return
        await to_thread.run_sync(self._delete, key_prefix_of(app_name, user_id) + memory_id)

    def _delete(self, key: str) -> None:
        of_other_sessions = [each["key"] for each in self._items.list(key + SESSION_MARK)]
        was_stored = False
        for each in (*of_other_sessions, key):
            try:
                was_stored |= self._items.forget(each)
            except NotYetDurable:  # the empty memory follows in one log, so its put waits for both
                was_stored = True
        if not was_stored:
            return
        self._items.put([{"key": key, "text": "", "indexed": False, "if_absent": True}], once=True)

    async def _store_events(
        self,
        app_name: str,
        user_id: str,
        session_id: str | None,
        events: Sequence[Event],
        custom_metadata: Mapping[str, object] | None,
        rewound: set[str],
    ) -> None:
        """An event that an edit has left without text is erased, like those in `rewound`."""
        items: dict[str, dict[str, Any]] = {}
        textless: set[str] = set()
        for event in (each for each in events if not each.partial):
            timestamp = datetime.fromtimestamp(event.timestamp, UTC).isoformat()
            content = event.content or Content()
            entry = MemoryEntry(content=content, author=event.author, timestamp=timestamp)
            item = _item(entry, user_id, session_id, custom_metadata)
            if item["text"].strip():
                items[event.id or text_digest(item["text"])] = item
            else:
                textless.add(event.id)
        stored = SessionEvents(self._items, key_prefix_of(app_name, user_id), session_id)
        await to_thread.run_sync(stored.store, items, (rewound | textless) - items.keys())

    def _search(self, prefix: str, query: str) -> SearchMemoryResponse:
        hits = self._items.recall(query, prefix, count=self._count)["hits"]
        entries = [
            MemoryEntry(
                id=id_of(hit, prefix),
                content=Content(role=hit["metadata"].get("role"), parts=[Part(text=hit["text"])]),
                author=hit["metadata"].get("author"),
                timestamp=hit["metadata"].get("timestamp"),
                custom_metadata=hit["metadata"].get("custom", {}),
            )
            for hit in self._items.whole(hits)
        ]
        return SearchMemoryResponse(memories=entries)


def _active(events: Sequence[Event]) -> list[Event]:
    """The events that no rewind took back, by the rule of ADK's `get_active_events`.

    A rewind returns to the first event of an invocation, even of one that was taken back. It also
    takes back the rewinds after that event, which restores their turns.
    """
    starts: dict[str, int] = {}
    for at, event in enumerate(events):
        starts.setdefault(event.invocation_id, at)
    active = []
    at = len(events) - 1
    while at >= 0:
        if invocation := events[at].actions.rewind_before_invocation_id:
            at = min(at, starts.get(invocation, at))
        else:
            active.append(events[at])
        at -= 1
    return active[::-1]


def _item(
    entry: MemoryEntry,
    user_id: str,
    session_id: str | None,
    custom_metadata: Mapping[str, object] | None,
) -> dict[str, Any]:
    """The memory for an entry, without a key."""
    shown = (part for part in entry.content.parts or () if not part.thought)
    return {
        "text": well_formed("\n".join(part.text for part in shown if part.text)),
        "metadata": {
            "user_id": user_id,
            "session_id": session_id,
            "author": entry.author,
            "role": entry.content.role,
            "timestamp": entry.timestamp,
            "custom": {**(custom_metadata or {}), **entry.custom_metadata},
        },
        "created_at_ms": _created_at(entry.timestamp),
    }


def _created_at(timestamp: str | None) -> str | int:
    """0 for no date or free text, which ADK allows; the metadata keeps it either way."""
    try:
        at_ms = round(datetime.fromisoformat(timestamp or "").timestamp() * 1_000)
        # As text, because the node takes a number from early 1970 for Unix seconds.
        return datetime.fromtimestamp(at_ms / 1_000, UTC).isoformat() if at_ms > 0 else 0
    except ValueError:
        return 0
