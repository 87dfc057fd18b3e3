"""Deletes the entries before the second newest checkpoint, except on voters and archives.

Entries that change the voters are always kept: they lead from the root keys to any checkpoint.
A former voter keeps the history until a current voter shows that it has fetched all of it.

A node fetches the older entries when it is named as a voter or learner, or at its next start after
it becomes an archive. Pruning does not change a node's final answers, because it keeps its index of
anchors.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import count
from typing import Annotated, Final

from hive.protocol.certified_log.ledger import Ledger
from hive.protocol.certified_log.storage import Storage
from hive.protocol.consensus.messages import Fetch, Update
from hive.protocol.core import Core
from hive.protocol.fields import Number
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.codec import Flag
from hive.wire.ids import PeerId
from hive.wire.schema import Many, Part, Record, part, record

NAME: Final = "pruning"
ENTRIES_PER_STEP: Final = 256
RANGE_COUNT_MAX: Final = 1_024


@part
class _Range(Part):
    first: Number
    last: Number


@record("governance-pruning", 1, bytes_max=32 * 1024)
class _State(Record):
    checkpoint: Number = 0
    """The newest checkpoint when `advance` last ran."""
    was_voter: Annotated[bool, Flag()] = False
    stale: Annotated[tuple[_Range, ...], Many(RANGE_COUNT_MAX)] = ()
    """Entries that the ledger no longer holds, and that may still be in the store."""


class Pruner:
    """Decides whether this node keeps the history, and deletes it in steps if not."""

    def __init__(
        self, core: Core, config: GovernanceConfig, storage: Storage, ledger: Ledger
    ) -> None:
        self._core, self._config, self._storage, self._ledger = core, config, storage, ledger
        self._loaded: _State | None = None
        self._probe_at_us = 0
        self.deadline: int | None = None

    @property
    def _state(self) -> _State:
        if self._loaded is None:
            self._loaded = self._storage.get(NAME, _State) or _State()
        return self._loaded

    def _save(self, state: _State) -> None:
        if state != self._state:
            self._loaded = state
            self._storage.put(NAME, state)

    @property
    def _is_voter(self) -> bool:
        return self._ledger.voters.find(self._core.own.peer) is not None

    @property
    def keeps_history(self) -> bool:
        """Whether this node keeps, and fetches, every entry. Before the upgrade all nodes do."""
        if not self._ledger.is_upgraded or self._config.is_archive:
            return True
        return self._is_voter or self._state.was_voter

    def abandoned(self, first: int, last: int) -> None:
        """Queues for deletion entries that the ledger no longer holds."""
        if self._ledger.is_upgraded and first <= last:
            stale = [*self._state.stale, _Range(first, last)]
            if len(stale) > RANGE_COUNT_MAX:
                stale = [_Range(min(x.first for x in stale), max(x.last for x in stale))]
            self._save(replace(self._state, stale=tuple(stale)))

    def advance(self, now: Now) -> None:
        """Prunes after a new checkpoint, and deletes some stale entries."""
        ledger, position, self.deadline = self._ledger, self._ledger.position, None
        if not ledger.is_upgraded or not ledger.is_current:
            return
        was_voter = self._is_voter or (self._state.was_voter and position.first == 1)
        previous = self._state.checkpoint
        self._save(replace(self._state, checkpoint=position.checkpoint, was_voter=was_voter))
        if was_voter and not self._is_voter:
            self._probe(now)
            self.deadline = self._probe_at_us
        is_due = position.first < previous < position.checkpoint
        if (
            is_due
            and not self.keeps_history
            and not any(x.reads_history() for x in ledger.applications)
        ):
            self.abandoned(position.first, previous - 1)
            ledger.prune(previous)
        if self._state.stale:
            self._delete()
            self.deadline = now.monotonic_us + MILLISECOND_US

    def _delete(self) -> None:
        oldest, *others = self._state.stale
        end = min(oldest.last + 1, oldest.first + ENTRIES_PER_STEP)
        for index in range(oldest.first, end):
            if not self._ledger.holds(index):
                self._storage.drop(f"entry/{index}")
        rest = [_Range(end, oldest.last)] if end <= oldest.last else []
        self._save(replace(self._state, stale=(*rest, *others)))

    @property
    def _oldest_prunable(self) -> int:
        return next(each for each in count(1) if each not in self._ledger.position.milestones)

    def _probe(self, now: Now) -> None:
        if now.monotonic_us >= self._probe_at_us:
            self._probe_at_us = now.monotonic_us + self._config.announce_us
            fetch = Fetch(self._ledger.generation, self._oldest_prunable + 1, True)
            for peer in self._ledger.voters.configuration.electorate:
                self._storage.send(peer, fetch)

    def received(self, sender: PeerId, update: Update) -> None:
        """Lets a former voter prune, once a current voter has sent it the oldest prunable entry."""
        ledger = self._ledger
        if not ledger.is_upgraded or not self._state.was_voter or self._is_voter:
            return
        oldest = ledger.entry(self._oldest_prunable)
        has_oldest = oldest and any(each.entry == oldest.entry for each in update.entries)
        if has_oldest and sender in ledger.voters.configuration.voters:
            self._save(replace(self._state, was_voter=False))
