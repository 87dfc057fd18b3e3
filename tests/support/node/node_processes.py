"""Node processes for tests, forked by a launcher and called over their control sockets."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psutil

from hive.client.client import Client, connect
from hive.node.home import Home
from tests.support.cpu_times import LAUNCHERS
from tests.support.node.node_world import eventually

_LAUNCHER = Path(__file__).with_name("node_launcher.py")


@dataclass
class Process:
    """One node process."""

    home: Home
    pid: int
    log: Path
    _exit_code: Future[int]

    def client(self) -> Client:
        client = connect(self.home.path)
        assert not client.is_embedded
        return client

    def signal(self, number: int) -> None:
        if not self._exit_code.done():
            os.kill(self.pid, number)

    def kill(self) -> None:
        """SIGKILL, and waits until the process is gone."""
        self.signal(signal.SIGKILL)
        self.wait()

    def stop(self) -> int:
        """Sends SIGTERM and returns the exit code."""
        self.signal(signal.SIGTERM)
        return self.wait()

    def wait(self) -> int:
        eventually(self._exit_code.done, f"process of {self.home.path.name} is gone")
        return self._exit_code.result()

    @property
    def resident_bytes(self) -> int:
        status = Path(f"/proc/{self.pid}/status").read_text()
        (line,) = (line for line in status.splitlines() if line.startswith("VmRSS"))
        return int(line.split()[1]) * 1_024

    @property
    def stderr(self) -> str:
        return self.log.read_text() if self.log.exists() else ""


class FailedToStart(Exception):
    """The node's own error: its type's name, message and hint."""

    def __init__(self, plain: dict[str, str]) -> None:
        super().__init__(f"{plain['type']}: {plain['message']}")
        self.kind, self.message, self.hint = plain["type"], plain["message"], plain["hint"]


class Launcher:
    """The process that forks nodes."""

    def __init__(self, build: Path | None = None) -> None:
        """`build` is a folder with another build of hive, which its nodes run."""
        searched = {"PYTHONPATH": str(build)} if build is not None else {}
        self._process = subprocess.Popen(
            [sys.executable, str(_LAUNCHER)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=os.environ | searched,
        )
        LAUNCHERS[self._process.pid] = psutil.Process(self._process.pid)
        self._said: list[list[str]] = []
        self._exit_codes: dict[int, Future[int]] = {}
        """For the latest node with each process id. A long session uses an id more than once."""
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()
        eventually(lambda: self._said, "the launcher is up")
        self._said.clear()

    def _read(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            words = line.decode().rstrip("\n").split(" ", 2)
            if words[0] == "forked":
                self._exit_codes[int(words[1])] = Future()
            elif words[0] == "gone":
                self._exit_codes[int(words[1])].set_result(int(words[2]))
            else:
                self._said.append(words)

    def close(self) -> None:
        """Ends the launcher, which kills the nodes that still run."""
        assert self._process.stdin is not None
        self._process.stdin.close()
        del LAUNCHERS[self._process.pid]
        self._process.wait(60)
        eventually(lambda: not self._reader.is_alive(), "no process holds the launcher's output")
        assert self._process.stdout is not None
        self._process.stdout.close()

    def start(self, home: Home, **suffers: Any) -> Process:
        """Starts a node and waits until it is ready. Raises `FailedToStart`."""
        assert self._process.stdin is not None
        log = home.path.with_name(home.path.name + ".log")
        line = json.dumps({"home": str(home.path), "log": str(log), **suffers})
        self._said.clear()
        self._process.stdin.write(line.encode() + b"\n")
        self._process.stdin.flush()
        words = eventually(lambda: self._said[:1], f"{home.path.name} is ready")[0]
        if words[0] == "failed":
            raise FailedToStart(json.loads(words[2]))
        pid = int(words[1])
        return Process(home, pid, log, self._exit_codes[pid])


@contextmanager
def processes(launcher: Launcher) -> Iterator[Callable[..., Process]]:
    """Starts nodes; whatever still runs at the end is killed."""
    started: list[Process] = []

    def start(home: Home, **suffers: Any) -> Process:
        started.append(launcher.start(home, **suffers))
        return started[-1]

    try:
        yield start
    finally:
        for process in started:
            process.kill()
