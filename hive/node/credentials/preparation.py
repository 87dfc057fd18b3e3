"""Collects the writes of an operation unsigned, for an agent that keeps its own key."""

from __future__ import annotations

from collections.abc import Sequence

from hive.memory.authoring import Unsigned, attach
from hive.memory.log import Head, Held, State
from hive.trust.keys import SIGNATURE_BYTES
from hive.wire.ids import DeltaId


class Preparation:
    """An operation that runs with one stores nothing, but sees its deltas as if they were."""

    def __init__(self) -> None:
        self.batches: list[Unsigned] = []
        self.deltas: dict[DeltaId, Held] = {}
        """With a signature of zeros."""
        self.heads: dict[str, Head] = {}
        """By namespace."""

    def add(self, batches: Sequence[Unsigned]) -> tuple[DeltaId, ...]:
        """Returns the ids of their deltas."""
        for batch in batches:
            self.batches.append(batch)
            self.heads[batch.head.namespace] = batch.head
            for delta in attach(batch, bytes(SIGNATURE_BYTES)):
                self.deltas[delta.id] = Held(0, delta, State.LIVE)
        return tuple(id for batch in batches for id in batch.ids)
