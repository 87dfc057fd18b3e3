"""Imports hive once, then forks a node for each line on stdin. Used by `node_processes`.

A line is a JSON object with `home`, `log` and optional conditions: `ahead_ms` (clock error),
`file_bytes_max` (a full disk), `descriptor_count_max`, `passphrase` (passed through a
descriptor) and `namespace` (a network namespace). With `join`, the arguments of an enrolment, the
process only enrols. It prints "forked PID", "ready PID", "failed PID {error}" and "gone PID CODE".
When stdin closes, it kills the nodes that still run.
"""

from __future__ import annotations

import ctypes
import gc
import json
import os
import resource
import runpy
import select
import signal
import sys
from importlib import import_module
from pathlib import Path
from typing import Any

import trio
from node_world import Skew

from hive.api.registry import operations
from hive.api.tasks import start_tasks
from hive.custody.passphrase import VARIABLE, Passphrase, from_environment
from hive.errors import HiveError
from hive.node import clocks, node
from hive.node.home import Home
from hive.node.issuer.enrolment import join
from hive.node.runtime.followers import indexer
from hive.server import control

CLONE_NEWNET = 0x4000_0000


def say(*words: object) -> None:
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def passphrase_of(wanted: dict[str, Any]) -> Passphrase | None:
    """The passphrase as an unattended node gets it: through an open descriptor."""
    if "passphrase" not in wanted:
        return None
    reading, writing = os.pipe()
    os.write(writing, wanted["passphrase"].encode())
    os.close(writing)
    return from_environment({VARIABLE: str(reading)})


def enter(namespace: str) -> None:
    """Moves this process into the network namespace."""
    kernel = ctypes.CDLL(None, use_errno=True)
    descriptor = os.open(f"/run/netns/{namespace}", os.O_RDONLY)
    assert kernel.setns(descriptor, CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
    os.close(descriptor)


def be_a_node(wanted: dict[str, Any]) -> None:
    log = os.open(wanted["log"], os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    os.dup2(log, 2)
    if "ahead_ms" in wanted:
        skew = Skew()
        skew.ms = wanted["ahead_ms"]
        clocks.read = skew.read
    if "file_bytes_max" in wanted:
        limit = wanted["file_bytes_max"]
        resource.setrlimit(resource.RLIMIT_FSIZE, (limit, resource.RLIM_INFINITY))
    if "descriptor_count_max" in wanted:
        limit = wanted["descriptor_count_max"]
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted.get("descriptor_count", limit), limit))
    if "namespace" in wanted:
        enter(wanted["namespace"])
    if "join" in wanted:
        join(Path(wanted["home"]), **wanted["join"])
        say("ready", os.getpid())
        return
    if "save_after_rows" in wanted:
        indexer.SAVE_AFTER_ROWS = wanted["save_after_rows"]  # type: ignore[misc]
    home = Home(Path(wanted["home"]))

    def ready(started: node.Node) -> None:
        say("ready", os.getpid())

    async def servers(started: node.Node, *, task_status: trio.TaskStatus[None]) -> None:
        start_tasks(started)
        async with trio.open_nursery() as nursery:
            if started.settings.http:
                from hive.server.http import listener

                await nursery.start(listener.serve, started)
            await nursery.start(control.serve, started)
            task_status.started()

    async def main() -> None:
        secret = passphrase_of(wanted)
        await node.up(home, home.settings(), secret, control=servers, ready=ready)

    trio.run(main)


def innermost(error: BaseException) -> BaseException:
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    return error


def child(wanted: dict[str, Any]) -> None:
    """Never returns."""
    code = 1
    say("forked", os.getpid())
    try:
        be_a_node(wanted)
        code = 0
    except BaseException as raised:  # noqa: BLE001 (told to the test; the child ends)
        error = innermost(raised)
        if not isinstance(error, HiveError):
            sys.excepthook(type(raised), raised, raised.__traceback__)
        hint = getattr(error, "hint", "")
        kind = type(error).__name__
        say("failed", os.getpid(), json.dumps({"type": kind, "message": str(error), "hint": hint}))
    finally:
        sys.stderr.flush()
        os._exit(code)


def reap(running: set[int]) -> None:
    """Reaps the children that have exited and prints their exit codes."""
    try:
        while (found := os.waitpid(-1, os.WNOHANG))[0]:
            running.remove(found[0])
            say("gone", found[0], os.waitstatus_to_exitcode(found[1]))
    except ChildProcessError:
        return


def main() -> None:
    waking, wake = os.pipe()
    os.set_blocking(wake, False)
    signal.set_wakeup_fd(wake, warn_on_full_buffer=False)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    operations()  # imports them once for all nodes
    gc.set_threshold(10_000)  # as in `hive up`
    preloading = runpy.run_path(str(Path(__file__).parents[1] / "preloading.py"))
    if preloading["is_working_tree"]():
        preloading["preload_node"]()
    gc.freeze()
    say("launcher")
    pending = b""
    running: set[int] = set()
    while True:
        readable, _, _ = select.select([0, waking], [], [])
        if waking in readable:
            os.read(waking, 4_096)
        reap(running)
        if 0 not in readable:
            continue
        chunk = os.read(0, 65_536)
        if not chunk:
            for pid in running:
                os.kill(pid, signal.SIGKILL)
            return
        *lines, pending = (pending + chunk).split(b"\n")
        for line in lines:
            if json.loads(line).get("http"):  # slow to import, so once and only if needed
                import_module("hive.server.http.listener")
            if (pid := os.fork()) == 0:
                signal.set_wakeup_fd(-1)
                signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                os.close(0)
                child(json.loads(line))
            running.add(pid)


if __name__ == "__main__":
    main()
