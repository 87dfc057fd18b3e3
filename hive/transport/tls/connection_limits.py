"""Limits on incoming connections: in total, per subnet and while unauthenticated."""

from __future__ import annotations

import trio

from hive.addresses import Address, crowder_among, subnet_of
from hive.transport.stream_config import StreamConfig


class Places:
    """A fixed number of slots for unauthenticated connections.

    When all are taken, the subnet or host with the most loses one. If shares are even, a connection
    from a new subnet evicts the oldest. Eviction cancels the connection's cancel scope, `stay`.
    """

    __slots__ = ("_count_max", "_held")

    def __init__(self, count_max: int) -> None:
        self._count_max = count_max
        self._held: list[tuple[Address, trio.CancelScope]] = []

    def __len__(self) -> int:
        return len(self._held)

    def take(self, address: Address, stay: trio.CancelScope) -> bool:
        """Takes a slot, or returns False. After success, the caller must call `leave`."""
        if len(self._held) >= self._count_max:
            held = [each for each, _ in self._held]
            place = crowder_among(held, address)
            if place is None and subnet_of(address) in map(subnet_of, held):
                return False
            self._held.pop(place or 0)[1].cancel()
        self._held.append((address, stay))
        return True

    def leave(self, stay: trio.CancelScope) -> None:
        """Releases the slot, unless it was already evicted."""
        self._held = [each for each in self._held if each[1] is not stay]


class Turnstile:
    """Counts accepted streams; its memory is bounded by `stream_count_max`.

    `greeting` holds the slots for TLS handshakes. `anonymous` holds those for streams without a
    certificate, which both enrolment and renewal need.
    """

    __slots__ = ("_config", "_subnets", "anonymous", "count", "greeting")

    def __init__(self, config: StreamConfig) -> None:
        self._config = config
        self._subnets: dict[bytes, int] = {}
        self.greeting = Places(config.handshake_count_max)
        self.anonymous = Places(config.anonymous_count_max)
        self.count = 0

    def enter(self, address: Address) -> bool:
        """Takes a slot, or returns False. After success, the caller must call `leave`."""
        subnet = subnet_of(address)
        inside = self._subnets.get(subnet, 0)
        is_full = self.count >= self._config.stream_count_max
        if is_full or inside >= self._config.stream_per_subnet_count_max:
            return False
        self._subnets[subnet] = inside + 1
        self.count += 1
        return True

    def leave(self, address: Address) -> None:
        """Releases the slot."""
        subnet = subnet_of(address)
        inside = self._subnets[subnet] - 1
        if inside:
            self._subnets[subnet] = inside
        else:
            del self._subnets[subnet]
        self.count -= 1
