"""The commits that a rewrite of the store has yet to replay."""

from __future__ import annotations

import threading
from collections.abc import Sequence
from typing import Final

from hive.protocol.ports import Write, delta_count

BYTES_MAX: Final = 256 << 20
WRITE_OVERHEAD_BYTES: Final = 1_024

Commit = Sequence[Sequence[Write]]


class Journal:
    """A bounded queue. When it is full the writer waits, so that a flood cannot prevent erasure."""

    def __init__(self) -> None:
        self.is_open = True
        self._changed = threading.Condition()
        self._commits: list[Commit] = []
        self._bytes = 0

    def wait_for_room(self) -> None:
        """Blocks while the journal is full. Do not call it with the store's commit lock held."""
        with self._changed:
            self._changed.wait_for(lambda: self._bytes < BYTES_MAX)

    def append(self, commit: Commit, grown_bytes: int) -> None:
        """Queues a commit. Its size is estimated by `grown_bytes`, the store's growth."""
        with self._changed:
            if self.is_open:
                self._commits.append([tuple(writes) for writes in commit])
                overhead = WRITE_OVERHEAD_BYTES * sum(map(delta_count, commit))
                self._bytes += max(0, grown_bytes) + overhead

    def take(self) -> list[Commit]:
        with self._changed:
            commits, self._commits, self._bytes = self._commits, [], 0
            self._changed.notify_all()
        return commits

    def close(self) -> None:
        with self._changed:
            self.is_open = False
            self.take()
