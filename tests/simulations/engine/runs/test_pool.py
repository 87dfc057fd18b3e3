"""Checks that the process pool and Dask give the same results, and survive killed workers."""

from __future__ import annotations

import importlib.util
import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from hive.errors import ConfigError, StateError
from simulations.engine.runs.dask_pool import SETTINGS, DaskPool
from simulations.engine.runs.pool import Died, Pool
from simulations.sweeps.sweep import engine_of

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[4]
needs_dask = pytest.mark.skipif(
    importlib.util.find_spec("distributed") is None, reason="the extra [dask] is not installed"
)
ENGINES = [Pool, pytest.param(DaskPool, marks=needs_dask)]


def fall(task: int) -> int:
    """Kills its own worker process in the middle of task 2."""
    if task == 2:
        os.kill(os.getpid(), signal.SIGKILL)
    return task * task


def fail(task: int) -> int:
    if task == 2:
        raise KeyError(task)
    return task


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


@needs_dask
def test_a_scheduler_that_is_unreachable_or_retries_is_refused() -> None:
    with pytest.raises(ConfigError, match="no Dask scheduler"), DaskPool(fail, 1, "nowhere:://x"):
        pass
    script = (
        "from distributed import LocalCluster\n"
        "from simulations.engine.runs.dask_pool import DaskPool\n"
        "if __name__ == '__main__':\n"
        "    with LocalCluster(n_workers=1, processes=False, dashboard_address=None) as cluster:\n"
        "        with DaskPool(len, 1, cluster.scheduler_address):\n"
        "            pass\n"
    )
    done = subprocess.run(
        [sys.executable, "-c", script], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert "retries a dead worker's task 3 times" in done.stderr


@pytest.fixture
def empty_cluster(tmp_path):
    """A Dask cluster without workers. Those that are added run in this process."""
    import dask
    from distributed import LocalCluster

    with (
        dask.config.set({**SETTINGS, "temporary-directory": str(tmp_path)}),
        LocalCluster(
            n_workers=0,
            threads_per_worker=1,
            processes=False,
            protocol="tcp",
            host="127.0.0.1",
            dashboard_address="127.0.0.1:0",
            scheduler_kwargs={"dashboard": False},
        ) as cluster,
    ):
        yield cluster


THREE_AT_ONCE = threading.Barrier(3)


def meet(task):
    THREE_AT_ONCE.wait(timeout=60)
    return task


@needs_dask
@pytest.mark.filterwarnings("default")
def test_workers_that_join_after_the_start_get_tasks_before_any_has_finished(empty_cluster):
    def tasks():
        empty_cluster.scale(3)
        yield from range(3)

    with DaskPool(meet, 1, empty_cluster.scheduler_address) as pool:
        assert dict(pool.run(tasks())) == {0: 0, 1: 1, 2: 2}


@needs_dask
@pytest.mark.filterwarnings("default")
def test_a_worker_with_another_build_stops_the_sweep(empty_cluster, monkeypatch):
    monkeypatch.setattr("simulations.engine.runs.dask_pool.build", threading.get_ident)
    empty_cluster.scale(1)
    with (
        DaskPool(abs, 1, empty_cluster.scheduler_address) as pool,
        pytest.raises(StateError, match="another build"),
    ):
        list(pool.run([1]))


def test_a_scheduler_requires_the_dask_engine() -> None:
    with pytest.raises(ConfigError, match="requires the dask engine"):
        engine_of("pool", 1, "tcp://host:8786")


def test_an_engine_that_is_not_installed_is_refused_with_what_installs_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setitem(sys.modules, "distributed", None)
    with pytest.raises(ConfigError, match="not installed") as refused:
        engine_of("dask", 1)
    assert ".[dask]" in refused.value.hint
