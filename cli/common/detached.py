"""A node in a process of its own, started by `hive up --detach` and stopped by `hive down`."""

from __future__ import annotations

import fcntl
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hive.errors import HiveError, ResourceError, StateError
from hive.node.ownership import require_owner

from .builds import detached_pid
from .custody import pass_secrets
from .output import FAILED, Failure
from .session import VARIABLE, Session

if TYPE_CHECKING:
    from hive.custody.passphrase import Passphrase

_LOG_BYTES_SHOWN = 4_096
_POLL_S = 0.05


def start(
    session: Session,
    log: Path,
    bootstrap: tuple[str, ...],
    http: str | None = None,
    *,
    passphrase: Passphrase | None = None,
    for_mcp: bool = False,
) -> dict[str, Any]:
    """Starts the node and returns its report once it listens. Raises its error if it fails."""
    from hive.node.home import Home

    Home(session.home).settings(bootstrap=bootstrap or None, http=http)
    require_owner(session.home)
    secret = passphrase or session.passphrase(session.home / "keys")
    reading, writing = os.pipe()
    command = [sys.executable, "-P", "-m", "hive.cli", "up", "--home", str(session.home.absolute())]
    command += ["--ready-fd", str(writing), *["--for-mcp"] * for_mcp]
    command += [part for address in bootstrap for part in ("--bootstrap", address)]
    command += [] if http is None else ["--http", http]
    environment = {name: value for name, value in os.environ.items() if name != VARIABLE}
    passed = [writing]
    if secret is not None:
        descriptor = _pipe_with(secret.secret)
        environment[VARIABLE] = str(descriptor)
        passed.append(descriptor)
    descriptor_log = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    began = os.fstat(descriptor_log).st_size
    process = subprocess.Popen(
        command,
        stdin=subprocess.DEVNULL,
        stdout=descriptor_log,
        stderr=descriptor_log,
        pass_fds=passed,
        env=environment,
        cwd=session.home if for_mcp else None,  # it outlives the project that started it
        start_new_session=True,
    )
    for each in (*passed, descriptor_log):
        os.close(each)
    with os.fdopen(reading, "rb") as file:
        said = file.read()
    if not said:
        raise _failure(process.wait(), log, began)
    found: dict[str, Any] = json.loads(said)
    if "error" in found:
        process.wait()
        raise _not_started(found["error"], found["hint"], found["exit_code"])
    process.returncode = 0  # the child outlives us; this prevents Popen's ResourceWarning
    if (locked := found.pop("locked", None)) is not None:
        _unlock(session, locked)
    return {**found, "log": str(log)}


def _unlock(session: Session, uris: list[str]) -> None:
    """Passes PINs over the control socket. The node keeps running whatever the outcome."""
    try:
        with session.client() as client:
            pass_secrets(client, uris)
            failing = [each for each in client.call("keys")["devices"] if each["error"]]
    except HiveError as error:
        hint = "run `hive keys unlock` to give the PIN or token again"
        raise ResourceError(f"the node is running, but locked: {error}", hint=hint) from None
    for each in failing:
        session.say(f"warning: {each['error']}")
        session.say(f"hint: {each['hint']}")


def _pipe_with(secret: bytes) -> int:
    reading, writing = os.pipe()
    os.write(writing, secret)
    os.close(writing)
    return reading


def _not_started(why: str, hint: str, code: int) -> Failure:
    """The node's own error, with the exit code that it has in the foreground."""
    failure = Failure(StateError(f"the node did not start: {why}", hint=hint))
    failure.exit_code = code  # type: ignore[misc]
    return failure


def _failure(code: int, log: Path, began: int) -> Failure:
    """The last error in the log of a node that exited without reporting to this process."""
    with log.open("rb") as file:
        file.seek(max(began, file.seek(0, os.SEEK_END) - _LOG_BYTES_SHOWN))
        lines = file.read().decode("utf-8", "replace").splitlines()
    errors = [line.removeprefix("error: ") for line in lines if line.startswith("error: ")]
    hints = [line.removeprefix("hint: ") for line in lines if line.startswith("hint: ")]
    why = errors[-1] if errors else f"it exited with code {code}"
    return _not_started(why, hints[-1] if hints else f"see {log}", code if code > 0 else FAILED)


def stop_node(session: Session, within: float) -> None:
    """Returns when the node has closed its store."""
    try:
        session.call_node("stop", within)
    except HiveError:
        # After an upgrade in place, the node may fail to import the code of this operation.
        if (pid := detached_pid(session.home)) is None:
            raise
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)
    lock = session.home / "store" / "hive.lock"
    for _ in range(int(within / _POLL_S) + 1):
        if _is_free(lock):
            return
        time.sleep(_POLL_S)
    raise StateError(f"the node did not stop within {within} s", hint="see node.log in its home")


@contextmanager
def delaying_starts(home: Path) -> Iterator[None]:
    """Holds the lock that `hive mcp` takes to start the node, so that it waits meanwhile."""
    lock = os.open(home, os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
    finally:
        os.close(lock)


def _is_free(lock: Path) -> bool:
    """Whether no process holds the store."""
    try:
        with lock.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except FileNotFoundError:
        return True
    except OSError:
        return False
    return True
