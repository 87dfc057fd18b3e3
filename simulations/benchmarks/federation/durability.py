"""What a quorum write costs, and how long writes pause when a region is lost.

Three processes run on loopback with real disks. A loopback round trip is negligible, so the
latency is what hive adds to one round trip.

`local` and `quorum:2` writes alternate, through the control socket. The quorum write includes
building its proof. It needs one round trip, but two rounds of checks and two syncs in
sequence: a delta that was sent before it was synced locally could fork its log after a crash.

For the pause, all nodes write under a `regions:2` policy, each in its own region. The governance
leader is frozen for 40 s, killed and deleted, and the lost acknowledged writes are counted.
"""

from __future__ import annotations

import tempfile
import time
from dataclasses import asdict, dataclass
from itertools import pairwise
from pathlib import Path
from statistics import median, quantiles
from typing import Final

from ..fixtures.regions import lose_region, three_regions

PAUSE_GOAL_S: Final = 15
WARM_UP_COUNT: Final = 20
INTERVAL_S: Final = 0.02
"""The pause between writes, so that one does not queue behind the replication of the last."""


@dataclass(frozen=True, slots=True)
class DurabilityReport:
    """The result of `hive bench durability`."""

    local_p50_ms: float
    local_p95_ms: float
    quorum_p50_ms: float
    quorum_p95_ms: float
    longest_pause_s: float
    acknowledged: int
    lost: int

    @property
    def goal_met(self) -> bool:
        """True if writes resumed in time and none was lost."""
        return self.longest_pause_s <= PAUSE_GOAL_S and not self.lost

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """The figures beside their goals."""
        return (
            f"local        p50 {self.local_p50_ms:.1f} ms, p95 {self.local_p95_ms:.1f} ms\n"
            f"quorum:2     p50 {self.quorum_p50_ms:.1f} ms, p95 {self.quorum_p95_ms:.1f} ms "
            f"({self.quorum_p95_ms / self.local_p95_ms:.1f} x local)\n"
            f"region lost  longest pause {self.longest_pause_s:.2f} s (goal {PAUSE_GOAL_S} s); "
            f"{self.lost} of {self.acknowledged} regions:2 writes lost"
        )


def measure(write_count: int = 200, silent_s: int = 40) -> DurabilityReport:
    """Times both kinds of write, and then freezes a region for `silent_s`.

    That time should outlast a lease and a freshness statement, or they would hide a stall.
    """
    times_ms: dict[str, list[float]] = {"local": [], "quorum:2": []}
    with tempfile.TemporaryDirectory() as folder, three_regions(Path(folder)) as federation:
        writer = federation.members[0]
        for number in range(WARM_UP_COUNT + write_count):
            for name, times in times_ms.items():
                time.sleep(INTERVAL_S)
                began = time.perf_counter()
                writer.call("remember", text=f"note {number}", namespace="commons", durability=name)
                times.append(1_000 * (time.perf_counter() - began))
        lost, done = lose_region(federation, silent_s)
        survivors = federation.others(lost)
        ids = [each.id for writes in done.values() for each in writes]
        lost_count = sum(not any(member.held(id) for member in survivors) for id in ids)
    local, quorum = (times[WARM_UP_COUNT:] for times in times_ms.values())
    return DurabilityReport(
        median(local),
        quantiles(local, n=20, method="inclusive")[-1],
        median(quorum),
        quantiles(quorum, n=20, method="inclusive")[-1],
        max(b.at_s - a.at_s for each in survivors for a, b in pairwise(done[each.name])),
        len(ids),
        lost_count,
    )
