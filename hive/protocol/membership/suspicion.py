"""Suspicion timeouts, after Lifeguard (arXiv 1707.00788) section IV.B.

- shortest = multiplier · max(1, log10 n) · probe interval, and at least the configured floor
- longest = factor · shortest
- timeout = max(shortest, longest − (longest − shortest) · log(C + 1) / log(k + 1))

C is the number of accusers after the first, and k the number of confirmations wanted. The
logarithms are fixed-point, so every platform computes the same timeout.
"""

from __future__ import annotations

from functools import lru_cache

from hive.lazy_dataclass import dataclass
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId

_FRACTION_BITS = 20
_WORKING_BITS = 40


@lru_cache(maxsize=4_096)
def log2_fixed(number: int) -> int:
    """log2 of a positive integer in units of 2^-20, by repeated squaring."""
    whole = number.bit_length() - 1
    mantissa = (number << _WORKING_BITS) >> whole
    fraction = 0
    for _ in range(_FRACTION_BITS):
        mantissa = mantissa * mantissa >> _WORKING_BITS
        fraction <<= 1
        if mantissa >> (_WORKING_BITS + 1):
            mantissa >>= 1
            fraction |= 1
    return whole << _FRACTION_BITS | fraction


def shortest_us(live_count: int, multiplier_milli: int, probe_interval_us: int) -> int:
    """The timeout of a fully confirmed suspicion among `live_count` members."""
    ten = log2_fixed(10)
    return probe_interval_us * multiplier_milli * max(ten, log2_fixed(live_count)) // (1_000 * ten)


def confirmations_wanted(live_count: int, confirmations: int) -> int:
    """Lifeguard's k, or 0 if fewer than k members exist besides the subject and the accuser."""
    return confirmations if live_count - 2 >= confirmations else 0


def timeout_us(shortest: int, factor: int, wanted: int, confirmed: int) -> int:
    """The suspicion timeout with `confirmed` of the `wanted` confirmations."""
    if confirmed >= wanted:
        return shortest
    longest = factor * shortest
    shrunk = (longest - shortest) * log2_fixed(confirmed + 1) // log2_fixed(wanted + 1)
    return max(shortest, longest - shrunk)


def sends_max(live_count: int, multiplier: int) -> int:
    """How often a statement is sent: multiplier · ceil(log10(n + 1))."""
    return multiplier * len(str(live_count))


RECHECKS = 2
"""How often a suspect is rechecked shortly before its timer expires."""


@dataclass(slots=True)
class _Timer:
    started_at: int
    shortest: int
    factor: int
    wanted: int
    deadline: int
    asks_left: int = RECHECKS

    def due_at(self, ask_us: int) -> int:
        """When the next recheck is due or, with none left, when the timer expires."""
        return self.deadline - self.asks_left * ask_us


class Suspicions:
    """Suspicion timers, one per suspect. Rechecks are `ask_us` apart and precede the expiry."""

    def __init__(self, ask_us: int) -> None:
        self._ask_us = ask_us
        self._timers: dict[PeerId, _Timer] = {}
        self._deadline: int | None = None

    @property
    def deadline(self) -> MonotonicUs | None:
        """When the next recheck or expiry is due."""
        return None if self._deadline is None else MonotonicUs(self._deadline)

    def wanted(self, subject: PeerId) -> int:
        """The confirmations wanted for the suspicion of `subject`, or 0 if it has no timer."""
        timer = self._timers.get(subject)
        return 0 if timer is None else timer.wanted

    def begin(self, subject: PeerId, now_us: int, shortest: int, factor: int, wanted: int) -> None:
        """Starts the timer for a first accusation."""
        deadline = now_us + timeout_us(shortest, factor, wanted, 0)
        self._timers[subject] = _Timer(now_us, shortest, factor, wanted, deadline)
        self._update_deadline()

    def confirm(self, subject: PeerId, confirmed: int) -> None:
        """Shortens the timeout for `confirmed` confirmations, measured from the timer's start."""
        if (timer := self._timers.get(subject)) is not None:
            wait = timeout_us(timer.shortest, timer.factor, timer.wanted, confirmed)
            timer.deadline = min(timer.deadline, timer.started_at + wait)
            self._update_deadline()

    def cancel(self, subject: PeerId) -> None:
        if self._timers.pop(subject, None) is not None:
            self._update_deadline()

    def delay(self, by_us: int) -> None:
        """Postpones all timers after a local stall of `by_us`."""
        for timer in self._timers.values():
            timer.started_at += by_us
            timer.deadline += by_us
        self._update_deadline()

    def take_rechecks(self, now_us: int) -> list[PeerId]:
        """Returns the suspects due for a recheck, sorted by peer id. Expired ones are left out."""
        if self._deadline is None or now_us < self._deadline:
            return []
        due = []
        for peer in sorted(self._timers):
            timer = self._timers[peer]
            if timer.asks_left and timer.due_at(self._ask_us) <= now_us:
                timer.asks_left -= 1
                if timer.deadline > now_us:
                    due.append(peer)
        self._update_deadline()
        return due

    def extend_until(self, until_us: int) -> None:
        """Extends every timer to at least `until_us`."""
        for timer in self._timers.values():
            timer.deadline = max(timer.deadline, until_us)
        self._update_deadline()

    def take_due(self, now_us: int) -> list[PeerId]:
        """Removes the expired timers and returns their subjects, sorted by peer id."""
        if self._deadline is None or now_us < self._deadline:
            return []
        due = sorted(peer for peer, timer in self._timers.items() if timer.deadline <= now_us)
        for peer in due:
            del self._timers[peer]
        self._update_deadline()
        return due

    def _update_deadline(self) -> None:
        due = (timer.due_at(self._ask_us) for timer in self._timers.values())
        self._deadline = min(due, default=None)
