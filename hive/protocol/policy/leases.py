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

from hive.policy.epochs import FIRST_EPOCH, announces_log, epoch_in
from hive.protocol.consensus.application import Outcome
from hive.protocol.consensus.log import GovernanceLog
from hive.protocol.core import Core
from hive.protocol.policy.vouching import private_epoch, vouched_epoch
from hive.protocol.state.stalls import Work
from hive.trust.records import FreshnessRecord, NodeRecord
from hive.wire.clock import HLC_AHEAD_MS_MAX, MILLISECOND_US, SECOND_US, Now

LEASE_US: Final = 10 * SECOND_US
LEASE_WAIT_US: Final = LEASE_US * 111 // 100
"""Allows for clocks that run up to 5% fast or slow."""
RENEW_US: Final = LEASE_US // 4


class Leases:
    """Renews this node's lease while any policy exists."""

    def __init__(self, core: Core, log: GovernanceLog, wake: Callable[[], None]) -> None:
        self._core, self._log, self._wake = core, log, wake
        self._renew_at_us = 0
        self._unanswered_since_us: int | None = None
        """The start of the first renewal after the last successful one."""
        self._answers: list[tuple[int, Outcome]] = []

    def is_behind(self, now: Now) -> bool:
        """Whether a namespace may have an active first policy that this node does not know.

        That is impossible while the node is on the roster and not fenced, because activation waits
        for it. Otherwise it must know the epoch that its issuer put into its record (see
        `vouching`). If there is none and a governance log exists, it must know the epochs in
        freshness statements made after its record. `freshness_threshold` statements decide, so that
        one issuer cannot stop all writes.
        """
        member = self._log.members.nodes.get(self._core.own.inception)
        if member is not None and now.wall_us // MILLISECOND_US <= member.fenced_after_ms:
            return False
        trust, newest = self._core.trust, self._core.policies.newest_epoch
        records = (each.record for each in trust.records_of(FreshnessRecord))
        statements = [
            record
            for record in records
            if isinstance(record, FreshnessRecord) and record.issuer in trust.freshness_issuers
            if not self._core.freshness.is_internal(record)
        ]
        if sum(epoch_in(s.epoch_root) > newest for s in statements) >= trust.freshness_threshold:
            return True
        signed = trust.signed(self._core.own.record)
        record = signed.record if signed else None
        if isinstance(record, NodeRecord) and (epoch := vouched_epoch(record)) is not None:
            return not FIRST_EPOCH <= epoch <= newest
        if member is not None:
            return True
        if not self._log.is_enabled and not any(announces_log(s.epoch_root) for s in statements):
            return False
        own = trust.chain_of(self._core.own.record)
        return own is None or trust.freshness_threshold > sum(
            each.at_ms > own.not_before_ms + HLC_AHEAD_MS_MAX
            and FIRST_EPOCH <= epoch_in(each.epoch_root) <= newest
            for each in statements
        )

    def knows_own_policies(self, now: Now) -> bool:
        """Whether this node knows every policy that its issuer knew when it signed its record.

        That is enough for private namespaces, whose policies wait for the issuer (P19). A record
        from a key rotation carries an older epoch, so the issuer's statement must confirm it.
        """
        core = self._core
        signed, newest = core.trust.signed(core.own.record), core.policies.newest_epoch
        if signed is None or not isinstance(signed.record, NodeRecord):
            return False
        epoch, stated_at_ms = private_epoch(signed.record)
        if not FIRST_EPOCH <= epoch <= newest:
            return False
        begins_ms, statements = signed.record.not_before_ms, core.freshness.own_statements()
        if any(epoch_in(each.epoch_root) > newest for each in statements):
            return False
        return stated_at_ms == begins_ms or any(each.at_ms > begins_ms for each in statements)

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
        return is_overdue and not self._log.requests.has_quorum_answered(since_us)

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
