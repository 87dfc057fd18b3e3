"""The replicated state of anchors. `hive.protocol.consensus.final_past` proposes the commands."""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated

from hive.protocol.certified_log.anchors.index import ANCHOR, CLOSE, Anchors, Close, owned_prefixes
from hive.protocol.certified_log.anchors.table import (
    BRANCH_HEAD_COUNT_MAX,
    CLOSE_ROOTS,
    REPORT,
    Changes,
    CloseRoots,
    Report,
    RootTable,
)
from hive.protocol.certified_log.application import RETRY, Application, Applied, Validation
from hive.protocol.certified_log.entries import Command
from hive.protocol.certified_log.ledger import STATE_BYTES_MAX, Ledger
from hive.protocol.certified_log.members import Members
from hive.protocol.core import Core
from hive.protocol.fields import Number
from hive.wire.clock import HLC_AHEAD_MS_MAX
from hive.wire.codec import Array, Octets
from hive.wire.ids import DIGEST_BYTES, Inception, RecordId
from hive.wire.schema import Record, record


@record("governance-frontier", 1, bytes_max=STATE_BYTES_MAX)
class _State(Record):
    frontier_ms: Number = 0
    anchored_ms: Number = 0
    reported: Annotated[tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), 2**20)] = ()


class Frontier(Application):
    """Applies `anchor` and `close`, which the log takes until it is upgraded."""

    name = "anchors"
    kinds = idempotent_kinds = (ANCHOR, CLOSE)
    background_kinds = (ANCHOR,)
    closed_ms: int
    """The latest time that `close` has closed."""
    _reported: dict[bytes, None]

    def __init__(self, ledger: Ledger, roots: Callable[[], RootTable]) -> None:
        self._ledger = ledger
        self._roots = roots
        self.restore(b"")

    @property
    def frontier_ms(self) -> int:
        """The latest closed time."""
        return max(self.closed_ms, self._roots().frontier_ms)

    def validate(self, command: Command, check: Validation) -> str:
        if self._ledger.is_upgraded:
            return "the upgraded log takes anchor roots instead"
        if command.kind == ANCHOR:
            owned = owned_prefixes(check.trust, command.record)
            anchors = Anchors.from_body_untrusted(command.payload).anchors
            is_owner = all(each.log.scope in owned and each.head.sequence for each in anchors)
            return "" if is_owner else "an anchor lies outside the organisation's namespaces"
        if not any(each.node == command.node for each in self._ledger.voters.members):
            return "only a voter moves the frontier"
        is_past = Close.from_body_untrusted(command.payload).at_ms <= check.at_ms - HLC_AHEAD_MS_MAX
        return "" if is_past else "the frontier must lie in the past"

    def apply(self, command: Command, at: Applied) -> str:
        if self._roots().is_started:
            return "the upgraded log takes anchor roots instead"
        if command.kind == CLOSE:
            closed_ms = Close.from_body_untrusted(command.payload).at_ms
            self.closed_ms, self._reported = max(self.closed_ms, closed_ms), {}
            return ""
        self._anchored_ms = at.at_ms
        if not self.frontier_ms and Anchors.from_body_untrusted(command.payload).is_complete:
            self._reported[command.node] = None
        return ""

    def snapshot(self) -> bytes:
        return _State(self.closed_ms, self._anchored_ms, tuple(self._reported)).to_body()

    def restore(self, state: bytes) -> None:
        kept = _State.from_body_untrusted(state) if state else _State()
        self.closed_ms = kept.frontier_ms
        self._anchored_ms = kept.anchored_ms
        self._reported = dict.fromkeys(kept.reported)


class LiveRoots(Application):
    """Applies `anchor-root` and `close-roots`, which the upgraded log takes instead."""

    name = "anchor-roots"
    kinds = idempotent_kinds = (REPORT, CLOSE_ROOTS)
    background_kinds = (REPORT,)

    def __init__(
        self, core: Core, ledger: Ledger, members: Members, start_ms: Callable[[], int]
    ) -> None:
        self._core = core
        self._ledger = ledger
        self._members = members
        self._start_ms = start_ms
        self.table = RootTable()

    @property
    def is_enabled(self) -> bool:
        """Whether nodes anchor with roots."""
        return self._ledger.is_upgraded

    def validate(self, command: Command, check: Validation) -> str:
        if not self.is_enabled:
            return "the log must first be upgraded to take anchor roots"
        if command.kind == REPORT:
            owned = owned_prefixes(check.trust, command.record)
            added = Report.from_body_untrusted(command.payload).added
            if not all(0 < each.root.count <= BRANCH_HEAD_COUNT_MAX for each in added):
                return f"a branch must have 1 to {BRANCH_HEAD_COUNT_MAX} heads"
            is_owner = all(each.scope in owned for each in added)
            return "" if is_owner else "an anchor lies outside the organisation's namespaces"
        if not any(each.node == command.node for each in self._ledger.voters.members):
            return "only a voter moves the frontier"
        close = CloseRoots.from_body_untrusted(command.payload)
        for node in close.retired:
            if member := self._members.nodes.get(Inception(node)):
                check.record(member.record)
        if not all(map(self.has_departed, close.retired)):
            return RETRY if check.missing else "a retired node is still a member"
        is_past = close.at_ms <= check.at_ms - HLC_AHEAD_MS_MAX
        return "" if is_past else "the frontier must lie in the past"

    def has_departed(self, node: bytes) -> bool:
        """Whether a node is off the roster, or revoked according to the log."""
        members, trust = self._members, self._core.trust
        member = members.nodes.get(Inception(node))
        chain = trust.chain_of(RecordId(member.record)) if member else None
        ended = trust.ended_by(chain) if chain else None
        return member is None or (ended is not None and ended.revocation in members.revocations)

    def apply(self, command: Command, at: Applied) -> str:
        if self._apply(command, at) is None:
            return "the report is out of date, or the node has too many branches"
        return ""

    def _apply(self, command: Command, at: Applied) -> Changes | None:
        return self.table.apply(command, at.at_ms, self._start_ms())

    def snapshot(self) -> bytes:
        return self.table.snapshot()

    def restore(self, state: bytes) -> None:
        self.table = RootTable(state)
