"""Packs payloads into `Push` messages, and holds the counters of the trees."""

from __future__ import annotations

from collections.abc import Iterable

from hive.lazy_dataclass import dataclass
from hive.protocol.dissemination.payloads import Payload
from hive.protocol.messages import DELTA_COUNT_MAX, HOPS_MAX, Push
from hive.protocol.settings.dissemination import TreeConfig


@dataclass(slots=True)
class Counts:
    """Counters for metrics."""

    pushed: int = 0
    duplicates: int = 0
    announced: int = 0
    grafts: int = 0
    prunes: int = 0
    deferred: int = 0
    """Payloads of a batch that did not fit the link's window or budget."""
    digests_dropped: int = 0
    withheld: int = 0
    """Payloads and ids that were not sent because of residency."""
    blamed: int = 0
    pulled: int = 0
    """Overdue payloads that were fetched under load, without a graft."""


def parcels(
    payloads: Iterable[Payload], is_aside: bool, config: TreeConfig
) -> list[tuple[int, int, bytes]]:
    """Packs payloads that took alike routes. Returns (count, bytes, body) per message."""
    groups: list[list[bytes]] = [[]]
    size, hops, gateway = 0, 0, b""
    for payload in payloads:
        hops = max(hops, payload.origin.hops)
        gateway = payload.origin.gateway
        length = len(payload.envelope)
        is_too_big = size + length > config.message_bytes_max
        if groups[-1] and (is_too_big or len(groups[-1]) == DELTA_COUNT_MAX):
            groups.append([])
            size = 0
        groups[-1].append(payload.envelope)
        size += length
    hops = min(hops + 1, HOPS_MAX)
    return [
        (len(some), sum(map(len, some)), Push(hops, int(is_aside), gateway, tuple(some)).to_body())
        for some in groups
    ]
