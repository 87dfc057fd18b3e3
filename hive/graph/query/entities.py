"""Resolves aliases and merges, separately for each organisation.

An alias or merge makes one name refer to another, and a split removes that reference. For each
organisation and name the newest statement wins. The canonical name is where the references end.
Concurrent merges can form a cycle; its smallest name is then canonical.

A link's ends are resolved with the statements of the link's own organisation only, so no merge can
attach another organisation's facts to a different entity.
"""

from __future__ import annotations

from collections.abc import Iterable

from hive.graph.query.view import View
from hive.memory.stored_text import TextSource, derived, stored


class Entities:
    """The entities of a view, resolved on demand."""

    def __init__(self, view: View) -> None:
        self._view = view
        self._references: dict[str, dict[str, str | None]] = {}
        self._canonical: dict[tuple[str, str], str] = {}
        self._names: dict[tuple[str, str], tuple[str, ...]] = {}

    def prefetch(self, names: Iterable[str]) -> None:
        """Finds in one lookup which of these names have no statements, as most do."""
        if self._view.has_names:
            distinct = set(names)
            for name in distinct - self._view.with_namings(distinct):
                self._references[name] = {}

    def references(self, name: str) -> dict[str, str | None]:
        """What the name refers to, for each organisation that has said something about it."""
        if not self._view.has_names:
            return {}
        if name not in self._references:
            found: dict[str, str | None] = {}
            for entity, id, origin in self._view.namings(name):
                if entity == name:  # registering a merged name again does not undo the merge
                    found.setdefault(origin.org, None)
                else:
                    found[origin.org] = stored(entity, TextSource(id, origin.namespace))
            self._references[name] = found
        return self._references[name]

    def is_split(self, org: str, name: str) -> bool:
        """Whether the organisation has split the name off, and not merged it again."""
        if self.references(name).get(org, name) is not None:
            return False
        namings = self._view.namings(name)
        return any(entity is None and origin.org == org for entity, _, origin in namings)

    def canonical(self, org: str, name: str) -> str:
        if self.references(name).get(org) is None:
            return name
        path: dict[str, int] = {}
        while (root := self._canonical.get((org, name))) is None:
            if name in path:
                root = min(list(path)[path[name] :])
                break
            path[name] = len(path)
            name = self.references(name).get(org) or name
        self._canonical.update({(org, each): root for each in path})
        return root

    def names(self, org: str, name: str) -> tuple[str, ...]:
        """All names of the entity, sorted; includes `name`."""
        if org not in self.references(name):
            return (name,)
        root = self.canonical(org, name)
        if (org, root) not in self._names:
            found, pending = {root}, [root]
            while pending:
                entity = pending.pop()
                for alias in self._view.names_given_to(entity, org):
                    if alias not in found and (reference := self.references(alias)[org]) == entity:
                        found.add(derived(alias, reference))
                        pending.append(alias)
            self._names[org, root] = tuple(sorted(found))
        self._view.charge(len(self._names[org, root]) - 1)
        return self._names[org, root]
