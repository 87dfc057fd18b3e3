from __future__ import annotations

import subprocess
import sys
import threading

import pytest

from hive.errors import ConfigError, StateError
from simulations.engine.runs.dask_pool import SETTINGS, DaskPool
from simulations.sweeps.sweep import engine_of
from tests.simulations.engine.runs.helpers import ROOT, fail, needs_dask

pytestmark = pytest.mark.slow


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
