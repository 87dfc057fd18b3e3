"""Applies the inventory to the files of a home."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path, PurePath

from hive import system
from hive.errors import StoreError
from hive.files import inherit_owner, replace_file
from hive.node.inventory.declarations import INVENTORY
from hive.node.inventory.items import Backup, Item, Move, Restore
from hive.store.import_history import marks_file, with_hashed_names


def files_of(item: Item, home: Path) -> list[Path]:
    return sorted(path for pattern in item.files for path in home.glob(pattern))


def files_that_are(home: Path, *treatments: Restore | Move) -> list[Path]:
    """The existing files and folders that get any of these treatments."""
    items = (each for each in INVENTORY if each.restore in treatments or each.move in treatments)
    return [path for item in items for path in files_of(item, home)]


def undeclared_files(home: Path) -> list[str]:
    declared = {path for item in INVENTORY for path in files_of(item, home)}
    found = (path for path in home.rglob("*") if not path.is_dir())
    return sorted(str(x.relative_to(home)) for x in found if declared.isdisjoint((x, *x.parents)))


def _backed_up() -> list[str]:
    """The patterns of the files that a backup has beside the store."""
    items = (x for x in INVENTORY if x.backup is Backup.COPIED and x.restore is Restore.KEPT)
    return [pattern for item in items for pattern in item.files]


@contextmanager
def backing_up_files(home: Path, backup: Path) -> Iterator[None]:
    """Adds the home's files to the backup that the block creates.

    Single files are read first, so that the backup has every memory that the import history lists.
    A series of files never changes and can be large, so it is copied afterwards.
    """
    try:
        single = (home / each for each in _backed_up() if "*" not in each)
        contents = {path.name: path.read_bytes() for path in single if system.exists(path)}
        for path in _series(home):
            path.open("rb").close()
    except OSError as error:
        raise StoreError(
            f"{error.filename} cannot be read: {error.strerror}; no backup was made",
            hint="check its ownership and permissions",
        ) from None
    if (history := marks_file(home).name) in contents:
        contents[history] = with_hashed_names(contents[history])
    yield
    for name, content in contents.items():
        replace_file(backup / name, content, mode=0o600)
        inherit_owner(backup / name)
    for path in _series(home):
        _copy(path, backup / path.name)
        inherit_owner(backup / path.name)


def _series(home: Path) -> Iterator[Path]:
    """Unlike `Path.glob`, it raises `OSError` for a folder that cannot be read."""
    for pattern in (PurePath(each) for each in _backed_up() if "*" in each):
        if system.exists(folder := home / pattern.parent):
            yield from (path for path in folder.iterdir() if path.match(pattern.name))


def restore_missing_files(backup: Path, home: Path) -> None:
    for pattern in map(PurePath, _backed_up()):
        for kept in backup.glob(pattern.name):
            if not (wanted := home / pattern.with_name(kept.name)).exists():
                wanted.parent.mkdir(mode=0o700, exist_ok=True)
                _copy(kept, wanted)


def _copy(source: Path, target: Path) -> None:
    with source.open("rb") as file:
        replace_file(target, iter(partial(file.read, 1 << 20), b""), mode=0o600)
