"""Counts work instead of timing it: the lines of Python and the SQLite steps that run.

A line counts each time that it runs, so a loop shows even if it calls nothing. A loop inside one
call to C, such as `sorted` or a numpy operation, counts as one line.
"""

import sqlite3
import sys
from collections import Counter
from contextlib import contextmanager
from typing import NamedTuple
from unittest.mock import patch

import trio

STEPS_PER_UNIT = 4
"""SQLite takes at least about this many steps for a row."""
UNCOUNTED_PACKAGES = ("trio", "simulations", "tests.support", "hive.transport")
"""Their work depends on which timers happen to be due."""


class Function(NamedTuple):
    name: str
    file: str
    line: int


class _Account:
    """The work of one code object."""

    def __init__(self, code):
        self.code = code
        self.units = 0

    def count_line(self, frame, event, argument):
        self.units += 1
        return self.count_line


class _Tally:
    """Finds accounts by `id`, because hashing a code object reads all of its bytecode."""

    def __init__(self):
        self._accounts = {}

    def of(self, code):
        if id(code) not in self._accounts:
            self._accounts[id(code)] = _Account(code)
        return self._accounts[id(code)]

    def by_function(self):
        work = Counter()
        for account in self._accounts.values():
            code = account.code
            work[Function(code.co_qualname, code.co_filename, code.co_firstlineno)] += account.units
        return +work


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
        """Yields a `Counter` that has the block's work by `Function` once the block has ended."""
        work = Counter()
        self._work = _Tally()
        try:
            with self._tracing():
                yield work
        finally:
            work.update(self._work.by_function())
            self._work = None

    @contextmanager
    def _tracing(self):
        work = self._work
        previous = sys.gettrace()

        def enter(frame, event, argument):
            is_counted = not frame.f_globals.get("__name__", "").startswith(UNCOUNTED_PACKAGES)
            return work.of(frame.f_code).count_line if is_counted else None

        if work is not None:
            sys.settrace(enter)
        try:
            yield
        finally:
            sys.settrace(previous)

    def _count_steps(self):
        if self._work is not None:
            self._work.of(sys._getframe(1).f_code).units += 1


def describe(work, count=3):
    """Names the functions that did the most of some work."""
    return ", ".join(
        f"{function.name} in {function.file.rpartition('/')[2]} ({units:,})"
        for function, units in work.most_common(count)
    )
