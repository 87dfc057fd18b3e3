"""Makes retries idempotent by finding an identical memory near the end of the agent's log."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final
from weakref import WeakValueDictionary

import trio

from hive.memory.deltas.bodies import Content
from hive.memory.deltas.expiry import without_marker
from hive.memory.deltas.log import Held, State
from hive.memory.reissue import cited_parents, first_signed_ms, origins_of
from hive.node.presentation.views import Expiries, as_of_now, content_in
from hive.protocol.ports import StoreReader
from hive.wire.ids import Digest

LOOK_BACK_COUNT: Final = 256
"""Deltas of a log among which a memory is found again; each costs some 10 microseconds."""
BATCH_LOOK_BACK_COUNT: Final = 16_384
"""The same for a batch: four of the largest."""

Statement = tuple[Content, tuple[bytes, ...]]


class LogLocks:
    """Serialises the writes to one log that first look for an equal memory."""

    def __init__(self) -> None:
        self._locks: WeakValueDictionary[Digest, trio.Lock] = WeakValueDictionary()

    def of(self, log: Digest) -> trio.Lock:
        """The lock of a log; it lives as long as somebody waits."""
        return self._locks.setdefault(log, trio.Lock())


def statement_of(content: Content, parents: Sequence[bytes]) -> Statement:
    """What makes two memories equal, except for the time of their expiry."""
    return replace(content, expires_at_ms=0), without_marker(parents)


def recent_memories(
    reader: StoreReader, expiry: Expiries, log: Digest, count: int
) -> dict[Statement, Held]:
    """The live memories among the last `count` deltas of a log; of equal ones, the newest."""
    head = reader.head(log)
    newest = reader.chain_slice(log, max(1, head.sequence - count + 1), count) if head else ()
    found = {}
    for held in newest:
        if held.state is State.LIVE and (content := content_in(as_of_now(expiry, held).delta)):
            header = held.delta.header
            found[statement_of(content, cited_parents(header))] = held
            if origins_of(header) and content.created_at_ms == first_signed_ms(header):
                undated = replace(content, created_at_ms=0)  # as it was before it was queued
                found[statement_of(undated, cited_parents(header))] = held
    return found
