"""Lets a client tell a node that is starting from one that is stopped.

`hive up` holds a shared lock on the store's folder for as long as it runs. While that lock is held
and the control socket accepts no connection, the node is starting, restarting or stopping.
"""

from __future__ import annotations

import fcntl
import os
import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from hive.errors import TransportError
from hive.node.layout import control_socket

START_WAIT_S: Final = 120.0
POLL_S: Final = 0.05


@contextmanager
def announce_node(home: Path) -> Iterator[None]:
    """Makes clients wait for this process's control socket."""
    with ExitStack() as stack:
        with suppress(OSError):  # opening the store reports a missing or inaccessible folder
            stack.enter_context(_locked(home, fcntl.LOCK_SH))
        yield


def is_listening(home: Path) -> bool:
    """Whether the home's control socket accepts connections. See `require_no_socket`."""
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
            probe.setblocking(False)
            probe.connect(str(control_socket(home)))
    except PermissionError as error:
        require_no_socket(home, error)
        return False
    except OSError as error:
        return isinstance(error, BlockingIOError)  # its accept queue is full
    return True


def require_no_socket(home: Path, denial: PermissionError) -> None:
    """After a denied `connect`, raises `TransportError` unless there is nothing to connect to."""
    if os.path.exists(control_socket(home)):
        raise TransportError(
            f"this process may not connect to the node in {home}: {denial.strerror}",
            hint="a coding agent's sandbox denies sockets: use hive's MCP tools there, or run this "
            "outside it. Otherwise run hive as the user who owns the home",
        ) from None


def is_starting(home: Path) -> bool:
    """Whether a node's process runs without listening, and is not waiting for this process."""
    try:
        with _locked(home, fcntl.LOCK_EX | fcntl.LOCK_NB):
            return False
    except BlockingIOError:
        return not (is_listening(home) or _holds_store(home))
    except OSError:  # no store yet, or a file system that cannot lock a folder
        return False


def wait_for_start(home: Path, patience_s: float | None) -> None:
    """Returns when the node listens, or has no process. Else raises `TransportError`."""
    wait_s = START_WAIT_S if patience_s is None else patience_s
    waited_s = 0.0
    while is_starting(home):
        if waited_s >= wait_s:
            raise TransportError(
                f"the node in {home} is still starting or stopping after {wait_s:g} s",
                hint="try again; its log shows what it is waiting for",
            )
        time.sleep(POLL_S)
        waited_s += POLL_S


@contextmanager
def _locked(home: Path, operation: int) -> Iterator[None]:
    descriptor = os.open(home / "store", os.O_RDONLY)
    try:
        fcntl.flock(descriptor, operation)
        yield
    finally:
        with suppress(OSError):  # the file system cannot lock a folder
            fcntl.flock(descriptor, fcntl.LOCK_UN)  # a child that was forked meanwhile has a copy
        os.close(descriptor)


def _holds_store(home: Path) -> bool:
    try:
        return (home / "store" / "hive.lock").read_bytes().strip() == b"%d" % os.getpid()
    except FileNotFoundError:
        return False
