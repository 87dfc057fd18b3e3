"""Notices that this node's disk was reverted to a snapshot, and marks it as a restored node.

A node stores an entry before it sends it. So if it admits an entry of its own that it lacks, its
disk has gone back in time. Four kinds of entries prove nothing:

- those that repair a damaged entry, or supply a missing body;
- those that the node erased itself when it lost their namespace;
- those from before the last mark, because the entries of one revert can arrive over days;
- any entry in a pool, where a successor stores the last writes of a primary that crashed.

An operator's confirmation covers the entries from before it. The store has the confirmation but
lacked those entries, so the revert came first. They still pause the sharing of projects.

The node keeps its identity, because `hive.protocol.recovery` heals its logs.
"""

from __future__ import annotations

from typing import Final, Protocol

import trio

from hive.errors import StoreError
from hive.memory.deltas.run import Run
from hive.node.concurrency.committing import commit_in_order
from hive.node.facades.history import History
from hive.node.identity.records import PROJECTS_REVERTED
from hive.node.identity.restore import Copy, restore_marks
from hive.node.projects.projects import Projects
from hive.node.trust import signing
from hive.protocol.events import Admitted
from hive.protocol.ports import PutMeta
from hive.store.backups.import_gap import gap_mark
from hive.wire.clock import hlc_wall_ms

RETRY_S: Final = 1


class Reverted(Copy, Protocol):
    """The parts of a node that a revert concerns."""

    history: History
    nursery: trio.Nursery
    projects: Projects


class RevertWatch:
    def __init__(self, node: Reverted) -> None:
        self._node = node

    def notice(self, admitted: Admitted) -> None:
        """Marks the node if these entries show a revert. The marks are in force on return."""
        node = self._node
        if admitted.sender is None or admitted.was_held or node.settings.http_pool:
            return
        if not any(map(self._was_lost, admitted.runs)):
            return
        newest_ms = max(hlc_wall_ms(run.stamps[-1]) for run in admitted.runs)
        confirmed_ms = node.identity.issuer_service.confirmation.operator_ms
        is_confirmed = newest_ms < confirmed_ms
        node.log.write(
            "warning",
            "reverted",
            reason="this node lacked entries that it had written, so its disk was reverted",
            hint="its revocations are already confirmed" if is_confirmed else "see `hive doctor`",
        )
        stored = filter(None, (node.store.delta(run.ids[0]) for run in admitted.runs))
        first_row = min((held.row for held in stored), default=node.store.last_row())
        now_ms = max(signing.record_time_ms(), newest_ms + 1)
        gap = gap_mark(node.store, first_row, now_ms)
        if is_confirmed:
            node.projects.reverted_ms = confirmed_ms
            mark = PutMeta(PROJECTS_REVERTED, confirmed_ms.to_bytes(8))
            node.nursery.start_soon(self._save, [mark, gap])
            return
        node.projects.reverted_ms = now_ms
        node.revocation_state.doubt(now_ms)
        node.nursery.start_soon(self._save, [*restore_marks(node, PROJECTS_REVERTED, now_ms), gap])

    def _was_lost(self, run: Run) -> bool:
        node = self._node
        if run.first.writer != node.own.inception:
            return False
        last_sequence = run.first.sequence + run.count - 1
        was_erased = last_sequence <= node.history.erased_length(run.chain)
        return not was_erased and hlc_wall_ms(run.stamps[-1]) >= node.projects.restored_ms

    async def _save(self, marks: list[PutMeta]) -> None:
        """Retries until the disk takes the marks, because the same entries will not come again."""
        node = self._node
        while True:
            try:
                with trio.CancelScope(shield=True):
                    await commit_in_order(node.store, [*marks, node.revocation_state.mark()])
                break
            except StoreError as error:
                node.log.write("error", "revert_not_saved", reason=str(error), hint=error.hint)
                await trio.sleep(RETRY_S)
        node.history.reload_restore_marks()
