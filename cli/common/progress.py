"""Progress on stderr: a bar on a terminal, and periodic lines otherwise."""

from __future__ import annotations

import math
import sys
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from hive.node.clocks import read_system
from hive.wire.clock import SECOND_US

LINE_INTERVAL_US: Final = 60 * SECOND_US
ESTIMATE_LINE_COUNT: Final = 5
"""The time left follows the rate of this many lines, so that a slow start stops counting."""


@contextmanager
def bar(
    title: str, total: int, *, line_interval_us: int = LINE_INTERVAL_US
) -> Iterator[Callable[[float], None]]:
    """Yields a function that advances the progress by a count. `total` is 0 if unknown."""
    if not sys.stderr.isatty():
        yield _Lines(title, total, line_interval_us).advance
        return
    from rich.console import Console
    from rich.progress import (
        BarColumn,
        MofNCompleteColumn,
        Progress,
        TextColumn,
        TimeRemainingColumn,
    )

    title_column = TextColumn("{task.description}", markup=False)
    columns = (title_column, BarColumn(), MofNCompleteColumn(), TimeRemainingColumn())
    # By default rich estimates from the last 30 s, and so not at all if a step takes longer.
    with Progress(
        *columns, console=Console(stderr=True), speed_estimate_period=math.inf
    ) as progress:
        task = progress.add_task(title, total=total)
        progress.advance(task, 0)
        yield lambda count: progress.advance(task, count)


class _Lines:
    """Prints one progress line per interval, and none if the command finishes within the first."""

    def __init__(self, title: str, total: int, interval_us: int) -> None:
        self._title, self._total, self._interval_us = title, total, interval_us
        self._done = 0.0
        self._said_at = read_system().monotonic_us
        self._earlier = deque([(self._said_at, self._done)], maxlen=ESTIMATE_LINE_COUNT)

    def advance(self, count: float) -> None:
        self._done += count
        now = read_system().monotonic_us
        if now - self._said_at >= self._interval_us:
            self._said_at = now
            of_all = f" of {self._total:,}" if self._total else ""
            line = f"{self._title}: {int(self._done):,}{of_all}"
            since, done_before = self._earlier[0]
            self._earlier.append((now, self._done))
            if done_before < self._done < self._total:
                left_us = (now - since) * (self._total - self._done) / (self._done - done_before)
                line += f", about {duration_text(left_us / SECOND_US)} left"
            print(line, file=sys.stderr, flush=True)


def duration_text(seconds: float) -> str:
    if seconds < 90:
        return f"{math.ceil(seconds)} s"
    hours, minutes = divmod(round(seconds / 60), 60)
    return f"{hours} h {minutes} min" if hours else f"{minutes} min"
