"""A memory service of Google's Agent Development Kit: one memory for each event with text."""

from __future__ import annotations

import hashlib
import warnings
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from typing import Any

from anyio import to_thread
from google.adk.events import Event
from google.adk.memory import BaseMemoryService
from google.adk.memory.base_memory_service import SearchMemoryResponse
from google.adk.memory.memory_entry import MemoryEntry
from google.adk.sessions import Session
from google.genai.types import Content, Part

from hive.client.adapters.collection import Collection, ScopeId, key_prefix_of, well_formed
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
        """Stores the events that are new, and erases those that a rewind took back."""
        place = {"app_name": session.app_name, "user_id": session.user_id}
        active: list[Event] = []
        for event in session.events:
            invocations = [each.invocation_id for each in active] if _rewinds(event) else []
            if _rewinds(event) in invocations:
                start = invocations.index(_rewinds(event))
                for each in active[start:]:
                    key = key_prefix_of(*place.values()) + each.id
                    await to_thread.run_sync(self._items.forget, key)
                del active[start:]
            active.append(event)
        await self.add_events_to_memory(**place, events=active, session_id=session.id)

    async def add_events_to_memory(
        self,
        *,
        app_name: str,
        user_id: str,
        events: Sequence[Event],
        session_id: str | None = None,
        custom_metadata: Mapping[str, object] | None = None,
    ) -> None:
        entries = [
            MemoryEntry(
                id=event.id,
                content=event.content,
                author=event.author,
                timestamp=datetime.fromtimestamp(event.timestamp, UTC).isoformat(),
            )
            for event in events
            if event.content and not event.partial
        ]
        await self._add(app_name, user_id, entries, custom_metadata, session_id, are_events=True)

    async def add_memory(
        self,
        *,
        app_name: str,
        user_id: str,
        memories: Sequence[MemoryEntry],
        custom_metadata: Mapping[str, object] | None = None,
    ) -> None:
        """Stores the entries. One with a known or deleted id replaces what that id holds."""
        await self._add(app_name, user_id, memories, custom_metadata, None, are_events=False)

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
        # The empty memory follows the forget in one log, so its put waits for both.
        with suppress(NotYetDurable):
            if not self._items.forget(key):
                return
        self._items.put([{"key": key, "text": "", "indexed": False, "if_absent": True}], once=True)

    async def _add(
        self,
        app_name: str,
        user_id: str,
        entries: Sequence[MemoryEntry],
        custom_metadata: Mapping[str, object] | None,
        session_id: str | None,
        *,
        are_events: bool,
    ) -> None:
        memories: dict[str, dict[str, Any]] = {}
        for entry in entries:
            shown = (part for part in entry.content.parts or () if not part.thought)
            text = well_formed("\n".join(part.text for part in shown if part.text))
            id = entry.id or hashlib.sha256(text.encode()).hexdigest()[:32]
            metadata = {
                "user_id": user_id,
                "session_id": session_id,
                "author": entry.author,
                "role": entry.content.role,
                "timestamp": entry.timestamp,
                "custom": {**(custom_metadata or {}), **entry.custom_metadata},
            }
            if text.strip():
                memories[id] = {
                    "key": key_prefix_of(app_name, user_id) + id,
                    "text": text,
                    "metadata": metadata,
                    "created_at_ms": _created_at(entry.timestamp),
                    "if_absent": are_events,
                }
            elif not are_events:
                warnings.warn(f"the memory {id} has no text, so it is not stored", stacklevel=3)
        await to_thread.run_sync(partial(self._items.put, memories.values(), once=are_events))

    def _search(self, prefix: str, query: str) -> SearchMemoryResponse:
        entries = [
            MemoryEntry(
                id=hit["key"].removeprefix(prefix),
                content=Content(role=hit["metadata"].get("role"), parts=[Part(text=hit["text"])]),
                author=hit["metadata"].get("author"),
                timestamp=hit["metadata"].get("timestamp"),
                custom_metadata=hit["metadata"].get("custom", {}),
            )
            for hit in self._items.whole(self._items.recall(query, prefix, count=self._count))
        ]
        return SearchMemoryResponse(memories=entries)


def _rewinds(event: Event) -> str | None:
    """The invocation before which this event resets its session."""
    invocation: str | None = event.actions.rewind_before_invocation_id
    return invocation


def _created_at(timestamp: str | None) -> str | int:
    """0 for no date or free text, which ADK allows; the metadata keeps it either way."""
    try:
        at_ms = round(datetime.fromisoformat(timestamp or "").timestamp() * 1_000)
        # As text, because the node takes a number from early 1970 for Unix seconds.
        return datetime.fromtimestamp(at_ms / 1_000, UTC).isoformat() if at_ms > 0 else 0
    except ValueError:
        return 0
