"""Reads the manual's pages and runs their code blocks.

A page's `sh` and `python` blocks run in order, as one script, in an empty folder with a fresh HOME.
A `text` block right after one of them is its output, with standard error, and is compared.
Its `bash` and `py` blocks are only checked, not run. A page that contains `SLOW` runs in the slow
tier. A page that contains `<!-- docs-test: then NAME.md -->` continues with that page's blocks.
A block right after `RETRY` is repeated until it succeeds and prints what the page shows.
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

from hive.testbed.loopback import free_addresses

ROOT = Path(__file__).resolve().parents[2]
PAGES = {
    path: path.read_text(encoding="utf-8")
    for path in [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]
}
SLOW = "<!-- docs-test: slow -->"
THEN = re.compile(r"<!-- docs-test: then (\S+) -->")
CONTINUATIONS = {page.parent / name for page, text in PAGES.items() for name in THEN.findall(text)}
FENCE = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.DOTALL | re.MULTILINE)
TIMEOUT_S = 400
MARK = "@shown-output@"
RETRY = "<!-- docs-test: retry -->"
RETRY_S = 120


def blocks(page, *languages):
    found = FENCE.findall(PAGES[page])
    return [(kind, textwrap.dedent(code)) for kind, code in found if kind in languages]


def prose(page):
    return FENCE.sub("", page.read_text(encoding="utf-8"))


def _steps(page):
    """Each block that runs, as shell code, with the output that the page shows for it or None."""
    text, found = PAGES[page], list(FENCE.finditer(PAGES[page]))
    for block, after in zip(found, [*found[1:], None], strict=False):
        if block[1] in ("sh", "python"):
            code = textwrap.dedent(block[2])
            code = code if block[1] == "sh" else f"python -W error -c {shlex.quote(code)}"
            is_shown = (
                after and after[1] == "text" and not text[block.end() : after.start()].strip()
            )
            shown = textwrap.dedent(after[2]) if is_shown else None
            is_retried = text[: block.start()].rstrip().endswith(RETRY)
            yield retried(code, shown) if is_retried else code, shown
    for name in THEN.findall(text):
        yield from _steps(page.parent / name)


def retried(code, shown, within_s=RETRY_S):
    """Repeats `code` in a subshell until it succeeds and prints `shown`; prints the last output."""
    compare = [sys.executable, "-IS", str(Path(__file__).with_name("docs_output.py")), shown]
    is_expected = "true" if shown is None else f'{shlex.join(compare)} "$_output"'
    # Not an `until` loop, because bash ignores `set -e` inside a condition.
    return f"""
_deadline=$((SECONDS + {within_s}))
while true; do
    set +e; _output=$(set -e; exec 2>&1; eval {shlex.quote(code)}); _status=$?; set -e
    if ((_status == 0)) && {is_expected} || ((SECONDS >= _deadline)); then break; fi
    sleep 0.3
done
printf '%s\\n' "$_output"
test $_status = 0"""


def script(page):
    return "\n".join(
        code if shown is None else f"echo {MARK}\n{{\n{code}\n}} 2>&1\necho {MARK}"
        for code, shown in _steps(page)
    )


def shown_and_real(page, output):
    """Pairs each output that the page shows with what `script(page)` printed in its place."""
    shown = [each for _, each in _steps(page) if each is not None]
    return list(zip(shown, output.split(f"{MARK}\n")[1::2], strict=True))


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
        code = re.sub(r"(?<=127\.0\.0\.1:)7\d{3}\b", lambda port: self.ports[port[0]], code)
        # Files, because a background job would keep a pipe open after the script ends.
        with tempfile.TemporaryFile("w+") as stdout, tempfile.TemporaryFile("w+") as stderr:
            with subprocess.Popen(
                ["bash", "-euxo", "pipefail", "-c", f"exec 63>&2; BASH_XTRACEFD=63\n{code}"],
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

    def output(self, code):
        done = self.run(code)
        assert done.returncode == 0, done.stdout[-2_000:] + done.stderr[-4_000:]
        return done.stdout

    def _free_port(self):
        return free_addresses(1)[0].rpartition(":")[2]
