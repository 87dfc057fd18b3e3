"""Collects the writes of an operation unsigned, for an agent that keeps its own key."""

from __future__ import annotations

from collections.abc import Sequence

from hive.memory.deltas.authoring import Unsigned, attach
from hive.memory.deltas.log import Head, Held, State
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.wire.ids import DeltaId


class Preparation:
    """The unsigned writes of one operation. It can read them, though they are not stored."""

    def __init__(self) -> None:
        self.batches: list[Unsigned] = []
        self.deltas: dict[DeltaId, Held] = {}
        """The prepared deltas, each with a placeholder signature of zeros."""
        self.heads: dict[str, Head] = {}
        """For each namespace, the head of the agent's log after the prepared deltas."""

    def add(self, batches: Sequence[Unsigned]) -> tuple[DeltaId, ...]:
        """Records the batches, and returns the ids of their deltas."""
        for batch in batches:
            self.batches.append(batch)
            self.heads[batch.head.namespace] = batch.head
            for delta in attach(batch, bytes(SIGNATURE_BYTES)):
                self.deltas[delta.id] = Held(0, delta, State.LIVE)
        return tuple(id for batch in batches for id in batch.ids)
