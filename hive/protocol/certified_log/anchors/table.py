"""The replicated state of anchor roots, and the commands that change it."""

from __future__ import annotations

from typing import Annotated, Final

from hive.protocol.certified_log.entries import Command
from hive.protocol.certified_log.ledger import STATE_BYTES_MAX
from hive.protocol.fields import Id, Identity, Number
from hive.trust.capability import CAPABILITY_COUNT_MAX
from hive.trust.seals.head_tree import HeadRoot
from hive.wire.codec import Array, Flag, Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX
from hive.wire.schema import Many, Part, Record, part, record

REPORT: Final = "anchor-root"
CLOSE_ROOTS: Final = "close-roots"
BRANCH_HEAD_COUNT_MAX: Final = 2_048
NODE_BRANCH_COUNT_MAX: Final = 4_096
DROPPED_COUNT_MAX: Final = 256
RETIRED_COUNT_MAX: Final = 64
OPEN: Final = 2**63 - 1
"""The `until_ms` of something that has not ended."""

Scope = Annotated[str, Text(NAMESPACE_BYTES_MAX)]
_NODE: Final = Octets(DIGEST_BYTES, DIGEST_BYTES)


@part
class ScopeRoot(Part):
    """The root over some heads under one owned prefix."""

    scope: Scope
    root: HeadRoot


@record("governance-root-report", 1, bytes_max=64 * 1024)
class Report(Record):
    """The payload of an `anchor-root` command."""

    after: Number
    """The node's newest live branch, or 0. A report that is proposed twice applies once."""
    added: Annotated[tuple[ScopeRoot, ...], Many(CAPABILITY_COUNT_MAX)]
    dropped: Annotated[tuple[int, ...], Array(Integer(), DROPPED_COUNT_MAX)]
    is_complete: Annotated[bool, Flag()]


@record("governance-root-close", 1, bytes_max=4_096)
class CloseRoots(Record):
    """Moves the frontier, then drops the branches of nodes that are revoked or off the roster."""

    at_ms: Number
    retired: Annotated[tuple[bytes, ...], Array(_NODE, RETIRED_COUNT_MAX)] = ()


@part
class Branch(Part):
    """A committed root. It counts for as-of times after `from_ms`, the frontier at its commit."""

    number: Number
    node: Identity
    record: Id
    scope: Scope
    root: HeadRoot
    from_ms: Number


@record("governance-roots", 1, bytes_max=STATE_BYTES_MAX)
class _State(Record):
    start_ms: Number
    frontier_ms: Number
    anchored_ms: Number
    count: Number
    reported: Annotated[tuple[bytes, ...], Array(_NODE, 2**20)]
    branches: Annotated[tuple[Branch, ...], Many(2**22)]


Changes = list[tuple[Branch, int]]
"""Branches with the last as-of time for which each counts: `OPEN` for one that was just added."""


class RootTable:
    """The live branches and the frontier. It depends only on the commands applied to it."""

    def __init__(self, snapshot: bytes = b"") -> None:
        state = _State.from_body_untrusted(snapshot) if snapshot else _State(0, 0, 0, 0, (), ())
        self.is_started = bool(snapshot)
        self.start_ms = state.start_ms
        """The frontier at the first report. Per-log anchors decide the answers up to it."""
        self.frontier_ms, self.anchored_ms = state.frontier_ms, state.anchored_ms
        self.reported = dict.fromkeys(state.reported)
        """Until the frontier first moves: the nodes that have reported all their logs."""
        self._count = state.count
        self.by_node: dict[bytes, dict[int, Branch]] = {}
        for branch in state.branches:
            self.by_node.setdefault(branch.node, {})[branch.number] = branch

    @property
    def has_closed(self) -> bool:
        """Whether the frontier has moved since the first report."""
        return self.frontier_ms > self.start_ms

    def of(self, node: bytes) -> tuple[Branch, ...]:
        """A node's live branches, oldest first."""
        return tuple(self.by_node.get(node, {}).values())

    def newest(self, node: bytes) -> int:
        """The number of a node's newest live branch, or 0."""
        return next(reversed(self.by_node.get(node, {})), 0)

    def live(self) -> dict[int, Branch]:
        """All live branches by number."""
        return {number: each for own in self.by_node.values() for number, each in own.items()}

    def snapshot(self) -> bytes:
        """The canonical encoding; empty before the first report."""
        if not self.is_started:
            return b""
        times = self.start_ms, self.frontier_ms, self.anchored_ms
        branches = tuple(each for _, each in sorted(self.live().items()))
        return _State(*times, self._count, tuple(self.reported), branches).to_body()

    def apply(self, command: Command, at_ms: int, start_ms: int) -> Changes | None:
        """Applies a command; None if it has no effect. `start_ms` is the per-log frontier."""
        if command.kind == CLOSE_ROOTS:
            close = CloseRoots.from_body_untrusted(command.payload)
            return self._close(close) if self.is_started else None
        report = Report.from_body_untrusted(command.payload)
        own = self.by_node.get(command.node, {})
        dropped = [each for each in dict.fromkeys(report.dropped) if each in own]
        is_full = len(own) + len(report.added) - len(dropped) > NODE_BRANCH_COUNT_MAX
        if is_full or report.after != self.newest(command.node):
            return None
        if not self.is_started:
            self.is_started, self.start_ms, self.frontier_ms = True, start_ms, start_ms
        changes: Changes = []
        for each in report.added:
            self._count += 1
            origin = self._count, command.node, command.record
            own[self._count] = Branch(*origin, each.scope, each.root, self.frontier_ms)
            changes.append((own[self._count], OPEN))
        changes += [(own.pop(number), self.frontier_ms) for number in dropped]
        self.by_node[command.node], self.anchored_ms = own, at_ms
        if not own:
            del self.by_node[command.node]
        if report.is_complete and not self.has_closed:
            self.reported[command.node] = None
        return changes

    def _close(self, close: CloseRoots) -> Changes:
        self.frontier_ms = max(self.frontier_ms, close.at_ms)
        if self.has_closed:
            self.reported = {}
        retired = (self.by_node.pop(node, {}) for node in close.retired)
        return [(each, self.frontier_ms) for own in retired for each in own.values()]
