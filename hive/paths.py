"""Reads the paths that users give in flags, variables, settings and the Python API."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

from hive.errors import ConfigError

NO_USER_FOLDER: Final = Path("/nonexistent")
"""By convention, the home folder of an account that has none."""


def read_path(given: str | os.PathLike[str], base: Path | None = None) -> Path:
    """Expands a leading `~`, which no shell has seen in a JSON file, a unit or a program.

    A relative path is relative to `base`. Releases up to 0.11 took `~` for a folder's name, so a
    path that exists below such a folder keeps its meaning. Raises `ConfigError`.
    """
    text = os.fspath(given)
    literal = Path(base or "", text)
    is_left_over = len(Path(text).parts) > 1 and os.path.exists(literal)
    if text.startswith("~") and not is_left_over:
        text = os.path.expanduser(text)
        if Path(text).parts[0] == "~":
            hint = "set HOME, or give the full path; for hive's home, use --home or HIVE_HOME"
            raise ConfigError(f"{text} cannot be found: this user has no home folder", hint=hint)
    path = Path(base or "", text)
    return path.absolute() if str(path).startswith("~") else path  # it may be read again


def user_folder() -> Path:
    """The user's home folder, for files that are optional. `Path.home` raises if there is none."""
    folder = os.path.expanduser("~")
    return NO_USER_FOLDER if folder == "~" else Path(folder)
