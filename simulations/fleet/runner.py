"""Runs a fleet over worker processes.

Connected cells run together in time windows. A fleet too large for memory runs with isolated cells,
in portions that can be checkpointed. The digest does not depend on the number of workers or
portions.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Final

from hive.errors import ConfigError, StateError
from hive.wire.clock import SECOND_US

from ..engine.parallel import Windows
from ..engine.runs.checkpoints import Checkpoint
from ..engine.runs.pool import Died, Pool
from ..engine.runs.provenance import build
from .message_modes import Mode
from .report import FleetReport, report_of
from .roster import FleetConfig
from .shards import FleetPart, Shard, ShardResult, lookahead_us, run_share, split

PEER_BYTES: Final = 180_000
"""The measured memory of one peer."""

Progress = Callable[[int], object]
"""A callback that receives the number of peer-seconds simulated since its last call."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunOptions:
    """How to execute a fleet run. Only the isolation of cells affects the history.

    `worker_count`: the number of processes.
    `mode`: the form in which messages are passed.
    `portion_peers`: if above 0, cells are isolated, and each process runs this many peers at a
    time, rounded up to whole cells.
    `checkpoint`: a file that saves finished portions. It requires isolated cells.
    """

    worker_count: int = 1
    mode: Mode = Mode.OBJECTS
    portion_peers: int = 0
    checkpoint: Path | None = None

    def __post_init__(self) -> None:
        if self.checkpoint is not None and not self.portion_peers:
            raise ConfigError(
                "checkpoints are not supported with connected cells",
                hint="isolate the cells with --apart",
            )


def peers_at_once(config: FleetConfig, options: RunOptions) -> int:
    held = -(-options.portion_peers // config.cell_size) * config.cell_size
    return min(config.peer_count, options.worker_count * held) if held else config.peer_count


def require_room(config: FleetConfig, options: RunOptions, memory_bytes: int) -> None:
    """Raises `ConfigError` unless the peers that run at the same time fit in this much memory."""
    count = peers_at_once(config, options)
    if count * PEER_BYTES > memory_bytes:
        raise ConfigError(
            f"{count:,} peers need about {count * PEER_BYTES / 1e9:,.1f} GB of memory, and this "
            f"machine has {memory_bytes / 1e9:,.1f} GB",
            hint=f"isolate the cells with --apart {config.cell_size}, "
            "or use `hive simulate kernel`",
        )


def run_fleet(
    config: FleetConfig,
    seed: int,
    seconds: int,
    options: RunOptions | None = None,
    on_progress: Progress = lambda peer_seconds: None,
) -> FleetReport:
    """Runs a fleet and returns its report. Raises `StateError` if a worker dies."""
    options, began = options or RunOptions(), time.perf_counter()
    config = replace(config, is_apart=options.portion_peers > 0)
    if config.is_apart:
        shares, results = _run_apart(config, (seed, seconds), options, on_progress)
    else:
        cells = split(config, options.worker_count)
        shares = [Shard(config, seed, seconds, options.mode, at, c) for at, c in enumerate(cells)]
        try:
            results = _run_together(shares, on_progress)
        except StateError as error:
            raise StateError(
                f"seed {seed}: {error}", hint="use fewer peers to reduce memory use"
            ) from None
    at_once = peers_at_once(config, options)
    wall_s = time.perf_counter() - began
    return report_of(shares[0], results, options.worker_count, at_once, wall_s)


def _run_together(shares: list[Shard], on_progress: Progress) -> list[ShardResult]:
    """Runs connected shards: a single one in this process, or several in time windows."""
    config, seconds = shares[0].config, shares[0].seconds
    if len(shares) == 1:
        with FleetPart(shares[0]) as part:
            for second in range(1, seconds + 1):
                part.advance(second * SECOND_US, [])
                on_progress(config.peer_count)
            return [part.result()]
    parts = [share.cells for share in shares]
    owners = {cell: at for at, part in enumerate(parts) for cell in part}
    done = 0
    with Windows(
        FleetPart,
        shares,
        lambda number: owners[number // config.cell_size],
        lookahead_us(config, parts),
    ) as windows:
        for now_us in windows.run(seconds * SECOND_US):
            if now_us // SECOND_US > done:
                on_progress((now_us // SECOND_US - done) * config.peer_count)
                done = now_us // SECOND_US
        return windows.results()


def _run_apart(
    config: FleetConfig,
    seed_and_seconds: tuple[int, int],
    options: RunOptions,
    on_progress: Progress,
) -> tuple[list[Shard], list[ShardResult]]:
    """Runs isolated cells portion by portion, skipping those that the checkpoint holds."""
    seed, seconds = seed_and_seconds
    size = -(-options.portion_peers // config.cell_size)
    firsts = range(0, config.cell_count, size)
    cells = [tuple(range(first, min(first + size, config.cell_count))) for first in firsts]
    shares = [Shard(config, seed, seconds, options.mode, at, c) for at, c in enumerate(cells)]
    spec = {"fleet": asdict(config), "seed": seed, "seconds": seconds, "cells": size}
    kept = Checkpoint(options.checkpoint, {**spec, "mode": options.mode.value, "build": build()})
    results = {row["portion"]: ShardResult(**row) for row in kept.rows}
    for result in results.values():
        on_progress(result.peer_count * seconds)
    waiting = [share for share in shares if share.portion not in results]
    for result in _run_all(waiting, options.worker_count):
        results[result.portion] = result
        kept.keep(asdict(result))
        on_progress(result.peer_count * seconds)
    return shares, [results[share.portion] for share in shares]


def _run_all(shares: list[Shard], worker_count: int) -> Iterator[ShardResult]:
    if worker_count == 1:
        yield from map(run_share, shares)
        return
    with Pool(run_share, worker_count) as pool:
        for share, result in pool.run(shares):
            if isinstance(result, Died):
                raise StateError(
                    f"seed {share.seed}: the worker of portion {share.portion} died: "
                    f"{result.reason}",
                    hint="use smaller portions to reduce memory use, and a checkpoint to save "
                    "progress",
                )
            yield result
