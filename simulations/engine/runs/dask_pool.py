"""Runs sweeps on a local or remote Dask cluster, with the same contract as `pool`.

The scheduler must have `allowed-failures` 0, so that a crashing task is reported and not retried.
Dask then fails every task that was assigned to a dead worker, started or not. So the pool submits
only one task for each worker thread, and counts the threads again as workers join and leave.
"""

from __future__ import annotations

import platform
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from itertools import islice
from queue import Empty, SimpleQueue
from typing import Any, Final, NamedTuple

from hive.errors import ConfigError, StateError, extra_hint

from .pool import Died
from .provenance import build

CONNECT_S: Final = 20
RECOUNT_INTERVAL_S: Final = 1
SETTINGS: Final = {
    "distributed.scheduler.allowed-failures": 0,
    "distributed.scheduler.worker-saturation": 1.0,
}


class DaskPool[Task, Result]:
    """A local Dask cluster of `count` workers, or the existing cluster at `scheduler`."""

    def __init__(self, work: Callable[[Task], Result], count: int, scheduler: str = "") -> None:
        self._work = work
        self._count = count
        self._scheduler = scheduler
        self._dask = _installed()
        self._open = ExitStack()
        self._client: Any = None

    def __enter__(self) -> DaskPool[Task, Result]:
        with ExitStack() as opening:
            if self._scheduler:
                self._client = opening.enter_context(self._join())
            else:
                self._client = opening.enter_context(self._start_cluster(opening))
            self._open = opening.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._open.close()

    def run(self, tasks: Iterable[Task]) -> Iterator[tuple[Task, Result | Died[Task]]]:
        """Yields each task with its result, in the order of completion."""
        waiting = iter(tasks)
        running: dict[Any, Task] = {}
        done: SimpleQueue[Any] = SimpleQueue()
        while True:
            for task in islice(waiting, max(0, self._capacity() - len(running))):
                future = self._client.submit(
                    _work_in_build, build(), self._work, task, pure=False, retries=0
                )
                running[future] = task
                future.add_done_callback(done.put)
            if not running:
                return
            try:
                future = done.get(timeout=RECOUNT_INTERVAL_S)
            except Empty:
                continue
            task = running.pop(future)
            yield task, self._result_of(future, task)

    def _capacity(self) -> int:
        """The number of worker threads, but at least 1, so that a task waits for the first."""
        if self._client.status != "running":
            raise _disconnected()
        try:
            return max(1, int(sum(self._client.nthreads().values())))
        except OSError as error:
            raise _disconnected() from error

    def _result_of(self, future: Any, task: Task) -> Result | Died[Task]:
        if future.status == "error":
            error = future.exception()
            return Died(task, None, f"{type(error).__name__}: {error}")
        if future.status != "finished":
            if self._client.status != "running":
                raise _disconnected()
            return Died(task, None, f"the task was {future.status}")
        result: Result | _OtherBuild = future.result()
        if isinstance(result, _OtherBuild):
            raise StateError(
                f"a Dask worker on {result.host} runs another build of hive than this machine",
                hint="install the same source everywhere, and restart the workers",
            )
        return result

    def _start_cluster(self, opening: ExitStack) -> Any:
        """A cluster of worker processes on this machine, without a dashboard."""
        import dask

        opening.enter_context(dask.config.set(SETTINGS))
        cluster = self._dask.LocalCluster(
            n_workers=self._count, threads_per_worker=1, processes=True, dashboard_address=None
        )
        return self._dask.Client(opening.enter_context(cluster))

    def _join(self) -> Any:
        try:
            client = self._dask.Client(self._scheduler, timeout=CONNECT_S)
        except (OSError, ValueError) as error:
            hint = "start one with `dask scheduler` and pass its address as tcp://host:8786"
            raise ConfigError(f"no Dask scheduler at {self._scheduler}", hint=hint) from error
        allowed = client.run_on_scheduler(_allowed_failures)
        if allowed:
            client.close()
            raise ConfigError(
                f"the scheduler retries a dead worker's task {allowed} times",
                hint="start it with DASK_DISTRIBUTED__SCHEDULER__ALLOWED_FAILURES=0",
            )
        return client


class _OtherBuild(NamedTuple):
    host: str


def _work_in_build[Task, Result](
    wanted: str, work: Callable[[Task], Result], task: Task
) -> Result | _OtherBuild:
    """Results are labelled with the caller's build, and Dask compares only its own packages."""
    return work(task) if build() == wanted else _OtherBuild(platform.node())


def _disconnected() -> StateError:
    hint = "restart it and repeat the command; a sweep with --to or --rows resumes"
    return StateError("lost the connection to the Dask scheduler", hint=hint)


def _allowed_failures(dask_scheduler: Any) -> int:
    return int(dask_scheduler.allowed_failures)


def _installed() -> Any:
    try:
        import distributed
    except ImportError:
        raise ConfigError(
            "the dask engine is not installed",
            hint=extra_hint("dask"),
        ) from None
    return distributed
