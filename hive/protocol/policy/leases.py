"""Write leases. A lease is a linearizable read of the governance log, timed from its request.

If a read does not see an entry, it began before the voters committed that entry. So once a voter
has applied a policy change and waited `LEASE_WAIT_US`, every lease from before the change has
ended. Voters keep no table of leases, and only clock rates matter, not their readings.

A renewal starts on time even if earlier ones are unanswered, and waits as long as its lease would
last. So a node keeps its lease while the voters answer within 7 s, and asks no more often when they
are slow.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from hive.protocol.certified_log.application import Outcome
from hive.protocol.certified_log.stored_log import StoredLog
from hive.protocol.core import Core
from hive.protocol.settings.governance import LEASE_US
from hive.protocol.state.stalls import Work
from hive.wire.clock import Now

LEASE_WAIT_US: Final = LEASE_US * 111 // 100
"""Allows for clocks that run up to 5% fast or slow."""
RENEW_US: Final = LEASE_US // 4


class Leases:
    """Renews this node's lease while any policy exists."""

    def __init__(self, core: Core, log: StoredLog, wake: Callable[[], None]) -> None:
        self._core, self._log, self._wake = core, log, wake
        self._renew_at_us = 0
        self._unanswered_since_us: int | None = None
        """The start of the first renewal after the last successful one."""
        self._answers: list[tuple[int, Outcome]] = []

    def lease_start(self, sent_at_us: int, now: Now) -> int:
        """A lease starts when its request was sent, because the answer may have been delayed."""
        return sent_at_us

    def advance(self, now: Now) -> None:
        """Applies the results of finished renewals, and starts the next one when it is due."""
        gate, now_us = self._core.access.gate, now.monotonic_us
        answers, self._answers = self._answers, []
        for sent_at_us, outcome in answers:
            if outcome.ok:
                self._renewed(sent_at_us, outcome.index, now)
        gate.is_unavailable = self._are_voters_silent(now_us)
        if answers or gate.is_unavailable:
            self._note_progress(now)
        if self._renew_at_us <= now_us and self._core.policies.versions:
            self._renew_at_us = now_us + RENEW_US
            if self._unanswered_since_us is None:
                self._unanswered_since_us = now_us
            done = partial(self._answered, now_us)
            self._log.read(now, done, timeout_us=LEASE_US, is_periodic=True)

    def _renewed(self, sent_at_us: int, index: int, now: Now) -> None:
        gate, self._unanswered_since_us = self._core.access.gate, None
        if self._core.own.inception in self._log.members.nodes:
            until_us = self.lease_start(sent_at_us, now) + LEASE_US
            gate.lease, gate.lease_until_us = index, max(gate.lease_until_us, until_us)
        else:  # an activation would not wait for a node that the roster lacks
            self._renew_at_us = now.monotonic_us + RENEW_US // 10

    def _are_voters_silent(self, now_us: int) -> bool:
        since_us = now_us - self._log.config.request_timeout_us
        is_overdue = self._unanswered_since_us is not None and self._unanswered_since_us <= since_us
        return is_overdue and not self._log.has_quorum_answered(since_us)

    def _note_progress(self, now: Now) -> None:
        core = self._core
        if now.monotonic_us < core.access.gate.lease_until_us:
            core.stalls.advanced(Work.LEASES, None)
            return
        voters = [x for x in self._log.ledger.voters.configuration.electorate if x != core.own.peer]
        awaited = [x for x in voters if x not in core.connected] or voters
        core.stalls.waiting(Work.LEASES, None, "the write lease", awaited, now.monotonic_us)

    def _answered(self, sent_at_us: int, outcome: Outcome) -> None:
        self._answers.append((sent_at_us, outcome))
        self._wake()
