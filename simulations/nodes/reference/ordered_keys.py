"""The value of each coordinated key, as it follows from the answers that clients got.

Calls run one at a time, so a key has the value of its last acknowledged write. The orderer's table
is never read. After a call with an unknown outcome a key has several candidates, until a later
write or a read of settled nodes decides between them.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, TypeAlias

from .model import Model, Write
from .observer import Observer

Key: TypeAlias = tuple[str, str]
"""A namespace and a key in it."""
ABSENT: Final = ""


class OrderedKeys:
    def __init__(self, observer: Observer) -> None:
        self._observer = observer
        self.prefixes: set[str] = set()
        """The coordinated namespaces."""
        self._candidates: dict[Key, set[str]] = {}
        """The original ids of the versions that each key may have, or `ABSENT`."""
        self._undecided: set[Key] = set()
        """The keys with a version that may never have been committed."""
        self._changed: set[Key] = set()
        self._in_flight: dict[str, Key] = {}
        """By its text, each write that was not stored yet when its call failed."""
        observer.on_write.append(self._note_write)

    def covers(self, namespace: str) -> bool:
        return any(f"{namespace}/".startswith(f"{each}/") for each in self.prefixes)

    def key_of(self, write: Write) -> Key | None:
        """None unless the write is a version of a coordinated key."""
        is_ordered = write.key is not None and self.covers(write.namespace)
        return (write.namespace, write.key or "") if is_ordered else None

    def coordinate(self, prefix: str, settled: Model) -> None:
        """Each existing key keeps its latest version of any organisation."""
        self.prefixes.add(prefix)
        for each in settled.listed():
            if each.is_under(prefix) and (key := self.key_of(each)):
                self._candidates[key] = {each.original}
        writes = (each for each in self._observer.writes.values() if each.is_under(prefix))
        # The value is unknown if a version was erased, or reissued with a later timestamp.
        self.doubt(x for x in writes if x.origins or x not in settled.readable)

    def candidates(self, key: Key) -> set[str]:
        return self._candidates.get(key, {ABSENT})

    def is_known(self, key: Key) -> bool:
        return len(self.candidates(key)) == 1

    @property
    def unknown(self) -> list[Key]:
        return sorted(key for key in self._candidates if not self.is_known(key))

    def value(self, key: Key, model: Model) -> Write | None:
        """The version that a known key has on a node that holds it."""
        (id,) = self.candidates(key)
        found = model.find(id)
        return found if found in model.readable else None

    def has_arrived(self, key: Key, model: Model) -> bool:
        """Whether the key is known, and the node can answer for it without waiting."""
        if not self.is_known(key):
            return False
        (id,) = self.candidates(key)
        held = model.holdings
        return id == ABSENT or model.find(id) in held.logged - (held.bodiless - model.erased)

    def commit(self, key: Key, id: str) -> None:
        """Records an acknowledged write or removal."""
        self._candidates[key] = {id}
        self._changed.add(key)

    def decide(self, key: Key, id: str) -> None:
        """Records what a read of an unknown key returned."""
        self._candidates[key] = {id}

    def allow(self, key: Key, ids: Iterable[str]) -> None:
        """Adds the values of a call that may have taken effect."""
        self._candidates[key] = self.candidates(key) | (new := set(ids))
        if new - {ABSENT}:
            self._undecided.add(key)

    def allow_later(self, key: Key, text: str) -> None:
        """A call that a pool's node has forwarded can reach the primary after it has failed."""
        self._in_flight[text] = key

    def _note_write(self, write: Write) -> None:
        if write.key is not None and (key := self._in_flight.pop(write.text, None)):
            self.allow(key, [write.original])

    def doubt(self, writes: Iterable[Write]) -> None:
        """Lets the keys of these writes have any of their committed versions, or none."""
        keys = set(filter(None, map(self.key_of, writes)))
        for each in self._observer.writes.values():
            if (key := self.key_of(each)) and key in keys:
                committed = {each.original} - self._observer.uncommitted
                self._candidates[key] = self.candidates(key) | committed | {ABSENT}

    def restore(self, cut_off: Iterable[Write]) -> None:
        """A restored version can become the value only of a key that no client has changed under
        coordination."""
        for each in cut_off:
            if key := self.key_of(each):
                self._undecided.add(key)
                if key not in self._changed:
                    self.doubt([each])

    def has_undecided_versions(self, key: Key) -> bool:
        """Whether the run cannot know which of the key's versions a listing shows. An uncommitted
        version may be listed as displaced, unless the key has a value of its organisation."""
        writes = self._observer.writes
        orgs = {writes[id].org if id else None for id in self.candidates(key)}
        failed = (writes[id] for id in self._observer.uncommitted)
        return key in self._undecided or any(
            self.key_of(each) == key and orgs != {each.org} for each in failed
        )
