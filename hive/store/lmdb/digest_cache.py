"""Keeps a store's replica digests, so that a status report hashes only what has changed.

The peer has a cache of the same class. That one is for the event loop, and learns of a commit after
the writer's reply. This one is current for every acknowledged write, in any thread.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable
from contextlib import AbstractContextManager
from typing import Final

from hive.protocol.ports import StoreReader
from hive.protocol.state.digests import NOTHING, ChangedLeaves, Digests, leaf_of
from hive.store.lmdb import saved_digests
from hive.store.lmdb.schema import Tables, Transaction
from hive.wire.ids import Digest

TREE_COUNT_MAX: Final = 4_096
CHANGE_COUNT_MAX: Final = 65_536
"""After changes to more leaves, the next digest starts afresh."""


class DigestCache:
    """Without `saved` records it is empty, and ignores changes, until the first digest."""

    def __init__(self, saved: bytes = b"") -> None:
        self._saved = saved
        """They stay encoded until the first digest, which most commands never ask for."""
        self._digests: Digests | None = None
        self._changes = ChangedLeaves() if saved else None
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

    def replica_digest(
        self,
        reader: StoreReader,
        view: AbstractContextManager[tuple[Transaction, Tables]],
        namespaces: Iterable[str],
    ) -> Digest:
        with self._hashing_lock:
            with self._changes_lock:
                changes = self._changes
                self._changes = ChangedLeaves()
            if changes is None or self._digests is None:
                self._digests = Digests(reader, TREE_COUNT_MAX)
            saved = self._saved
            self._saved = b""
            if saved and changes is not None:
                with view as (txn, tables):
                    for namespace, leaves in saved_digests.decode(txn, tables, saved).items():
                        self._digests.import_leaves(namespace, leaves)
            for namespace, stamp in changes or ():
                self._digests.changed(namespace, stamp)
            return self._digests.replica(namespaces)

    def records(self, txn: Transaction, tables: Tables) -> bytes:
        """What the next process can start from. It hashes nothing. No commit may be under way."""
        with self._hashing_lock:
            if self._changes is None:
                return b""
            leaves = self._digests.export_leaves() if self._digests else []
            known = self._saved or saved_digests.encode(txn, tables, leaves)
            changed = ((name, {leaf_of(stamp): NOTHING}) for name, stamp in self._changes)
            return saved_digests.joined(known, saved_digests.encode(txn, tables, changed))
