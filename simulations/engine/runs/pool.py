"""A process pool for sweeps.

If a worker dies, its task is reported with the exit code and not retried, and the worker is
replaced.
"""

from __future__ import annotations

import gc
import multiprocessing
import signal
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from multiprocessing.connection import Connection, wait
from multiprocessing.process import BaseProcess
from typing import Any, Concatenate, Final

_GC_THRESHOLD: Final = 50_000
"""Allocations between collections. A spawned process starts with Python's default of 700."""


@dataclass(frozen=True, slots=True)
class Died[Task]:
    """A worker ended in the middle of this task."""

    task: Task
    exit_code: int | None
    cause: str = field(default="", compare=False)
    """The exception that the task raised, or the scheduler's explanation."""

    @property
    def reason(self) -> str:
        """The cause, or else the exit code."""
        return self.cause or f"exit code {self.exit_code}"


@dataclass(frozen=True, slots=True)
class _Progressed:
    """A worker's message that it has done this share of its task."""

    share: float


@dataclass(slots=True)
class _Worker[Task]:
    process: BaseProcess
    pipe: Connection
    task: Task | None = None


class Pool[Task, Result]:
    """A pool of `count` processes, each of which runs `work` on one task at a time."""

    def __init__(
        self,
        work: Callable[Concatenate[Task, ...], Result],
        count: int,
        on_progress: Callable[[Task, float], None] | None = None,
    ) -> None:
        """With `on_progress`, `work` also gets a function to call with the share that is done."""
        self._on_progress = on_progress
        self._work = work
        self._count = count
        self._context = multiprocessing.get_context("spawn")
        self._workers: list[_Worker[Task]] = []

    def __enter__(self) -> Pool[Task, Result]:
        return self

    def __exit__(self, *_: object) -> None:
        for worker in self._workers:
            worker.process.terminate()
        for worker in self._workers:
            worker.process.join()
            worker.pipe.close()

    def run(self, tasks: Iterable[Task]) -> Iterator[tuple[Task, Result | Died[Task]]]:
        """Yields each task with its result, in the order of completion."""
        waiting = iter(tasks)
        for _ in range(self._count):
            if not self._assign(waiting, None):
                break
        while busy := [worker for worker in self._workers if worker.task is not None]:
            ready = wait([worker.pipe for worker in busy])
            for worker in busy:
                if worker.pipe in ready:
                    task = worker.task
                    assert task is not None
                    result = self._receive(worker, task)
                    if isinstance(result, _Progressed):
                        assert self._on_progress is not None
                        self._on_progress(task, result.share)
                        continue
                    worker.task = None
                    self._assign(waiting, None if isinstance(result, Died) else worker)
                    yield task, result

    def _receive(self, worker: _Worker[Task], task: Task) -> Result | Died[Task] | _Progressed:
        try:
            result: Result | Died[Task] | _Progressed = worker.pipe.recv()
        except EOFError, ConnectionResetError:
            result = Died(task, None)
        if not isinstance(result, Died):
            return result
        worker.process.join()
        worker.pipe.close()
        self._workers.remove(worker)
        return Died(task, worker.process.exitcode, result.cause)

    def _assign(self, waiting: Iterator[Task], worker: _Worker[Task] | None) -> bool:
        """Gives the next task to `worker`, or to a new worker. Returns False if no task is left."""
        task = next(waiting, None)
        if task is None:
            return False
        if worker is None:
            ours, theirs = self._context.Pipe()
            arguments = (self._work, theirs, self._on_progress is not None)
            process = self._context.Process(target=_serve, args=arguments, daemon=True)
            process.start()
            theirs.close()
            worker = _Worker(process, ours)
            self._workers.append(worker)
        worker.task = task
        worker.pipe.send(task)
        return True


def _serve(work: Callable[..., Any], pipe: Connection, reports_progress: bool) -> None:
    """A worker's main loop. It ignores SIGINT, which the parent handles."""

    def report(share: float) -> None:
        pipe.send(_Progressed(share))

    signal.signal(signal.SIGINT, signal.SIG_IGN)
    gc.freeze()  # the imported modules stay, so collections need not walk them
    gc.set_threshold(_GC_THRESHOLD)
    while True:
        try:
            task = pipe.recv()
        except EOFError:
            return
        try:
            pipe.send(work(task, report) if reports_progress else work(task))
        except Exception as error:
            pipe.send(Died(task, None, f"{type(error).__name__}: {error}"))
            raise
        gc.collect()  # a finished world is one large cycle
