"""Runs one measurement in this checkout and in that of the last release, and prints both results.

    python tests/measurements/beside_release.py [--together] OLD COMMAND...

This is for measurements that have no `--baseline`. Each checkout runs its own version of COMMAND,
in its own `.ci/.venv`, so give absolute paths to input files. COMMAND must print JSON. The output
is this checkout's result, with the release's result under `last_release`. If COMMAND prints several
JSON values, its result is an object that lists them under `runs`.
"""

import argparse
import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

ROOT = Path(__file__).parents[2]


def json_values(text):
    decoder = json.JSONDecoder()
    while text := text.lstrip():
        value, end = decoder.raw_decode(text)
        yield value
        text = text[end:]


def measure(command, checkout):
    programs = checkout.resolve() / ".ci/.venv/bin"
    if not (programs / "hive").exists():
        sys.exit(f"{checkout} has no .ci/.venv. Run .ci/lint there to build it.")
    environment = os.environ | {"PATH": f"{programs}{os.pathsep}{os.environ['PATH']}"}
    done = subprocess.run(command, cwd=checkout, env=environment, stdout=subprocess.PIPE, text=True)
    runs = list(json_values(done.stdout))
    has_missed_goal = bool(runs) and runs[-1].get("goal_met") is False
    if not runs or (done.returncode and not has_missed_goal):
        sys.exit(f"The command gave no result in {checkout}. Its exit code was {done.returncode}.")
    return runs[0] if len(runs) == 1 else {"runs": runs}


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument(
        "--together",
        action="store_true",
        help="Run both at once, so that they see the same host speed. Use it for CPU times.",
    )
    parser.add_argument("old", type=Path, help="A checkout of the last release.")
    parser.add_argument("command", nargs=argparse.PARSER)
    arguments = parser.parse_args()
    with ThreadPoolExecutor(2 if arguments.together else 1) as pool:
        current, released = pool.map(partial(measure, arguments.command), (ROOT, arguments.old))
    print(json.dumps(current | {"last_release": released}, indent=1))


if __name__ == "__main__":
    main()
