"""What was verified lately: ids to tell duplicates by, and payloads to answer grafts with."""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import dataclass, field, replace

from hive.protocol.dissemination.config import TreeConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId


@dataclass(frozen=True, slots=True)
class Origin:
    """How a payload came: hops at arrival (0: born here), past the tree or not, its gateway, from
    whom."""

    hops: int
    is_aside: bool
    gateway: bytes
    source: PeerId | None


@dataclass(frozen=True, slots=True)
class Payload:
    """A verified delta as it is passed on."""

    id: bytes
    namespace: str
    residency: tuple[str, ...]
    envelope: bytes
    origin: Origin
    kept_at: MonotonicUs
    last_delta: bytes = b""
    """The full id of its last delta, by which the store is asked whether it is durable."""
    org: bytes = b""
    """The author's organisation, whose share of links and caches it uses."""


@dataclass(slots=True)
class Arriving:
    """Who pushed an id that ingress has not decided yet, or did not take from one of them."""

    ways: dict[PeerId, Origin] = field(default_factory=dict)
    is_in_vain: bool = False


ANNOUNCED = Origin(0, True, b"", None)
"""How an announcer came by what it holds: not our concern."""


class Payloads:
    """Bounded by time and bytes for payloads, by count for ids."""

    def __init__(self, config: TreeConfig) -> None:
        self._config = config
        self._seen: OrderedDict[bytes, tuple[str, Origin]] = OrderedDict()
        self._kept: OrderedDict[bytes, Payload] = OrderedDict()
        self._ids_of: dict[bytes, OrderedDict[bytes, None]] = {}
        self._bytes_of: dict[bytes, int] = {}
        self.bytes_kept = 0

    def __contains__(self, id: bytes) -> bool:
        return id in self._seen

    def seen(self, id: bytes) -> tuple[str, Origin] | None:
        """The namespace of a verified id and how it came."""
        return self._seen.get(id)

    def get(self, id: bytes) -> Payload | None:
        """The payload, where it is still kept."""
        return self._kept.get(id)

    def put(self, payload: Payload) -> None:
        """Keeps a payload, if necessary at the cost of the organisation that has the most."""
        if payload.id in self._seen:
            return
        if len(self._seen) >= self._config.seen_max:
            self._seen.popitem(last=False)
        self._seen[payload.id] = (payload.namespace, payload.origin)
        if payload.id in self._kept:  # ids may be forgotten before payloads are
            self._drop(payload.id)
        self._kept[payload.id] = payload
        self._ids_of.setdefault(payload.org, OrderedDict())[payload.id] = None
        self._count(payload.org, len(payload.envelope))
        while self.bytes_kept > self._config.cache_bytes_max:
            largest = max(self._bytes_of, key=self._bytes_of.__getitem__)
            self._drop(next(iter(self._ids_of[largest])))

    def came_from(self, id: bytes, origin: Origin) -> None:
        """Another way to the same payload turned out the better one."""
        known = self._seen.get(id)
        if known is not None:
            self._seen[id] = (known[0], origin)
        kept = self._kept.get(id)
        if kept is not None:
            self._kept[id] = replace(kept, origin=origin)

    def forget(self, id: bytes, rest: bytes) -> None:
        """A memory of this payload was forgotten: grafts get the rest, or nothing."""
        kept = self._kept.get(id)
        if kept is None:
            return
        if rest:
            self._count(kept.org, len(rest) - len(kept.envelope))
            self._kept[id] = replace(kept, envelope=rest)
        else:
            self._drop(id)

    def expire(self, now_us: MonotonicUs) -> None:
        """Forgets payloads whose time is over."""
        horizon = now_us - self._config.cache_us
        while self._kept and next(iter(self._kept.values())).kept_at < horizon:
            self._drop(next(iter(self._kept)))

    def _drop(self, id: bytes) -> None:
        dropped = self._kept.pop(id)
        self._count(dropped.org, -len(dropped.envelope))
        del self._ids_of[dropped.org][id]
        if not self._ids_of[dropped.org]:
            del self._ids_of[dropped.org], self._bytes_of[dropped.org]

    def _count(self, org: bytes, size: int) -> None:
        self.bytes_kept += size
        self._bytes_of[org] = self._bytes_of.get(org, 0) + size
