"""Replaces a home's contents with those of the new home, which was built inside it.

One rename commits the switch: the old `config.toml` leaves the home. Before it the old home is
whole. After it no command opens the home until `finish` has put the new `config.toml` in place.

The stages of a move, and what an interruption in each leaves:

- Joining, in `move.partial/` inside the home: the old home works as before.
- Issuing agents and writing the re-issued entries: the old home works, and the organisation may
  have some re-issued entries. The next run adds what is missing or new, and forgets the re-issued
  entries of what has been forgotten since.
- The switch, which one rename commits: other commands refuse the home and say why. The next run
  finishes without the network.

A folder that is a link or a mount point stays in place, and receives the new files. Old keys do
not leave their volume, which may be the only encrypted one.
"""

from __future__ import annotations

import errno
import os
import shutil
from itertools import count
from pathlib import Path
from typing import Final

from hive.custody.keyfile import write_private
from hive.errors import ConfigError, StateError
from hive.files import (
    duplicate,
    remove,
    rename_durably,
    replace,
    replace_file,
    staging,
    staging_path,
    sync_directory,
    sync_file,
)
from hive.node.home import Home
from hive.node.index_files import INDEX_FOLDERS, remove_index
from hive.node.inventory.files import files_that_are
from hive.node.inventory.items import Move
from hive.node.layout import CONFIG_FILE, MOVE_FOLDER
from hive.store.lmdb.folder import (
    locked_for_replacing,
    remove_store,
    replace_store,
    replacement_path,
)
from hive.store.lmdb.store import DATA_FILE, REWRITE_PREFIX, LmdbStore, find_beside_data

KEPT_FOLDER: Final = "before-move"
"""The old keys and settings. They hold no memory. The next move adds a number to the name."""


class Switch:
    """The folders of one home's move."""

    def __init__(self, path: Path) -> None:
        self.folder = path / MOVE_FOLDER
        self.old, self.new = Home(path), Home(self.folder / "new")
        self._ready = Home(self.folder / "ready")
        """`new` is renamed to this once the old state, except the store, has been deleted."""
        self._kept = path / KEPT_FOLDER

    @property
    def is_committed(self) -> bool:
        """Whether only `finish` remains."""
        return not self.old.exists and (self.new.exists or self._ready.exists)

    @property
    def destination(self) -> str:
        """The prefix that an earlier run began to write to; empty if none did."""
        file = self.folder / "into"
        return file.read_text(encoding="ascii", errors="replace") if file.exists() else ""

    def fix_destination(self, into: str) -> None:
        write_private(self.folder / "into", into.encode())

    def require_continuing(self, federation: str, into: str) -> None:
        """Raises a `HiveError` if an unfinished move goes elsewhere."""
        if self._kept.exists() and any(self._kept.iterdir()) and not self._has_moved_before:
            raise StateError(f"{self._kept} is in the way", hint="move it out of the home")
        if self.new.exists and self.new.settings().federation != federation:
            hint = f"repeat that move with its invite, or remove {self.folder} to abandon it"
            raise ConfigError("this home has begun a move to another federation", hint=hint)
        if self.destination not in ("", into):
            hint = "leave out --into"
            raise ConfigError(f"this home has begun a move into {self.destination}", hint=hint)

    @property
    def _has_moved_before(self) -> bool:
        return (self._kept / CONFIG_FILE).exists()

    def commit(self) -> None:
        sync_file(self.new.config_file)
        sync_directory(self.new.path)
        sync_directory(self.folder)
        if self._has_moved_before:
            numbered = (self._kept.with_suffix(f".{number}") for number in count(1))
            rename_durably(self._kept, next(path for path in numbered if not path.exists()))
        self._kept.mkdir(mode=0o700, exist_ok=True)
        try:
            rename_durably(self.old.config_file, self._kept / CONFIG_FILE)
        except OSError as error:
            if error.errno != errno.EBUSY:
                raise
            raise StateError(
                f"{self.old.config_file} is a mount point, and a move cannot replace it",
                hint="put a copy of the file in place of the mount, and repeat the move",
            ) from None

    def finish(self) -> None:
        """Completes a committed switch, from wherever it was interrupted."""
        home = self.old.path
        if self.new.exists:
            for each in files_that_are(home, Move.ARCHIVED):
                _archive(each, self._kept / each.name)
            for each in files_that_are(home, Move.CONVERTED, Move.REBUILT, Move.DROPPED):
                if each != self.old.store:  # `_move_store_in` replaces it
                    _remove(each)
            sync_directory(home)
            rename_durably(self.new.path, self._ready.path)
        if self._ready.exists:
            _move_store_in(self._ready.store, self.old)
            _merge(self._ready.path, home)
            self._relink_settings()
        if self.folder.exists():
            shutil.rmtree(self.folder)

    def _relink_settings(self) -> None:
        """Puts the settings' link back. If this is interrupted, they stay a plain file."""
        kept, settings = self._kept / CONFIG_FILE, self.old.config_file
        if not kept.is_symlink():
            return
        destination = kept.readlink()
        linked = self.old.path / destination
        copy, link = self.folder / "old-settings", self.folder / "link"
        replace_file(copy, linked.read_bytes())
        rename_durably(copy, kept)
        if os.access(linked.resolve().parent, os.W_OK):  # not so in a container's mounted settings
            replace_file(linked, settings.read_bytes())
            link.symlink_to(destination)
            rename_durably(link, settings)


def _archive(path: Path, kept: Path) -> None:
    """A folder on another volume keeps its old files in a subfolder, to which `kept` links."""
    if not (kept.is_symlink() or (path.is_symlink() and path.is_dir())):
        try:
            rename_durably(path, kept)
            return
        except OSError as error:
            if error.errno != errno.EBUSY or not path.is_dir():  # EBUSY: it is a mount point
                raise
    if not kept.is_symlink():
        numbered = (path / f"{KEPT_FOLDER}.{number}" for number in count(1))
        name = next(folder.name for folder in numbered if not folder.exists())
        kept.symlink_to(Path("..", path.name, name))
        sync_directory(kept.parent)
    (folder := path / kept.readlink().name).mkdir(mode=0o700, exist_ok=True)
    for file in sorted(filter(Path.is_file, path.iterdir())):
        rename_durably(file, folder / file.name)


def _move_store_in(new: Path, home: Home) -> None:
    """Replaces the old store on its own volume, and deletes `new`."""
    if (new / DATA_FILE).exists():
        with locked_for_replacing(home.store) as lock:
            for stale in find_beside_data(home.store, REWRITE_PREFIX):
                remove(stale)
            with staging(replacement_path(home.store)) as copy:
                copy.mkdir(mode=0o700)
                duplicate(new / DATA_FILE, copy / DATA_FILE)
                if not (copy / DATA_FILE).samefile(new / DATA_FILE):  # it would count as a clone
                    with LmdbStore(copy) as store:
                        store.apply(home.marks(copy / DATA_FILE))
                replace_store(copy, home.store, lock, keeps_old=False)
    remove_store(new)


def _merge(source: Path, target: Path) -> None:
    """Moves what `target` lacks, the settings last. What it still has is kept, or the user's."""
    for each in sorted(source.iterdir(), key=lambda x: x.name == CONFIG_FILE):
        if not (target / each.name).exists():
            _move(each, target / each.name)
        elif each.is_dir():
            _merge(each, target / each.name)


def _move(path: Path, target: Path) -> None:
    """Renames a file or folder, or copies it if the target is on another volume."""
    try:
        rename_durably(path, target)
    except OSError as error:
        if error.errno != errno.EXDEV:
            raise
        if path.is_dir():
            target.mkdir(mode=0o700)
            _merge(path, target)
            return
        with staging(staging_path(target, ".partial")) as copy:
            duplicate(path, copy)
            replace(copy, target)


def _remove(path: Path) -> None:
    if path.name in INDEX_FOLDERS and path.is_dir():
        remove_index(path)
        return
    if path.is_dir():
        shutil.rmtree(path.resolve())  # also behind a link: it holds text that must not stay
    path.unlink(missing_ok=True)
