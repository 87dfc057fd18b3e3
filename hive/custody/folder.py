"""The folder of a keyring: what lies in it, by name, before any key is opened."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from hive import system

MARK: Final = "keyring.mark"
SUFFIX: Final = ".key"
UNLOCK_FILE: Final = "keyring.unlock"


def key_files(directory: Path) -> list[Path]:
    """The files of sealed keys, sorted."""
    return sorted(directory.glob(f"[!.]*{SUFFIX}"))


def is_keyring(directory: Path) -> bool:
    """Whether keys were sealed here; the mark may be lost, for any key can replace it."""
    return system.exists(directory / MARK) or bool(key_files(directory))
