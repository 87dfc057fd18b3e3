"""The table that says which project a repository is.

A repository with an origin needs no entry: its name is derived from the origin, and so is the same
on every machine. Entries are for the others, for names from release 0.5, and for projects that were
bound or turned off. They hold namespace names and digests, but no path or URL.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

from hive.errors import ConfigError
from hive.memory.namespaces import is_namespace
from hive.node.hosts.repositories import Repository, digest_of, repository_at

RELEASED_FILE: Final = "mcp/projects.json"
"""Where release 0.5 kept its projects."""
_SUFFIX_LENGTH: Final = 8
_STEM_LENGTH_MAX: Final = 48
_OFF_CLONE_COUNT_MAX: Final = 64


class Entry(NamedTuple):
    """One project. `Repository` and `Project` describe the fields that they also have."""

    name: str = ""
    """Empty until the repository is next used, which derives it."""
    origin: str = ""
    path: str = ""
    inode: str = ""
    history: str = ""
    lost_folder: str = ""
    """The digest of the folder's name, if the path from release 0.5 no longer exists."""
    other_names: tuple[str, ...] = ()
    bound: str = ""
    left: tuple[str, ...] = ()
    founder: str = ""
    changed_ms: int = 0
    """When it was last bound. Among a person's nodes, the latest change wins."""
    is_off: bool = False
    uncopied: tuple[str, ...] = ()
    """Former namespaces whose memories `hive mcp share` has yet to copy."""
    off_clones: tuple[str, ...] = ()
    """The clones that were seen while it was off. They stay off if their origin changes."""

    @classmethod
    def from_untrusted(cls, row: Any) -> Entry:
        """Raises `ValueError`. Fields of later releases are ignored."""
        if not isinstance(row, dict):
            raise ValueError("an entry is not an object")
        given: dict[str, Any] = {}
        for name, default in cls._field_defaults.items():
            value = row.get(name, default)
            given[name] = tuple(value) if isinstance(value, list) else value
            if type(given[name]) is not type(default):
                raise ValueError(f"{name} has the wrong type")
        entry = cls(**given)
        optional = filter(None, (entry.name, entry.bound, entry.founder))
        listed = (*entry.other_names, *entry.left, *entry.uncopied, *entry.off_clones)
        for each in (*optional, *listed):
            if not (isinstance(each, str) and is_namespace(each)):
                raise ValueError("a name is invalid")
        return entry

    def to_row(self) -> dict[str, Any]:
        return {name: value for name, value in self._asdict().items() if value}

    @property
    def announced(self) -> Entry:
        """Without what concerns only this machine."""
        return self._without_folder()._replace(is_off=False, uncopied=(), off_clones=())

    def _without_folder(self) -> Entry:
        return self._replace(path="", inode="", history="", lost_folder="")

    @property
    def needs_announcing(self) -> bool:
        """Whether another node would not derive it from the origin."""
        is_derived = self.name.endswith(self.origin[:_SUFFIX_LENGTH]) and not self.changed_ms
        return bool(self.origin and self.name) and not is_derived

    def at(self, repository: Repository) -> Entry:
        """With the repository's present identity."""
        if repository.origin:
            return self._without_folder()._replace(origin=repository.origin)
        return self._replace(
            path=repository.path, inode=repository.inode, history=repository.history, lost_folder=""
        )

    def turned_off(self, clone: str) -> Entry:
        clones = tuple(dict.fromkeys((*self.off_clones, clone)))
        return self._replace(is_off=True, off_clones=clones[-_OFF_CLONE_COUNT_MAX:])

    def turned_on(self) -> Entry:
        return self._replace(is_off=False, off_clones=())

    def without_clone(self, clone: str) -> Entry:
        return self._replace(off_clones=tuple(each for each in self.off_clones if each != clone))

    def is_for(self, repository: Repository, is_private: Callable[[Entry], bool]) -> bool:
        """A path alone identifies only a private project, because a folder can be reused."""
        if self.origin:
            return self.origin in (repository.origin, repository.released_origin)
        if self.inode and self.inode == repository.inode:
            return True
        if self.history and repository.history:
            return self.history == repository.history
        if self.history or (repository.origin and self.inode):
            return False
        is_there = self.path == repository.path or self.lost_folder == digest_of(repository.folder)
        return is_there and is_private(self)


def derived_name(repository: Repository) -> str:
    """A name that no other repository gets, on this node or another."""
    suffix = repository.origin or repository.inode or repository.history or repository.path
    return f"{repository.name[:_STEM_LENGTH_MAX]}-{suffix[:_SUFFIX_LENGTH]}"


def merged(entries: Sequence[Entry]) -> Entry:
    """One entry for several of one repository. It reads the memories under all their names."""
    best = min(entries, key=lambda x: (-x.changed_ms, not x.name, not x.origin, x.name))
    names = {name for each in entries for name in (each.name, *each.other_names)}
    return best._replace(
        other_names=tuple(sorted(names - {"", best.name})),
        is_off=any(each.is_off for each in entries),
        off_clones=tuple(dict.fromkeys(clone for each in entries for clone in each.off_clones)),
    )


def encode_entries(entries: Iterable[Entry]) -> bytes:
    return json.dumps([each.to_row() for each in entries], separators=(",", ":")).encode()


def decode_entries(stored: bytes) -> list[Entry]:
    """Raises `ValueError`."""
    if not isinstance(rows := json.loads(stored), list):
        raise ValueError("the projects are not a list")
    return [Entry.from_untrusted(each) for each in rows]


def released_entries(home: Path) -> list[Entry]:
    """The projects of release 0.5. Raises `ConfigError` if their file is damaged."""
    file, found = home / RELEASED_FILE, list[Entry]()
    try:
        for name, clones in (json.loads(file.read_bytes()) if file.exists() else {}).items():
            for folder, path, origin in clones:
                entry = Entry.from_untrusted({"name": name, "origin": origin})
                now = repository_at(Path(path)) if os.path.isdir(path) else None
                if now and origin in ("", now.released_origin):
                    entry = entry.at(now)
                elif not origin:
                    entry = entry._replace(path=digest_of(path), lost_folder=digest_of(folder))
                found.append(entry)
    except (ValueError, TypeError, AttributeError, OSError) as error:
        raise ConfigError(f"{file} is damaged: {error}", hint="correct or remove it") from None
    return list(dict.fromkeys(found))
