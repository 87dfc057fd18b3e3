"""Fills the gaps in an archive's index, by replaying the log's reports from its first entry."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from hive.errors import MalformedFrame
from hive.protocol.certified_log.anchors.index import CLOSE, Close, overlaps
from hive.protocol.certified_log.anchors.table import (
    CLOSE_ROOTS,
    OPEN,
    REPORT,
    Branch,
    RootTable,
)
from hive.protocol.certified_log.entries import COMMAND_COUNT_MAX, Command
from hive.protocol.certified_log.ledger import COMMAND_LIFE_ENTRIES, Ledger
from hive.protocol.consensus.final_past.roots.index import RootIndex
from hive.protocol.limits.bounded import BoundedMap

ENTRIES_PER_STEP: Final = 64
JOB_COUNT_MAX: Final = 512


class Replay:
    """One pass over the whole log. It queues every dropped branch that was live during a gap."""

    def __init__(self, ledger: Ledger, index: RootIndex) -> None:
        self._ledger, self._index = ledger, index
        self._gaps = index.gaps
        self._table = RootTable()
        self._seen: BoundedMap[bytes, None] = BoundedMap(COMMAND_LIFE_ENTRIES * COMMAND_COUNT_MAX)
        self._entry = self._start_ms = 0
        self.is_done = False

    def advance(self) -> bool:
        """Replays some more entries. Returns whether it can continue at once."""
        for _ in range(ENTRIES_PER_STEP):
            if len(self._index.jobs) > JOB_COUNT_MAX:
                return False
            if self._entry == self._ledger.index:
                self._index.remove_gaps(self._gaps)
                self.is_done = True
                break
            self._entry += 1
            entry = self._ledger.load(self._entry).entry
            for command in entry.commands:
                if command.kind in (CLOSE, CLOSE_ROOTS, REPORT) and command.id not in self._seen:
                    self._seen.put(command.id, None)
                    with suppress(MalformedFrame):  # it had no effect in the ledger either
                        self._apply(command, entry.at_ms)
        return True

    def _apply(self, command: Command, at_ms: int) -> None:
        if command.kind == CLOSE:
            self._start_ms = max(self._start_ms, Close.from_body_untrusted(command.payload).at_ms)
            return
        changes = self._table.apply(command, at_ms, self._start_ms) or []
        missed = [each for each in changes if each[1] != OPEN and self._is_missed(*each)]
        self._index.note(missed, was_open=False)

    def _is_missed(self, branch: Branch, until_ms: int) -> bool:
        """Whether a dropped branch counted during a gap, and is not yet queued with this end.

        A snapshot does not say when a branch was dropped, so a queued one may end too early.
        """
        queued = self._index.jobs.get(branch.number)
        return (queued is None or queued.until_ms < until_ms) and any(
            max(gap.from_ms, branch.from_ms) < min(gap.until_ms, until_ms)
            for gap in self._gaps
            if overlaps(gap.scope, branch.scope)
        )
