"""Whether a running node has the code that is installed now. A node outlives an upgrade.

Checkouts between two releases share a version number, so a build is identified by its source files.
"""

from __future__ import annotations

import json
import os
import re
import zlib
from pathlib import Path
from typing import Final, NamedTuple

import hive
from hive.custody.folder import UNLOCK_FILE
from hive.errors import ConfigError, HiveError

FILE, PID_FILE = "node.build", "node.pid"
RESTART_HINT: Final = "the node still runs an earlier release: `hive down`, then `hive up --detach`"


class Build(NamedTuple):
    """The code of a process."""

    pid: int
    checksum: int
    installed_ns: int
    for_mcp: bool
    """Whether `hive mcp` or a hook started the process."""


def installed(for_mcp: bool = False) -> Build:
    """The build of this process, from the names, sizes and times of its source files."""
    folders, files = [os.path.dirname(hive.__file__)], []
    while folders:
        for each in os.scandir(folders.pop()):
            if each.name.endswith(".py"):
                files.append((each.name, each.stat()))
            elif each.name != "__pycache__" and each.is_dir():
                folders.append(each.path)
    checksum = zlib.crc32(repr(sorted((name, x.st_size) for name, x in files)).encode())
    return Build(os.getpid(), checksum, max(x.st_ctime_ns for _, x in files), for_mcp)


def record(home: Path, build: Build) -> None:
    """Called by the node, before it writes its process id."""
    (home / FILE).write_text(json.dumps(build), encoding="ascii")


def outdated(home: Path) -> Build | None:
    """The running node's build, if it is not the installed one."""
    try:
        pid = int((home / PID_FILE).read_bytes())
    except (OSError, ValueError):  # a node inside another program
        return None
    try:
        running = Build(*json.loads((home / FILE).read_bytes()))
    except (OSError, ValueError, TypeError):
        running = None
    if running is None or running.pid != pid:  # a release that recorded no build
        return Build(pid, 0, 0, _seems_for_mcp(home, pid))
    return None if running.checksum == installed().checksum else running


def is_replaceable(home: Path) -> bool:
    """Whether `hive mcp` started the running node, and can start it again with newer code.

    Only the later of two installations replaces the node, or they would take turns for ever.
    """
    running = outdated(home)
    if not (running and running.for_mcp and (home / "keys" / UNLOCK_FILE).exists()):
        return False
    return running.installed_ns < installed().installed_ns


def _seems_for_mcp(home: Path, pid: int) -> bool:
    """True for a detached node without options, in a home with the settings of `hive mcp`.

    In any other home, nothing distinguishes it from the node of `hive up --detach`.
    """
    import subprocess
    import tomllib

    settings = tomllib.loads((home / "config.toml").read_text(encoding="utf-8-sig"))
    if [settings.get(each) for each in ("udp_port", "tls_port", "outbox")] != [0, 0, True]:
        return False
    try:
        line = Path(f"/proc/{pid}/cmdline").read_bytes().replace(b"\0", b" ")
    except FileNotFoundError:  # macOS
        line = subprocess.run(["ps", "-wwo", "args=", "-p", str(pid)], capture_output=True).stdout
    return re.search(rb" --ready-fd \d+\s*$", line) is not None


def is_unknown_to_node(error: HiveError) -> bool:
    """Whether the node refused an operation or an argument that this release has."""
    pattern = r"unknown operation|\w+: (?:\S+ )?unknown argument"
    return isinstance(error, ConfigError) and re.match(pattern, str(error)) is not None
