"""DHT lookups: their latency under loss, how often the answer is right, and their CPU time.

Both measurements belong to `hive bench network` and run the production state machines: `under_loss`
in virtual time, and `cost` on real sockets.
"""

from __future__ import annotations

from typing import Final

from ..fixtures.socket_dht import CostRow, SocketDht
from ..fixtures.virtual_dht import LossRow, VirtualDht

LOSS_PERCENTS: Final = (0, 2, 5)


def under_loss(
    *, peer_count: int = 300, lookup_count: int = 500, seed: int = 1
) -> tuple[LossRow, ...]:
    """Measures one simulated network at each loss rate, in about 20 CPU seconds by default."""
    village = VirtualDht(seed, peer_count)
    return tuple(village.measure(loss, lookup_count) for loss in LOSS_PERCENTS)


def cost(*, peer_count: int = 20, lookup_count: int = 300, seed: int = 1) -> CostRow:
    """Lookups per CPU second among peers that all know each other. Takes about 3 seconds."""
    with SocketDht(seed, peer_count) as street:
        return street.measure(lookup_count)
