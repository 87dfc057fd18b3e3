"""Runs one host in the current folder, and prints what its scripted model received, as JSON.

It takes the host, a tool, its arguments and the prompt. With only the host, it installs hive there.
Like `headless.py`, it needs a network namespace of its own and a temporary HOME.
"""

import json
import sys
from pathlib import Path

from tests.cli.mcp import headless
from tests.cli.mcp.scripted_model import ScriptedModel

PORT = 8_099
LAUNCH = headless.HOME / "launch.json"


def install(host):
    headless.write("site/sitecustomize.py", headless.SITECUSTOMIZE)
    LAUNCH.write_text(json.dumps(getattr(headless, host)(f"http://127.0.0.1:{PORT}", Path.cwd())))
    headless.run([*headless.HIVE, "mcp", "install", host, "--approve", "--capture"])


def converse(tool, arguments, prompt):
    """A conversation in which a hook missed its deadline is repeated, without the tool call."""
    model, script, seen = ScriptedModel(PORT), (tool, json.loads(arguments)), []
    command, variables = json.loads(LAUNCH.read_text())
    command[-1] = prompt
    for _ in range(headless.ATTEMPT_COUNT):
        requests, log = headless.converse(model, script, Path.cwd(), command, variables)
        seen, script = seen + requests, None
        if headless.TIMED_OUT not in log and "--transcript" in log:
            break
    print(json.dumps(seen))


if __name__ == "__main__":
    converse(*sys.argv[2:]) if sys.argv[2:] else install(sys.argv[1])
