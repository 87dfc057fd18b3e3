"""`hive up` as process 1 of its own namespace, as in a container."""

import signal
import subprocess
import sys

STOP_WHILE_IMPORTING = """
import os, signal, sys
import hive.cli
assert os.getpid() == 1
os.kill(1, signal.SIGTERM)
sys.exit("the signal was dropped")
"""


def test_sigterm_ends_the_command_before_it_has_imported_the_node(namespaces):
    command = ["unshare", "--pid", "--fork", sys.executable, "-P", "-c", STOP_WHILE_IMPORTING]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert (ended.returncode, ended.stderr) == (128 + signal.SIGTERM, "")
