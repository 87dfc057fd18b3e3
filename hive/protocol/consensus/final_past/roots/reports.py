"""Builds this node's next report, and keeps its anchors until the log has applied it.

A new branch is merged with the newest ones that are not much larger, so a node has a logarithmic
number of small branches. If over half of the heads in its branches are superseded, each report also
rewrites one old branch. The work of one report is bounded.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final

from hive.protocol.certified_log.anchors.branches import Branches, BranchHeads, root_of
from hive.protocol.certified_log.anchors.index import Anchor
from hive.protocol.certified_log.anchors.table import (
    BRANCH_HEAD_COUNT_MAX,
    DROPPED_COUNT_MAX,
    OPEN,
    Branch,
    Report,
    RootTable,
    ScopeRoot,
)
from hive.protocol.certified_log.storage import Storage
from hive.protocol.consensus.final_past.roots.index import FETCH_ATTEMPTS_MAX, RootIndex
from hive.protocol.core import Core
from hive.trust.capability import CAPABILITY_COUNT_MAX
from hive.wire.schema import Many, Record, record

NEW_HEAD_COUNT_MAX: Final = BRANCH_HEAD_COUNT_MAX // 2
SMALL_HEAD_COUNT: Final = 8
MERGE_COUNT: Final = 8
PENDING: Final = "branch/pending"


@record("governance-root-pending", 1, bytes_max=2**26)
class _Pending(Record):
    report: Report
    branches: Annotated[tuple[BranchHeads, ...], Many(CAPABILITY_COUNT_MAX)]


def _is_merge_due(head_count: int, newest_first: Sequence[Branch]) -> bool:
    """Every holder indexes a merged head twice more. So unless the new branch is small, merging
    waits for `MERGE_COUNT` similar branches, or for as many as fit into one."""
    counts = [head_count]
    for branch in newest_first:
        if branch.root.count > 2 * sum(counts):
            break
        counts.append(branch.root.count)
    is_full = len(counts) >= MERGE_COUNT or sum(counts) + head_count > NEW_HEAD_COUNT_MAX
    return is_full or head_count <= SMALL_HEAD_COUNT


class Reports:
    """This node's side of anchor roots."""

    def __init__(self, core: Core, storage: Storage, branches: Branches, index: RootIndex) -> None:
        self._core, self._storage, self._branches, self._index = core, storage, branches, index

    def pending(self, table: RootTable) -> Report | None:
        """The last report, if the log may still apply it. The caller proposes it again."""
        pending = self._storage.get(PENDING, _Pending)
        if pending and pending.report.after == table.newest(self._core.own.inception):
            return pending.report
        if pending:
            self.discard()
        return None

    def discard(self) -> None:
        """Forgets the last report, which was applied or refused."""
        self._storage.drop(PENDING)

    def committed(self, branch: Branch) -> None:
        """Stores the heads of one of this node's branches under its number."""
        pending = self._storage.get(PENDING, _Pending)
        for each in pending.branches if pending else ():
            if each.root == branch.root:
                self._branches.put(branch, each.anchors)

    def is_indexing(self, table: RootTable) -> bool:
        """Whether one of this node's branches is queued for the index, and not given up as lost."""
        own, lost = table.of(self._core.own.inception), self.lost(table)
        return any(each.number in self._index.jobs and each not in lost for each in own)

    def lost(self, table: RootTable) -> list[Branch]:
        """This node's live branches that nobody has, as after a restore from a backup."""
        own = table.of(self._core.own.inception)
        return [each for each in own if self._branches.attempts(each) > FETCH_ATTEMPTS_MAX // 2]

    def build(self, table: RootTable, anchors: Sequence[Anchor], *, is_complete: bool) -> Report:
        """The report that adds these anchors. `is_complete`: no other log is due."""
        own = self._core.own.inception
        by_scope: dict[str, dict[bytes, Anchor]] = {}
        for anchor in anchors:
            by_scope.setdefault(anchor.log.scope, {})[anchor.log.chain] = anchor
        dropped = [each.number for each in self.lost(table)] if is_complete else []
        live = [each for each in table.of(own) if each.number not in self._index.jobs]
        for scope, heads in by_scope.items():
            newest_first = [each for each in reversed(live) if each.scope == scope]
            for branch in newest_first if _is_merge_due(len(heads), newest_first) else ():
                is_similar = branch.root.count <= max(2 * len(heads), SMALL_HEAD_COUNT)
                if not is_similar or not self._absorb(branch, heads, NEW_HEAD_COUNT_MAX):
                    break
                dropped.append(branch.number)
        kept = [each for each in live if each.number not in dropped and each.scope in by_scope]
        head_count = sum(each.root.count for each in live)
        is_sparse = head_count > 2 * self._index.own_log_count + NEW_HEAD_COUNT_MAX
        if kept:
            branch = kept[table.newest(own) % len(kept)]
            is_due = is_sparse or self._has_retired(branch)
            if is_due and self._absorb(branch, by_scope[branch.scope], BRANCH_HEAD_COUNT_MAX):
                dropped.append(branch.number)
        trees = {
            scope: BranchHeads(0, root_of(heads.values()), tuple(heads.values()))
            for scope, heads in by_scope.items()
        }
        added = tuple(ScopeRoot(scope, each.root) for scope, each in trees.items())
        report = Report(table.newest(own), added, tuple(dropped[:DROPPED_COUNT_MAX]), is_complete)
        if added:
            self._storage.put(PENDING, _Pending(report, tuple(trees.values())))
        return report

    def _absorb(self, branch: Branch, heads: dict[bytes, Anchor], count_max: int) -> bool:
        """Adds a branch's current anchors to `heads`, if they fit."""
        anchors = self._branches.anchors(branch)
        if anchors is None:
            return False
        carried = [x for x in anchors if x.log.chain not in heads and self._is_current(x, branch)]
        if len(heads) + len(carried) > count_max:
            return False
        heads |= {each.log.chain: each for each in carried}
        return True

    def _has_retired(self, branch: Branch) -> bool:
        anchors = self._branches.anchors(branch) if self._index.retired else None
        return any(self._index.is_retired(each.log.path) for each in anchors or ())

    def _is_current(self, anchor: Anchor, branch: Branch) -> bool:
        return not self._index.is_retired(anchor.log.path) and not any(
            span.node == branch.node and span.until_ms == OPEN and span.branch > branch.number
            for _, span in self._index.spans_of(anchor.log.path, anchor.log.chain)
        )
