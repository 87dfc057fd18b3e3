"""Keeps the index of anchors up to date with the log's anchor roots."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from hive.protocol.certified_log.anchors.branches import Branches, BranchHeads, WantBranches
from hive.protocol.certified_log.anchors.index import owned_prefixes
from hive.protocol.certified_log.anchors.state import LiveRoots
from hive.protocol.certified_log.anchors.table import (
    OPEN,
    RETIRED_COUNT_MAX,
    Changes,
    RootTable,
)
from hive.protocol.certified_log.application import Applied
from hive.protocol.certified_log.entries import Command
from hive.protocol.consensus.final_past.roots.index import Gap, RootIndex
from hive.protocol.consensus.final_past.roots.replay import Replay
from hive.protocol.consensus.final_past.roots.reports import Reports
from hive.protocol.consensus.log import GovernanceLog
from hive.protocol.machine import earliest
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import PeerId

RETIRE_GRACE_PERIODS: Final = 6
"""The least time for other owners to anchor a departed node's logs before its branches go."""


class AnchorRoots(LiveRoots):
    """Adds the index, and fetches the branches that it needs."""

    def __init__(
        self,
        log: GovernanceLog,
        branches: Branches,
        index: RootIndex,
        start_ms: Callable[[], int],
        on_uncovered: Callable[[], None],
    ) -> None:
        super().__init__(log.core, log.ledger, log.members, start_ms)
        self._on_uncovered = on_uncovered
        self._log = log
        self.branches, self.index = branches, index
        self.reports = Reports(log.core, log.storage, branches, index)
        self._replaced = self.table
        self.departed: dict[bytes, int] = {}
        """Nodes with live branches that are revoked or off the roster, and since when."""
        self._replay: Replay | None = None
        self._review_us = 0

    def _apply(self, command: Command, at: Applied) -> Changes | None:
        if self._ledger.is_recovering:
            return super()._apply(command, at)
        self._prepare_index()
        changes = super()._apply(command, at)
        if changes is not None:
            self._note(changes)
        return changes

    def restore(self, state: bytes) -> None:
        self._replaced, self._replay = self.table, None
        super().restore(state)

    def snapshot_installed(self) -> None:
        before, self._replaced = self._replaced, RootTable()
        if not self.table.is_started:
            return
        table, self.table = self.table, before
        self._prepare_index()
        self.table = table
        old, new = before.live(), table.live()
        self.index.add_gap(Gap("", before.frontier_ms, table.frontier_ms))
        self._note([(each, OPEN) for number, each in new.items() if number not in old])
        self._note([(x, before.frontier_ms) for number, x in old.items() if number not in new])

    # The index.

    def _prepare_index(self) -> None:
        """Empties the index after a rollback, and chooses its prefixes before its first use."""
        index, rollbacks = self.index, self._log.ledger.position.rollbacks
        if index.cursor.rollbacks != rollbacks:
            index.clear(rollbacks)
        if not index.prefixes:
            self._extend_index()

    def _extend_index(self) -> None:
        core, index = self._core, self.index
        held = core.access.holders.prefixes(core.own.org)
        ignored = [each for each in self.table.live().values() if not index.concerns(each.scope)]
        for prefix in index.extend((*held, *owned_prefixes(core.trust, core.own.record))):
            index.add_gap(Gap(prefix, 0, self.table.frontier_ms))
            self._replay = None
        self._note([(each, OPEN) for each in ignored])

    def _note(self, changes: Changes) -> None:
        for branch, until_ms in changes:
            if until_ms == OPEN and branch.node == self._core.own.inception:
                self.reports.committed(branch)
        self.index.note(changes)

    def receive(self, sender: PeerId, message: WantBranches | BranchHeads) -> None:
        """Takes an untrusted message about branches."""
        self.branches.receive(sender, message)
        if isinstance(message, BranchHeads):
            self.deadline = 0

    def poll(self, now: Now) -> None:
        log, now_us = self._log, now.monotonic_us
        if not self.table.is_started:
            self.deadline = None
            return
        if now_us >= self._review_us:
            self._review_us = now_us + log.config.anchor_us
            self._review(now_us)
        has_more = self.index.purge(self._core.federation, self._core.policies.retired)
        has_more |= self._advance_replay()
        has_more |= self.index.advance(log.index)
        if self.index.uncovered:
            self._on_uncovered()
        is_batched = log.schedule.is_large and log.voter is None
        self.branches.advance(now_us, log.ledger.voters.configuration.voters if is_batched else ())
        next_us = now_us + MILLISECOND_US if has_more else self._review_us
        self.deadline = earliest(next_us, self.branches.deadline)

    def _review(self, now_us: int) -> None:
        log, branches = self._log, self.branches
        self._extend_index()
        departed = filter(self.has_departed, self.table.by_node)
        self.departed = {node: self.departed.get(node, now_us) for node in departed}
        pinned = branches.pinned()
        for each in pinned.values():
            if self.index.concerns(each.scope) and branches.anchors(each) is None:
                branches.want(each)
        if not log.pruner.keeps_history:
            kept = self.table.live() | pinned
            self.index.sweep(log.ledger.position.first, kept.__contains__)

    def _advance_replay(self) -> bool:
        """On an archive, starts one replay after each start, snapshot and new prefix."""
        log = self._log
        if not log.pruner.keeps_history or log.ledger.position.first > 1:
            return False
        if self._replay is None and self.index.gaps:
            self._replay = Replay(log.ledger, self.index)
        return self._replay is not None and not self._replay.is_done and self._replay.advance()

    def retirable(self, now: Now) -> tuple[bytes, ...]:
        """The departed nodes whose logs the other owners have had time to anchor."""
        log = self._log
        wait_us = max(RETIRE_GRACE_PERIODS * log.config.grace_us, log.schedule.last_stand_in_us)
        latest_us = now.monotonic_us - wait_us
        nodes = (node for node, since_us in self.departed.items() if since_us <= latest_us)
        due = (each for each in nodes if each in self.table.by_node and self.has_departed(each))
        return tuple(due)[:RETIRED_COUNT_MAX]
