"""Finds the source that a file continues: by its name, by its path, or as a moved file."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property

from hive.importers.hashed_paths import PathFinder, suffixes_of
from hive.importers.model import Document, real_path
from hive.importers.rows.history import History, Kind, Source
from hive.importers.rows.identities import digest_of
from hive.importers.rows.planning import Record, Row, State
from hive.importers.rows.sketches import passage_of, row_passage
from hive.importers.scope import Scope
from hive.importers.target import Target
from hive.store.import_history import hash_name, hash_path


class Sources:
    """The sources of a destination. Each is continued by at most one file of an import."""

    def __init__(self, history: History, target: Target, scope: Scope) -> None:
        self._history = history
        self._author = target.author
        self._scope = scope
        self._finder = PathFinder()
        authors = ("", target.author, *target.former_authors)
        self.own = {
            id: source if history.sources[id].author else history.sources[id]
            for (id, author), source in history.declarations.items()
            if author in authors and id not in history.isolated
        }
        self._standbys = history.home_agents.difference(authors) if history.is_home_agent else set()
        self._by_location = {(x.kind, x.location): x for x in self.own.values()}
        self._continued: set[str] = set()

    def known(self, kind: Kind, document: Document) -> Source | None:
        """A new name continues the source that the file has been without one."""
        for location in (document.location, real_path(document.path)):
            if source := self._by_location.get((kind, hash_path(location))):
                return source
        if kind is Kind.TEXTS and not document.named_location:
            named = self._in_named_folders.get(hash_path(real_path(document.path)), [])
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
        counts = Counter(id for row in rows for id in self._holders.get(row.content, ()))
        ids = (id for id, count in counts.most_common() if 2 * count > len(rows))
        return [source for id in ids if (source := self._history.sources[id]).kind is kind]

    def replaced_by(self, kind: Kind, rows: Sequence[Row]) -> list[Source]:
        """The files that have left the imported folder, and had any of these rows."""
        ids = {id for row in rows for id in self._holders.get(row.content, ())}
        sources = (self.own[id] for id in sorted(ids) if id in self.own)
        return [old for old in sources if old.kind is kind and self._scope.lacks(old.location)]

    @cached_property
    def _holders(self) -> dict[str, list[str]]:
        holders = defaultdict(list)
        for id in self._history.sources:
            for content in {event.content for event in self._history.events(id)}:
                holders[content].append(id)
        return holders

    def predecessors(
        self, document: Document, rows: Sequence[Row], similar: list[Source], *, has_ids: bool
    ) -> Iterator[Source]:
        """The similar sources that may be this file: at a former path, named, or on a standby.

        Files from one template are similar too. So without ids, a file may have changed its name
        or its content, but not both.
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
            elif source.kind.has_links:  # independent files often state the same links
                is_same = had <= contents or (has_most and _has_file_name(source, path))
            else:
                may_differ = keeps_name or (has_ids and bool(had))
                is_same = had <= contents <= had | erased or (has_most and may_differ)
            if is_same:
                yield self.own.get(source.id, source)

    def is_left(self, source: Source) -> bool:
        """Whether its file is missing, and no file of this import continues it."""
        return source.id not in self._continued and self._is_gone(source)

    def _is_gone(self, source: Source) -> bool:
        if source.id not in self.own:
            return False
        location = self.own[source.id].location
        return self._scope.lacks(location) or not self._finder.may_exist(location)

    def repeated_in(self, rows: Sequence[Row]) -> tuple[Source, list[Record]] | None:
        """A missing file that these rows mostly repeat, and its records that they would double."""
        if not self._gone_by_passage:
            return None
        passages = set(map(row_passage, rows))
        texts = {row.erasure_mark for row in rows}
        counts = Counter(
            id for text in sorted(passages) for id in self._gone_by_passage.get(text, ())
        )
        for id, count in counts.most_common(1):
            records = [old for old in self._history.records(id) if old.state is State.CURRENT]
            has_all = count > 1 and all(passage_of(old.last) in passages for old in records)
            repeated = [old for old in records if has_all or old.last.erasure_mark in texts]
            if 2 * count > len(passages) and 2 * len(repeated) > len(records):
                return self.own[id], repeated
        return None

    @cached_property
    def _gone_by_passage(self) -> dict[str, list[str]]:
        found = defaultdict(list)
        for id, source in self.own.items():
            if source.kind is Kind.TEXTS and not source.key and self.is_left(source):
                for passage in set(map(passage_of, self._history.events(id))):
                    found[passage].append(id)
        return found

    def continue_with(
        self, before: Source | None, kind: Kind, document: Document, key: list[str]
    ) -> Source:
        """The source as it is after this import."""
        author = "" if document.named_location else self._author
        location = hash_path(document.location)
        id = before.id if before else self._new_id(kind, author, location)
        self._continued.add(id)
        is_in_place = before and before.location == location and before.id in self.own
        if before and (is_in_place or (author and not before.author)):
            return before._replace(key=key)
        return Source(id, kind, author, location, hash_path(real_path(document.path)), key)

    def _new_id(self, kind: Kind, author: str, location: str) -> str:
        id = digest_of(str(kind), author, location)
        while id in self._history.sources:  # that source has moved elsewhere
            id = digest_of(id)
        return id

    def taken_over(self, gone: Source) -> Source:
        """The source of a deleted file, under the name that its folder now has."""
        location = self._scope.location_of(gone.location)
        return gone if location == gone.location else gone._replace(author="", location=location)

    def vanished(self) -> Iterator[Source]:
        """Those whose file is no longer in the imported folder."""
        for source in self.own.values():
            is_of_command = (source.kind is Kind.LINKS) == self._scope.has_only_links
            is_left = source.id not in self._continued and source.kind is not Kind.PASSAGES
            if is_of_command and is_left and self._scope.lacks(source.location):
                yield source


def names_of(document: Document) -> set[str]:
    """The hashed names that the file gets from an import of itself or of any folder above it."""
    names = suffixes_of(real_path(document.path)) + suffixes_of(f"/{document.name}")
    return set(map(hash_name, names))


def _has_file_name(source: Source, path: str) -> bool:
    return source.location.rpartition("/")[2] == path.rpartition("/")[2]
