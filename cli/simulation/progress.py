"""Shows the progress of one run on stderr."""

from __future__ import annotations

import threading
from collections.abc import Callable, Generator, Iterator
from contextlib import closing, contextmanager
from itertools import count
from typing import Any, Final

from hive.wire.clock import SECOND_US

from ..common.progress import bar
from .options import module

LINE_INTERVAL_US: Final = 10 * SECOND_US
HEARTBEAT_S: Final = 1.0

Advance = Callable[[float], None]


def run_with_progress(case: Any) -> Any:
    """Each phase has its own bar, because a second of joining costs far more than a later one."""
    phases = case.scenario.phases
    totals = {
        "seconds of joining": phases.warm_s,
        "seconds of faults and writes": phases.inject_s,
        "seconds of converging": 0,
    }
    with closing(_bars({"steps": len(case.script)} if case.script else totals)) as bars:

        def advance(_now_us: int = 0) -> None:
            next(bars, None)

        advance()  # opens the first bar
        return module("sweeps.trial").run(case, on_second=advance, on_progress=advance)


def _bars(totals: dict[str, int]) -> Generator[None]:
    """Shows one bar after the other, and advances each time that it is resumed.

    A total of 0 is unknown, so that bar stays to the end.
    """
    for title, total in totals.items():
        with (
            bar(title, total, line_interval_us=LINE_INTERVAL_US) as shown,
            _with_heartbeat(shown) as advance,
        ):
            for _ in range(total) if total else count():
                yield
                advance(1)


@contextmanager
def _with_heartbeat(advance: Advance) -> Iterator[Advance]:
    """Keeps reporting during a long step, such as building thousands of nodes."""
    lock = threading.Lock()
    is_done = threading.Event()

    def advance_alone(steps: float) -> None:
        with lock:
            advance(steps)

    def beat() -> None:
        while not is_done.wait(HEARTBEAT_S):
            advance_alone(0)

    thread = threading.Thread(target=beat, name="progress", daemon=True)
    thread.start()
    try:
        yield advance_alone
    finally:
        is_done.set()
        thread.join()
