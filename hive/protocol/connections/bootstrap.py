"""Chooses the bootstrap addresses (seeds) and former contacts to *greet* with a handshake.

A node without contacts greets every seed. Other nodes occasionally greet an unreached one, which
reconnects two groups of nodes that restarted during a partition. The last addresses of expired
contacts are kept in case the seeds are gone.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from hive.protocol.connections.handshake import Handshakes, KnownPeer
from hive.protocol.core import Effects
from hive.protocol.events import Dial, Endpoint
from hive.protocol.limits.bounded import SharedMap
from hive.protocol.settings.connections import HandshakeConfig
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream

FORMER_COUNT_MAX: Final = 64
"""Former contacts kept. The organisation with the most loses its oldest first."""
FORMER_TURN: Final = 16
"""One greeting in this many goes to a former contact (about 5 B/s), since most never return."""

ALONE_WAIT_DIVISOR: Final = 4
"""A node without contacts retries after 1/4 of the time for which it has had none, and at the
latest after `bootstrap_interval_us`.
"""


class Bootstrap:
    """Schedules greetings to bootstrap addresses and former contacts."""

    def __init__(self, handshakes: Handshakes, config: HandshakeConfig, stream: Stream) -> None:
        self._handshakes = handshakes
        self._config = config
        self._stream = stream
        self._seeds: tuple[Endpoint, ...] = ()
        self._former: SharedMap[PeerId, Endpoint] = SharedMap(FORMER_COUNT_MAX, 1)
        self._due_at = MonotonicUs(0)
        self._alone_at: MonotonicUs | None = None
        """Since when this node has had no contacts."""

    @property
    def deadline(self) -> MonotonicUs | None:
        """When the next greeting is due."""
        return self._due_at if self._seeds or self._former else None

    @property
    def former(self) -> list[Endpoint]:
        """The last addresses of contacts whose records expired, oldest first."""
        return [endpoint for _, endpoint in self._former.items()]

    def begin(self, seeds: Iterable[Endpoint], now: Now) -> Effects:
        """Greets these addresses now, and later again those at which no contact is reached."""
        self._seeds = tuple(seeds)
        self._due_at = MonotonicUs(now.monotonic_us + self._config.repeat_interval_us)
        return [Dial(endpoint) for endpoint in self._seeds]

    def make_due(self, now: Now) -> None:
        """Makes the next greeting due now, because no contact is left."""
        self._due_at = now.monotonic_us

    def remember_former(self, known: KnownPeer) -> None:
        """Remembers an expired contact's address. It may have a newer record that never arrived."""
        self._former.put(known.chain.org, known.peer, known.endpoint)

    def reached(self, peer: PeerId) -> None:
        """Removes a peer from the former contacts, because it is a contact again."""
        self._former.pop(peer)

    def is_due(self, now: Now) -> bool:
        """Whether a greeting is due."""
        return self._due_at <= now.monotonic_us

    def next(self, now: Now) -> Effects:
        """Greets one unreached address, or all seeds if this node has no contacts.

        Greeting all seeds backs off, because each attempt costs them a handshake, and the cause may
        be their load or this node's own clock.
        """
        is_alone, wait_us = not self._handshakes.known, self._config.bootstrap_interval_us
        self._alone_at = (self._alone_at or now.monotonic_us) if is_alone else None
        if self._alone_at is not None:
            alone_us = now.monotonic_us - self._alone_at
            least_us = self._config.repeat_interval_us
            wait_us = min(max(least_us, alone_us // ALONE_WAIT_DIVISOR), wait_us)
        self._due_at = MonotonicUs(now.monotonic_us + wait_us)
        if is_alone:
            return [Dial(at) for at in self._seeds]
        lost = self._unreached()
        return [Dial(lost[self._stream.below(len(lost))])] if lost else []

    def rest(self, now: Now) -> None:
        """Postpones the next check by `bootstrap_rest_us`, unless there are former contacts."""
        if not self._former:
            self._due_at = MonotonicUs(now.monotonic_us + self._config.bootstrap_rest_us)

    def _unreached(self) -> list[Endpoint]:
        if self._former and not self._stream.below(FORMER_TURN):
            return self.former
        known = [each for _, each in self._handshakes.known.items()]
        live = [each for each in known if each.is_reached and not each.is_dead]
        reached = dict.fromkeys(door for each in live for door in each.all_endpoints)
        return [endpoint for endpoint in self._seeds if endpoint not in reached]
