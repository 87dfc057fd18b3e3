"""Client-side deadlines for blocking calls on sockets that a library owns.

When a deadline passes, the socket is shut down, so the call fails as on a lost connection. Asking
Postgres to cancel instead would make a waiting commit return success without its standby.
"""

from __future__ import annotations

import math
import os
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

from hive.errors import StoreError

TICK_S: Final = 0.25


class Deadline:
    """The time limit of one connection while it is in use."""

    def __init__(self, duplicate: socket.socket, lock: threading.Lock) -> None:
        self.missed: StoreError | None = None
        """Why the socket was shut down, if it was."""
        self._socket, self._lock = duplicate, lock
        self._left_s, self._error, self._ends_all = math.inf, StoreError("timed out"), False

    def restart(self, seconds: float, error: StoreError, *, ends_all: bool = False) -> None:
        """Allows `seconds` from now. With `ends_all`, missing it ends the other connections too."""
        with self._lock:
            self._left_s, self._error, self._ends_all = seconds, error, ends_all

    def _end(self, error: StoreError) -> None:
        self.missed, self._left_s = self.missed or error, math.inf
        with suppress(OSError):  # the server has closed it already
            self._socket.shutdown(socket.SHUT_RDWR)


class Deadlines:
    """Enforces deadlines in one thread, which runs only while there are any."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._watched: list[Deadline] = []
        self._is_ticking = False
        self._closed: StoreError | None = None

    @contextmanager
    def watch(self, descriptor: int) -> Iterator[Deadline]:
        """Holds a duplicate of the descriptor, whose number the library may close and reuse."""
        with socket.socket(fileno=os.dup(descriptor)) as duplicate:
            deadline = Deadline(duplicate, self._lock)
            with self._lock:
                self._watched.append(deadline)
                if self._closed:
                    deadline._end(self._closed)
                if not self._is_ticking:
                    threading.Thread(target=self._tick, name="deadlines", daemon=True).start()
                    self._is_ticking = True
            try:
                yield deadline
            finally:
                with self._lock:
                    self._watched.remove(deadline)

    def close(self, error: StoreError) -> None:
        """Ends every connection that is watched now or later."""
        with self._lock:
            self._closed = error
            for each in self._watched:
                each._end(error)

    def _tick(self) -> None:
        """Counts ticks, so the time for which this process was suspended does not count."""
        while True:
            time.sleep(TICK_S)
            with self._lock:
                if not self._watched:
                    self._is_ticking = False
                    return
                for each in self._watched:
                    each._left_s -= TICK_S
                    if each._left_s < 0:
                        for ended in self._watched if each._ends_all else [each]:
                            ended._end(each._error)
