"""Captures that failed. `doctor` reports them, and the next capture that works repeats them.

Each is a file, because a capture also fails when no node runs. It holds no message.
"""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple

FOLDER: Final = "mcp/failed-captures"
LOG_FILE: Final = "mcp/capture.log"
COUNT_MAX: Final = 256


class Capture(NamedTuple):
    """A host's transcript and the folder in which it worked, by absolute paths."""

    agent: str
    folder: str
    transcript: str


def record_failure(home: Path, capture: Capture, reason: str) -> None:
    """Keeps the newest `COUNT_MAX`."""
    (home / FOLDER).mkdir(mode=0o700, parents=True, exist_ok=True)
    _path(home, capture).write_text(json.dumps([*capture, reason]))
    for each in _files(home)[:-COUNT_MAX]:
        each.unlink(missing_ok=True)


def clear_failure(home: Path, capture: Capture) -> None:
    _path(home, capture).unlink(missing_ok=True)


def failures(home: Path) -> dict[Capture, str]:
    """With their reasons, the least recently tried first."""
    found = {}
    for path in _files(home):
        try:
            agent, folder, transcript, reason = map(str, json.loads(path.read_bytes()))
        except FileNotFoundError, ValueError, TypeError:  # another capture is changing it
            continue
        found[Capture(agent, folder, transcript)] = reason
    return found


def failures_matching(home: Path, matches: Callable[[str], bool]) -> list[Capture]:
    """Those with a match in a path or in the reason."""
    return [
        each
        for each, reason in failures(home).items()
        if any(map(matches, (each.folder, each.transcript, reason)))
    ]


def erase_matching(home: Path, matches: Callable[[str], bool]) -> None:
    """Removes the matching failures and lines of the log. Raises `OSError`."""
    for each in failures_matching(home, matches):
        clear_failure(home, each)
    log = home / LOG_FILE
    lines = log.read_bytes().splitlines(keepends=True) if log.exists() else []
    kept = [each for each in lines if not matches(each.decode(errors="replace"))]
    if kept != lines:
        log.write_bytes(b"".join(kept))  # in place, because a running capture has it open


def _path(home: Path, capture: Capture) -> Path:
    return home / FOLDER / hashlib.sha256(os.fsencode(capture.transcript)).hexdigest()[:32]


def _files(home: Path) -> list[Path]:
    def changed_ns(path: Path) -> int:
        try:
            return path.stat().st_mtime_ns
        except FileNotFoundError:
            return 0

    return sorted((home / FOLDER).glob("*"), key=changed_ns)
