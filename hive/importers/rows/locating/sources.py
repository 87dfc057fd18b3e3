"""Finds the source that a file continues: by its name, by its path, or as a moved file."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property

from hive.importers.hashed_paths import PathFinder, suffixes_of
from hive.importers.model import Document, real_path, typed_path
from hive.importers.rows.history import History, Kind, Source
from hive.importers.rows.locating.renames import file_id
from hive.importers.rows.planning import Row, State
from hive.importers.scope import Scope
from hive.importers.target import Target
from hive.store.import_digests import digest_of
from hive.store.import_history import hash_name, hash_path


class Sources:
    """The sources of a destination. Each is continued by at most one file of an import."""

    def __init__(self, history: History, target: Target, scope: Scope) -> None:
        self._history = history
        self._author = target.author
        self._scope = scope
        self.finder = PathFinder()
        authors = ("", target.author, *target.former_authors)
        self.own = {
            id: source if history.sources[id].author else history.sources[id]
            for (id, author), source in history.declarations.items()
            if author in authors and id not in history.isolated
        }
        for id, path in scope.moves.items():
            self.own[id] = self.own[id]._replace(location=path, path=path)
        self._standbys = history.home_agents.difference(authors) if history.is_home_agent else set()
        self._by_location = {(x.kind, x.location): x for x in self.own.values()}
        self._behind_links = {
            (source.kind, source.path): source
            for source in self.own.values()
            if source.author and source.path != source.location
        }
        self._continued: set[str] = set()
        self._holders: dict[str, list[str]] = {}
        """By content, the sources that have had it, among the `_searched_count` that were read."""
        self._searched_count = 0

    def known(self, kind: Kind, document: Document) -> Source | None:
        """A new name continues the source that the file has been without one.

        The path as typed comes before the resolved one, so a repointed link keeps its source.
        """
        path = hash_path(real_path(document.path))
        for location in (*map(hash_path, (document.location, typed_path(document.path))), path):
            if source := self._by_location.get((kind, location)):
                return source
        if source := self._behind_links.get((kind, path)):
            return source
        if kind is Kind.TEXTS and not document.named_location:
            named = self._in_named_folders.get(path, [])
            return named[0] if len(named) == 1 else None
        return None

    @cached_property
    def _in_named_folders(self) -> dict[str, list[Source]]:
        """By hashed path. A file stays in its folder's source if an import omits the name."""
        found = defaultdict(list)
        for source in self.own.values():
            if source.kind is Kind.TEXTS and not source.author and "/" in source.location:
                found[source.path].append(source)
        return found

    def at(self, location: str) -> Source:
        """The source of texts at a hashed location, or a new one."""
        author = self._author if location.startswith("/") else ""
        id = self._new_id(Kind.TEXTS, author, location)
        new = Source(id, Kind.TEXTS, author, location, location, [])
        return self._by_location.get((Kind.TEXTS, location), new)

    def similar(self, kind: Kind, rows: Sequence[Row]) -> list[Source]:
        """The sources that have had more than half of these rows, the most similar first."""
        counts = Counter(self._holders_of(rows))
        ids = (id for id, count in counts.most_common() if 2 * count > len(rows))
        return [source for id in ids if (source := self._history.sources[id]).kind is kind]

    def has_had(self, rows: Sequence[Row]) -> set[str]:
        """The contents among these that any source has had."""
        self._holders_of(rows)
        return {row.content for row in rows if row.content in self._holders}

    def replaced_by(self, kind: Kind, rows: Sequence[Row]) -> list[Source]:
        """The files that have left the imported folder, and had any of these rows."""
        ids = set(self._holders_of(rows))
        sources = (self.own[id] for id in sorted(ids) if id in self.own)
        return [old for old in sources if old.kind is kind and self._scope.lacks(old.location)]

    def _holders_of(self, rows: Sequence[Row]) -> list[str]:
        """Each source, once for each of these rows that it has had."""
        sources = self._history.sources_with(row.content for row in rows)
        if len(sources) != self._searched_count:
            self._searched_count = len(sources)
            self._holders = defaultdict(list)
            for id in sources:
                for content in {event.content for event in self._history.events(id)}:
                    self._holders[content].append(id)
        return [id for row in rows for id in self._holders.get(row.content, ())]

    def predecessors(
        self, document: Document, rows: Sequence[Row], similar: list[Source], *, has_ids: bool
    ) -> Iterator[Source]:
        """The similar sources that may be this file: at a former path, named, or on a standby.

        Files from one template are similar too. So without ids, a file may have changed its name
        or its content, but not both. A missing file outside the imported folder is another source,
        which a guess must not end. So only a file that has all its rows may continue it, unless
        its folder is gone too: `moves` has decided about that.
        """
        path = hash_path(real_path(document.path))
        names = names_of(document)
        contents = {row.content for row in rows}
        for source in sorted(similar, key=lambda source: not _has_file_name(source, path)):
            if source.id in self._continued:
                continue
            if not (source.author or document.named_location) and source.path == path:
                yield source
                continue
            is_on_standby = source.author in self._standbys and source.id not in self.own
            if not (is_on_standby or self._is_gone(source)):
                continue
            records = self._history.records(source.id)
            had = {record.last.content for record in records if record.state is State.CURRENT}
            erased = {record.last.content for record in records if record.state is State.ERASED}
            has_most = had <= contents or 2 * len(had & contents) > len(had)
            keeps_name = any(record.last.name in names for record in records)
            if is_on_standby:
                is_same = has_most and keeps_name
            elif not (
                self._has_left_scope(source)
                or (had <= contents and self._may_have_moved_alone(source, document))
            ):
                is_same = False
            elif source.kind.has_links:  # independent files often state the same links
                is_same = had <= contents or (has_most and _has_file_name(source, path))
            else:
                may_differ = keeps_name or (has_ids and bool(had))
                is_same = had <= contents <= had | erased or (has_most and may_differ)
            if is_same:
                yield self.own.get(source.id, source)

    def _may_have_moved_alone(self, source: Source, document: Document) -> bool:
        if self._scope.is_moved is not None:  # the user has said so
            return self._scope.is_moved
        has_folder = self.finder.may_exist(self.own[source.id].location.rpartition("/")[0])
        is_same_file = self._history.file_ids.get(source.id) == file_id(document.path)
        return has_folder or is_same_file or not self._scope.real_folder

    def is_left(self, source: Source) -> bool:
        """Whether its file is missing, and no file of this import continues it."""
        return source.id not in self._continued and self._is_gone(source)

    def _is_gone(self, source: Source) -> bool:
        if source.id not in self.own:
            return False
        location = self.own[source.id].location
        return self._has_left_scope(source) or not self.finder.may_exist(location)

    def _has_left_scope(self, source: Source) -> bool:
        """The folder may be imported by its real path now, and through a link before."""
        source = self.own[source.id]
        is_linked = source.author and source.path != source.location
        if is_linked and not self._scope.covers(source.location):
            return self._scope.lacks(source.path) and not self.finder.may_exist(source.location)
        return self._scope.lacks(source.location)

    def continue_with(
        self, before: Source | None, kind: Kind, document: Document, key: list[str]
    ) -> Source:
        """The source as it is after this import."""
        author = "" if document.named_location else self._author
        location = hash_path(document.location)
        id = before.id if before else self._new_id(kind, author, location)
        self._continued.add(id)
        path = hash_path(real_path(document.path))
        if before and not before.author and (author or before.location == location):
            return before._replace(key=key)
        if before and before.id in self.own and before.path == path:
            # A source stays at its link when the file is imported by its real path.
            is_at_link = location == path and self.finder.may_exist(before.location)
            if before.location == location or is_at_link:
                return before._replace(key=key)
        return Source(id, kind, author, location, path, key)

    def _new_id(self, kind: Kind, author: str, location: str) -> str:
        id = digest_of(str(kind), author, location)
        while id in self._history.sources:  # that source has moved elsewhere
            id = digest_of(id)
        return id

    def taken_over(self, gone: Source) -> Source:
        """The source of a deleted file, under the name that its folder now has."""
        location = self._scope.location_of(gone.location)
        is_named = not location.startswith("/")
        return gone._replace(author="", location=location) if is_named else gone

    def unreached(self) -> Iterator[Source]:
        """The sources of this command that no file of the import continues."""
        for source in self.own.values():
            is_of_command = (source.kind is Kind.LINKS) == self._scope.has_only_links
            has_file = source.kind not in (Kind.PASSAGES, Kind.STATEMENTS)
            if is_of_command and has_file and source.id not in self._continued:
                yield source

    def vanished(self) -> Iterator[Source]:
        """Those whose file is no longer in the imported folder."""
        return filter(self._has_left_scope, self.unreached())


def names_of(document: Document) -> set[str]:
    """The hashed names that the file gets from an import of itself or of any folder above it."""
    names = suffixes_of(real_path(document.path)) + suffixes_of(f"/{document.name}")
    return set(map(hash_name, names))


def _has_file_name(source: Source, path: str) -> bool:
    return source.location.rpartition("/")[2] == path.rpartition("/")[2]
