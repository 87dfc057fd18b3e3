"""Keeps a home's keys and memories out of any git repository around it."""

from __future__ import annotations

import os
from fnmatch import fnmatch
from pathlib import Path
from typing import Final

from hive.files import rename_durably, replace_file, staging

IGNORE_FILE: Final = ".gitignore"
OWN_NAMES: Final = (
    "agent-*.letter",
    "agents.sqlite*",
    "apply.json*",
    "apply.lock",
    "before-move*",
    "calibration",
    "claims.jsonl",
    "claims.partial",
    "config.partial",
    "config.toml",
    "control.sock",
    "dashboard.port*",
    "first-settings.*",
    "graph",
    "idempotency.sqlite*",
    "imports",
    "join.letter",
    "keys",
    "leaf.der",
    "mcp",
    "move.partial",
    "node.build",
    "node.log*",
    "node.pid",
    "originals-*.bundle",
    "peers",
    "peers.partial",
    "pool.sqlite*",
    "recall",
    "revoked-writes.jsonl",
    "staging.lock",
    "store",
    "store.before-*",
    "store.compact",
    "store.restored*",
    "store.staging*",
    "tokens.json",
    "tokens.sqlite*",
)
"""The top level of the home's inventory."""
_HEADING: Final = b"# hive's keys and memories"


def hide_from_git(home: Path) -> None:
    """Ignores the whole folder, or only hive's files if it also has others. Raises `OSError`.

    git does not follow a `.gitignore` that is a symbolic link. A file with the same rules therefore
    takes the link's place, and the link's target stays as it is.
    """
    file = home / IGNORE_FILE
    present = file.read_bytes() if file.exists() else b""
    rules = present if _HEADING in present else _with_own_rules(home, present)
    if file.is_symlink():
        with staging(home / f"{IGNORE_FILE}.partial") as copy:
            replace_file(copy, rules)
            rename_durably(copy, file)
    elif rules != present:
        replace_file(file, rules)


def _with_own_rules(home: Path, present: bytes) -> bytes:
    is_shared = not all(any(fnmatch(name, own) for own in OWN_NAMES) for name in os.listdir(home))
    patterns = [f"/{name}".encode() for name in OWN_NAMES] if is_shared else [b"*"]
    lines = [present.rstrip(b"\n")] if present else []
    return b"\n".join([*lines, _HEADING, *patterns, b""])
