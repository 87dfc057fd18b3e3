"""Keeps the events of one ADK session equal to what the session says.

An event's key is the user's prefix and the event's id. Ids need only be unique in a session, so an
event whose key another session holds gets a second key, which ends with its session's id.

ADK adds the whole session after each turn, so an event that is merely missing would come back.
Three facts keep it out:

- A memory without a session is under its first key. A deletion or `add_memory` leaves one.
- `hive subject erase` took this event, and recorded its `item_word`.
- It has the term of such an erasure, and did not happen after that erasure.
"""

from __future__ import annotations

import hashlib
import json
import warnings
from collections.abc import Iterable, Mapping, Sequence, Set
from contextlib import suppress
from datetime import datetime
from typing import Any, Final

from hive.api.calls.results import Memory
from hive.client.adapters.batches import Item
from hive.client.adapters.collection import Collection, well_formed
from hive.errors import Conflict, NotFound
from hive.memory.parts import item_word

SESSION_MARK: Final = "\0"
"""Separates the session's id in a second key."""


class SessionEvents:
    """The stored events of one session, or those of a user that have no session."""

    def __init__(self, items: Collection, prefix: str, session_id: str | None) -> None:
        self._items = items
        self._prefix = prefix
        self._session_id = session_id or None

    def store(self, events: Mapping[str, Item], removed: Set[str]) -> None:
        """Adds or edits the events, which are items by id, and erases the ids in `removed`."""
        ids = [*events, *removed]
        holders = self._items.get_many([key for id in ids for key in self._keys(id)])
        stored = self._own_among(holders, ids)
        for id in removed:
            if id in stored:
                self._items.forget(stored[id]["key"])
        changed = {
            id: item
            for id, item in events.items()
            if id not in stored or self._is_edited(stored[id], item["text"])
        }
        changed = self._without_erased_subjects(changed)
        for id, item in changed.items():
            if id in stored:
                self._edit(id, stored[id], item)
        self._add({id: item for id, item in changed.items() if id not in stored}, holders)

    def _own_among(self, holders: Mapping[str, Memory], ids: Iterable[str]) -> dict[str, Memory]:
        """Those of these events that are stored for this session, by id."""
        return {
            id: holders[key]
            for id in ids
            for key in reversed(self._keys(id))  # the first key wins
            if key in holders and self._is_own(holders[key])
        }

    def _is_own(self, memory: Memory) -> bool:
        session_id = memory["metadata"].get("session_id") or None
        return _is_event(memory) and session_id == self._session_id

    def _is_edited(self, memory: Memory, text: str) -> bool:
        """Whether the event has changed since it was stored. A `hive update` is no such change."""
        if "event_digest" in memory["metadata"]:
            return bool(memory["metadata"]["event_digest"] != text_digest(text))
        try:
            return not memory["supersedes"] and self._items.text_of(memory) != text
        except NotFound:
            return False

    def _without_erased_subjects(self, events: Mapping[str, Item]) -> dict[str, Item]:
        texts = {id: self._searched_text(id, item) for id, item in events.items()}
        erased_ms = self._items.subjects_erased_ms(texts)
        withheld = {id for id, at_ms in erased_ms.items() if _happened_ms(events[id]) <= at_ms}
        if withheld:
            warnings.warn("events that name an erased subject are not stored", stacklevel=2)
        return {id: item for id, item in events.items() if id not in withheld}

    def _searched_text(self, id: str, item: Item) -> str:
        """All that a subject erasure can find in an event, and the words that stand for it."""
        words = (item_word(key, item["text"]) for key in self._keys(id))
        metadata = json.dumps(list(item["metadata"].values()), ensure_ascii=False, default=str)
        return well_formed("\0".join((item["text"], metadata, self._prefix, id, *words)))

    def _edit(self, id: str, memory: Memory, item: Item) -> None:
        custom = memory["metadata"].get("custom", {}) | item["metadata"]["custom"]
        edited = self._under(memory["key"], id, item)
        edited["metadata"]["custom"] = custom
        with suppress(Conflict):  # it was deleted or edited meanwhile
            self._items.put([edited | {"if_version": memory["id"]}])

    def _add(self, events: Mapping[str, Item], holders: Mapping[str, Memory]) -> None:
        """`holders` is what the keys held before. Another session may have taken one since."""
        first_keys = {id: self._prefix + id for id in events}
        free = {id: key for id, key in first_keys.items() if key not in holders}
        holders = {**holders, **self._items.get_many(self._put_absent(free, events))}
        taken = [
            id
            for id, key in first_keys.items()
            if key in holders and _is_event(holders[key]) and not self._is_own(holders[key])
        ]
        self._put_absent({id: self._second_key(id) for id in taken}, events)

    def _put_absent(self, keys: Mapping[str, str], events: Mapping[str, Item]) -> Sequence[str]:
        """Returns the keys that were not free."""
        items = (self._under(key, id, events[id]) | {"if_absent": True} for id, key in keys.items())
        return self._items.put(items, once=True)

    def _under(self, key: str, id: str, item: Item) -> dict[str, Any]:
        metadata = {**item["metadata"], "event_id": id, "event_digest": text_digest(item["text"])}
        return {**item, "key": key, "metadata": metadata}

    def _keys(self, id: str) -> tuple[str, str]:
        return self._prefix + id, self._second_key(id)

    def _second_key(self, id: str) -> str:
        return f"{self._prefix}{id}{SESSION_MARK}{self._session_id or ''}"


def id_of(memory: Memory, prefix: str) -> str:
    """The id that ADK knows an event or an entry by."""
    return str(memory["metadata"].get("event_id", memory["key"].removeprefix(prefix)))


def _happened_ms(event: Item) -> int:
    return int(datetime.fromisoformat(event["metadata"]["timestamp"]).timestamp() * 1_000)


def _is_event(memory: Memory) -> bool:
    return "event_id" in memory["metadata"] or bool(memory["metadata"].get("session_id"))


def text_digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:32]
