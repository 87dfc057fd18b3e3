"""Lets a starting node wait for a command, such as a probe, that has opened its store."""

from __future__ import annotations

import time
from typing import Final

import trio

from hive.node.config import NodeConfig
from hive.node.home import Home
from hive.node.starting import is_listening
from hive.store.lmdb.store import LmdbStore
from hive.store.lock import StoreInUse, StoreOpenHere

from .session import STORE_WAIT_S

_FIRST_PAUSE_S: Final = 0.02
_PAUSE_S_MAX: Final = 0.5
"""Shorter than the pauses of waiting commands, so that the node usually gets the store first."""


class WaitingHome(Home):
    """A home whose `open_store` waits, unless another node runs. Call that in a trio thread."""

    def open_store(self, settings: NodeConfig, may_be_read_only: bool = False) -> LmdbStore:
        waited_s = 0.0
        while True:
            try:
                return super().open_store(settings, may_be_read_only)
            except StoreInUse as error:
                is_late = waited_s > STORE_WAIT_S
                if is_late or isinstance(error, StoreOpenHere) or is_listening(self.path):
                    raise
            trio.from_thread.check_cancelled()
            pause_s = min(_FIRST_PAUSE_S + waited_s / 10, _PAUSE_S_MAX)
            time.sleep(pause_s)
            waited_s += pause_s
