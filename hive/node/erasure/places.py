"""The interface of a place that can hold a memory's text. `hive.node.inventory` lists them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

import trio

from hive.memory.deltas.log import Held
from hive.protocol.erasure.receipts import Progress
from hive.protocol.ports import Write
from hive.store.lmdb.reader import LmdbReader


class Place:
    """The defaults describe a place that keeps no text."""

    def copies(self) -> Iterable[Held]:
        """Its entries that are in no log, for forgets and subject requests to search.

        Call it on the event loop. The result may be iterated in a worker thread.
        """
        return ()

    def namespaces(self) -> Iterable[str]:
        """The namespaces of the text that a backup copies from here. Use it like `copies`."""
        return (each.delta.header.namespace for each in self.copies())

    async def review(self) -> None:
        """Drops what a forget, an expiry or a retirement has reached. A pass does this first."""

    def pending_count(self) -> int:
        """How many erased entries may still have bytes here."""
        return 0

    def has_remnants(self) -> bool:
        """Whether it may have text of deltas that are in none of the store's logs."""
        return bool(self.pending_count())

    def progress(self, erased: Held) -> Progress:
        """Whether a forgotten or expired body has left this place."""
        return Progress.ERASED

    def handover_progress(self, namespace: str) -> Progress:
        """Whether a whole namespace has left this place, apart from bytes that await a pass."""
        return Progress.PENDING if namespace in self.namespaces() else Progress.ERASED

    async def has_edits_of(self, erased: Held) -> bool:
        """Whether it has an edit that repeats an erased text, or a draft that builds on it."""
        return False

    @staticmethod
    def carried_over(newer: LmdbReader, restored: LmdbReader) -> Iterable[Write]:
        """What a restore takes from the store that it replaces, so that erased text stays so."""
        return ()


class Places:
    """Asks every place. A node signs an erasure receipt only if all of them answer `ERASED`."""

    def __init__(self, places: Sequence[Place]) -> None:
        self._places = places

    def copies(self) -> Iterator[Held]:
        return chain(*(each.copies() for each in self._places))

    async def namespaces(self) -> list[str]:
        names = chain(*(each.namespaces() for each in self._places))
        return await trio.to_thread.run_sync(lambda: sorted(set(names)))

    async def review(self) -> None:
        for each in self._places:
            await each.review()

    def pending_count(self) -> int:
        return sum(each.pending_count() for each in self._places)

    def has_remnants(self) -> bool:
        return any(each.has_remnants() for each in self._places)

    def progress(self, erased: Held) -> Progress:
        return _combined([place.progress(erased) for place in self._places])

    def handover_progress(self, namespace: str) -> Progress:
        return _combined([place.handover_progress(namespace) for place in self._places])

    async def has_edits_of(self, erased: Held) -> bool:
        return any([await each.has_edits_of(erased) for each in self._places])


def _combined(answers: Sequence[Progress]) -> Progress:
    if Progress.PENDING in answers:
        return Progress.PENDING
    return max(answers, default=Progress.PENDING)
