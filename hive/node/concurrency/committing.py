"""Commits writes from the event loop without blocking it."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

import trio

from hive.errors import HiveError
from hive.protocol.ports import Write
from hive.store.lmdb.store import LmdbStore


async def commit_in_order(store: LmdbStore, writes: Sequence[Write]) -> None:
    """Like `store.apply`. Calls commit in their order, which separate worker threads would not
    guarantee: an older value could then overwrite a newer one."""
    token, finished = trio.lowlevel.current_trio_token(), trio.Event()
    outcome: list[HiveError | None] = []

    def done(error: HiveError | None) -> None:
        outcome.append(error)
        with suppress(trio.RunFinishedError):
            token.run_sync_soon(finished.set)

    store.submit(writes, done)
    await finished.wait()
    if outcome[0] is not None:
        raise outcome[0]
