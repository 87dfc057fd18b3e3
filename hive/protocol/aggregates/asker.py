"""Signs one voucher for a query, and offers it to one holder after another.

A holder that declines is replaced at once, and a silent one after a quarter of the timeout. The
governance log accepts a voucher only once, so retries cost no privacy budget. The node's interest
does not change.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import field
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.policy.grants import Loss
from hive.protocol.aggregates.budgets import PrivacyBudgets
from hive.protocol.aggregates.messages import (
    REASONS,
    AggregateRequest,
    AggregateResponse,
    Charge,
    Figures,
    Query,
    Voucher,
)
from hive.protocol.commands import Answer, BackgroundCommand, Command, Declined
from hive.protocol.component import Component
from hive.protocol.core import Core, Effects
from hive.protocol.events import Reply, RequestId, SignAs
from hive.protocol.limits.jobs import POLL_US
from hive.protocol.machine import Token
from hive.protocol.reach.asker import HEDGE_DIVISOR, TRIED_COUNT_MAX
from hive.protocol.reach.routing import Routing
from hive.trust.verification.chain import Chain
from hive.wire.clock import MILLISECOND_US, MonotonicUs, Now
from hive.wire.ids import Inception, PeerId, RecordId
from hive.wire.schema import Record

CHARGE_TIME_DIVISOR: Final = 5
"""The last fifth of the timeout is reserved for the commit, the computation and the response."""


@dataclass(frozen=True, slots=True)
class Aggregate(BackgroundCommand):
    """Answered by `Aggregated` within `timeout_us`, or by `Declined` if the agent is not valid."""

    agent: Inception
    query: Query
    prefix: str
    """The namespace of the grant."""
    cost: Loss
    timeout_us: int


@dataclass(slots=True)
class Attempt:
    """One holder that was tried. With neither `reason` nor `figures` it has not answered."""

    holder: Chain
    is_sent: bool = False
    reason: str = ""
    figures: Figures | None = None

    @property
    def is_open(self) -> bool:
        return not self.reason and self.figures is None


@dataclass(frozen=True, slots=True)
class Aggregated(Answer):
    voucher: Voucher
    attempts: tuple[Attempt, ...]


@dataclass(slots=True)
class _Inquiry:
    command: Aggregate
    voucher: Voucher
    deadline_us: int
    signature: bytes = b""
    attempts: dict[PeerId, Attempt] = field(default_factory=dict)
    hedge_at_us: int = 0
    lookup_until_us: int | None = None
    is_exhausted: bool = False


class AggregateAsker(Component):
    """Sends aggregate queries to holders. Keeps one `_Inquiry` per unfinished `Aggregate`."""

    frames = (AggregateResponse,)
    commands = (Aggregate,)

    def __init__(
        self,
        core: Core,
        budgets: PrivacyBudgets,
        routing: Routing,
        leaves: Sequence[Mapping[Inception, RecordId]],
    ) -> None:
        super().__init__(core)
        self._budgets, self._routing, self._leaves = budgets, routing, leaves
        self._inquiries: dict[RequestId, _Inquiry] = {}
        self._poll_at_us = 0

    @property
    def deadline(self) -> MonotonicUs | None:
        return MonotonicUs(self._poll_at_us) if self._inquiries else None

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, Aggregate)
        core = self.core
        records = [each[command.agent] for each in self._leaves if command.agent in each]
        agent = next(filter(None, (core.live_chain(each, now) for each in records)), None)
        if agent is None:
            return [Reply(request, Declined(core.lack_of_leaf(records)))]
        voucher = Voucher(
            org=agent.org,
            leaf=agent.leaf,
            asker=core.own.peer,
            namespace=command.prefix,
            epoch=self._budgets.epoch(command.prefix),
            rho=command.cost.rho,
            delta=command.cost.delta,
            query=command.query.id,
            at_ms=now.wall_us // MILLISECOND_US,
        )
        self._inquiries[request] = _Inquiry(command, voucher, now.monotonic_us + command.timeout_us)
        token = core.tokens.route(self, Token(request))
        return [SignAs(token, agent.key.digest, Voucher.LABEL, voucher.id)]

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        if inquiry := self._inquiries.get(request := RequestId(token)):
            inquiry.signature = signature
            if not signature:
                del self._inquiries[request]
                return [Reply(request, Declined(self.core.lack_of_leaf([])))]
        return self.ticked(now)

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, AggregateResponse)
        for inquiry in self._inquiries.values():
            attempt = inquiry.attempts.get(sender)
            if attempt and attempt.is_open and message.voucher == inquiry.voucher.id:
                if message.figures and _fits(inquiry.command.query, message.figures[0]):
                    attempt.figures = message.figures[0]
                else:
                    attempt.reason = message.reason if message.reason in REASONS else "failed"
                    inquiry.hedge_at_us = 0
                return self.ticked(now)
        return []

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        for inquiry in self._inquiries.values():
            if attempt := inquiry.attempts.get(peer):
                attempt.is_sent, inquiry.hedge_at_us = False, 0
        return []

    def ticked(self, now: Now) -> Effects:
        effects: Effects = []
        self._poll_at_us = now.monotonic_us + POLL_US
        for request, inquiry in list(self._inquiries.items()):
            attempts = tuple(inquiry.attempts.values())
            is_over = inquiry.is_exhausted or now.monotonic_us >= inquiry.deadline_us
            if is_over or any(each.figures for each in attempts):
                del self._inquiries[request]
                effects.append(Reply(request, Aggregated(inquiry.voucher, attempts)))
                for peer, attempt in inquiry.attempts.items():
                    if attempt.figures is None:
                        self._routing.failed(peer, now)
            elif inquiry.signature:
                if now.monotonic_us >= inquiry.hedge_at_us:
                    effects += self._add_holder(inquiry, now)
                effects += self._send(inquiry, now)
        return effects

    def _add_holder(self, inquiry: _Inquiry, now: Now) -> Effects:
        attempts, prefix = inquiry.attempts, inquiry.voucher.namespace
        until_us = now.monotonic_us + inquiry.command.timeout_us // HEDGE_DIVISOR
        for holder in self._routing.candidates(prefix) if len(attempts) < TRIED_COUNT_MAX else ():
            if holder.peer not in attempts and not holder.is_dead and holder.is_greeted:
                attempts[holder.peer], inquiry.hedge_at_us = Attempt(holder.chain), until_us
                self._routing.connect(holder.peer, now)
                return []
        if inquiry.lookup_until_us is None:
            lookups = self._routing.discover(prefix, now)
            inquiry.lookup_until_us = until_us if lookups else 0
            return lookups
        is_waiting = any(each.is_open for each in attempts.values())
        inquiry.is_exhausted = not is_waiting and now.monotonic_us >= inquiry.lookup_until_us
        return []

    def _send(self, inquiry: _Inquiry, now: Now) -> Effects:
        effects: Effects = []
        left_us = inquiry.deadline_us - now.monotonic_us
        wait_us = max(0, left_us - inquiry.command.timeout_us // CHARGE_TIME_DIVISOR)
        for peer, attempt in inquiry.attempts.items():
            if attempt.is_open and not attempt.is_sent:
                charge = Charge(inquiry.voucher, inquiry.signature)
                frames = self.send(peer, AggregateRequest(charge, inquiry.command.query, wait_us))
                attempt.is_sent = bool(frames)
                effects += frames
        return effects


def _fits(query: Query, untrusted: Figures) -> bool:
    labels = tuple(label for label, _ in untrusted.counts)
    return query.needs_threshold or labels == query.public_labels
