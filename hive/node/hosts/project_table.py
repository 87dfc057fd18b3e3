"""The table that says which project a repository is.

A new project's name is derived from its origin, and so is the same on every machine. Plain names
such as `shop` are from earlier releases. Entries hold namespace names and digests, but no path or
URL.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

from hive.errors import ConfigError
from hive.memory.namespaces import is_namespace
from hive.node.hosts.git import UnreadableRepository
from hive.node.hosts.repositories import Repository, digest_of, repository_at

RELEASED_FILE: Final = "mcp/projects.json"
"""Where release 0.5 kept its projects."""
_SUFFIX_LENGTH: Final = 8
_STEM_LENGTH_MAX: Final = 48
_OFF_CLONE_COUNT_MAX: Final = 64
_OFF_PERIOD_COUNT_MAX: Final = 256
_READ_NAME_COUNT_MAX: Final = 64


class Decision:
    """What a person last chose for a project. Entries of release 0.6 have neither."""

    SHARED: Final = "shared"
    PRIVATE: Final = "private"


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
    """Former namespaces whose memories this node has yet to relocate."""
    off_clones: tuple[str, ...] = ()
    """The clones that were seen while it was off. They stay off if their origin changes."""
    former_off_clones: tuple[str, ...] = ()
    """Those of earlier periods. They keep `off_periods` if their origin changes."""
    off_since_ms: int = 0
    """When it was turned off. Release 0.6 did not record that."""
    off_periods: tuple[tuple[int, int], ...] = ()
    """The start and end of each earlier period in which it was off, in ms and in order."""
    current_origin: str = ""
    """By this release's rules; empty until it is next used. `origin` stays for nodes of 0.6."""
    read_names: tuple[str, ...] = ()
    decision: str = ""
    is_decided_here: bool = False
    stopped: str = ""
    """The last of `left`. The person's late writes there follow into a private namespace."""
    former: tuple[str, ...] = ()
    """The private namespaces in which it has written before."""
    borrowed: tuple[str, ...] = ()
    """Other projects' private namespaces to which it was bound."""
    borrowed_ms: int = 0
    """When that first happened."""
    clones: tuple[str, ...] = ()
    """The clones on this machine that were last seen with its origin."""
    previous_origin: str = ""
    """The `origin` of the project that one of its clones had before."""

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
        given["off_periods"] = tuple(map(_checked_period, given["off_periods"]))
        entry = cls(**given)
        optional = filter(None, (entry.name, entry.bound, entry.founder, entry.stopped))
        listed = (*entry.other_names, *entry.left, *entry.uncopied, *entry.off_clones)
        listed += (*entry.former, *entry.borrowed, *entry.clones)
        for each in (*optional, *listed, *entry.read_names, *entry.former_off_clones):
            if not (isinstance(each, str) and is_namespace(each)):
                raise ValueError("a name is invalid")
        return entry

    def to_row(self) -> dict[str, Any]:
        return {name: value for name, value in self._asdict().items() if value}

    @property
    def announced(self) -> Entry:
        """Without what concerns only this machine."""
        shown = self._without_folder()._without_switch()
        shown = shown._replace(clones=(), previous_origin="")
        return shown._replace(uncopied=(), read_names=(), is_decided_here=False)

    def _without_switch(self) -> Entry:
        return self._replace(
            is_off=False, off_clones=(), former_off_clones=(), off_since_ms=0, off_periods=()
        )

    def _without_folder(self) -> Entry:
        return self._replace(path="", inode="", history="", lost_folder="")

    @property
    def needs_announcing(self) -> bool:
        """Whether another node would not derive it from the origin."""
        origin = self.current_origin or self.origin
        is_derived = self.name.endswith(origin[:_SUFFIX_LENGTH]) and not self.changed_ms
        return bool(self.name and (self.origin or self.decision)) and not is_derived

    def at(self, repository: Repository) -> Entry:
        """With the repository's present identity."""
        if repository.origin:
            is_kept = self.current_origin or repository.has_origin(self.origin)
            return self._without_folder()._replace(
                origin=self.origin if is_kept else repository.origin,
                current_origin=self.current_origin or repository.origin,
                clones=_newest_clones(self.clones, [repository.clone]),
            )
        return self._replace(
            path=repository.path, inode=repository.inode, history=repository.history, lost_folder=""
        )

    def reading(self, *names: str) -> Entry:
        read_names = tuple(filter(None, dict.fromkeys((*self.read_names, *names))))
        return self._replace(read_names=read_names[-_READ_NAME_COUNT_MAX:])

    def turned_off(self, clone: str, now_ms: int = 0) -> Entry:
        return self._replace(
            is_off=True,
            off_clones=_newest_clones(self.off_clones, [clone]),
            off_since_ms=self.off_since_ms if self.is_off else now_ms,
        )

    def turned_on(self, now_ms: int) -> Entry:
        if not self.is_off:
            return self
        return self.with_off_periods([(self.off_since_ms, now_ms)])._replace(
            is_off=False,
            off_clones=(),
            former_off_clones=_newest_clones(self.former_off_clones, self.off_clones),
            off_since_ms=0,
        )

    def with_switch_of(self, other: Entry) -> Entry:
        """Also off whenever the other is or was."""
        starts = [entry.off_since_ms for entry in (self, other) if entry.is_off]
        entry = self._replace(is_off=bool(starts), off_since_ms=min(starts, default=0))
        return entry.with_off_periods(other.off_periods)

    def with_off_periods(self, added: Iterable[tuple[int, int]]) -> Entry:
        """Above the limit, the oldest periods are joined, so that none is forgotten."""
        periods = sorted({*self.off_periods, *added})
        if len(oldest := periods[: 1 - _OFF_PERIOD_COUNT_MAX]) > 1:
            periods[: len(oldest)] = [(oldest[0][0], max(end for _, end in oldest))]
        return self._replace(off_periods=tuple(periods))

    def was_off(self, from_ms: int, to_ms: int) -> bool:
        """Whether an earlier period overlaps this time."""
        return any(start <= to_ms and from_ms < end for start, end in self.off_periods)

    def without_clone(self, clone: str) -> Entry:
        return self._replace(
            clones=tuple(other for other in self.clones if other != clone),
            off_clones=tuple(other for other in self.off_clones if other != clone),
        )

    def is_for(self, repository: Repository, is_private: Callable[[Entry], bool]) -> bool:
        """A copy has the same history, and a path can be reused, so neither is enough."""
        if self.current_origin:
            return repository.origin in (self.origin, self.current_origin)
        if self.origin:
            return repository.has_origin(self.origin) or self.origin == repository.released_origin
        is_unchanged = (self.path, self.history) == (repository.path, repository.history)
        if self.inode and repository.inode:
            is_restored = is_unchanged and bool(self.history) and not self.changed_ms
            return self.inode == repository.inode or (is_restored and is_private(self))
        if self.history:  # on a file system without birth times
            return is_unchanged
        is_there = self.path == repository.path or self.lost_folder == digest_of(repository.folder)
        bound_name = self.bound.rpartition("/")[2]
        if self.former and not self.left and bound_name.startswith(f"{self.name}."):
            # An invite gave it a new namespace, which stays private until the invitee joins.
            return is_there and is_private(self._replace(name=bound_name, bound=""))
        return is_there and is_private(self)

    def may_precede(self, repository: Repository) -> bool:
        """Whether release 0.6 took the repository for this one, as after a move to another disk."""
        if self.origin:
            return repository.has_origin(self.origin)
        if self.history:
            return self.history == repository.history
        return self.path == repository.path and not repository.origin


def _newest_clones(*lists: Sequence[str]) -> tuple[str, ...]:
    distinct = dict.fromkeys(clone for clones in lists for clone in clones)
    return tuple(distinct)[-_OFF_CLONE_COUNT_MAX:]


def _checked_period(untrusted: object) -> tuple[int, int]:
    match untrusted:
        case [int(start_ms), int(end_ms)]:
            return start_ms, end_ms
    raise ValueError("a period is invalid")


def derived_name(repository: Repository) -> str:
    """A name that no other repository gets, on this node or another."""
    suffix = (
        repository.origin or repository.inode or digest_of(repository.path + repository.history)
    )
    return f"{repository.name[:_STEM_LENGTH_MAX]}-{suffix[:_SUFFIX_LENGTH]}"


def merged(entries: Sequence[Entry], is_private: Callable[[Entry], bool] = lambda _: True) -> Entry:
    """One entry for several of one repository. It reads the memories under all their names."""

    def rank(entry: Entry) -> tuple[int | str, ...]:
        is_derived = not entry.needs_announcing
        return (
            -entry.changed_ms,
            not entry.name,
            is_private(entry),
            not entry.origin,
            is_derived,
            entry.name,
            not entry.is_decided_here,
        )

    best = min(entries, key=rank)
    for entry in entries:
        best = best.with_switch_of(entry).reading(*entry.read_names)
        is_unknown = entry.bound not in ("", best.bound, *best.left, *best.former)
        if is_unknown and (entry.decision, best.decision) == (Decision.SHARED, Decision.PRIVATE):
            # Sharing was stopped on a machine that had not heard of its start.
            best = best._replace(left=(*best.left, entry.bound), stopped=entry.bound)
    names = {name for each in entries for name in (each.name, *each.other_names)}
    return best._replace(
        other_names=tuple(sorted(names - {"", best.name})),
        clones=_newest_clones(*(entry.clones for entry in entries)),
        previous_origin=max(entry.previous_origin for entry in entries),
        former_off_clones=_newest_clones(*(entry.former_off_clones for entry in entries)),
        off_clones=_newest_clones(*(entry.off_clones for entry in entries)),
    )


def merged_by_project(own: Sequence[Entry], announced: Sequence[Entry]) -> list[Entry]:
    """One entry for each project. Only its own machine changes a project without an origin."""
    names = {entry.name for entry in own}
    groups: list[list[Entry]] = []
    by_identity: dict[str, list[Entry]] = {}
    for entry in (*own, *(one for one in announced if one.origin or one.name not in names)):
        identities = list(filter(None, (entry.name, entry.current_origin or entry.origin)))
        group = next(filter(None, map(by_identity.get, identities)), [])
        if not group:
            groups.append(group)
        group.append(entry)
        by_identity.update(dict.fromkeys(identities, group))
    return list(map(merged, groups))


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
                now = _readable_repository(path)
                if now and origin in ("", now.released_origin):
                    entry = entry.at(now)
                elif not origin:
                    entry = entry._replace(path=digest_of(path), lost_folder=digest_of(folder))
                found.append(entry)
    except (ValueError, TypeError, AttributeError, OSError) as error:
        raise ConfigError(f"{file} is damaged: {error}", hint="correct or remove it") from None
    return list(dict.fromkeys(found))


def _readable_repository(git: str) -> Repository | None:
    try:
        return repository_at(Path(git)) if os.path.isdir(git) else None
    except UnreadableRepository:  # its recorded origin or path still identifies it
        return None
