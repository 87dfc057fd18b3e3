"""Ends each handover with an erasure pass, and reports it as unfinished until the text is gone.

The truncation that ends the transfer also stores a note of the namespace, so a restart loses
nothing. The note is removed once every place of the home is free of that namespace.
"""

from __future__ import annotations

from typing import Final

import trio

from hive.errors import HiveError
from hive.node.erasure.eraser import Eraser
from hive.node.erasure.places import Places
from hive.node.runtime.driver import Driver
from hive.protocol.erasure.receipts import Progress
from hive.protocol.state.handed_over import drop_unerased_note, unerased_namespaces
from hive.store.lmdb.store import LmdbStore

RETRY_S: Final = 60


class HandoverErasure:
    """Available as `node.storage.handovers`. Call it on the event loop."""

    def __init__(self, store: LmdbStore, driver: Driver, eraser: Eraser, places: Places) -> None:
        self._store = store
        self._driver = driver
        self._eraser = eraser
        self._places = places
        self._truncated = trio.Event()
        self._truncated.set()  # an earlier process may have stopped before its pass

    def wake(self) -> None:
        self._truncated.set()

    def unfinished(self) -> dict[str, Progress]:
        """The handed-over namespaces that this node's files may still have."""
        is_lost = self._driver.facades.history.is_lost
        names = filter(is_lost, unerased_namespaces(self._store))
        found = {name: self._eraser.handover_progress(name) for name in names}
        return {name: found[name] for name in found if found[name] is not Progress.ERASED}

    async def run(self) -> None:
        while True:
            with trio.move_on_after(RETRY_S):
                await self._truncated.wait()
            is_new, self._truncated = self._truncated.is_set(), trio.Event()
            try:
                await self._finish(is_new=is_new)
            except HiveError as error:
                log = self._driver.log
                log.write("error", "erasure_failed", reason=str(error), hint=error.hint)

    async def _finish(self, *, is_new: bool) -> None:
        """A retry runs no pass while something that a pass cannot remove keeps the namespace."""
        store = self._store
        if not (names := list(unerased_namespaces(store))):
            return
        waiting = self.unfinished()
        can_end = Progress.ERASED in map(self._places.handover_progress, waiting)
        if waiting and (is_new or can_end):
            await self._eraser.erase()
            waiting = self.unfinished()
        is_certain = not self._driver.facades.access.policies.is_incomplete()
        if is_certain and not self._truncated.is_set():
            drops = [drop_unerased_note(name) for name in names if name not in waiting]
            await trio.to_thread.run_sync(store.apply, drops)
