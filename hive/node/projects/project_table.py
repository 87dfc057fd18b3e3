"""The table that says which project a repository is.

A new project's name is derived from its origin, and so is the same on every machine. Plain names
such as `shop` come only from stored entries. Entries hold namespace names and digests, but no path
or URL.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final, NamedTuple

from hive.memory.namespaces import is_namespace
from hive.memory.sharing import Sharing, original_first, reconcile
from hive.node.projects.identity import Identity
from hive.node.projects.off_periods import OffSwitch
from hive.node.projects.repositories import Repository, digest_of

_SUFFIX_LENGTH: Final = 8
_STEM_LENGTH_MAX: Final = 48
_NAMESPACE_FIELDS: Final = ("name", "bound", "founder", "stopped")


class ProjectEntry(NamedTuple):
    """One project. It is stored and announced as one JSON object with the fields of all parts."""

    sharing: Sharing = Sharing()
    identity: Identity = Identity()
    switch: OffSwitch = OffSwitch()

    @classmethod
    def from_untrusted(cls, row: Any) -> ProjectEntry:
        """Raises `ValueError`. Fields of later releases are ignored."""
        if not isinstance(row, dict):
            raise ValueError("an entry is not an object")
        return cls(
            Sharing(**_checked_fields(row, Sharing._field_defaults)),
            Identity(**_checked_fields(row, Identity._field_defaults)),
            OffSwitch(**_checked_fields(row, OffSwitch._field_defaults)),
        )

    def to_row(self) -> dict[str, Any]:
        fields = self.sharing._asdict() | self.identity._asdict() | self.switch._asdict()
        return {name: value for name, value in fields.items() if value}

    @property
    def name(self) -> str:
        return self.sharing.name

    @property
    def repository_name(self) -> str:
        """The project's name without its derived suffix."""
        return re.sub(rf"-[0-9a-f]{{{_SUFFIX_LENGTH}}}$", "", self.name)

    @property
    def announced(self) -> ProjectEntry:
        """Without what concerns only this machine."""
        return ProjectEntry(self.sharing.announced, self.identity.announced)

    @property
    def announcements(self) -> list[ProjectEntry]:
        """One for each alias, so that a stop also reaches a node that knows only that alias."""
        aliases = self.identity.aliases if self.identity.origin else ()
        others = (Identity(key, key, aliases) for key in aliases if key != self.identity.key)
        return [
            self.announced,
            *(ProjectEntry(self.sharing.announced, identity) for identity in others),
        ]

    @property
    def needs_announcing(self) -> bool:
        """Whether another node would not derive it from the origin."""
        origin = self.identity.current_origin or self.identity.origin
        is_derived = self.name.endswith(origin[:_SUFFIX_LENGTH]) and not self.sharing.was_bound
        return bool(self.name and (origin or self.sharing.has_decision)) and not is_derived

    def without_clone(self, clone: str) -> ProjectEntry:
        clones = tuple(other for other in self.identity.clones if other != clone)
        off_clones = tuple(other for other in self.switch.off_clones if other != clone)
        identity = self.identity._replace(clones=clones)
        return ProjectEntry(self.sharing, identity, self.switch._replace(off_clones=off_clones))

    def may_be_original_of(self, history: str, folder: str) -> bool:
        """Whether a repository may be a copy of this one, which has no origin.

        Before the first commit, a copy has only its folder's name in common with the original.
        """
        if self.identity.origin:
            return False
        if histories := self.identity.for_standbys.histories:
            return history in histories
        return self.repository_name == folder[:_STEM_LENGTH_MAX]

    def is_for(self, repository: Repository, is_private: Callable[[Sharing], bool]) -> bool:
        """A copy has the same history, and a path can be reused, so neither is enough."""
        sharing = self.sharing
        known = self.identity
        has_only_path = not (repository.origin or repository.inode or repository.history)
        if not has_only_path and repository.key in known.aliases:
            return True
        if known.current_origin:
            return repository.origin in (known.origin, known.current_origin)
        if known.origin:
            return repository.has_origin(known.origin) or known.origin == repository.released_origin
        is_unchanged = (known.path, known.history) == (repository.path, repository.history)
        if known.inode and repository.inode:
            is_restored = is_unchanged and bool(known.history) and not sharing.was_bound
            return known.inode == repository.inode or (is_restored and is_private(sharing))
        if known.history:  # on a file system without birth times
            return is_unchanged
        is_there = known.path == repository.path or known.lost_folder == digest_of(
            repository.folder
        )
        if name := sharing.name_from_invite:
            return is_there and is_private(Sharing(name))
        return is_there and is_private(sharing)


def _checked_fields(row: dict[str, Any], defaults: dict[str, Any]) -> dict[str, Any]:
    fields = {}
    for field, default in defaults.items():
        value = row.get(field, default)
        value = tuple(value) if isinstance(value, list) else value
        if type(value) is not type(default):
            raise ValueError(f"{field} has the wrong type")
        if field == "off_periods":
            value = tuple(map(_checked_period, value))
        elif isinstance(value, tuple) or (value and field in _NAMESPACE_FIELDS):
            names = value if isinstance(value, tuple) else (value,)
            if not all(isinstance(name, str) and is_namespace(name) for name in names):
                raise ValueError("a name is invalid")
        fields[field] = value
    return fields


def _checked_period(untrusted: object) -> tuple[int, int]:
    match untrusted:
        case [int(start_ms), int(end_ms)]:
            return start_ms, end_ms
    raise ValueError("a period is invalid")


def derived_name(repository: Repository) -> str:
    """A name that no other repository gets, on this node or another."""
    return f"{repository.name[:_STEM_LENGTH_MAX]}-{repository.key[:_SUFFIX_LENGTH]}"


def merged(
    entries: Sequence[ProjectEntry], is_private: Callable[[Sharing], bool] = lambda _: True
) -> ProjectEntry:
    """One entry for several of one repository. It reads the memories under all their names."""

    def rank(entry: ProjectEntry) -> tuple[int | str, ...]:
        is_derived = not entry.needs_announcing
        return (
            -entry.sharing.changed_ms,
            not entry.name,
            is_private(entry.sharing),
            not entry.identity.origin,
            is_derived,
            entry.name,
            original_first(entry.sharing),
        )

    sharing, identity, switch = min(entries, key=rank)
    if identity.is_remote:
        identity = next((one.identity for one in entries if not one.identity.is_remote), identity)
    for entry in entries:
        sharing = reconcile(sharing, entry.sharing)
        identity = identity.including(entry.identity)
        switch = switch.including(entry.switch)
    return ProjectEntry(sharing, identity, switch)


def merged_by_project(
    own: Sequence[ProjectEntry], announced: Sequence[ProjectEntry]
) -> list[ProjectEntry]:
    """One entry for each project. An announcement changes no known project without an origin."""
    names = {entry.name for entry in own}
    entries = [*own, *(one for one in announced if one.identity.origin or one.name not in names)]
    groups: list[list[ProjectEntry]] = []
    by_key: dict[str, list[ProjectEntry]] = {}
    # An entry with merged names connects the groups of those names, so it must precede them.
    for entry in sorted(entries, key=lambda entry: -len(entry.sharing.merged_names)):
        origin = entry.identity.current_origin or entry.identity.origin
        keys = list(filter(None, (entry.name, origin, *entry.sharing.merged_names)))
        group = next(filter(None, map(by_key.get, keys)), [])
        if not group:
            groups.append(group)
        group.append(entry)
        by_key.update(dict.fromkeys(keys, group))
    return list(map(merged, groups))


def encode_entries(entries: Iterable[ProjectEntry]) -> bytes:
    return json.dumps([each.to_row() for each in entries], separators=(",", ":")).encode()


def decode_entries(stored: bytes) -> list[ProjectEntry]:
    """Raises `ValueError`."""
    if not isinstance(rows := json.loads(stored), list):
        raise ValueError("the projects are not a list")
    return [ProjectEntry.from_untrusted(each) for each in rows]
