"""Makes retries idempotent by finding an identical memory near the end of the agent's log."""

from __future__ import annotations

from dataclasses import replace
from typing import Final
from weakref import WeakValueDictionary

import trio

from hive.memory.authoring import Draft
from hive.memory.log import Held, State
from hive.node.views import as_of_now, body_of
from hive.protocol.persistence.expiry import Expiry
from hive.protocol.ports import StoreReader
from hive.wire.ids import Digest

LOOK_BACK_COUNT: Final = 256
"""Deltas of a log among which a memory is found again; each costs some 10 microseconds."""


class LogLocks:
    """Who says the same at once says it one after the other, log by log."""

    def __init__(self) -> None:
        self._locks: WeakValueDictionary[Digest, trio.Lock] = WeakValueDictionary()

    def of(self, log: Digest) -> trio.Lock:
        """The lock of a log; it lives as long as somebody waits."""
        return self._locks.setdefault(log, trio.Lock())


def said_before(reader: StoreReader, expiry: Expiry, log: Digest, draft: Draft) -> Held | None:
    """The same memory among the newest of a log, if it lives on: equal in all but its salt."""
    head = reader.head(log)
    if head is None:
        return None
    first = max(1, head.sequence - LOOK_BACK_COUNT + 1)
    newest = [as_of_now(expiry, held) for held in reader.chain_slice(log, first, LOOK_BACK_COUNT)]
    return next((held for held in reversed(newest) if _says(held, draft)), None)


def _says(held: Held, draft: Draft) -> bool:
    if held.state is not State.LIVE or held.delta.header.parents != draft.parents:
        return False
    said = body_of(held.delta)
    return said is not None and replace(said, salt=draft.body.salt) == draft.body
