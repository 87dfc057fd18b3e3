"""Anchors new heads of author logs in the governance log and, as leader, moves the frontier.

The *frontier* is the time up to which as-of answers are final (see `finality`). A writer anchors
its own logs in its turn. One other owner of the namespace anchors what stays unanchored, which
covers writers that are gone (see `schedule`). An idle log adds no entries: its frontier moves
when a query asks for it.

A command holds only the root of its anchors (see `roots`). The older commands, which list each
anchor, are applied but never proposed: a node anchors nothing until the log has switched (see
`upgrades`). The frontier then waits until every node has reported its logs again.

When a node is revoked or leaves the roster, another owner anchors its logs. The leader drops its
branches at least a minute later, so the snapshot grows with the live nodes only.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from hive.protocol.certified_log.anchors.index import (
    AnchoredHead,
    AnchorIndex,
    AuthorLog,
    owned_prefixes,
)
from hive.protocol.certified_log.anchors.state import Frontier
from hive.protocol.certified_log.anchors.table import CLOSE_ROOTS, REPORT, CloseRoots
from hive.protocol.certified_log.application import Outcome
from hive.protocol.certified_log.storage import PREFIX
from hive.protocol.consensus.final_past.finality import Finality
from hive.protocol.consensus.final_past.roots.application import AnchorRoots
from hive.protocol.consensus.final_past.roots.index import RootIndex
from hive.protocol.consensus.final_past.roots.reports import NEW_HEAD_COUNT_MAX
from hive.protocol.consensus.final_past.unanchored import UnanchoredLogs
from hive.protocol.consensus.log import GovernanceLog
from hive.protocol.consensus.messages import WantClose
from hive.protocol.messages import WantRecords
from hive.protocol.roster.members import Member
from hive.protocol.state.marks import Marker, may_have_marks
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import Digest
from hive.wire.schema import Record

RECORD_SOURCE_COUNT: Final = 3
MARK: Final = "anchored-mark"


class Anchoring(Frontier):
    """Adds this node's proposals, which anchor logs and move the frontier."""

    def __init__(self, log: GovernanceLog) -> None:
        super().__init__(log.ledger, lambda: self.roots.table)
        self._log, self._core, self._config = log, log.core, log.config
        self._schedule = log.schedule
        self.index = AnchorIndex(log.storage, log.ledger, log.core.federation)
        self.branches = log.stored.branches
        root_index = RootIndex(log.core, log.storage, self.branches, self._stored_chain)
        self.roots = AnchorRoots(
            log, self.branches, root_index, lambda: self.closed_ms, self._uncovered
        )
        self.finality = Finality(log.core, self.index, log.members, self.roots)
        self._basis: tuple[object, ...] = ()
        """What `_unanchored` was built for. A change makes it check every log again."""
        self._marker: Marker
        self._may_resume = True
        self._due_us = self._wanted_ms = 0
        self._is_proposing = False

    def _stored_chain(self, log: AuthorLog, head: AnchoredHead) -> Digest | None:
        return self.finality.stored_chain(log, head)

    def reads_history(self) -> bool:
        """Whether the index of per-log anchors still needs entries that this node holds."""
        cursor, table = self.index.cursor, self.roots.table
        is_done = table.is_started and cursor.frontier_ms >= table.start_ms
        return not is_done and not self.index.is_stalled

    def restore(self, state: bytes) -> None:
        super().restore(state)
        self._unanchored: UnanchoredLogs | None = None

    def snapshot_installed(self) -> None:
        self._drop_mark()

    @property
    def _first_reports(self) -> dict[bytes, None] | None:
        """The nodes that have anchored their existing history; None once the frontier has moved."""
        return None if self.roots.table.has_closed else self.roots.table.reported

    def awaited(self, now: Now) -> list[Member]:
        """The nodes that must anchor their existing history before the frontier first moves."""
        now_ms, reported = now.wall_us // MILLISECOND_US, self._first_reports
        if reported is None or not self.roots.is_enabled:
            return []
        listed = map(self._log.roster.entry_of, self._log.members.nodes.values())
        active = (each.member for each in listed if each.state(now_ms) == "active")
        return [each for each in active if each.node not in reported]

    # This node's proposals.

    def is_closable(self, at_ms: int, now: Now) -> bool:
        """Whether `at_ms` is after the frontier but old enough for the frontier to pass it."""
        return self.frontier_ms < at_ms <= (now.wall_us - self._schedule.grace_us) // MILLISECOND_US

    def request_close(self, at_ms: int, now: Now) -> None:
        """Asks the leader to move the frontier past `at_ms`."""
        self.close_wanted(at_ms, now)
        for peer in self._log.ledger.voters.configuration.electorate:
            self._log.storage.send(peer, WantClose(at_ms))

    def close_wanted(self, at_ms: int, now: Now) -> None:
        """Records that a query waits for the frontier to pass `at_ms`."""
        if self.is_closable(at_ms, now):
            soon_us = now.monotonic_us + self._config.heartbeat_us // 4
            self.deadline = self._due_us = min(self._due_us, soon_us)
            self._wanted_ms = max(self._wanted_ms, at_ms)

    def poll(self, now: Now) -> None:
        is_due = now.monotonic_us >= self._due_us
        if is_due:
            self._schedule.advance(now)
            self._due_us = min(now.monotonic_us + self._config.anchor_us, self._schedule.turn_at_us)
            held = self._core.access.holders.prefixes(self._core.own.org)
            self.index.cover((*held, *owned_prefixes(self._core.trust, self._core.own.record)))
        is_stale = self.index.cursor.rollbacks != self._log.ledger.position.rollbacks
        has_more = self.index.purge(self._core.federation, self._core.policies.retired)
        has_more |= (is_stale or self.reads_history()) and self.index.advance()
        self.deadline = now.monotonic_us + MILLISECOND_US if has_more else self._due_us
        if not is_due or self._is_proposing or self._log.is_catching_up:
            return
        self._fetch_records()
        is_ready = self.roots.is_enabled and not self.roots.reports.is_indexing(self.roots.table)
        if is_ready and not self._may_be_reverted():
            self._anchor(now)

    def _may_be_reverted(self) -> bool:
        """True if this node is the sole voter and may be running from a reverted disk snapshot.

        Its next entry would then fork the log. So after a start it proposes no anchor until a peer
        has reported its log position, or a query waits for the frontier.
        """
        log = self._log
        is_alone = log.voter is not None and log.voter.raft.is_alone
        if not is_alone or len(log.members.nodes) < 2 or self._wanted_ms > self.frontier_ms:
            return False
        return not log.sync.heard_from

    def _anchored(self, began: Now, is_complete: bool, outcome: Outcome) -> None:
        self._is_proposing = False
        if not outcome.is_unavailable:
            self.roots.reports.discard()
        if outcome.ok and is_complete:
            self._close(began)
            return
        self._schedule.is_turn = True
        if outcome.ok:
            self.deadline = self._due_us = 0

    def _close(self, now: Now) -> None:
        """Proposes a new frontier if one is due. This node has taken its last turn."""
        if self._should_close(now):
            at_ms = (now.wall_us - self._schedule.grace_us) // MILLISECOND_US
            self._is_proposing = True
            payload = CloseRoots(at_ms, self.roots.retirable(now)).to_body()
            self._log.propose(CLOSE_ROOTS, payload, now, self._closed)

    def _closed(self, outcome: Outcome) -> None:
        self._is_proposing = False

    def _should_close(self, now: Now) -> bool:
        log, frontier_ms = self._log, self.frontier_ms
        if log.voter is None or not log.is_leader:
            return False
        # After an outage, writers get the grace period to anchor what they wrote meanwhile.
        is_new = now.monotonic_us - log.voter.raft.led_since_us < self._config.grace_us
        is_new |= log.voter.was_paused_within(self._config.anchor_us)
        now_ms = now.wall_us // MILLISECOND_US
        writer_count = sum(each.not_after_ms >= now_ms for each in log.members.nodes.values())
        if (is_new and writer_count > 1) or self.awaited(now):
            return False
        if self._first_reports is not None and not log.members.is_complete(now):
            return False
        step_ms = self._schedule.grace_us // MILLISECOND_US // 2
        has_news = max(self._anchored_ms, self.roots.table.anchored_ms) > frontier_ms
        has_news |= bool(self.roots.retirable(now))
        is_due = has_news and self.is_closable(frontier_ms + step_ms, now)
        return is_due or self.is_closable(self._wanted_ms, now)

    def _anchor(self, now: Now) -> None:
        roots = self.roots
        if report := roots.reports.pending(roots.table):
            self._propose(report, now, is_complete=False)
            return
        logs, reported = self._unanchored_logs(), self._first_reports
        is_first = reported is not None and self._core.own.inception not in reported
        awaited = {each.node for each in self.awaited(now)}
        must_report = is_first or bool(roots.reports.lost(roots.table))
        self._schedule.is_turn |= must_report
        due, is_complete = logs.due(
            now.monotonic_us,
            self._schedule.round_us,
            is_first=is_first,
            count_max=NEW_HEAD_COUNT_MAX,
            is_awaited=awaited.__contains__,
        )
        self._schedule.is_turn &= not is_complete
        if not is_first and (mark := logs.next_mark(self._marker)):
            self._log.storage.put(MARK, mark)
        described = (self.finality.describe(x, logs.scope_of(x.namespace) or "") for x in due)
        anchors = tuple(filter(None, described))
        if not due and not is_complete:
            self.deadline = self._due_us = now.monotonic_us + MILLISECOND_US
        elif not anchors and not must_report:
            self._close(now)
        else:
            report = roots.reports.build(roots.table, anchors, is_complete=is_complete)
            self._propose(report, now, is_complete=is_complete)

    def _propose(self, report: Record, now: Now, *, is_complete: bool) -> None:
        self._is_proposing = True
        self._log.propose(REPORT, report.to_body(), now, partial(self._anchored, now, is_complete))

    def _unanchored_logs(self) -> UnanchoredLogs:
        core, roots = self._core, self.roots
        owned = owned_prefixes(core.trust, core.own.record)
        basis = owned, roots.is_enabled, tuple(roots.departed)
        if self._unanchored is None or basis != self._basis:
            self._unanchored = UnanchoredLogs(core, self.finality, owned, self._schedule)
            self._basis = basis
            inputs = (
                owned,
                roots.is_enabled,
                sorted(roots.departed),
                self._log.ledger.position.rollbacks,
            )
            self._marker = Marker(core.reader, core.own.inception, inputs)
            if self._may_resume and (mark := self._marker.load(PREFIX + MARK)):
                self._unanchored.resume(mark)
                self._may_resume = False
            else:
                self._drop_mark()
        return self._unanchored

    def _uncovered(self) -> None:
        """Adds logs that lost an anchor to the mark, in the same commit as the index's change."""
        chains = self.roots.index.uncovered
        self._unanchored_logs().recheck(chains)
        if (last := self._marker.last).row:
            self._log.storage.put(MARK, self._marker.make(last.row, (*last.pending, *chains)))
        chains.clear()

    def _drop_mark(self) -> None:
        self._may_resume = False
        if may_have_marks(self._core.reader):
            self._log.storage.drop(MARK)

    def _fetch_records(self) -> None:
        wanted, self.finality.wanted = tuple(self.finality.wanted), {}
        if wanted:
            for peer in self._core.stream.sample(list(self._core.connected), RECORD_SOURCE_COUNT):
                self._log.storage.send(peer, WantRecords(wanted))
