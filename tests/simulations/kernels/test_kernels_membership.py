"""Twins: the kernel's history is the real machines', to the bit, and a changed line shows.

The trace covers event order, every message and every verdict (`membership_trace`).
Mutants run in processes without the compiler, in which kernels are plain Python.
"""

from __future__ import annotations

import hashlib
import os
import subprocess
import sys
from dataclasses import replace
from functools import cache
from pathlib import Path

import numpy as np
import pytest

from hive.errors import ConfigError
from hive.protocol.settings.membership import SwimConfig
from hive.wire.clock import SECOND_US
from hive.wire.randomness import Stream
from simulations.engine.randomness import Draws
from simulations.kernels import layout, streams
from simulations.kernels.compiled import Overflow
from simulations.kernels.membership import Twin, settings_of, stream_key
from simulations.peers.components import membership_trace
from simulations.peers.components.membership_trace import (
    DIED,
    REFUTED,
    SUSPECTED,
    SettledConfig,
    SettledWorld,
)
from simulations.sweeps.experiments.membership_kernel import run_twin
from tests.simulations.kernels.changed_lines import Change, interpreted
from tests.support.cli import shell

# Compiling a kernel takes about a minute, so only the release tier does it. Every run of CI
# compares the kernel as plain Python with the real state machines.
pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[3]
SMALL = SettledConfig(
    peer_count=12,
    cell_size=12,
    loss_ppm=250_000,
    crash_every=6,
    slow_every=4,
    half_connected_every=12,
    liar_every=12,
    crash_from_us=SECOND_US,
    crash_until_us=2 * SECOND_US,
)
STORM = SettledConfig(
    peer_count=100, cell_size=50, org_count=3, loss_ppm=200_000, crash_every=10, slow_every=8
)
CASES = {
    "quiet": (SettledConfig(peer_count=60, cell_size=30), 20),
    "two alone": (SettledConfig(peer_count=2, cell_size=2, crash_every=2), 40),
    "a storm": (STORM, 40),
    "liars and the half-connected": (
        replace(STORM, half_connected_every=10, liar_every=10, peer_count=80, cell_size=40),
        40,
    ),
    "one organisation": (replace(STORM, org_count=1), 30),
    "a last cell that is smaller": (SettledConfig(peer_count=50, cell_size=20, crash_every=4), 40),
    "the internet's settings": (replace(STORM, swim=SwimConfig.for_internet()), 40),
    "rash and forgetful": (
        replace(
            STORM,
            swim=SwimConfig(
                suspicion_floor_us=300_000,
                suspicion_multiplier_milli=100,
                suspicion_maximum_factor=2,
                flap_limit_milli=1_500,
                queue_max=8,
                digest_interval_us=2 * SECOND_US,
                accusations_burst=3,
                helpers=2,
            ),
        ),
        40,
    ),
}


def real(config: SettledConfig, seconds: int, seed: bytes = b"twin") -> SettledWorld:
    world = SettledWorld(config, seed)
    world.run(seconds * SECOND_US)
    return world


@cache
def small_digests() -> dict[int, str]:
    """By virtual seconds. The short run comes first, because it shows most changes."""
    return {seconds: real(SMALL, seconds).engine.digest() for seconds in (4, 24)}


@pytest.mark.parametrize("name", CASES)
@pytest.mark.release
def test_the_kernel_gives_the_history_of_the_real_machines(name: str) -> None:
    config, seconds = CASES[name]
    world, twin = real(config, seconds), Twin(config, b"twin").run(seconds * SECOND_US)
    assert twin.traces == world.engine.traces
    assert twin.digest() == world.engine.digest()
    assert twin.event_count == world.engine.event_count
    assert twin.bytes_sent == [node.bytes_sent for node in world.nodes.values()]
    assert twin.crashed_at == world.crashed_at
    order = sorted(world.verdicts, key=lambda v: (v.observer // config.cell_size, v.at_us))
    assert sorted(map(repr, twin.verdicts)) == sorted(map(repr, order))


@pytest.mark.release
def test_the_cases_exercise_what_they_are_about() -> None:
    kinds = [verdict.kind for verdict in Twin(STORM, b"twin").run(60 * SECOND_US).verdicts]
    assert (
        min(kinds.count(kind) for kind in (SUSPECTED, DIED, REFUTED, membership_trace.ALIVE)) >= 10
    )


@pytest.mark.release
def test_several_cells_have_one_history_by_machines_and_by_the_kernel() -> None:
    config = SettledConfig(peer_count=375, loss_ppm=20_000, crash_every=125, slow_every=100)
    report = run_twin(config, seed=1, seconds=20, is_beside_real=True)
    assert report.real_digest == report.digest
    assert report.is_equal
    assert report.suspected_count > 0


@pytest.mark.release
def test_the_command_compares_both_histories() -> None:
    line = "simulate kernel membership --peers 250 --seconds 20 --loss 0.02 --beside-real"
    assert ": equal" in shell.done(line).stdout


@pytest.mark.release
def test_one_and_two_processes_give_one_history_and_another_seed_gives_another() -> None:
    config = replace(STORM, peer_count=200)
    alone, shared = (run_twin(config, 3, 10, workers) for workers in (1, 2))
    assert alone.digest == shared.digest
    assert run_twin(config, 4, 10).digest != alone.digest


@pytest.mark.release
def test_what_was_compiled_in_the_tree_keeps_no_installed_program_from_running(
    tmp_path: Path,
) -> None:
    """Both names in one cache: the second would load functions of a package it does not have."""
    environment = {**os.environ, "NUMBA_CACHE_DIR": str(tmp_path / "kept")}
    for package, folder in (("simulations", ROOT), ("hive.simulations", tmp_path)):
        program = f"import numpy; from {package}.kernels.streams import fold_end, fold_begin\n"
        program += "print(fold_end(numpy.uint64(fold_begin()), 0))"
        done = subprocess.run(
            [sys.executable, "-P", "-c", program],
            cwd=folder,
            env=environment | {"PYTHONPATH": str(ROOT) if folder == ROOT else ""},
            capture_output=True,
            text=True,
        )
        assert done.returncode == 0, done.stderr


# A deliberate divergence is caught.


KERNELS = "simulations/kernels"
CHANGES = (
    Change(
        f"{KERNELS}/statements.py",
        "_open_gap(c, i, 0, row, 0)",
        "_open_gap(c, i, c.m[i, t.QUEUE_COUNT], row, 0)",
    ),
    Change(f"{KERNELS}/statements.py", "ASKS: Final = 2", "ASKS: Final = 1"),
    Change(f"{KERNELS}/events.py", "t.HALF_LUCK, MILLION // 2", "t.HALF_LUCK, MILLION // 3"),
    Change(f"{KERNELS}/machine.py", "TOLD_BY_LIAR: Final = 24", "TOLD_BY_LIAR: Final = 23"),
    Change(f"{KERNELS}/judging.py", "c.pool[row, t.AT] + 1", "c.pool[row, t.AT] + 2"),
    Change(f"{KERNELS}/judging.py", "enqueue(c, i, row)\n    confirm", "pass\n    confirm"),
    Change(f"{KERNELS}/probing.py", "(turn == 0)", "(turn == 1)"),
    Change(f"{KERNELS}/probing.py", "turn * count >> 32", "turn * length >> 32"),
    Change(
        f"{KERNELS}/machine.py", "known < c.m[i, t.INCARNATION]", "known <= c.m[i, t.INCARNATION]"
    ),
)
PROGRAM = """
from hive.protocol.settings.membership import SwimConfig
from simulations.kernels.membership import Twin
from simulations.peers.components.membership_trace import SettledConfig
twin = Twin({config!r}, b"twin")
is_equal = all(twin.run(s * 1_000_000).digest() == digest for s, digest in {digests!r}.items())
print("equal" if is_equal else "different")
"""


def compare_as_plain_python(folder: Path, change: Change | None = None) -> str:
    return interpreted(folder, PROGRAM.format(config=SMALL, digests=small_digests()), change)


def test_the_kernel_as_plain_python_checks_its_bounds_and_has_the_same_history(
    tmp_path: Path,
) -> None:
    assert compare_as_plain_python(tmp_path) == "equal"


@pytest.mark.parametrize("change", CHANGES, ids=str)
@pytest.mark.release
def test_one_changed_line_of_a_kernel_is_caught(change: Change, tmp_path: Path) -> None:
    assert compare_as_plain_python(tmp_path, change) == "different"


# A table that is full ends the run.


@pytest.mark.parametrize(
    ("table", "counter"),
    [("pool", layout.G_POOL), ("heap", layout.G_HEAP), ("notes", layout.G_NOTES)],
)
@pytest.mark.release
def test_a_full_table_ends_the_run(table: str, counter: int) -> None:
    from simulations.kernels.machine import run_cell

    tables = Twin(STORM, b"twin").settle(0)
    run_cell(tables.record, 15 * SECOND_US)
    tables.g[counter] = getattr(tables, table).shape[0]
    with pytest.raises(Overflow):
        run_cell(tables.record, 60 * SECOND_US)


@pytest.mark.release
def test_a_message_that_was_written_over_ends_the_run() -> None:
    from simulations.kernels.machine import run_cell

    tables = Twin(STORM, b"twin").settle(0)
    run_cell(tables.record, 5 * SECOND_US)
    tables.arena[:] = 0
    with pytest.raises(Overflow, match="in-flight"):
        run_cell(tables.record, 60 * SECOND_US)


# What the kernels are made of.


@pytest.mark.release
def test_streams_and_draws_are_the_shipped_ones() -> None:
    shipped, scratch = Stream(b"seed", "purpose", b"entity"), np.zeros(72, np.uint32)
    key = stream_key(b"seed", "purpose", b"entity")
    for counter in range(100):
        assert int(streams.stream_bits(key, counter, scratch)) == shipped.bits(64)
    draws = Draws(b"seed", "purpose")
    state = np.uint64(draws.state)
    for _ in range(100):
        state = np.uint64(streams.next_state(state))
        assert int(streams.wait_of(streams.bits31(state), 12_345)) == draws.waits(12_345)


@pytest.mark.release
def test_marks_are_folded_as_python_hashes_tuples() -> None:
    edges = [0, 1, -1, -2, 2**61 - 1, 2**61, -(2**61) + 1, -(2**61), 2**63 - 1, -(2**63)]
    for count in range(1, 9):
        block = hashlib.sha512(bytes([count])).digest()
        for values in (edges[count:], membership_trace.words_of(block)[:count]):
            folded = streams.fold_begin()
            for value in values:
                folded = streams.fold(np.uint64(folded), np.int64(value))
            assert int(streams.fold_end(np.uint64(folded), len(values))) == hash(tuple(values))


@pytest.mark.parametrize(
    "wrong",
    [
        {"cell_size": 1},
        {"peer_count": 126},
        {"loss_ppm": -1},
        {"liar_every": -1},
        {"org_count": 0},
        {"crash_from_us": 5, "crash_until_us": 5},
        {"swim": SwimConfig(reap_after_us=SECOND_US)},
    ],
)
def test_an_impossible_world_is_refused(wrong: dict[str, object]) -> None:
    with pytest.raises(ConfigError):
        replace(SettledConfig(), **wrong)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    "swim",
    [
        SwimConfig(helpers=layout.HELPERS_MAX + 1),
        SwimConfig(relays_max=layout.RELAYS_MAX + 1),
        SwimConfig(accusation_refill_us=60 * SECOND_US),
    ],
)
def test_settings_that_the_tables_cannot_hold_are_refused(swim: SwimConfig) -> None:
    with pytest.raises(ConfigError):
        settings_of(SettledConfig(swim=swim))


def test_more_time_than_the_tables_hold_is_refused() -> None:
    with pytest.raises(ConfigError):
        Twin(SMALL, b"twin").run((membership_trace.SECONDS_MAX + 1) * SECOND_US)
