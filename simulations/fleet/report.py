"""The results of a fleet run, as text and as a row."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import asdict, dataclass
from typing import Any, Final

from hive.wire.clock import SECOND_US

from ..engine.runs.statistics import Plain, Quantiles
from ..engine.scheduler import combine_histories
from .deliveries import WRITES_FROM_US, WRITES_WITHIN_US, wanted
from .shards import Shard, ShardResult

LEAVES_OUT: Final = "the governance log and peer discovery"
WRITTEN_US: Final = WRITES_FROM_US + WRITES_WITHIN_US
ARRIVED_US: Final = 5 * SECOND_US
"""The time by which all agents have written, and the time allowed for the last delivery."""


@dataclass(frozen=True, slots=True)
class FleetReport:
    """The results of one fleet run. Times are virtual unless their name has `cpu` or `wall`.

    `delivery_*` covers deliveries within the author's cell, and `across_*` those to other cells.
    `repaired_count` is how many of both came by reconciliation instead of a push. `unasked_count`
    counts deltas that reached peers that do not subscribe to them.
    """

    peer_count: int
    seconds: int
    seed: int
    worker_count: int
    mode: str
    loss_ppm: int
    is_apart: bool
    peers_at_once: int
    digest: str
    event_count: int
    events_per_cpu_s: float
    cpu_us_per_peer_second: float
    settle_cpu_s: float
    run_cpu_s: float
    wall_s: float
    resident_bytes_per_peer: float
    author_count: int
    for_all_every: int
    """One author in this many wrote to all cells."""
    written_count: int
    delivered_count: int
    across_count: int
    missed_count: int
    repaired_count: int
    unasked_count: int
    false_death_count: int
    ring_count: int
    formed_ring_count: int
    delivery_p50_ms: float
    delivery_p99_ms: float
    across_p50_ms: float
    across_p99_ms: float
    median_bytes_per_s: int
    leaves_out: str = LEAVES_OUT

    @property
    def is_good(self) -> bool:
        """Whether the run passed.

        Every ring must have formed, and no running peer may have been declared dead. If the run was
        long enough, every agent must have written and every delta must have arrived.
        """
        had_time = self.seconds * SECOND_US >= WRITTEN_US
        unwritten_count = self.author_count - self.written_count if had_time else 0
        missed_count = 0 if self.is_cut_short else self.missed_count
        unformed_count = self.ring_count - self.formed_ring_count
        return not unwritten_count + missed_count + unformed_count + self.false_death_count

    @property
    def is_cut_short(self) -> bool:
        """Whether the run ended too early for the last deltas to arrive."""
        return self.seconds * SECOND_US < WRITTEN_US + ARRIVED_US

    def as_dict(self) -> dict[str, Any]:
        """Plain values for `--json` and rows."""
        return asdict(self)

    def text(self) -> str:
        """The report as text for the terminal."""
        rings = f"{self.formed_ring_count} of {self.ring_count} rings formed"
        if self.is_apart:
            rings = f"isolated cells, {self.peers_at_once} peers at a time"
        missed = "were in flight at the end" if self.is_cut_short else "missed"
        near = _deliveries_text(self.delivered_count, self.delivery_p50_ms, self.delivery_p99_ms)
        far = _deliveries_text(self.across_count, self.across_p50_ms, self.across_p99_ms)
        return "\n".join(
            [
                f"{self.peer_count} full peers, {self.seconds} virtual seconds, seed {self.seed}, "
                f"{self.worker_count} workers, {self.mode}, {self.loss_ppm / 1e4:g} % loss",
                f"{rings}; not simulated: {self.leaves_out}",
                f"{self.event_count} events, {self.events_per_cpu_s:,.0f} per CPU second, "
                f"{self.cpu_us_per_peer_second:.0f} cpu-us per peer-second; {self.run_cpu_s:.0f} "
                f"cpu-s, {self.wall_s:.0f} s wall time including setup",
                f"{self.resident_bytes_per_peer / 1e3:.1f} kB resident per peer; "
                f"{self.median_bytes_per_s} B/s sent by the median peer",
                f"{self.written_count} of {self.author_count} deltas written, {self.missed_count} "
                f"deliveries {missed}, {self.repaired_count} by reconciliation; "
                f"{self.false_death_count} false deaths",
                f"in the cell {near}",
                f"across cells {far}; {self.unasked_count} unsolicited",
                f"history {self.digest}",
            ]
        )


def _deliveries_text(count: int, p50_ms: float, p99_ms: float) -> str:
    return f"{count}, p50 {p50_ms:.1f} ms, p99 {p99_ms:.1f} ms" if count else "0"


def report_of(
    share: Shard, results: list[ShardResult], worker_count: int, at_once: int, wall_s: float
) -> FleetReport:
    """Merges the results of all shards. `share` is any shard, and supplies the run's settings."""
    config = share.config
    near, far = (
        _merged(result.near_us for result in results),
        _merged(result.far_us for result in results),
    )
    written = [author for result in results for author in result.written]
    events, cpu_s = (
        sum(result.event_count for result in results),
        sum(result.run_cpu_s for result in results),
    )
    unformed = {ring: None for result in results for ring in result.unformed_rings}
    return FleetReport(
        peer_count=config.peer_count,
        seconds=share.seconds,
        seed=share.seed,
        worker_count=worker_count,
        mode=share.mode.value,
        loss_ppm=config.loss_ppm,
        is_apart=config.is_apart,
        peers_at_once=at_once,
        digest=f"{combine_histories(int(result.history, 16) for result in results):064x}",
        event_count=events,
        events_per_cpu_s=events / cpu_s,
        cpu_us_per_peer_second=cpu_s * 1e6 / config.peer_count / share.seconds,
        settle_cpu_s=sum(result.settle_cpu_s for result in results),
        run_cpu_s=cpu_s,
        wall_s=wall_s,
        resident_bytes_per_peer=max(
            result.resident_bytes / result.peer_count for result in results
        ),
        author_count=len(config.authors),
        for_all_every=config.for_all_every,
        written_count=len(written),
        delivered_count=near.count,
        across_count=far.count,
        missed_count=sum(wanted(config, written)) - near.count - far.count,
        repaired_count=sum(result.repaired_count for result in results),
        unasked_count=sum(result.unasked_count for result in results),
        false_death_count=sum(result.false_death_count for result in results),
        ring_count=config.ring_count,
        formed_ring_count=config.ring_count - len(unformed),
        delivery_p50_ms=near.at(0.5) / 1e3,
        delivery_p99_ms=near.at(0.99) / 1e3,
        across_p50_ms=far.at(0.5) / 1e3,
        across_p99_ms=far.at(0.99) / 1e3,
        median_bytes_per_s=int(_merged(result.bytes_per_s for result in results).at(0.5)),
    )


def _merged(plains: Iterable[Plain]) -> Quantiles:
    whole = Quantiles()
    for plain in plains:
        whole.merge(Quantiles.from_plain(plain))
    return whole
