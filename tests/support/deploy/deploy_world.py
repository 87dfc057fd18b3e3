"""Runs `hive up` as a service manager does, with a notification socket of the test's own."""

import os
import select
import shutil
import socket
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.node.node_world import eventually

ROOT = Path(__file__).resolve().parents[3]
DEPLOY = ROOT / "examples" / "deploy"
HIVE = str(Path(sys.executable).with_name("hive"))
PATIENCE_S = 120


def tool(name):
    return shutil.which(name) or pytest.skip(f"{name} is missing; `.ci/run tools` installs it")


def output(*command, **options):
    """The stdout and stderr of a command that must succeed."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


@contextmanager
def service(command, environment, log):
    """Yields the process and the socket once the node reports that it is ready."""
    with (
        tempfile.TemporaryDirectory() as folder,
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager,
        log.open("w") as stderr,
    ):
        manager.bind(f"{folder}/notify")
        manager.settimeout(PATIENCE_S)
        environment = os.environ | environment | {"NOTIFY_SOCKET": manager.getsockname()}
        with subprocess.Popen(command, env=environment, stderr=stderr, cwd=folder) as process:
            try:
                eventually(
                    lambda: process.poll() is not None or select.select([manager], [], [], 0)[0],
                    "the node is ready",
                    PATIENCE_S,
                )
                assert process.returncode is None
                assert manager.recv(4_096).startswith(b"READY=1\nSTATUS=")
                yield process, manager
            finally:
                process.kill()
                print(log.read_text())
