"""Finds the folder of a Claude Code conversation, which `/cd` can change.

None of the obvious sources is right in every case, as observed with version 2.1.358:

| Source | After `/cd` | After `cd` in the model's shell |
|---|---|---|
| `CLAUDE_PROJECT_DIR`, and the server's working folder | the old folder | right |
| An event's `cwd` | right | the shell's folder |
| The name of the transcript's folder, and the first MCP root | right | right |

`CLAUDE_CODE_PROJECT_DIR_NAME` gives the transcript's folder any name. The transcript's own record
of each `/cd` then decides.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

_NAME_LENGTH_MAX: Final = 200
"""Claude Code replaces the rest of a longer name by a hash."""


def starting_folder() -> str:
    """Where Claude Code was started, or "". Other hosts may inherit the variable."""
    return os.environ.get("CLAUDE_PROJECT_DIR", "")


def conversation_folder(cwd: str, transcript: str) -> str:
    """The folder after which the transcript's folder is named, or else the last one of `/cd`.

    Without either, it is where Claude Code was started. Only if that is unknown is it `cwd`.
    """
    name = Path(transcript).parent.name[:_NAME_LENGTH_MAX]
    folders = [cwd, *map(str, Path(cwd).parents), starting_folder()]
    named = (folder for folder in folders if name and _name_of(folder) == name)
    return next(named, "") or _last_move(transcript) or starting_folder() or cwd


def _last_move(transcript: str) -> str:
    """The folder of the last `/cd`, or "". A new conversation has no transcript yet."""
    if not os.path.isfile(transcript):
        return ""
    with open(transcript, "rb") as file:
        return ["", *_values(file, "relocatedCwd")][-1]


def _name_of(folder: str) -> str:
    """Each UTF-16 unit that is not an ASCII letter or digit becomes a hyphen."""
    name = re.sub("[^a-zA-Z0-9]", lambda found: "-" if found[0] <= "\uffff" else "--", folder)
    return name[:_NAME_LENGTH_MAX]


def visited_folders(transcript: Path) -> list[str]:
    """Where a conversation began and where `/cd` moved it. Empty if it never moved."""
    with transcript.open("rb") as file:
        moves = list(_values(file, "relocatedCwd"))
        file.seek(0)
        return list(dict.fromkeys([next(_values(file, "cwd"), moves[0]), *moves])) if moves else []


def _values(lines: Iterator[bytes], key: str) -> Iterator[str]:
    for line in lines:
        if f'"{key}"'.encode() in line:
            with suppress(ValueError, RecursionError):  # the importer reports such a line
                entry = json.loads(line)
                if isinstance(entry, dict) and isinstance(entry.get(key), str):
                    yield entry[key]
