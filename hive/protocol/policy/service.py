"""Composes the policy parts of a peer and gives them one timer, which is off without policies."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from hive.policy.actions import COMPLETE, CONFIRM, DISCOUNT, RELEASE, WITHDRAW
from hive.policy.approvals import Approvals
from hive.policy.table import Reset
from hive.protocol.certified_log.application import Outcome
from hive.protocol.certified_log.stored_log import StoredLog
from hive.protocol.component import Component
from hive.protocol.core import Effects
from hive.protocol.dispatch import Dispatcher
from hive.protocol.policy.activation import Activation
from hive.protocol.policy.application import PolicyApplication
from hive.protocol.policy.handover import Handover, peer_of
from hive.protocol.policy.held_writes import HeldWrites
from hive.protocol.policy.leases import Leases
from hive.protocol.policy.stale_writes import AUDITED_META, audit
from hive.protocol.policy.watermark_commands import WatermarkCommands
from hive.protocol.ports import Write
from hive.trust.identity.departures import departures
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now
from hive.wire.ids import PeerId

IDLE_US: Final = SECOND_US
BUSY_US: Final = SECOND_US // 5
REVIEW_US: Final = 5 * SECOND_US
LINK_COUNT_MAX: Final = 32


class PolicyService(Component):
    """Drives leases, activation and held writes, on governance changes and a timer."""

    def __init__(
        self,
        log: StoredLog,
        dispatcher: Dispatcher,
        approvals: Approvals,
        handover: Handover,
        held_writes: HeldWrites,
        watermarks: WatermarkCommands,
    ) -> None:
        core = dispatcher.core
        super().__init__(core)
        self._log, self._dispatcher = log, dispatcher
        self.approvals = approvals
        self.leases = Leases(core, log, self._wake)
        self.activation = Activation(core, log, self.approvals, dispatcher.authoring.in_flight)
        self.handover = handover
        self.held_writes = held_writes
        self.watermarks = watermarks
        log.register(
            PolicyApplication(approvals, self.activation, self._wake, watermarks.activating)
        )
        log.register(watermarks)
        self._due_us = self._review_at_us = 0
        self._revision = core.policies.revision
        self._proposing: dict[tuple[str, bytes], None] = {}
        self._links: list[PeerId] = []
        self._audit: Iterator[tuple[Write, ...]] | None = None

    def is_incomplete(self) -> bool:
        """Whether this node enforced policies before and is now fetching the log again."""
        return self._log.is_catching_up and self.core.reader.meta(AUDITED_META) is not None

    def last_reset(self) -> Reset | None:
        """See `PolicyTable.last_reset`. A later entry corrects a date from a fast clock."""
        ledger = self._log.ledger
        last = ledger.last
        if last is None or last.generation == 1 or not ledger.position.is_synced:
            return None
        assert ledger.charter is not None
        return Reset(last.generation, min(ledger.charter.at_ms, last.at_ms))

    def _wake(self) -> None:
        self._due_us = 0
        self.reschedule()

    @property
    def deadline(self) -> MonotonicUs | None:
        is_needed = self.approvals.actions or self._dispatcher.authoring.has_parked
        return MonotonicUs(self._due_us) if is_needed else None

    def ticked(self, now: Now) -> Effects:
        if self.deadline is None or now.monotonic_us < self._due_us:
            return []
        dispatcher = self._dispatcher
        if self._log.is_catching_up:  # its policies may be outdated, so do not act on them
            self._due_us = now.monotonic_us + BUSY_US
            self.core.access.gate.lease_until_us = 0
            return [*dispatcher.authoring.resume(now), *self.held_writes.retry_fetches(now)]
        self.leases.advance(now)
        effects = self._review(now)
        effects += dispatcher.authoring.resume(now)
        effects += self.held_writes.advance(now)
        effects += self._continue_audit()
        for command in self._due_commands(now):
            self._propose(command, now)
        effects += self.watermarks.take_effects()
        fetched = [peer for _, peer, _ in self.held_writes.fetching.values()]
        dispatcher.replication.pins.keep(self, (*self._links, *fetched))
        is_changing = self.activation.waiting_since_us or self._audit
        is_writing = dispatcher.authoring.has_parked or self.held_writes.held
        self._due_us = now.monotonic_us + (BUSY_US if is_changing or is_writing else IDLE_US)
        return effects

    def _review(self, now: Now) -> Effects:
        has_changed = self._revision != self.core.policies.revision
        if has_changed or now.monotonic_us >= self._review_at_us:
            self._review_at_us = now.monotonic_us + REVIEW_US
            self._links = list(dict.fromkeys(self._needed_peers(now)))[:LINK_COUNT_MAX]
        if not has_changed:
            return []
        self._revision, self._audit = self.core.policies.revision, audit(self.core)
        return self._dispatcher.dispatch(self._dispatcher.ingress.policy_changed(now), now)

    def _needed_peers(self, now: Now) -> Iterator[PeerId]:
        """The peers to keep streams to: the next holders of each namespace that a policy restricts
        to regions, because nodes elsewhere cannot relay it.
        """
        core = self.core
        for prefix in core.policies.prefixes:
            if prefix in core.policies.retired:  # resolving it would cache its policy for nothing
                continue
            if core.policies.of(prefix).regions and core.access.may_hold(core.own.peer, prefix):
                yield from map(peer_of, self.handover.holders(prefix, now)[:3])

    def _continue_audit(self) -> Effects:
        writes = next(self._audit, None) if self._audit else None
        if writes is None:
            self._audit = None
        return (
            [self._dispatcher.write_queue.store(self.core.tokens.fresh(), writes)] if writes else []
        )

    def _due_commands(self, now: Now) -> list[tuple[str, bytes]]:
        due = self.activation.due_commands(now)
        if watermarks := self.watermarks.open_watermarks():
            # A policy with a watermark is confirmed by a report of heads instead.
            reported = [
                each.id for each in self.approvals.in_state("prepared") if each.epoch in watermarks
            ]
            due = [(kind, id) for kind, id in due if kind != CONFIRM or id not in reported]
            due += self.watermarks.due_commands(
                now, may_confirm=self.activation.may_confirm(None, now)
            )
        due += [(WITHDRAW, id) for id in self.held_writes.dropped(now)]
        due += [(COMPLETE, id) for id in self.held_writes.completed()]
        for action in self.approvals.in_state("pending") if self._log.is_leader else ():
            if action.is_open(now.wall_us // MILLISECOND_US):
                revoked = [v for v in action.votes if self.core.is_known_revoked(v.record)]
                due += [(DISCOUNT, vote.to_body()) for vote in revoked]
                gone = departures(self.core.trust) if self._log.ledger.is_upgraded else {}
                due += [(RELEASE, action.id + org) for org in gone if action.involves(org)]
        return due

    def _propose(self, command: tuple[str, bytes], now: Now) -> None:
        """Proposes a command unless it is in flight. A later tick retries it if it is still due."""

        def finished(outcome: Outcome) -> None:
            del self._proposing[command]

        if command not in self._proposing:
            self._proposing[command] = None
            self._log.propose(*command, now, finished)
