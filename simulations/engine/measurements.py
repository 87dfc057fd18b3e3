"""What a run measured, in the same form at every level of simulation.

A figure that was not measured is None here, and absent from the JSON and the text. Times count from
the start of the inject phase, as they do in a scenario's events.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from hive.wire.clock import SECOND_US

from .link_usage import ALL, LinkUsage
from .percentiles import percentiles
from .sampled_figures import only_validated
from .scopes import SCOPES

INTERVAL_COUNT_MAX: Final = 60
SATURATED_SHARE: Final = 0.9
"""A link that is in use for this much of the inject phase is too slow for its load."""
MOST_HOLDERS_SHARE: Final = 0.9
NODE_DOWN: Final = "node_down"
"""The reason for a write whose node was not running, or stopped before it answered."""
CAUSES: Final = {
    "revoked": "a revocation of its author or node cut it off",
    "copies_lost": "every copy was lost first, with its disk or node",
    "forked": "its log was forked",
    "reissued": "it was signed again, and spread under a new id",
    "namespace_retired": "its namespace was retired",
    "no_longer_holder": "a holder lost the namespace first",
    "malicious_writer": "a malicious node accepted it and kept it",
    "holder_down": "a holder was not running when the run ended",
    "in_transit": "a running holder had not fetched it when the run ended",
}
"""Why an accepted write did not reach all of its holders."""

PER_NODE: Final = {
    "bytes_per_node": "bytes sent",
    "signatures_made_per_node": "signatures made",
    "signatures_verified_per_node": "signatures verified",
}


@dataclass(frozen=True, slots=True)
class WriteResult:
    """What became of one write command, which a user sent at `at_us`."""

    at_us: int
    refusal: str = ""
    """The reason; empty if the write was accepted."""
    delivery_us: int | None = None
    """The time until the last holder had stored it, of those that were not down or cut off from
    the writer. None if there was none."""
    most_holders_us: int | None = None
    """The time until `MOST_HOLDERS_SHARE` of the same holders had stored it."""
    is_undelivered: bool = False
    """Whether some holder had not received the accepted write by the end of the run."""
    is_first: bool = False
    """Whether its author had not yet written to the namespace."""
    cause: str = ""
    """For an undelivered write, one of `CAUSES`."""
    scope: str = ""
    """One of `SCOPES`, or empty if it is unknown."""


@dataclass(frozen=True, slots=True)
class CatchUp:
    """How a node fetched the writes that it had missed."""

    at_us: int
    """When the fault ended, or the node started."""
    write_count: int
    time_us: int | None
    """From then until it had stored them all. None if the run ended first."""
    weight: float = 1.0
    """How many nodes it stands for."""


@dataclass(frozen=True, slots=True)
class Recovery:
    """The end of the faults that ended at one time."""

    at_us: int
    name: str
    agreed_us: int | None
    """From then until all nodes were running and agreed on the membership, if they did."""


@dataclass(frozen=True, slots=True)
class Congestion:
    """The load on links of a limited speed. The drops cover the whole run."""

    busiest_share: float
    """For how much of the inject phase the busiest link was in use, in one direction."""
    dropped_datagram_count: int
    dropped_frame_count: int


@dataclass(frozen=True, slots=True)
class NodeSample:
    """How much a node counts in a mean."""

    weight: float
    running_s: float


@dataclass(frozen=True, slots=True)
class RevocationResult:
    """How one revocation spread, counted from when its issuer had stored it."""

    times_us: Sequence[int] = ()
    """For each other node that kept running, the time until it had stored the revocation."""
    restarted_count: int = 0
    """The nodes that got it only after a restart. They are not timed."""
    unreached_count: int = 0
    is_issued: bool = True
    """False if the issuer was down at the scheduled time."""


@dataclass(frozen=True, slots=True, order=True)
class FaultSpan:
    """When a fault was active."""

    from_us: int
    until_us: int
    name: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Measurements:
    """The raw figures of one run."""

    duration_us: int
    """The length of the inject phase."""
    writes: Sequence[WriteResult] | None = None
    revocations: Sequence[RevocationResult] = ()
    faults: Sequence[FaultSpan] = ()
    converged_us: int | None = None
    """The time from the end of the inject phase until the nodes agreed."""
    bytes_per_node: Mapping[str, int] | None = None
    """By node name, what it sent during `duration_us`. The signatures cover the same time."""
    signatures_made_per_node: Mapping[str, int] | None = None
    signatures_verified_per_node: Mapping[str, int] | None = None
    samples: Mapping[str, NodeSample] | None = None
    """By node name. Without them, every node counts once and for the whole duration."""
    links: LinkUsage | None = field(default=None, compare=False)
    congestion: Congestion | None = None
    catch_ups: Sequence[CatchUp] = ()
    recoveries: Sequence[Recovery] = ()
    """In order of time."""
    false_death_count: int | None = None
    """How often a running and reachable node was declared dead."""
    is_sampled: bool = False
    """Whether only some nodes ran, so that some figures would be wrong."""
    copies_per_delivery: float | None = None
    """How often a node that stored a write received it, on average."""

    @property
    def is_link_too_slow(self) -> bool:
        """Whether a link was saturated, or overflowed in a run that never converged."""
        load = self.congestion
        if load is None:
            return False
        has_overflowed = bool(load.dropped_datagram_count or load.dropped_frame_count)
        is_stuck = has_overflowed and self.converged_us is None
        return is_stuck or load.busiest_share >= SATURATED_SHARE

    def to_plain(self) -> dict[str, Any]:
        """The summary for JSON."""
        data = self._figures()
        return only_validated(data) if self.is_sampled else data

    def _figures(self) -> dict[str, Any]:
        data: dict[str, Any] = {"duration_s": self.duration_us / SECOND_US}
        if self.writes is not None:
            data |= _summary_of_writes(self.writes)
            for key, is_first in (("first", True), ("later", False)):
                if part := _delivery([each for each in self.writes if each.is_first == is_first]):
                    data["delivery"][key] = part
            for scope in SCOPES:
                if writes := [write for write in self.writes if write.scope == scope]:
                    data[scope] = _summary_of_writes(writes) | _refusal_span(writes)
            if undelivered := [write for write in self.writes if write.is_undelivered]:
                data["undelivered"] = [
                    {"at_s": write.at_us / SECOND_US, "cause": write.cause} for write in undelivered
                ]
        if self.revocations:
            data["revocations"] = _spread(self.revocations)
        data |= self._recovery_figures()
        for key in PER_NODE:
            if self.duration_us and (counts := getattr(self, key)):
                data[key] = self._rates(counts)
        if self.links and (links := self.links.to_plain()):
            data["links"] = links
            kinds = links[ALL]["sent"]["by_kind"]
            data["bytes_by_kind_per_s"] = {
                kind: rate["mean_per_s"] for kind, rate in kinds.items() if rate.get("mean_per_s")
            }
        if self.congestion:
            data["congestion"] = {
                "busiest_link_percent": 100 * self.congestion.busiest_share,
                "dropped_datagrams": self.congestion.dropped_datagram_count,
                "dropped_frames": self.congestion.dropped_frame_count,
                "is_too_slow": self.is_link_too_slow,
            }
        if self.copies_per_delivery is not None:
            data["copies_per_delivery"] = self.copies_per_delivery
        return data | {"timeline": self._timeline()}

    def _recovery_figures(self) -> dict[str, Any]:
        """The overall time to converge is that of the last fault, if there was one."""
        data: dict[str, Any] = {}
        if self.catch_ups:
            data["catch_up"] = _summary_of_catch_ups(self.catch_ups)
        if self.recoveries:
            data["recoveries"] = [self._recovery(recovery) for recovery in self.recoveries]
        converged_us = self.converged_us
        if converged_us is not None and self.recoveries:
            converged_us = self._converged_after_us(self.recoveries[-1])
        if converged_us is not None:
            data["converged_s"] = converged_us / SECOND_US
        if self.false_death_count is not None:
            data["false_deaths"] = self.false_death_count
        return data

    def _recovery(self, recovery: Recovery) -> dict[str, Any]:
        data: dict[str, Any] = {"fault": recovery.name, "ended_s": recovery.at_us / SECOND_US}
        if catch_ups := self._catch_ups_after(recovery):
            data["catch_up"] = _summary_of_catch_ups(catch_ups)
        if (converged_us := self._converged_after_us(recovery)) is not None:
            data["converged_s"] = converged_us / SECOND_US
        return data

    def _catch_ups_after(self, recovery: Recovery) -> list[CatchUp]:
        return [catch_up for catch_up in self.catch_ups if catch_up.at_us == recovery.at_us]

    def _converged_after_us(self, recovery: Recovery) -> int | None:
        """Whole replicas can be compared only after the inject phase, when nobody writes."""
        waits_us = [recovery.agreed_us, *(x.time_us for x in self._catch_ups_after(recovery))]
        if recovery.at_us == self.duration_us:
            waits_us.append(self.converged_us)
        known_us = [wait_us for wait_us in waits_us if wait_us is not None]
        return max(known_us) if len(known_us) == len(waits_us) else None

    def _rates(self, counts: Mapping[str, int]) -> dict[str, Any]:
        """The mean leaves out the time in which nodes were stopped."""
        seconds = self.duration_us / SECOND_US
        samples = self.samples or dict.fromkeys(counts, NodeSample(1, seconds))
        total = sum(samples[name].weight * count for name, count in counts.items())
        node_seconds = sum(samples[name].weight * samples[name].running_s for name in counts)
        busiest = max(counts, key=counts.__getitem__)
        return {
            "mean_per_s": total / node_seconds if node_seconds else 0.0,
            "max_per_s": counts[busiest] / seconds,
            "busiest": busiest,
        }

    def _timeline(self) -> dict[str, Any]:
        """The faults, and the writes by the interval in which they were sent."""
        step_s = max(1, -(-self.duration_us // (INTERVAL_COUNT_MAX * SECOND_US)))
        intervals: dict[int, list[WriteResult]] = {}
        for write in self.writes or ():
            intervals.setdefault(write.at_us // (step_s * SECOND_US), []).append(write)
        return {
            "step_s": step_s,
            "faults": [
                {
                    "name": span.name,
                    "from_s": span.from_us / SECOND_US,
                    "until_s": span.until_us / SECOND_US,
                }
                for span in sorted(set(self.faults))
            ],
            **({"links": self.links.timeline(INTERVAL_COUNT_MAX)} if self.links else {}),
            **({"catch_ups": _catch_up_spans(self.catch_ups)} if self.catch_ups else {}),
            "intervals": [
                {"at_s": index * step_s, **_summary_of_writes(writes)}
                for index, writes in sorted(intervals.items())
            ],
        }


def _summary_of_writes(writes: Sequence[WriteResult]) -> dict[str, Any]:
    reasons = Counter(write.refusal for write in writes if write.refusal)
    data: dict[str, Any] = {
        "writes": {
            "attempted": len(writes),
            "accepted": len(writes) - reasons.total(),
            "refused": reasons.total(),
            "refused_by_reason": dict(reasons.most_common()),
        }
    }
    if delivery := _delivery(writes):
        data["delivery"] = delivery
    if most_us := [x.most_holders_us for x in writes if x.most_holders_us is not None]:
        data["delivery_to_most"] = {"timed": len(most_us), **_percentiles(most_us)}
    return data


def _delivery(writes: Sequence[WriteResult]) -> dict[str, Any]:
    """Empty if no write had to reach another node."""
    times = [write.delivery_us for write in writes if write.delivery_us is not None]
    never_count = sum(write.is_undelivered for write in writes)
    data: dict[str, Any] = {"timed": len(times), "never_delivered": never_count}
    if causes := Counter(write.cause for write in writes if write.cause):
        data["never_delivered_by_cause"] = dict(causes.most_common())
    return data | _percentiles(times) if times or never_count else {}


def _spread(revocations: Sequence[RevocationResult]) -> dict[str, Any]:
    """The counts are of pairs of a revocation and a node."""
    times = [time_us for revocation in revocations for time_us in revocation.times_us]
    return {
        "attempted": len(revocations),
        "issued": sum(revocation.is_issued for revocation in revocations),
        "timed": len(times),
        "after_restart": sum(revocation.restarted_count for revocation in revocations),
        "never_reached": sum(revocation.unreached_count for revocation in revocations),
        **_percentiles(times),
    }


def _percentiles(times_us: list[int]) -> dict[str, float]:
    return percentiles(((time_us, 1) for time_us in times_us), "ms")


def _refusal_span(writes: Sequence[WriteResult]) -> dict[str, float]:
    """When running nodes refused their first and their last write."""
    times_s = [write.at_us / SECOND_US for write in writes if write.refusal not in ("", NODE_DOWN)]
    return {"first_refused_s": min(times_s), "last_refused_s": max(times_s)} if times_s else {}


def _summary_of_catch_ups(catch_ups: Sequence[CatchUp]) -> dict[str, Any]:
    times_us = [(x.time_us, x.weight) for x in catch_ups if x.time_us is not None]
    return {
        "timed": len(times_us),
        "unfinished": len(catch_ups) - len(times_us),
        "missed_writes_max": max(catch_up.write_count for catch_up in catch_ups),
        **percentiles(times_us, "s"),
    }


def _catch_up_spans(catch_ups: Sequence[CatchUp]) -> list[list[float]]:
    """For the catch-ups that began at one time: that time, and when the last one ended."""
    ends_us: dict[int, int] = {}
    for catch_up in catch_ups:
        end_us = catch_up.at_us + (catch_up.time_us or 0)
        ends_us[catch_up.at_us] = max(end_us, ends_us.get(catch_up.at_us, 0))
    return [[at_us / SECOND_US, end_us / SECOND_US] for at_us, end_us in sorted(ends_us.items())]
