"""Turns the signed name at a link's end into a value, by its organisation's aliases.

The versions of a memory are one name in every organisation: the id of the newest.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from hive.graph.patterns.reader import STATEMENT_STEP_COUNT, LinkReader
from hive.graph.patterns.values import Value, Values
from hive.graph.query.entities import Entities

_ID_LENGTH: Final = 64


class Ends:
    """The aliases and versions in the scope of one pattern."""

    def __init__(self, reader: LinkReader, values: Values) -> None:
        self.reader = reader
        self.values = values
        self.entities = Entities(reader)
        self._versions: dict[str, tuple[str, ...]] = {}
        self._by_name: dict[tuple[str, str], Value] = {}

    def with_other_names(self, names: Collection[str]) -> set[str]:
        """Those that have entity statements or versions in scope."""
        named = sorted(self.reader.with_namings(names))
        if named:
            self.reader.expect_entities(len(named))
        found = set(filter(self.entities.references, named))
        if _ID_LENGTH in map(len, names):
            ids = sorted(name for name in names if len(name) == _ID_LENGTH)
            found.update(id for id in ids if len(self._versions_of(id)) > 1)
        return found

    def value(self, org: str, name: str) -> Value:
        """The end of one of the organisation's links."""
        if (value := self._by_name.get((org, name))) is None:
            root = str(self.entities.canonical(org, name))
            if (value := self._by_name.get((org, root))) is None:
                names = sorted({self.newest(str(each)) for each in self.entities.names(org, root)})
                value = self.values.end(self.newest(root), tuple(names))
                self._by_name[org, root] = value
            self._by_name[org, name] = value
        return value

    def signed_value(self, org: str, name: str) -> Value:
        """`value` for a name that may have no others."""
        return self.value(org, name) if self.with_other_names([name]) else name

    def signed_as(self, names: Sequence[str]) -> Sequence[str]:
        """The names under which a link can have an end with one of these names."""
        if not (with_others := self.with_other_names(names)):
            return names
        found = dict.fromkeys(names)
        entities: set[tuple[str, str]] = set()
        for name in sorted(with_others):
            for version in self._versions_of(name):
                found[version] = None
                for org in self.entities.references(version):
                    if (entity := (org, self.entities.canonical(org, version))) not in entities:
                        entities.add(entity)
                        found.update(dict.fromkeys(map(str, self.entities.names(org, version))))
        return list(found)

    def newest(self, name: str) -> str:
        """The name itself, unless it is the id of a memory that has a later version."""
        return self._versions_of(name)[-1] if len(name) == _ID_LENGTH else name

    def _versions_of(self, name: str) -> tuple[str, ...]:
        if len(name) != _ID_LENGTH:
            return (name,)
        if name not in self._versions:
            self.reader.note_work(STATEMENT_STEP_COUNT)
            ids = tuple(version.id.hex() for version in self.reader.versions(name))
            self.reader.charge(len(ids))
            self._versions.update(dict.fromkeys(ids, ids))
            self._versions.setdefault(name, (name,))
        return self._versions[name]
