"""How a client finds a home and its control socket, without importing the node."""

from __future__ import annotations

import os
import stat
from pathlib import Path
from typing import Final

from hive import system
from hive.errors import ConfigError, StoreError
from hive.files import DanglingLink, followed
from hive.wire.ids import digest

CONFIG_FILE: Final = "config.toml"
MOVE_FOLDER: Final = "move.partial"
"""Where `hive join --move` builds the new home."""
_SOCKET_PATH_MAX: Final = 100


def absent(path: Path) -> ConfigError:
    """The error for a missing settings file: the folder is not a home, or it lost the file."""
    try:
        followed(path)
    except DanglingLink as error:
        return ConfigError(str(error.strerror), hint=error.hint)
    if system.exists(path.parent / MOVE_FOLDER):
        hint = "repeat `hive join INVITE --move`; it finishes without the network"
        return ConfigError(f"the move of {path.parent} was interrupted at its last step", hint=hint)
    if system.exists(path.parent / "store"):
        hint = (
            "restore it from a backup, or create an empty file and hive will report the required "
            "settings"
        )
        return ConfigError(f"{path} is missing, but the node's store exists", hint=hint)
    hint = "create one with `hive init` or `hive join`"
    if system.exists(path.parent / "keys"):
        hint = f"if you have recovered its keys, run `hive restore BACKUP`; otherwise {hint}"
    return ConfigError(f"{path.parent} is not a hive home", hint=hint)


def control_socket(home: Path) -> Path:
    """The socket's path: in the home, or in a private temporary folder if that is too long.

    Raises `StoreError` if another user made that folder, whose name can be guessed.
    """
    home = Path(os.path.realpath(home))
    direct = home / "control.sock"
    if len(os.fsencode(direct)) <= _SOCKET_PATH_MAX:
        return direct
    name = digest("hive/home", os.fsencode(home)).hex()[:16]
    folder = Path(f"/tmp/hive-{os.getuid()}-{name}")
    _require_own(folder)
    return folder / "control.sock"


def _require_own(folder: Path) -> None:
    """Raises `StoreError` if the folder exists and another user owns it or can enter it."""
    try:
        status = folder.lstat()
    except FileNotFoundError:
        return
    if not stat.S_ISDIR(status.st_mode) or status.st_uid != os.getuid() or status.st_mode & 0o077:
        raise StoreError(
            f"{folder} is not a private directory owned by this user",
            hint="remove it, or use a shorter --home",
        )
