"""Whether a running node has the code that is installed now, and whether it may be replaced.

Every client refuses a node of an earlier release (`hive.node.outdated`). Checkouts between two
releases share a version number, so here a build is identified by its source files.
"""

from __future__ import annotations

import json
import os
import re
import zlib
from pathlib import Path
from typing import NamedTuple

import hive
from hive.custody.folder import UNLOCK_FILE
from hive.errors import ConfigError, HiveError

FILE, PID_FILE = "node.build", "node.pid"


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
    except OSError, ValueError:  # a node inside another program
        return None
    try:
        running = Build(*json.loads((home / FILE).read_bytes()))
    except OSError, ValueError, TypeError:
        running = None
    if running is None or running.pid != pid:  # it recorded no build
        return Build(pid, 0, 0, False)
    return None if running.checksum == installed().checksum else running


def is_replaceable(home: Path) -> bool:
    """Whether the running node is outdated, and `hive mcp` would start it in the same way.

    Only the later of two installations replaces the node, or they would take turns for ever.
    """
    running = outdated(home)
    if not (running and (home / "keys" / UNLOCK_FILE).exists()):
        return False
    if not (running.for_mcp or (_serves_hosts(home) and _has_no_options(running.pid))):
        return False
    return running.installed_ns < installed().installed_ns


def detached_pid(home: Path) -> int | None:
    """The process of the home's outdated node, if its command line confirms the PID file."""
    running = outdated(home)
    found = running and re.search(rb" up --home (.+) --ready-fd ", _command_line(running.pid))
    is_ours = found and Path(os.fsdecode(found[1])).resolve() == home.resolve()
    return running.pid if running and is_ours else None


def _serves_hosts(home: Path) -> bool:
    """Whether hosts were installed or hooks have run here, or the home is one of `hive mcp`."""
    import tomllib

    from hive.decoding import decode_text
    from hive.memory.projects import UNNAMED_ORG

    settings = tomllib.loads(decode_text((home / "config.toml").read_bytes()))
    is_personal = UNNAMED_ORG in settings.get("namespace", "").split("/")
    has_no_port = settings.get("udp_port") == settings.get("tls_port") == 0
    return (home / "mcp").exists() or (
        bool(settings.get("outbox")) and (is_personal or has_no_port)
    )


def _has_no_options(pid: int) -> bool:
    """Whether it is a plain detached node. A service's node runs in the foreground."""
    return re.search(rb" --ready-fd \d+\s*$", _command_line(pid)) is not None


def _command_line(pid: int) -> bytes:
    import subprocess

    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes().replace(b"\0", b" ")
    except FileNotFoundError:  # macOS, or the process has ended
        if Path("/proc/self").exists():
            return b""
        return subprocess.run(["ps", "-wwo", "args=", "-p", str(pid)], capture_output=True).stdout


def is_unknown_to_node(error: HiveError) -> bool:
    """Whether the node refused an operation or an argument that this release has.

    It only selects the hint, for a node at a URL or of another checkout of this release.
    """
    pattern = r"unknown operation|\w+: (?:\S+ )?unknown argument"
    return isinstance(error, ConfigError) and re.match(pattern, str(error)) is not None
