"""Turns the marks of earlier releases into records of the import history, once for each file.

An erased text left only digests, which no record can take over. So a text that is new to the
history and has a mark is still looked up here.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from hive.importers.earlier.destinations import DestinationMarks
from hive.importers.earlier.marks import Manifest, Marks, marks_of, undated_key_of
from hive.importers.earlier.matching import Match, Matcher
from hive.importers.earlier.stored import MarkedVersions
from hive.importers.model import Caller, Document, Item
from hive.importers.rows.change import Change
from hive.importers.rows.changes import Changes
from hive.importers.rows.history import History, Kind
from hive.importers.rows.identities import stored_row
from hive.importers.rows.planning import Action, Event, Row
from hive.importers.rows.text_adoption import adopted_event
from hive.importers.rows.withholding.sketches import event_for
from hive.importers.stored import Stored, VersionChains
from hive.importers.target import Target
from hive.memory.deltas.bodies import REMOVED


class MarksAdoption:
    """Call `adopt` before `changes.plan`, and `finish` once the history is saved."""

    def __init__(
        self, client: Caller, history: History, target: Target, marks: Marks, changes: Changes
    ) -> None:
        self._history = history
        records = DestinationMarks(marks, target.namespace, target.author, target.namespaces)
        self._marks = marks
        self._changes = changes
        self._where = records.record
        self._other_records = records.other_records
        self._versions = MarkedVersions(client, target, marks, self._where)
        self._adopted: list[Manifest] = []
        self._chains = VersionChains([])
        self._left_behind: set[str] = set()

    def adopt(self) -> None:
        if not self._marks.taken:
            return
        changes = self._changes
        vanished = [
            manifest
            for manifest in self._marks.hashed_manifests.values()
            if manifest.where == self._where and manifest.keys
            if changes.scope.lacks(manifest.path)
        ]
        marked = [change for change in changes.texts if self._is_marked(change)]
        if not (marked or vanished):
            return
        matcher, matches = self._compare(marked, vanished)
        for change, match in zip(marked, matches, strict=True):
            change.erased_earlier = set(match.erased)
            if self._is_unadopted(change):
                self._adopt_equal(change, match, matcher)
        for change, match in zip(marked, matches, strict=True):
            if self._is_unadopted(change):
                self._adopt_dropped(change, match, matcher)
        for manifest in vanished:
            change = changes.add_vanished(changes.sources.at(manifest.path))
            listed = matcher.listed_by(manifest)
            self._adopt(change, [old for old in listed if not matcher.is_in_other_file(old)])
        self._adopted += vanished

    def finish(self) -> None:
        self._marks.clear(self._adopted)
        self._marks.share(self._history.add_marks)
        self._history.save()

    def _manifest(self, document: Document) -> Manifest | None:
        manifest = self._marks.manifest_for(self._where, document)
        return manifest if manifest and manifest.keys else None

    def _is_unadopted(self, change: Change) -> bool:
        is_new = change.source.id not in self._history.sources
        return is_new or bool(self._manifest(change.document))

    def _is_marked(self, change: Change) -> bool:
        if self._is_unadopted(change):
            return True
        known = {event.content for event in self._history.events(change.source.id)}
        return any(
            self._has_mark(row.item) or self._versions.has_known_passage(change.document, row.item)
            for row in change.rows
            if row.content not in known
        )

    def _has_mark(self, item: Item) -> bool:
        records = (self._where, *self._other_records)
        return any(mark in self._marks.taken for where in records for mark in marks_of(where, item))

    def _compare(
        self, changes: Sequence[Change], vanished: Sequence[Manifest]
    ) -> tuple[Matcher, list[Match]]:
        """Matches against the related versions if they suffice, or else against all."""
        documents = [change.document for change in changes]
        is_named = any(document.named_location for document in documents)
        needs_all = is_named or vanished or self._other_records
        if not needs_all and (related := self._versions.related_to(documents)) is not None:
            matcher, matches = self._match(changes, related)
            is_certain = not any(match.has_erased_passages for match in matches)
            if is_certain and all(map(matcher.knows_dropped, matches)):
                return matcher, matches
        matcher, matches = self._match(changes, self._versions.all())
        for manifest in vanished:
            matcher.release(manifest)
        return matcher, matches

    def _match(
        self, changes: Sequence[Change], stored: Sequence[Stored]
    ) -> tuple[Matcher, list[Match]]:
        self._chains = VersionChains(stored)
        self._left_behind = set(self._versions.left_behind(stored))
        documents = [change.document for change in changes]
        matcher, *other_matchers = (
            Matcher(record, self._marks, stored, documents, self._left_behind)
            for record in (self._where, *self._other_records)
        )
        matches = []
        for document in documents:
            others = [old.match(document, again=False, keep_old=False) for old in other_matchers]
            matches.append(matcher.match(document, again=False, keep_old=False, others=others))
        return matcher, matches

    def _adopt_equal(self, change: Change, match: Match, matcher: Matcher) -> None:
        events = {event.content: event for event in self._equal_events(change, match, matcher)}
        self._changes.adoption.note(change.source, change.document.name, list(events.values()))

    def _equal_events(self, change: Change, match: Match, matcher: Matcher) -> Iterator[Event]:
        known = {record.last.identity for record in self._history.records(change.source.id)}
        has_manifest = bool(self._manifest(change.document))
        is_doubtful = not has_manifest and bool(match.new or match.missing or match.deleted)
        for row in change.rows:
            old = match.equal.get(row.item)
            if row.identity in known:
                continue
            if row.item in change.erased_earlier:
                yield event_for(Action.LEFT_OUT, row)
            elif old and self._has_mark(old.item) and old.id not in change.document.ids:
                if self._changes.adoption.is_row(old.id) and not has_manifest:
                    continue
                is_shared = matcher.is_in_other_file(old) and not row.has_id
                event = adopted_event(Action.BORROWED if is_shared else Action.STORED, row, old)
                if is_doubtful and not row.has_id and change.is_from_other_file(row, event):
                    change.obsolete.add(old.id)  # see `Sources.moved`
                    event = event._replace(identity=old.id[:16], content=old.id[:16])
                yield event

    def _adopt_dropped(self, change: Change, match: Match, matcher: Matcher) -> None:
        dropped = [*match.predecessors.values(), *match.deleted]
        change.obsolete.update(old.id for old in dropped)
        dropped += match.missing
        if manifest := self._manifest(change.document):
            self._adopted.append(manifest)
            listed = matcher.listed_by(manifest)
            if passages := self._changes.sources.known(Kind.PASSAGES, change.document):
                ids = (event.id for event in reversed(self._history.events(passages.id)))
                listed += filter(None, map(self._chains.by_id.get, ids))
            dropped += [old for old in listed if not matcher.is_in_other_file(old)]
        self._adopt(change, dropped)

    def _adopt(self, change: Change, versions: Sequence[Stored]) -> None:
        """Adds the memories that are still current, and that no source has."""
        adoption = self._changes.adoption
        events: dict[str, Event] = {}
        for old in versions:
            newest = self._chains.newest(old)
            is_current = newest.item.text != REMOVED and newest.id not in self._left_behind
            is_claimed = any(map(adoption.is_row, self._chains.ids(old)))
            if is_current and not is_claimed:
                event = adopted_event(Action.STORED, self._row_of(change, old.item), old)
                events.setdefault(newest.id, event)
        adoption.note(change.source, change.document.name, list(events.values()))

    def _row_of(self, change: Change, item: Item) -> Row:
        if undated_key_of(self._where, item) in self._marks.taken:
            item = replace(item, created_at_ms=0)
        return stored_row(item, change.source.key, is_paragraph=change.is_note)
