"""Checks that the process pool and Dask give the same results, and survive killed workers."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from simulations.engine.runs.dask_pool import DaskPool
from simulations.engine.runs.pool import Died, Pool
from tests.simulations.engine.runs.helpers import ROOT, fail, needs_dask

pytestmark = pytest.mark.slow
ENGINES = [Pool, pytest.param(DaskPool, marks=needs_dask)]


def fall(task: int) -> int:
    """Kills its own worker process in the middle of task 2."""
    if task == 2:
        os.kill(os.getpid(), signal.SIGKILL)
    return task * task


EXIT_CODES = {fall: -signal.SIGKILL, fail: 1}


@pytest.mark.parametrize("engine", ENGINES)
@pytest.mark.parametrize("work", EXIT_CODES)
@pytest.mark.filterwarnings("default")
def test_a_dead_worker_is_reported_once_and_the_others_continue(
    engine: Callable[..., Any], work: Callable[[int], int], capfd: pytest.CaptureFixture[str]
) -> None:
    with engine(work, 2) as pool:
        results = list(pool.run(range(1, 6)))
    died = [result for _, result in results if isinstance(result, Died)]
    assert died == [Died(2, None if engine is DaskPool else EXIT_CODES[work])]
    killed = "KilledWorker" if engine is DaskPool else "exit code -9"
    assert died[0].reason.startswith("KeyError: 2" if work is fail else killed)
    assert sorted(task for task, _ in results) == [1, 2, 3, 4, 5]
    assert {task: result for task, result in results if task != 2} == {
        task: work(task) for task in (1, 3, 4, 5)
    }
    capfd.readouterr()


def in_halves(task, report):
    report(0.5)
    return fall(task)


def test_the_pool_relays_progress_before_a_result_or_a_death():
    seen = []
    with Pool(in_halves, 1, lambda *progress: seen.append(progress)) as pool:
        seen.extend(pool.run([3, 2]))
    assert seen == [(3, 0.5), (3, 9), (2, 0.5), (2, Died(2, -signal.SIGKILL))]


def sweep(rows: Path, scenario: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = "from cli.main import main; main()"
    seeds = ("--seeds", "0:4", "--rows", str(rows), "--json", *arguments)
    return subprocess.run(
        [sys.executable, "-c", command, "simulate", "sweep", str(scenario), *seeds],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )


@needs_dask
@pytest.mark.release
def test_one_sweep_has_the_same_findings_and_histories_by_both_engines(
    tiny: Path, tmp_path: Path
) -> None:
    told = []
    for name, arguments in (("one", ("--workers", "1")), ("dask", ("--engine", "dask"))):
        rows = tmp_path / name
        done = sweep(rows, tiny.resolve(), *arguments)
        assert done.returncode == 0, done.stderr
        found = [json.loads(line) for line in rows.read_text().splitlines()]
        histories = sorted((row["seed"], row["turn"], row["digest"]) for row in found)
        told.append((histories, json.loads(done.stdout)["promises"]))
    assert told[0] == told[1]
    assert len(told[0][0]) == 5
