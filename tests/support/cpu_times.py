"""A pytest plugin: `--cpu-times FILE` records the CPU time of each test, and prints it by file.

It counts the worker, the child processes that ended, and the forked commands and nodes that ended.
A shared fixture counts towards the tests that start and end it. Other detached processes, such as
Postgres, are not counted.
"""

import os
from collections import Counter
from pathlib import Path

import psutil
import pytest

from tests.support.forking import forked_cpu_s

SHOWN_FILE_COUNT = 25
LAUNCHERS: dict[int, psutil.Process] = {}
"""The running launchers of nodes, by process id. `os.times` includes them only after they end."""


class CpuTimes:
    def __init__(self, path):
        self._path = Path(path)
        self._tests = Counter()
        self._before_s = None

    @staticmethod
    def _used_s():
        launched_s = sum(sum(launcher.cpu_times()[:4]) for launcher in LAUNCHERS.values())
        return sum(os.times()[:4]) + forked_cpu_s() + launched_s

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self):
        self._before_s = self._used_s()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, call):
        report = yield
        if call.when == "teardown":
            report.cpu_s = self._used_s() - (self._before_s or self._used_s())
        return report

    def pytest_runtest_logreport(self, report):
        self._tests[report.nodeid] += getattr(report, "cpu_s", 0)

    def pytest_terminal_summary(self, terminalreporter, config):
        if hasattr(config, "workerinput"):
            return
        files = Counter()
        for test, seconds in self._tests.items():
            files[test.partition("::")[0]] += seconds
        self._path.parent.mkdir(parents=True, exist_ok=True)
        self._path.write_text("".join(f"{s:.2f}\t{x}\n" for x, s in self._tests.most_common()))
        terminalreporter.section(f"{files.total():.0f} CPU seconds; the costliest files")
        for name, seconds in files.most_common(SHOWN_FILE_COUNT):
            terminalreporter.line(f"{seconds:6.1f} s  {name}")
