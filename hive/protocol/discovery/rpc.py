"""Exchanges: one request, its retransmissions, one answer.

Request ids are random and bound to the peer asked: an answer from anybody else, or a second one,
finds no exchange and changes nothing. Their last bits count the tries, so an answer says which
transmission it belongs to, and each gives a true sample of the round trip: a peer that is slower
than it was is waited for, where Karn's rule would ask it again and again and make it slower still.

The retransmission timeout follows RFC 6298 in integer microseconds (srtt, rttvar), with a floor and
ceiling of our own. Towards a peer never asked it is what all others together take, where that is
more than usual, up to `hedge_us`: liars who answer late make us wait for nobody else. The second
try waits as long as the first, as one silence is rather a loss than a delay; from then on the
timeout doubles. Where no try was answered, the next request to that peer begins with the longest
wait of the last: else who is so busy that it answers after the last try is never heard, and asked
five times for each question.

Who looks at a timeout late was busy, and the answer may lie unread: it waits as long once more
before it repeats itself. Requests are idempotent, so a duplicate at the other side is harmless. An
exchange fails after `tries_max` transmissions; what a failure means is the caller's business.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from heapq import heappop, heappush
from typing import Final, Generic, TypeVar

from hive.protocol.discovery.config import DiscoveryConfig
from hive.protocol.discovery.messages import Request, encode_message
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Send
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream

REQUEST_BITS: Final = 64
TRY_BITS: Final = 3
"""Of these the last, for the number of the try: up to eight."""

Purpose = TypeVar("Purpose")


@dataclass(slots=True)
class Exchange(Generic[Purpose]):
    """A request in flight; times in monotonic microseconds."""

    peer: PeerId
    make: Callable[[int], Request]
    purpose: Purpose
    rto_us: int
    due_at: int = 0
    sent_at: list[int] = field(default_factory=list)
    """When each try was sent."""
    is_granted: bool = False
    """Whether this try was given more time because we were late ourselves."""


class Rpc(Generic[Purpose]):
    """All exchanges under way."""

    def __init__(self, config: DiscoveryConfig, stream: Stream) -> None:
        self._config = config
        self._stream = stream
        self._exchanges: dict[int, Exchange[Purpose]] = {}
        self._timers: list[tuple[int, int]] = []
        self._estimates: dict[PeerId, tuple[int, int]] = {}
        self._everybody: tuple[int, int] | None = None
        """The same over all peers."""
        self._silent: BoundedMap[PeerId, int] = BoundedMap(config.estimates_max)
        """How long the last request waited for peers that did not answer it."""

    def __len__(self) -> int:
        return len(self._exchanges)

    @property
    def deadline(self) -> int | None:
        """When the next retransmission or failure is due."""
        while self._timers:
            due_at, request = self._timers[0]
            exchange = self._exchanges.get(request)
            if exchange is not None and exchange.due_at == due_at:
                return due_at
            heappop(self._timers)
        return None

    def ask(
        self, peer: PeerId, make: Callable[[int], Request], purpose: Purpose, now_us: int
    ) -> Send | None:
        """Begins an exchange; None where `exchanges_max` are under way."""
        if len(self._exchanges) >= self._config.exchanges_max:
            return None
        request = self._fresh()
        while request in self._exchanges:
            request = self._fresh()
        exchange = self._exchanges[request] = Exchange(peer, make, purpose, self.timeout_us(peer))
        return self._send(request, exchange, now_us)

    def _fresh(self) -> int:
        return self._stream.bits(REQUEST_BITS - TRY_BITS) << TRY_BITS

    def _send(self, request: int, exchange: Exchange[Purpose], now_us: int) -> Send:
        """The next try."""
        payload = encode_message(exchange.make(request + len(exchange.sent_at)))
        exchange.sent_at.append(now_us)
        exchange.is_granted = False
        self._set_due(request, exchange, now_us + exchange.rto_us)
        return Send(exchange.peer, payload)

    def _set_due(self, request: int, exchange: Exchange[Purpose], due_at: int) -> None:
        exchange.due_at = due_at
        heappush(self._timers, (due_at, request))

    def answered(self, sender: PeerId, request: int, now_us: int) -> Exchange[Purpose] | None:
        """Ends the exchange that this answer belongs to; None for strays and duplicates."""
        number = request % (1 << TRY_BITS)
        exchange = self._exchanges.get(request - number)
        if exchange is None or exchange.peer != sender or number >= len(exchange.sent_at):
            return None
        del self._exchanges[request - number]
        self._silent.pop(sender)
        self._sample(sender, now_us - exchange.sent_at[number])
        return exchange

    def expire(self, now_us: int) -> tuple[list[Send], list[Exchange[Purpose]]]:
        """What to send again now, and which exchanges have failed."""
        sends: list[Send] = []
        failed: list[Exchange[Purpose]] = []
        while (deadline := self.deadline) is not None and deadline <= now_us:
            request = heappop(self._timers)[1]
            exchange = self._exchanges[request]
            late_us = min(now_us - deadline, exchange.rto_us)
            if late_us >= self._config.rto_min_us and not exchange.is_granted:
                exchange.is_granted = True
                self._set_due(request, exchange, now_us + late_us)
                continue
            if len(exchange.sent_at) >= self._config.tries_max:
                failed.append(self._exchanges.pop(request))
                self._silent.put(exchange.peer, exchange.rto_us)
                continue
            if len(exchange.sent_at) > 1:
                exchange.rto_us = min(2 * exchange.rto_us, self._config.rto_max_us)
            sends.append(self._send(request, exchange, now_us))
        return sends, failed

    def abandon(self, peer: PeerId) -> list[Exchange[Purpose]]:
        """Ends every exchange with a peer that was declared dead."""
        requests = [r for r, exchange in self._exchanges.items() if exchange.peer == peer]
        return [self._exchanges.pop(request) for request in requests]

    def round_trip_us(self, peer: PeerId) -> int:
        """The smoothed round trip; 0 where unknown."""
        return self._estimates.get(peer, (0, 0))[0]

    def timeout_us(self, peer: PeerId) -> int:
        """The retransmission timeout of a fresh request: RFC 6298 section 2, clamped."""
        silent_us = self._silent.get(peer)
        if silent_us is not None:
            return silent_us
        config, known = self._config, self._estimates.get(peer)
        if known is not None:
            return min(max(_wanted(known), config.rto_min_us), config.rto_max_us)
        usual_us = _wanted(self._everybody) if self._everybody else 0
        return max(min(usual_us, config.hedge_us), config.rto_initial_us)

    def _sample(self, peer: PeerId, sample_us: int) -> None:
        self._estimates[peer] = _smoothed(self._estimates.pop(peer, None), sample_us)
        self._everybody = _smoothed(self._everybody, sample_us)
        if len(self._estimates) > self._config.estimates_max:
            del self._estimates[next(iter(self._estimates))]


def _wanted(estimate: tuple[int, int]) -> int:
    smoothed, variation = estimate
    return smoothed + max(1_000, 4 * variation)


def _smoothed(known: tuple[int, int] | None, sample_us: int) -> tuple[int, int]:
    """The round trip and its variation with one more sample."""
    if known is None:
        return sample_us, sample_us // 2
    smoothed, variation = known
    variation = (3 * variation + abs(smoothed - sample_us)) // 4
    return (7 * smoothed + sample_us) // 8, variation
