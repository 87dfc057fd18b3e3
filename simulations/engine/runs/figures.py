"""Names the numbers in a run's `measurements`, for tables, plots and CSV."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from ..link_usage import ALL, DIRECTIONS, ROLES
from ..scopes import SCOPES, SHARED
from .statistics import Interval, interval

Record = Mapping[str, Any]
"""The result of `Measurements.to_plain`, or one interval of its timeline."""

_BY_REASON: Final = ("writes", "refused_by_reason")
_BY_CAUSE: Final = ("delivery", "never_delivered_by_cause")


@dataclass(frozen=True, slots=True)
class Figure:
    """One number of a run. `key` names it in JSON and CSV, and `path` finds it in a record."""

    key: str
    heading: str
    path: tuple[str, ...]
    is_detail: bool = False
    """Whether the terminal leaves it to the report."""

    def of(self, record: Record) -> float | None:
        """Its value, or None if the run did not measure it."""
        parents, name = self.path[:-1], self.path[-1]
        for parent in parents:
            if parent not in record:
                return 0.0 if parent == _BY_CAUSE[-1] else None
            record = record[parent]
        value = record.get(name, 0 if parents in (_BY_REASON, _BY_CAUSE) else None)
        return None if value is None else float(value)

    def error_of(self, record: Record) -> float | None:
        """Its standard error within one run, if it is a percentile."""
        rank, _, unit = self.path[-1].rpartition("_")
        if rank not in ("p50", "p90", "p99"):
            return None
        return replace(self, path=(*self.path[:-1], f"{rank}_error_{unit}")).of(record)

    def over(self, records: Iterable[Record]) -> Interval | None:
        """Its mean over the runs that measured it, or None if none did."""
        values = [value for record in records if (value := self.of(record)) is not None]
        return interval(values).within(0) if values else None


def _times(name: str, *path: str, unit: str = "ms") -> tuple[Figure, ...]:
    key = name.replace(" ", "_").replace("-", "_")
    return tuple(
        Figure(f"{key}_{rank}_{unit}", f"{name} {rank} {unit}", (*path, f"{rank}_{unit}"))
        for rank in ("p50", "p90", "p99", "max")
    )


def _rates(name: str, heading: str) -> tuple[Figure, Figure]:
    parent = f"{name}_per_node"
    return (
        Figure(f"node_{name}_per_s", f"{heading}/s per node", (parent, "mean_per_s")),
        Figure(f"busiest_{name}_per_s", f"{heading}/s, busiest node", (parent, "max_per_s")),
    )


def _link(role: str) -> tuple[Figure, ...]:
    key, name = ("", "") if role == ALL else (f"{role}_", f"{ROLES[role]}: ")
    return tuple(
        Figure(
            f"{key}{statistic}_{direction}_per_s",
            f"{name}{statistic} bytes/s {direction}",
            ("links", role, direction, f"{statistic}_per_s"),
        )
        for direction in DIRECTIONS
        for statistic in ("mean", "peak")
    )


def _scope(scope: str) -> tuple[Figure, ...]:
    refused = Figure(f"{scope}_refused", f"{scope} refused", (scope, "writes", "refused"))
    return refused, *_times(scope, scope, "delivery")[:3]


def _details(*figures: Figure) -> tuple[Figure, ...]:
    return tuple(replace(figure, is_detail=True) for figure in figures)


NEVER_DELIVERED: Final = Figure(
    "never_delivered", "never delivered", ("delivery", "never_delivered")
)
ACCEPTED: Final = Figure("writes_accepted", "writes accepted", ("writes", "accepted"))
_WRITES: Final = (ACCEPTED, Figure("writes_refused", "writes refused", ("writes", "refused")))
_OTHER_TOPICS: Final = (
    (
        *_times("delivery to most", "delivery_to_most")[:2],
        *_times("delivery", "delivery"),
        NEVER_DELIVERED,
        *_times("catch-up", "catch_up", unit="s"),
        Figure("catch_up_unfinished", "never caught up", ("catch_up", "unfinished")),
        Figure("false_deaths", "false deaths", ("false_deaths",)),
        Figure("converged_s", "converged s", ("converged_s",)),
        Figure(
            "busiest_link_percent", "busiest link, % used", ("congestion", "busiest_link_percent")
        ),
    ),
    tuple(figure for scope in SCOPES for figure in _scope(scope)),
    _details(
        *_times("shared delivery to most", SHARED, "delivery_to_most")[:1],
        *_times("first write", "delivery", "first"),
        *_times("later writes", "delivery", "later"),
    ),
    (
        Figure("revocations_issued", "revocations issued", ("revocations", "issued")),
        Figure("revocation_p50_ms", "revocation p50 ms", ("revocations", "p50_ms")),
        Figure("revocation_max_ms", "revocation, last node ms", ("revocations", "max_ms")),
    ),
    _link(ALL),
    *(_details(*_link(role)) for role in ROLES if role != ALL),
    _rates("bytes", "bytes"),
    _details(*_rates("signatures_made", "signed"), *_rates("signatures_verified", "verified")),
)


def refusals(records: Iterable[Record]) -> list[Figure]:
    """A figure for each reason for which one of the runs refused a write."""
    reasons = {
        reason
        for record in records
        if "writes" in record
        for reason in record["writes"]["refused_by_reason"]
    }
    return [
        Figure(f"refused_{reason}", f"refused: {reason}", (*_BY_REASON, reason))
        for reason in sorted(reasons)
    ]


def _causes(records: Iterable[Record]) -> list[Figure]:
    """A figure for each cause for which one of the runs did not deliver a write."""
    causes = {x for record in records for x in record.get("delivery", {}).get(_BY_CAUSE[-1], ())}
    return [
        Figure(f"undelivered_{x}", f"undelivered: {x}", (*_BY_CAUSE, x)) for x in sorted(causes)
    ]


def by_topic(records: Iterable[Record], *, with_details: bool = True) -> list[list[Figure]]:
    """The figures that at least one run measured, in groups that each suit one table."""
    records = list(records)
    topics = (
        [figure for figure in topic if any(figure.of(record) is not None for record in records)]
        for topic in ((*_WRITES, *refusals(records)), *_OTHER_TOPICS, _causes(records))
    )
    return [topic for topic in topics if topic and (with_details or not topic[0].is_detail)]


def figures_in(records: Iterable[Record], *, with_details: bool = True) -> list[Figure]:
    """The figures that at least one run measured."""
    return [figure for topic in by_topic(records, with_details=with_details) for figure in topic]


def values_of(record: Record) -> dict[str, float]:
    """One run's values by key, without the reasons for refusals, which differ between runs."""
    figures = (figure for topic in (_WRITES, *_OTHER_TOPICS) for figure in topic)
    return {each.key: value for each in figures if (value := each.of(record)) is not None}


def busiest_nodes(record: Record) -> dict[str, str]:
    """The name of the busiest node by each measure, such as "bytes"."""
    return {
        key.removesuffix("_per_node"): rates["busiest"]
        for key, rates in record.items()
        if key.endswith("_per_node") and "busiest" in rates
    }
