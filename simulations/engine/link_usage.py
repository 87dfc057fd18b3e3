"""What running nodes sent and received, second by second, for sizing their links.

A mean is over the seconds in which nodes ran during the inject phase. A peak is the busiest second
of any one node, and also covers the recovery after that phase.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

MEMBER: Final = "member"
CELL_SUPER_PEER: Final = "cell_super_peer"
CLUSTER_SUPER_PEER: Final = "cluster_super_peer"
ALL: Final = "all"
ROLES: Final = {
    MEMBER: "member",
    CELL_SUPER_PEER: "super-peer of a cell",
    CLUSTER_SUPER_PEER: "super-peer of a cluster",
    ALL: "any node",
}
"""Each role's name in text."""
DIRECTIONS: Final = ("sent", "received")


@dataclass(slots=True)
class _Rate:
    """The bytes of some node-seconds."""

    weighted_bytes: float = 0.0
    peak_bytes: int = 0

    def add(self, bytes_count: int, weight: float) -> None:
        self.weighted_bytes += weight * bytes_count
        self.peak_bytes = max(self.peak_bytes, bytes_count)


@dataclass(slots=True)
class _Second:
    """The nodes of one role in one second."""

    weight: float = 0.0
    rates: dict[str, _Rate] = field(default_factory=lambda: defaultdict(_Rate))
    """By direction."""


class LinkUsage:
    """Collects node-seconds. The inject phase has those before `duration_s`."""

    def __init__(self) -> None:
        self.duration_s: int | None = None
        """None while the inject phase lasts."""
        self._seconds: dict[str, dict[int, _Second]] = defaultdict(lambda: defaultdict(_Second))
        """By role and second."""
        self._kinds: dict[tuple[str, str], dict[str, _Rate]] = defaultdict(
            lambda: defaultdict(_Rate)
        )
        """By role and direction, and then by kind of traffic."""

    def add(
        self, second: int, role: str, weight: float, by_direction: Sequence[Mapping[str, int]]
    ) -> None:
        """Adds one second of a node that stands for `weight` nodes.

        `by_direction` has its bytes by kind of traffic, in the order of `DIRECTIONS`.
        """
        mean_weight = weight if self.duration_s is None else 0.0
        for group in (role, ALL):
            sample = self._seconds[group][second]
            sample.weight += weight
            for direction, by_kind in zip(DIRECTIONS, by_direction, strict=True):
                sample.rates[direction].add(sum(by_kind.values()), weight)
                kinds = self._kinds[group, direction]
                for kind, bytes_count in by_kind.items():
                    kinds[kind].add(bytes_count, mean_weight)

    def to_plain(self) -> dict[str, Any]:
        """By role: the mean number of running `nodes`, and the rates in each direction."""
        return {role: self._role(role) for role in ROLES if role in self._seconds}

    def _role(self, role: str) -> dict[str, Any]:
        seconds = self._seconds[role]
        duration_s = self.duration_s or max(self._seconds[ALL]) + 1
        node_seconds = sum(sample.weight for at_s, sample in seconds.items() if at_s < duration_s)
        data: dict[str, Any] = {"nodes": node_seconds / duration_s}
        for direction in DIRECTIONS:
            kinds = self._kinds[role, direction]
            peaks = {at_s: sample.rates[direction].peak_bytes for at_s, sample in seconds.items()}
            total = _Rate(sum(rate.weighted_bytes for rate in kinds.values()), max(peaks.values()))
            largest_first = sorted(kinds, key=lambda kind: (-kinds[kind].weighted_bytes, kind))
            data[direction] = {
                **_per_second(total, node_seconds),
                "peak_at_s": Counter(peaks).most_common(1)[0][0],
                "by_kind": {kind: _per_second(kinds[kind], node_seconds) for kind in largest_first},
            }
        return data

    def timeline(self, interval_count_max: int) -> dict[str, list[dict[str, Any]]]:
        """By role, the rates in each interval in which one of its nodes ran."""
        step_s = max(self._seconds.get(ALL, ()), default=0) // interval_count_max + 1
        roles = (role for role in ROLES if role != ALL and role in self._seconds)
        return {role: self._intervals(role, step_s) for role in roles}

    def _intervals(self, role: str, step_s: int) -> list[dict[str, Any]]:
        intervals: dict[int, list[_Second]] = defaultdict(list)
        for at_s, sample in self._seconds[role].items():
            intervals[at_s - at_s % step_s].append(sample)
        return [
            {"at_s": at_s, **{direction: _merged(samples, direction) for direction in DIRECTIONS}}
            for at_s, samples in intervals.items()
        ]


def _merged(samples: Sequence[_Second], direction: str) -> dict[str, int]:
    rates = [sample.rates[direction] for sample in samples]
    total = _Rate(
        sum(rate.weighted_bytes for rate in rates), max(rate.peak_bytes for rate in rates)
    )
    node_seconds = sum(sample.weight for sample in samples)
    return {key: round(value) for key, value in _per_second(total, node_seconds).items()}


def _per_second(rate: _Rate, node_seconds: float) -> dict[str, float]:
    mean = {"mean_per_s": rate.weighted_bytes / node_seconds} if node_seconds else {}
    return mean | {"peak_per_s": rate.peak_bytes}
