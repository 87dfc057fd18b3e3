"""Counts work instead of timing it: the lines of Python and the SQLite steps that run.

A line counts each time that it runs, so a loop shows even if it calls nothing. A loop inside one
call to C, such as `sorted` or a numpy operation, counts as one line.
"""

import sqlite3
import sys
from collections import Counter
from contextlib import contextmanager
from unittest.mock import patch

import trio

STEPS_PER_UNIT = 4
"""SQLite takes at least about this many steps for a row."""
UNCOUNTED_PACKAGES = ("trio", "simulations", "tests.support", "hive.transport")
"""Their work depends on which timers happen to be due."""


class WorkCounter:
    """Counts on this thread and on trio's worker threads, by the function that did the work."""

    def __init__(self):
        self._work = None

    @contextmanager
    def installed(self):
        """Only the databases that are opened within the block are counted."""
        connect, start_thread = sqlite3.connect, trio.lowlevel.start_thread_soon

        def counted_connect(*arguments, **options):
            connection = connect(*arguments, **options)
            connection.set_progress_handler(self._count_steps, STEPS_PER_UNIT)
            return connection

        def start_counted_thread(function, deliver, name=None):
            def counted():
                with self._tracing():
                    return function()

            start_thread(counted, deliver, name)

        with (
            patch.object(sqlite3, "connect", counted_connect),
            patch.object(trio.lowlevel, "start_thread_soon", start_counted_thread),
        ):
            yield self

    @contextmanager
    def counting(self):
        """Yields a `Counter` of the block's work by code object."""
        self._work = work = Counter()
        try:
            with self._tracing():
                yield work
        finally:
            self._work = None

    @contextmanager
    def _tracing(self):
        work, previous = self._work, sys.gettrace()

        def count_line(frame, event, argument):
            work[frame.f_code] += 1
            return count_line

        def enter(frame, event, argument):
            is_counted = not frame.f_globals.get("__name__", "").startswith(UNCOUNTED_PACKAGES)
            return count_line if is_counted else None

        if work is not None:
            sys.settrace(enter)
        try:
            yield
        finally:
            sys.settrace(previous)

    def _count_steps(self):
        if self._work is not None:
            self._work[sys._getframe(1).f_code] += 1


def describe(work, count=3):
    """Names the functions that did the most of some work."""
    return ", ".join(
        f"{code.co_qualname} in {code.co_filename.rpartition('/')[2]} ({units:,})"
        for code, units in work.most_common(count)
    )
