"""Finds the source that a file continues: by its name, by its path, or as a moved file."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property

from hive.importers.hashed_paths import PathFinder
from hive.importers.model import Document, real_path
from hive.importers.rows.history import History, Kind, Source
from hive.importers.rows.identities import digest_of
from hive.importers.rows.planning import Row, State
from hive.importers.scope import Scope
from hive.importers.target import Target
from hive.store.import_history import hash_path


class Sources:
    """The sources of a destination. Each is continued by at most one file of an import."""

    def __init__(self, history: History, target: Target, scope: Scope) -> None:
        self._history = history
        self._author = target.author
        self._scope = scope
        self._finder = PathFinder()
        authors = ("", target.author, *target.former_authors)
        self._own = {
            id: source
            for id, source in history.sources.items()
            if source.author in authors and id not in history.isolated
        }
        self._by_location = {(x.kind, x.location): x for x in self._own.values()}
        self._continued: set[str] = set()

    def known(self, kind: Kind, document: Document) -> Source | None:
        """A new name continues the source that the file has been without one."""
        for location in (document.location, real_path(document.path)):
            if source := self._by_location.get((kind, hash_path(location))):
                return source
        return None

    def similar(self, kind: Kind, rows: Sequence[Row]) -> list[Source]:
        """The sources that have had more than half of these rows, the most similar first."""
        counts = Counter(id for row in rows for id in self._holders.get(row.content, ()))
        ids = (id for id, count in counts.most_common() if 2 * count > len(rows))
        return [source for id in ids if (source := self._history.sources[id]).kind is kind]

    def replaced_by(self, kind: Kind, rows: Sequence[Row]) -> list[Source]:
        """The files that have left the imported folder, and had any of these rows."""
        ids = {id for row in rows for id in self._holders.get(row.content, ())}
        sources = (self._own[id] for id in sorted(ids) if id in self._own)
        return [old for old in sources if old.kind is kind and self._scope.lacks(old.location)]

    @cached_property
    def _holders(self) -> dict[str, list[str]]:
        holders = defaultdict(list)
        for id in self._history.sources:
            for content in {event.content for event in self._history.events(id)}:
                holders[content].append(id)
        return holders

    def moved(
        self, document: Document, rows: Sequence[Row], similar: list[Source]
    ) -> Source | None:
        """The similar source whose file is gone, or which is this file under a name."""
        path = hash_path(real_path(document.path))
        contents = {row.content for row in rows}
        for source in similar:
            if source.id not in self._own or source.id in self._continued:
                continue
            if not (source.author or document.named_location) and source.path == path:
                return source
            if self._finder.may_exist(source.location) and not self._scope.lacks(source.location):
                continue
            records = self._history.records(source.id)
            had = {record.last.content for record in records if record.state is State.CURRENT}
            keeps_name = source.location.rpartition("/")[2] == path.rpartition("/")[2]
            # Independent files often state the same links, but rarely have the same rows of text.
            may_differ = keeps_name or not source.kind.has_links
            if had <= contents or (may_differ and 2 * len(had & contents) > len(had)):
                return source
        return None

    def continue_with(
        self, before: Source | None, kind: Kind, document: Document, key: list[str]
    ) -> Source:
        """The source as it is after this import."""
        author = "" if document.named_location else self._author
        location = hash_path(document.location)
        id = before.id if before else digest_of(str(kind), author, location)
        while not before and id in self._history.sources:  # that source has moved elsewhere
            id = digest_of(id)
        self._continued.add(id)
        if before and (before.location == location or (author and not before.author)):
            return before._replace(key=key)
        return Source(id, kind, author, location, hash_path(real_path(document.path)), key)

    def vanished(self) -> Iterator[Source]:
        """Those whose file is no longer in the imported folder."""
        for source in self._own.values():
            is_of_command = (source.kind is Kind.LINKS) == self._scope.has_only_links
            is_left = source.id not in self._continued and source.kind is not Kind.PASSAGES
            if is_of_command and is_left and self._scope.lacks(source.location):
                yield source
