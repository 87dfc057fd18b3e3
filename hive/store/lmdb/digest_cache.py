"""Keeps a store's replica digests, so that a status report hashes only what has changed.

The peer has a cache of the same class. That one is for the event loop, and learns of a commit after
the writer's reply. This one is current for every acknowledged write, in any thread.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable
from typing import Final

from hive.protocol.ports import StoreReader
from hive.protocol.reconciliation.digests import ChangedLeaves, Digests
from hive.wire.ids import Digest

TREE_COUNT_MAX: Final = 4_096
CHANGE_COUNT_MAX: Final = 65_536
"""After changes to more leaves, the next digest starts afresh."""


class DigestCache:
    """It is empty, and ignores changes, until the first digest."""

    def __init__(self) -> None:
        self._digests: Digests | None = None
        self._changes: ChangedLeaves | None = None
        """The changes since the last digest began; None if they are unknown."""
        self._changes_lock = threading.Lock()
        self._hashing_lock = threading.Lock()

    def committed(self, changes: ChangedLeaves | None) -> None:
        """Takes the changes of a commit, or None if anything may have changed."""
        with self._changes_lock:
            if changes is None or self._changes is None or len(self._changes) > CHANGE_COUNT_MAX:
                self._changes = None
                return
            for namespace, stamp in changes:
                self._changes.add(namespace, stamp)

    def replica_digest(self, reader: StoreReader, namespaces: Iterable[str]) -> Digest:
        with self._hashing_lock:
            with self._changes_lock:
                changes = self._changes
                self._changes = ChangedLeaves()
            if changes is None or self._digests is None:
                self._digests = Digests(reader, TREE_COUNT_MAX)
            for namespace, stamp in changes or ():
                self._digests.changed(namespace, stamp)
            return self._digests.replica(namespaces)
