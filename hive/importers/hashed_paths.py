"""Finds the files that the import history knows only by the digests of their paths."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path

from hive import system
from hive.store.import_history import hash_name, hash_path


class PathFinder:
    """Reverses `hash_path` for files that exist. It lists each folder on their way once."""

    def __init__(self, known: Iterable[str] = ()) -> None:
        """The folders above the `known` paths are found without the right to list them."""
        self._paths = {"": ""}
        self._listed: set[str] = set()
        for folder in {path.rpartition("/")[0] for path in known}:
            while folder:
                self._paths[hash_path(folder)] = folder
                folder = folder.rpartition("/")[0]

    def find(self, hashed: str) -> str | None:
        """The path, or None if it is gone. Raises `OSError` if a folder cannot be listed."""
        parent = hashed.rpartition("/")[0]
        if hashed not in self._paths and parent not in self._listed:
            folder = self.find(parent)
            if folder is not None and _is_folder(f"{folder}/"):
                for name in os.listdir(f"{folder}/"):
                    self._paths[f"{parent}/{hash_name(name)}"] = f"{folder}/{name}"
            self._listed.add(parent)
        return self._paths.get(hashed)

    def may_exist(self, hashed: str) -> bool:
        """True in doubt, because no import supersedes the memories of another existing file."""
        if not hashed.startswith("/"):  # a named source
            return True
        try:
            path = self.find(hashed)
            return system.exists(Path(path)) if path else False
        except OSError:
            return True

    def split_missing(self, hashed: str) -> tuple[str, str]:
        """For a path that is gone: the nearest folder that exists, and the hashed path below it."""
        parent = hashed.rpartition("/")[0]
        if parent and not self.may_exist(parent):
            return self.split_missing(parent)
        return self._paths.get(parent) or "/", hashed


def _is_folder(path: str) -> bool:
    """Raises `OSError` where `os.path.isdir` would take an unreachable folder for none."""
    return system.exists(Path(path)) and os.path.isdir(path)


def suffixes_of(path: str) -> list[str]:
    """The names that a file has in sources when it is imported from each folder above it."""
    parts = path.split("/")
    return ["/".join(parts[at:]) for at in range(1, len(parts))]
