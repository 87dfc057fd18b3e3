"""Reads the manual's pages and runs their code blocks.

A page's `sh` and `python` blocks run in order, as one script, in an empty folder with a fresh HOME.
A `text` block right after one of them is its output, and is compared. Its `bash` and `py` blocks
are only checked, not run. docs/internals/contributing.md lists the `docs-test` comments.
"""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import textwrap
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

from hive.testbed.loopback import free_addresses
from tests.docs.docs_output import is_same_output

ROOT = Path(__file__).resolve().parents[2]
PAGES = {
    path: path.read_text(encoding="utf-8")
    for path in [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]
}
PRODUCTION = ROOT / "docs/operate/production.md"
SLOW = "<!-- docs-test: slow -->"
THEN = re.compile(r"<!-- docs-test: then (\S+) -->")
CONTINUATIONS = {page.parent / name for page, text in PAGES.items() for name in THEN.findall(text)}
FENCE = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.DOTALL | re.MULTILINE)
STEP = re.compile(
    r"^<!-- docs-test: until (?P<condition>[^\n]+) -->$"
    r"|(?:^<!-- docs-test: (?P<options>(?:retry |any-order )+)-->\s*)?"
    r"^ *```(?P<language>sh|python)\n(?P<code>.*?)^ *```$"
    r"(?:\s*^ *```text\n(?P<shown>.*?)^ *```$)?",
    re.DOTALL | re.MULTILINE,
)
TIMEOUT_S = 900
RETRY_S = 240
MARK = "@shown-output@"
SHOWN_HOME = "/home/me"
NAME_FAILED_COMMAND = """trap 'echo "failed: $BASH_COMMAND" >&2' ERR"""


class Step(NamedTuple):
    """Shell code from a page, with the output that the page shows for it."""

    code: str
    shown: str | None = None
    is_retried: bool = False
    any_order: bool = False


def blocks(page, *languages):
    found = FENCE.findall(PAGES[page])
    return [(kind, textwrap.dedent(code)) for kind, code in found if kind in languages]


def prose(page):
    return FENCE.sub("", page.read_text(encoding="utf-8"))


def steps(page):
    """The steps of the page itself, without those of the pages that continue it."""
    for found in STEP.finditer(PAGES[page]):
        if found["condition"]:
            yield Step(found["condition"], is_retried=True)
            continue
        code, options = textwrap.dedent(found["code"]), found["options"] or ""
        if found["language"] == "python":
            code = f"python -W error -c {shlex.quote(code)}"
        yield Step(code, found["shown"], "retry" in options, "any-order" in options)


def _all_steps(page):
    yield from steps(page)
    for name in THEN.findall(PAGES[page]):
        yield from _all_steps(page.parent / name)


def retried(step, within_s=RETRY_S):
    """Shell code that repeats a step until it succeeds and prints what the page shows.

    Only the last attempt's output and variables are kept.
    """
    is_expected = "true"
    if step.shown is not None:
        program = str(Path(__file__).with_name("docs_output.py"))
        compare = shlex.join([sys.executable, "-IS", program, step.shown])
        order = "any-order" if step.any_order else ""
        is_expected = f'{compare} "$(<"$_try/out")" "$(<"$_try/err")" {order}'
    # A subshell and not an `until` loop, because bash ignores `set -e` inside a condition.
    return f"""
_deadline=$((SECONDS + {within_s})) _try=$(mktemp -d "$HOME/.retry.XXXXXX")
while true; do
    set +e; trap - ERR
    (
        set -ea; {NAME_FAILED_COMMAND}
        eval {shlex.quote(step.code)}
        export -p >"$_try/variables"
    ) >"$_try/out" 2>"$_try/err"
    _status=$?; set -e; {NAME_FAILED_COMMAND}
    if ((_status == 0)) && {is_expected} || ((SECONDS >= _deadline)); then break; fi
    sleep 1
done
cat "$_try/out"; cat "$_try/err" >&2
test $_status = 0
source "$_try/variables"
"""


def script(page):
    mark, parts = f"echo {MARK}; echo {MARK} >&2", []
    for step in _all_steps(page):
        code = retried(step) if step.is_retried else step.code
        parts += [code] if step.shown is None else [mark, code, mark]
    return "\n".join(parts)


def shown_and_real(page, stdout, stderr):
    """Each step whose output the page shows, with its part of both streams of `script(page)`."""
    shown = [step for step in _all_steps(page) if step.shown is not None]
    streams = (each.split(f"{MARK}\n")[1::2] for each in (stdout, stderr))
    return list(zip(shown, *streams, strict=True))


def check_output(page, *streams):
    for step, stdout, stderr in shown_and_real(page, *streams):
        assert is_same_output(step.shown, stdout, stderr, step.any_order), (
            f"{step.code}\nThe page shows:\n{step.shown}\nstdout:\n{stdout}\nstderr:\n{stderr}"
        )


class Shell:
    """Runs scripts in one folder, on free ports, and stops what they started on exit."""

    def __init__(self, folder, *programs):
        """`programs` are folders to put first on PATH."""
        self.folder = folder
        self.ports = defaultdict(self._free_port)
        self.environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith("HIVE_")},
            "HOME": str(folder),
            "PATH": ":".join([*programs, str(Path(sys.executable).parent), os.environ["PATH"]]),
        }

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for log in self.folder.rglob("node.log"):
            self.run(f"hive down --home {shlex.quote(str(log.parent))}")

    def run(self, code):
        code = re.sub(r"\bhive init\b(?!(?:.|\\\n)*--listen)", r"\g<0> --listen 127.0.0.1:0", code)
        code = re.sub(
            r"(?:(?<=127\.0\.0\.1:)|(?<=_port = ))7\d{3}\b", lambda port: self.ports[port[0]], code
        )
        # Files, because a background job would keep a pipe open after the script ends.
        with tempfile.TemporaryFile("w+") as stdout, tempfile.TemporaryFile("w+") as stderr:
            with subprocess.Popen(
                ["bash", "-Eeuo", "pipefail", "-c", f"{NAME_FAILED_COMMAND}\n{code}"],
                cwd=self.folder,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                start_new_session=True,
            ) as process:
                try:
                    process.wait(TIMEOUT_S)
                finally:
                    with contextlib.suppress(ProcessLookupError):
                        os.killpg(process.pid, signal.SIGKILL)
            stdout.seek(0)
            stderr.seek(0)
            output = stdout.read(), stderr.read()
        return subprocess.CompletedProcess("bash", process.returncode, *output)

    def streams(self, code):
        """The stdout and stderr of code that must succeed, with HOME as the manual shows it."""
        done = self.run(code)
        assert done.returncode == 0, done.stdout[-2_000:] + done.stderr[-4_000:]
        return [each.replace(str(self.folder), SHOWN_HOME) for each in (done.stdout, done.stderr)]

    def output(self, code):
        return self.streams(code)[0]

    def _free_port(self):
        return free_addresses(1)[0].rpartition(":")[2]
