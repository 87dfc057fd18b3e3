"""Runs small programs that use the clients, for what needs a process of its own."""

import json
import subprocess
import sys
from textwrap import dedent

from hive import connect

_PRELUDE = """
import json, os, sys

def tell(name, value):
    os.write(1, json.dumps([name, value]).encode() + b"\\n")

def outcome(call, *arguments, **named):
    from hive import HiveError

    try:
        call(*arguments, **named)
    except HiveError as error:
        return f"{type(error).__name__}: {error}; {error.hint}"
    return "ok"
"""


def run_program(source, code=0, prefix=(), **constants):
    """What the program passed to `tell`, and its `stderr`."""
    names = "".join(f"{name} = {value!r}\n" for name, value in constants.items())
    command = [*prefix, sys.executable, "-c", _PRELUDE + names + dedent(source)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=300)
    assert done.returncode == code, done.stderr
    return dict(map(json.loads, done.stdout.splitlines())) | {"stderr": done.stderr}


def texts_in(home):
    with connect(home) as hive:
        return sorted(memory["text"] for memory in hive.memories())
