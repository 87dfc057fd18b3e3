"""Request and reply over datagrams. An *exchange* is one request, its retries and its reply.

Request ids are random and bound to the peer, so duplicates and replies from others are ignored. The
low bits of the id number the transmission, so every reply gives a valid round-trip sample. Karn's
rule would discard those samples and keep retransmitting to a peer that has become slow.

The retransmission timeout follows RFC 6298 in integer microseconds, with its own bounds. A new peer
gets the estimate over all peers, capped at `hedge_us` so that slow liars cannot inflate it, and at
least `rto_initial_us`. The second try waits as long as the first, because one missed reply is more
likely a loss than a delay; then the timeout doubles. After a failed exchange, the next one with
that peer starts at the last timeout. Otherwise a very slow peer would get every request five times
and never answer in time.

If this node handles a timeout late, the reply may be waiting unread, so it extends the timeout
once. Requests are idempotent. An exchange fails after `tries_max` transmissions.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import field
from heapq import heappop, heappush
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.protocol.discovery.messages import Request, encode_message
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Send
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream

REQUEST_BITS: Final = 64
TRY_BITS: Final = 3
"""The low bits of a request id that number the transmission, which allows eight."""


@dataclass(slots=True)
class Exchange[Purpose]:
    """A request in flight. Times are in monotonic microseconds."""

    peer: PeerId
    make: Callable[[int], Request]
    purpose: Purpose
    rto_us: int
    due_at: int = 0
    sent_at: list[int] = field(default_factory=list)
    """When each try was sent."""
    is_granted: bool = False
    """Whether this try's timeout was already extended because this node was late."""


class Rpc[Purpose]:
    """The exchanges in flight, and the round-trip estimates."""

    def __init__(self, config: DiscoveryConfig, stream: Stream) -> None:
        self._config = config
        self._stream = stream
        self._exchanges: dict[int, Exchange[Purpose]] = {}
        self._timers: list[tuple[int, int]] = []
        self._estimates: dict[PeerId, tuple[int, int]] = {}
        self._overall_estimate: tuple[int, int] | None = None
        """The round-trip estimate over all peers."""
        self._backed_off: BoundedMap[PeerId, int] = BoundedMap(config.estimates_max)
        """The last timeout used for each peer whose latest exchange failed."""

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
        """Starts an exchange. Returns None if `exchanges_max` are in flight."""
        if len(self._exchanges) >= self._config.exchanges_max:
            return None
        request = self._new_request_id()
        while request in self._exchanges:
            request = self._new_request_id()
        exchange = self._exchanges[request] = Exchange(peer, make, purpose, self.timeout_us(peer))
        return self._send(request, exchange, now_us)

    def _new_request_id(self) -> int:
        return self._stream.bits(REQUEST_BITS - TRY_BITS) << TRY_BITS

    def _send(self, request: int, exchange: Exchange[Purpose], now_us: int) -> Send:
        """Sends the next try and sets its timeout."""
        payload = encode_message(exchange.make(request + len(exchange.sent_at)))
        exchange.sent_at.append(now_us)
        exchange.is_granted = False
        self._set_due(request, exchange, now_us + exchange.rto_us)
        return Send(exchange.peer, payload)

    def _set_due(self, request: int, exchange: Exchange[Purpose], due_at: int) -> None:
        exchange.due_at = due_at
        heappush(self._timers, (due_at, request))

    def answered(self, sender: PeerId, request: int, now_us: int) -> Exchange[Purpose] | None:
        """Ends and returns the exchange for a reply. Returns None for a stray or duplicate."""
        number = request % (1 << TRY_BITS)
        exchange = self._exchanges.get(request - number)
        if exchange is None or exchange.peer != sender or number >= len(exchange.sent_at):
            return None
        del self._exchanges[request - number]
        self._backed_off.pop(sender)
        self._sample(sender, now_us - exchange.sent_at[number])
        return exchange

    def expire(self, now_us: int) -> tuple[list[Send], list[Exchange[Purpose]]]:
        """Returns the retransmissions that are due and the exchanges that have failed."""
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
                self._backed_off.put(exchange.peer, exchange.rto_us)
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
        """The peer's smoothed round-trip time, or 0 if unknown."""
        return self._estimates.get(peer, (0, 0))[0]

    def timeout_us(self, peer: PeerId) -> int:
        """The retransmission timeout for a new request: RFC 6298 section 2, clamped."""
        silent_us = self._backed_off.get(peer)
        if silent_us is not None:
            return silent_us
        config, known = self._config, self._estimates.get(peer)
        if known is not None:
            return min(max(_timeout_of(known), config.rto_min_us), config.rto_max_us)
        usual_us = _timeout_of(self._overall_estimate) if self._overall_estimate else 0
        return max(min(usual_us, config.hedge_us), config.rto_initial_us)

    def _sample(self, peer: PeerId, sample_us: int) -> None:
        self._estimates[peer] = _smoothed(self._estimates.pop(peer, None), sample_us)
        self._overall_estimate = _smoothed(self._overall_estimate, sample_us)
        if len(self._estimates) > self._config.estimates_max:
            del self._estimates[next(iter(self._estimates))]


def _timeout_of(estimate: tuple[int, int]) -> int:
    smoothed, variation = estimate
    return smoothed + max(1_000, 4 * variation)


def _smoothed(known: tuple[int, int] | None, sample_us: int) -> tuple[int, int]:
    """Updates the (smoothed round-trip time, variation) pair with a sample."""
    if known is None:
        return sample_us, sample_us // 2
    smoothed, variation = known
    variation = (3 * variation + abs(smoothed - sample_us)) // 4
    return (7 * smoothed + sample_us) // 8, variation
