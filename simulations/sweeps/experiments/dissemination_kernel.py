"""Runs the compiled dissemination kernel and compares it with the shipped machine."""

from __future__ import annotations

import time
from dataclasses import dataclass
from typing import Any, Final

from hive import system

from ...engine.runs.provenance import origin
from ...kernels.dissemination import TreesRun, TreesTwin
from ...peers.components.gossip_figures import HOPS_GOALS, REDUNDANCY_GOALS
from ...peers.components.gossip_trace import TreesWorld
from ...peers.components.overlay import OverlayConfig

LEAVES_OUT: Final = "shuffles, churn, several regions or namespaces, relay probes, reconciliation"
_EVERY_MS: Final = OverlayConfig().interval_us // 1_000
"""The default interval between writes. A result row omits the setting if it has this value."""
_SMALLEST: Final = OverlayConfig(peer_count=10, warm_count=0, delta_count=1)


@dataclass(frozen=True, slots=True)
class TreesReport:
    """The results of one run. The figures exclude the warm-up deltas that built the tree."""

    config: OverlayConfig
    seed: int
    digest: str
    event_count: int
    redundancy: float
    """Payloads received per delivery, minus one."""
    last_hop: int
    p50_ms: float
    p99_ms: float
    missed_count: int
    bytes_per_s: float
    """The bytes of frames that a node sent per second."""
    counts: dict[str, int]
    cpu_s: float
    compile_s: float
    peak_bytes: int
    real_digest: str = ""
    real_cpu_s: float = 0.0

    @property
    def is_equal(self) -> bool:
        """Whether the production code gave the same history. True if it was not run."""
        return self.real_digest in ("", self.digest)

    @property
    def case(self) -> str:
        """The name of the workload in `gossip_figures` whose goals apply to this run."""
        if self.config.at_once > 1:
            return "burst"
        return "multi" if self.config.author_count > 1 else "single"

    def as_row(self) -> dict[str, Any]:
        """The run as a result row, with the same figure names as the production code's rows."""
        config, every_ms = self.config, self.config.interval_us // 1_000
        return {
            "experiment": "kernel",
            "settings": {
                "machine": "dissemination",
                "nodes": config.peer_count,
                "deltas": config.delta_count,
                "authors": config.author_count,
                "at_once": config.at_once,
                "loss": config.loss_ppm / 1e6,
                **({"every_ms": every_ms} if every_ms != _EVERY_MS else {}),
            },
            "seed": self.seed,
            "figures": {
                "p50 ms": self.p50_ms,
                "p99 ms": self.p99_ms,
                "last hop": self.last_hop,
                "redundancy": self.redundancy,
                "missed": self.missed_count,
                "bytes a node a second": self.bytes_per_s,
                "rss_bytes": self.peak_bytes,
                "events_per_cpu_s": self.event_count / max(self.cpu_s, 1e-9),
                "cpu_s": self.cpu_s,
                "real_cpu_s": self.real_cpu_s,
                **self.counts,
            },
            "digest": self.digest,
            "real_digest": self.real_digest,
            "leaves_out": LEAVES_OUT,
            "origin": origin(),
        }

    def text(self) -> str:
        """The report as text for the terminal."""
        config, case = self.config, self.case
        lines = [
            f"{config.peer_count} nodes, {config.delta_count} deltas from {config.author_count} "
            f"authors, {config.at_once} at once, seed {self.seed} (not simulated: {LEAVES_OUT})",
            f"redundancy {self.redundancy:.3f} (goal {REDUNDANCY_GOALS[case]}), last hop "
            f"{self.last_hop} (goal at 100 to 1,000 nodes {HOPS_GOALS[case]}), "
            f"{self.p50_ms:.0f}/{self.p99_ms:.0f} ms p50/p99, {self.missed_count} missed",
            ", ".join(f"{count} {name}" for name, count in self.counts.items())
            + f"; {self.bytes_per_s:,.0f} B/s sent per node",
            f"{self.event_count} events, {self.event_count / max(self.cpu_s, 1e-9):,.0f} per CPU "
            f"second; {self.cpu_s:.1f} cpu-s, {self.peak_bytes / 1e6:,.0f} MB resident; compile "
            f"time {self.compile_s:.1f} s",
            f"history {self.digest}",
        ]
        if self.real_digest:
            said = "equal" if self.is_equal else "DIFFERENT"
            lines.append(f"real    {self.real_digest}: {said}, {self.real_cpu_s:.1f} cpu-s")
        return "\n".join(lines)


def run_trees_twin(
    config: OverlayConfig, seed: int, *, is_beside_real: bool = False
) -> TreesReport:
    """Runs a cell with the kernel, and with `is_beside_real` also with the production code.

    Raises `StateError` if a kernel table overflows or a node would drop a neighbour.
    """
    began, key = time.perf_counter(), seed.to_bytes(8, "big")
    TreesTwin(_SMALLEST, key).run()  # compiles the kernel, or loads it from the cache
    compile_s, began = time.perf_counter() - began, time.process_time()
    done = TreesTwin(config, key).run()
    cpu_s, began = time.process_time() - began, time.process_time()
    peak_bytes = system.peak_resident_bytes()
    real_digest = _real_digest(config, key) if is_beside_real else ""
    return TreesReport(
        config=config,
        seed=seed,
        digest=done.digest(),
        event_count=done.event_count,
        **_figures(config, key, done),
        counts=done.counts,
        cpu_s=cpu_s,
        compile_s=compile_s,
        peak_bytes=peak_bytes,
        real_digest=real_digest,
        real_cpu_s=time.process_time() - began if is_beside_real else 0.0,
    )


def _real_digest(config: OverlayConfig, seed: bytes) -> str:
    world = TreesWorld(config, seed)
    world.run()
    return world.engine.digest()


def _figures(config: OverlayConfig, seed: bytes, done: TreesRun) -> dict[str, Any]:
    """The figures of the measured deltas. An author's own copy does not count as a delivery."""
    first, needed = config.warm_count, config.delta_count * (config.peer_count - 1)
    waits_us = done.waits_us(config.written(seed)[first:], first)
    arrived = len(waits_us)
    seconds = (config.end_us - config.warm_us) / 1e6
    return {
        "redundancy": sum(done.copies[first:]) / max(1, arrived) - 1,
        "last_hop": int(done.hops[:, first:].max()),
        "p50_ms": int(waits_us[arrived // 2]) / 1e3 if arrived else 0.0,
        "p99_ms": int(waits_us[arrived * 99 // 100]) / 1e3 if arrived else 0.0,
        "missed_count": needed - arrived,
        "bytes_per_s": (sum(done.bytes_sent) - done.warm_bytes) / config.peer_count / seconds,
    }
