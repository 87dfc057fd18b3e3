"""The log commands that make policy watermarks, and this node's reports for them.

After the upgrade, a node confirms a policy that restricts writes with `policy-confirm-heads`, which
carries a root over the heads of all logs that it holds under that policy. The activation closes the
watermark. The policies from before the upgrade get one watermark in the same way;
`policy-close-cut` closes it when every node has reported, or after `OPEN_MS_MAX`.

A node that stays away for that long reports no heads. What only it has is held back if a policy
refuses it.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, islice
from typing import Annotated, Final

from hive.policy.actions import Action
from hive.policy.approvals import Approvals
from hive.policy.table import overlaps
from hive.policy.watermarks import Watermark
from hive.protocol.certified_log.anchors.state import LiveRoots
from hive.protocol.certified_log.anchors.table import Branch
from hive.protocol.certified_log.application import RETRY, Application, Applied, Validation
from hive.protocol.certified_log.entries import Command
from hive.protocol.certified_log.ledger import STATE_BYTES_MAX
from hive.protocol.certified_log.stored_log import StoredLog
from hive.protocol.core import Effects
from hive.protocol.policy.watermark_proofs import watermark_entry
from hive.protocol.seals.head_pages import HeadPages
from hive.protocol.state.namespace_scan import namespaces_under
from hive.trust.capability import covers_namespace
from hive.trust.records import SealEntry
from hive.trust.seals.head_tree import HeadRoot, build_tree
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.codec import Integer
from hive.wire.schema import Many, Part, Record, part, record

CONFIRM_HEADS: Final = "policy-confirm-heads"
CLOSE_WATERMARK: Final = "policy-close-cut"
HEAD_COUNT_MAX: Final = 2**18
"""Heads in one report. A node lists its own logs first."""
OPEN_MS_MAX: Final = 600_000


@record("policy-heads", 1, bytes_max=128)
class HeadReport(Record):
    """The payload of both commands. `epoch` names the watermark; closing ignores the root."""

    epoch: Annotated[int, Integer()]
    root: HeadRoot


@part
class _Kept(Part):
    watermark: Watermark
    branches: Annotated[tuple[Branch, ...], Many(2**20)]


@record("policy-cuts", 1, bytes_max=STATE_BYTES_MAX)
class _Snapshot(Record):
    watermarks: Annotated[tuple[_Kept, ...], Many(2**20)] = ()


class WatermarkCommands(Application):
    """Applies both commands to `PolicyTable.watermarks`."""

    name = "policy-cuts"
    kinds = idempotent_kinds = (CONFIRM_HEADS, CLOSE_WATERMARK)

    def __init__(
        self, log: StoredLog, roots: LiveRoots, pages: HeadPages, approvals: Approvals
    ) -> None:
        self._anchor_roots = roots
        self._log, self._core, self._approvals = log, log.core, approvals
        self._pages = pages
        self._table, self._watermarks = approvals.table, approvals.table.watermarks
        self._branches: dict[int, tuple[Branch, ...]] = {}
        """For each closed watermark, the last anchors of the nodes that reported no root."""
        log.branches.pins.append(lambda: chain.from_iterable(self._branches.values()))
        self._roots: dict[int, HeadRoot] = {}
        """This node's root for each open watermark."""
        self._effects: Effects = []

    # Replicated state.

    def open_watermarks(self) -> dict[int, Watermark]:
        """The watermarks that take roots now, including those that the first root will create."""
        if not self._log.ledger.is_upgraded:
            return {}
        found = [each for each in self._watermarks.all.values() if not each.closed_index]
        unmarked = [
            each
            for each in self._table.versions
            if each.write_rules is not None and self._watermarks.of(each.epoch) is None
        ]
        found += [Watermark((each.epoch,)) for each in unmarked if not each.activated_at_ms]
        if earlier := tuple(each.epoch for each in unmarked if each.activated_at_ms):
            found.append(Watermark(earlier))
        return {each.epoch: each for each in found}

    def _prepared(self, watermark: Watermark) -> Action | None:
        prepared = self._approvals.in_state("prepared")
        return next((each for each in prepared if each.epoch == watermark.epoch), None)

    def validate(self, command: Command, check: Validation) -> str:
        report = HeadReport.from_body_untrusted(command.payload)
        watermark = self.open_watermarks().get(report.epoch)
        if watermark is None:
            return "no policy cut is open for this policy version"
        if command.kind == CONFIRM_HEADS:
            return "" if report.root.count <= HEAD_COUNT_MAX else "the root covers too many logs"
        if self._prepared(watermark):
            return "the policy's activation closes this cut"
        return "" if self._may_close(watermark, check.at_ms) else RETRY

    def _may_close(self, watermark: Watermark, at_ms: int) -> bool:
        reported, nodes = frozenset(watermark.reporters), self._log.members.nodes.values()
        is_complete = all(each.node in reported or each.not_after_ms < at_ms for each in nodes)
        return bool(reported) and (is_complete or at_ms > watermark.opened_at_ms + OPEN_MS_MAX)

    def apply(self, command: Command, at: Applied) -> str:
        report = HeadReport.from_body_untrusted(command.payload)
        self._approvals.adopt_epoch(report.epoch, at.at_ms, at.generation)
        watermark = self.open_watermarks().get(report.epoch)
        if watermark is None:
            return "the cut is closed"
        if command.kind == CLOSE_WATERMARK:
            self._close(watermark, at)
            return ""
        watermark = watermark if watermark.opened_at_ms else Watermark(watermark.epochs, at.at_ms)
        self._watermarks.put(watermark.with_root(command.node, report.root))
        if action := self._prepared(watermark):
            self._approvals.confirm(action, command.node)
        return ""

    def activating(self, epoch: int, at: Applied) -> None:
        """Closes the watermark of a prepared policy, if any. Call it before the activation."""
        if watermark := self.open_watermarks().get(epoch):
            self._close(watermark, at)

    def _close(self, watermark: Watermark, at: Applied) -> None:
        table = self._anchor_roots.table
        reported = frozenset(watermark.reporters)
        prefixes = self._prefixes(watermark)
        self._branches[watermark.epoch] = tuple(
            each
            for _, each in sorted(table.live().items())
            if each.node not in reported and any(overlaps(each.scope, p) for p in prefixes)
        )
        self._watermarks.put(watermark.closed(at.index))

    def branches_of(self, watermark: Watermark) -> tuple[Branch, ...]:
        """The anchors that count for a watermark."""
        return self._branches.get(watermark.epoch, ())

    def _prefixes(self, watermark: Watermark) -> list[str]:
        return sorted(
            {v.policy.namespace for v in self._table.versions if v.epoch in watermark.epochs}
        )

    def snapshot(self) -> bytes:
        kept = tuple(_Kept(each, self.branches_of(each)) for each in self._watermarks.all.values())
        return _Snapshot(kept).to_body() if kept else b""

    def restore(self, state: bytes) -> None:
        kept = _Snapshot.from_body_untrusted(state).watermarks if state else ()
        self._branches = {each.watermark.epoch: each.branches for each in kept}
        self._watermarks.replace(each.watermark for each in kept)

    # This node's proposals.

    def due_commands(self, now: Now, *, may_confirm: bool) -> list[tuple[str, bytes]]:
        """What this node should propose now. Call `take_effects` afterwards."""
        watermarks, due = self.open_watermarks(), []
        self._roots = {epoch: root for epoch, root in self._roots.items() if epoch in watermarks}
        for epoch, watermark in watermarks.items():
            if self._core.own.inception not in watermark.reporters and may_confirm:
                due.append((CONFIRM_HEADS, HeadReport(epoch, self._root(watermark)).to_body()))
            is_closer = self._log.is_leader and not self._prepared(watermark)
            if is_closer and self._may_close(watermark, now.wall_us // MILLISECOND_US):
                due.append((CLOSE_WATERMARK, HeadReport(epoch, build_tree(())[0]).to_body()))
        return due

    def take_effects(self) -> Effects:
        """The effects that store this node's pages."""
        effects, self._effects = self._effects, []
        return effects

    def _root(self, watermark: Watermark) -> HeadRoot:
        if watermark.epoch not in self._roots:
            root, pages = build_tree(
                islice(self._entries(self._prefixes(watermark)), HEAD_COUNT_MAX)
            )
            self._roots[watermark.epoch] = root
            self._effects += self._pages.publish(pages) if pages else []
        return self._roots[watermark.epoch]

    def _entries(self, prefixes: list[str]) -> Iterator[SealEntry]:
        core = self._core
        names = namespaces_under(core.reader, prefixes)
        heads = {head.chain: head for name in names for head in core.reader.heads(name)}
        for head in core.pending.pending_heads():
            if any(covers_namespace(prefix, head.namespace) for prefix in prefixes):
                heads[head.chain] = head
        ordered = sorted(heads.values(), key=lambda head: head.writer != core.own.inception)
        return (watermark_entry(head.chain, head.sequence, head.delta) for head in ordered)
