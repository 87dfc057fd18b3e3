"""Starts `fork_server.py`, for tests that run many commands and are not about their start-up."""

import atexit
import os
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
from functools import cache
from pathlib import Path

_SERVER = str(Path(__file__).with_name("fork_server.py"))
_CLIENT = str(Path(__file__).with_name("fork_client.py"))
_LEDGERS = []
"""For each server, a file with the CPU seconds of every command that has ended."""


@cache
def forking_hive(build=None, prefix=()):
    """The path of a `hive` command that starts quickly, alone in a folder that can go on PATH.

    `build` is a folder with another version of hive. The server lives as long as this process.
    Elsewhere than on Linux, the command is an ordinary one. `prefix` is a command that runs the
    server, such as `ip netns exec NAME`.
    """
    folder = Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, folder)
    hive, python = folder / "bin/hive", shlex.quote(sys.executable)
    if sys.platform != "linux":
        return _script(hive, f'exec {python} -P -m hive.cli "$@"')
    call = shlex.join([sys.executable, "-IS", _CLIENT, f"{folder}/socket"])
    # `hive up --detach` runs `python -P -m hive.cli up ... --ready-fd N`, which can fork too.
    interpreter = _script(
        folder / "python",
        f'case "$*" in *--ready-fd*) shift 3; exec {call} "$@";; esac; exec {python} "$@"',
    )
    (ledger := folder / "cpu-seconds").touch()
    _LEDGERS.append(ledger)
    environment = os.environ | {"OPENBLAS_NUM_THREADS": "1"}
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        listener.bind(f"{folder}/socket")
        listener.listen()
        arguments = str(listener.fileno()), interpreter, ledger
        server = subprocess.Popen(
            [*prefix, sys.executable, "-P", _SERVER, *arguments],
            # Pipes, so that Python does not take a command's streams for seekable.
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            pass_fds=[listener.fileno()],
            env=environment | ({"PYTHONPATH": str(build)} if build else {}),
        )
    atexit.register(server.__exit__, None, None, None)  # it ends when its stdin closes
    assert server.stdout.readline(), server.stderr.read().decode()
    return _script(hive, f'exec {call} "$@"')


def forking_python():
    """A value for `sys.executable` with which the node of `hive up --detach` is forked."""
    wrapper = forking_hive().parents[1] / "python"
    return str(wrapper) if wrapper.exists() else sys.executable


def forked_cpu_s():
    """The CPU time of all forked commands and nodes that have ended."""
    return sum(float(line) for ledger in _LEDGERS for line in ledger.read_text().split())


def _script(path, line):
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{line}\n")
    path.chmod(0o700)
    return path
