"""Gathers what the planner needs for each source of an import, and keeps its plans."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Iterable, Sequence
from dataclasses import field
from pathlib import Path

from hive.errors import ConfigError, NotFound
from hive.graph.model import Fact
from hive.importers.marks import Marks, link_mark
from hive.importers.matching import Match, Stored
from hive.importers.model import Caller, Document, Edits, Item, Options
from hive.importers.rows.adoption import Adoption
from hive.importers.rows.conflicts import Conflict, reconcile
from hive.importers.rows.erasures import ChangedErasures
from hive.importers.rows.history import History, Kind, Source
from hive.importers.rows.identities import (
    key_columns,
    link_erasure_mark,
    link_row,
    require_columns,
    text_mark,
    text_rows,
    with_erased_ids,
)
from hive.importers.rows.paragraphs import pair_edits
from hive.importers.rows.planning import (
    Action,
    Record,
    Row,
    RowPlan,
    State,
    erased_keys,
    erased_marks,
    key_part,
    plan_rows,
)
from hive.importers.rows.sketches import continued_paragraphs, event_for, sketch_of
from hive.importers.rows.sources import Sources
from hive.importers.scope import Scope
from hive.importers.target import Target
from hive.lazy_dataclass import dataclass

Compare = Callable[[Sequence[Document]], tuple[list[Stored], list[Match]]]


@dataclass(slots=True)
class Change:
    """What an import does to one source."""

    source: Source
    document: Document
    rows: list[Row]
    similar: list[Source] = field(default_factory=list)
    """Other copies of its table. What was erased there stays out here."""
    plan: RowPlan = field(default_factory=RowPlan)
    ended: list[Record] = field(default_factory=list)
    replaced: list[Record] = field(default_factory=list)
    """Links that have a new version."""
    released: list[Record] = field(default_factory=list)
    """What would be ended or replaced, if nobody else stated it."""
    conflicts: list[Conflict] = field(default_factory=list)
    """The surplus versions that a sync ends."""

    def release(self, is_kept: Callable[[Record], bool]) -> None:
        kept = dict.fromkeys(filter(is_kept, (*self.replaced, *self.ended)))
        self.released += kept
        self.replaced = [record for record in self.replaced if record not in kept]
        self.ended = [record for record in self.ended if record not in kept]

    @property
    def is_note(self) -> bool:
        return self.source.kind is Kind.TEXTS and self.document.edits is Edits.DOCUMENT

    @property
    def new_rows(self) -> list[Row]:
        return [row for row, _ in (*self.plan.added, *self.plan.updated)]


class Changes:
    """`add` each document, then `plan`."""

    def __init__(
        self,
        client: Caller,
        history: History,
        target: Target,
        marks: Marks,
        options: Options,
        scope: Scope,
    ) -> None:
        self._client = client
        self._history = history
        self._erasures = ChangedErasures(history)
        self._target = target
        self._marks = marks
        self._options = options
        self._sources = Sources(history, target, scope)
        self._link_kind = Kind.LINKS if scope.has_only_links else Kind.LINKS_BESIDE_TEXTS
        self.adoption = Adoption(client, history, target, marks)
        self.all: list[Change] = []
        self.warnings: list[str] = []

    def add(self, document: Document) -> bool:
        """Returns False if the document's texts are no rows, and must be matched by content."""
        if self._history.unsupported:
            return self._link_kind is Kind.LINKS
        if document.links or self._sources.known(self._link_kind, document):
            rows = list(map(link_row, document.links))
            before, similar = self._find_source(self._link_kind, document, rows)
            source = self._sources.continue_with(before, self._link_kind, document, [])
            self.all.append(Change(source, document, rows, similar))
        return self._link_kind is Kind.LINKS or self._add_texts(document)

    def _add_texts(self, document: Document) -> bool:
        options = self._options
        before = self._sources.known(Kind.TEXTS, document)
        similar: list[Source] = []
        is_note = document.edits is Edits.DOCUMENT
        if not before and self._history.sources and (document.named_location or not is_note):
            before, similar = self._find_source(Kind.TEXTS, document, text_rows(document, ())[0])
        if before and options.sync and not options.key:  # or erased rows would lose their ids
            require_columns([document], before.key)
        earlier_keys = (source.key for source in ([before] if before else similar))
        key = [] if is_note else key_columns(document, options.key, *earlier_keys)
        is_followed = bool(document.named_location) or (options.sync and not is_note)
        if not (before or is_followed or (key and document.records)):
            return False
        rows, duplicates = text_rows(document, key)
        if duplicates and (options.sync or options.key):
            hint = "correct them, or name the columns that identify a row, each with --key"
            raise ConfigError(duplicates, hint=hint)
        if duplicates:
            self.warnings.append(f"{duplicates}. These rows replace nothing")
        source = self._sources.continue_with(before, Kind.TEXTS, document, key)
        self.all.append(Change(source, document, rows, similar))
        return True

    def _find_source(
        self, kind: Kind, document: Document, rows: Sequence[Row]
    ) -> tuple[Source | None, list[Source]]:
        """The source that the document continues, and for a new file the similar ones."""
        if known := self._sources.known(kind, document):
            return known, []
        similar = self._sources.similar(kind, rows)
        related = similar + self._sources.replaced_by(kind, rows)
        moved = self._sources.moved(document, rows, related)
        if similar and not moved and self._options.sync and document.edits is not Edits.DOCUMENT:
            self.warnings.append(
                f"{document.path} is a new source, although another has most of its rows. "
                "Files continue each other only under the same --source"
            )
        return moved, related

    def plan(self, compare: Compare) -> None:
        """`compare` matches documents with the stored memories by their content."""
        self.all += [Change(gone, Document(Path(), ""), []) for gone in self._sources.vanished()]
        for change in self.all:
            self.adoption.finish_batches(change.source)
        texts = [change for change in self.all if not change.source.kind.has_links]
        links = [change for change in self.all if change.source.kind.has_links]
        for change in texts if self._options.sync else ():
            change.conflicts = reconcile(self._history, change.source.id, change.document.name)
        incomplete = list(filter(self._may_lack_texts, texts))
        self._plan_texts(texts, incomplete, compare)
        behind = [
            change
            for change in texts
            if change.source.id in self._history.checked
            if self.adoption.has_unlisted_texts(change.document.name, change.new_rows)
        ]
        self._plan_texts(behind, behind, compare)
        erased = self._erased(has_links=True) if links else set()
        for change in links:
            self._plan_links(change, erased)
        for change in self.all:
            self._choose_endings(change)
            self._history.declare(change.source)
        self._release_shared(links)

    def _plan_texts(
        self, changes: Sequence[Change], incomplete: Sequence[Change], compare: Compare
    ) -> None:
        if incomplete:
            stored, matches = compare([change.document for change in incomplete])
            for change, match in zip(incomplete, matches, strict=True):
                self.adoption.adopt_texts(change.source, change.rows, match, stored)
        erased = self._erased(has_links=False) if changes else set()
        for change in changes:
            self._plan(change, erased)
            if changed := self._changed_since_erasure(change):
                self._plan(change, erased | {key_part(row.identity) for row in changed})

    def _changed_since_erasure(self, change: Change) -> list[Row]:
        """The erased rows that neither their identity nor their text reveals."""
        plan = change.plan
        if self._options.again or not (plan.added and self._history.sources):
            return []
        new = [row for row, _ in (*plan.added, *plan.forgotten)]
        own = self._history.records(change.source.id, *(source.id for source in change.similar))
        earlier = self._passage_records(change.document)
        erased = [record for record in (*own, *earlier) if record.state is State.ERASED]
        if change.is_note:
            stored = continued_paragraphs(plan.outdated, new)
        else:
            stored = [record for record in own if record.state is State.CURRENT]
        found = self._erasures.among(new, change.rows, erased + stored)
        before = self._history.sources.get(change.source.id)
        if before and (before.key != change.source.key or not before.key):
            found += with_erased_ids(change.document, change.rows, own, before.key)
        return found

    def _passage_records(self, document: Document) -> list[Record]:
        source = self._sources.known(Kind.PASSAGES, document)
        return self._history.records(source.id) if source else []

    def _is_edited_note(self, change: Change) -> bool:
        """A file that seems renamed may be another note from the same template."""
        is_new = change.source.id not in self._history.sources
        is_same_file = is_new or bool(self._sources.known(Kind.TEXTS, change.document))
        return change.is_note and is_same_file and not self._options.keep_old

    def _release_shared(self, changes: Sequence[Change]) -> None:
        """A link that several sources state ends with the last of them."""
        if not any(change.replaced or change.ended for change in changes):
            return
        current_id = self._history.current_id
        records = self._records(has_links=True, without=self._history.isolated)
        counts = Counter(current_id(x.last.id) for x in records if x.state is State.CURRENT)

        def is_still_stated(record: Record) -> bool:
            counts[id := current_id(record.last.id)] -= 1
            return counts[id] > 0

        for change in changes:
            change.release(is_still_stated)

    def _may_lack_texts(self, change: Change) -> bool:
        document = change.document
        if not document.name:
            return False
        manifest = self._marks.manifest_for(self._target.record, document)
        is_checked = change.source.id in self._history.checked
        return not is_checked or bool(document.origins or (manifest and manifest.keys))

    def _erased(self, has_links: bool) -> set[str]:
        return erased_marks(self._records(has_links))

    def _records(self, has_links: bool, without: Container[str] = ()) -> list[Record]:
        sources = self._history.sources.values()
        ids = [source.id for source in sources if source.kind.has_links == has_links]
        return self._history.records(*(id for id in ids if id not in without))

    def _plan(self, change: Change, erased: set[str]) -> None:
        if copies := self._history.records(*(source.id for source in change.similar)):
            erased = erased | erased_keys(copies)
        options = self._options
        change.plan = plan_rows(
            change.rows,
            self._history.records(change.source.id),
            erased,
            again=options.again,
            keep_old=options.keep_old,
            sync=options.sync,
        )

    def _plan_links(self, change: Change, erased: set[str]) -> None:
        source = change.source
        name = change.document.name
        if source.id in self._history.sources and source.id not in self._history.checked:
            self.adoption.adopt_later_links(source, name, change.rows)
        if source.id not in self._history.sources and self._marks.taken:
            erased = erased | {row.identity for row in change.rows if self._is_marked(row)}
        self._plan(change, erased)
        missing = change.new_rows + [row for row, record in change.plan.forgotten if not record]
        if self.adoption.adopt_links(source, name, missing):
            self._plan(change, erased)

    def _is_marked(self, row: Row) -> bool:
        """Whether an earlier release imported the link, which is erased unless it is adopted."""
        assert isinstance(row.value, Fact)
        records = (self._target.record, *self._target.other_records)
        return any(link_mark(where, row.value) in self._marks.taken for where in records)

    def _choose_endings(self, change: Change) -> None:
        """A link stays if its row is still there, but invalid."""
        plan = change.plan
        invalid = set(map(link_erasure_mark, change.document.invalid_triples))
        plan.outdated = [x for x in plan.outdated if x.last.erasure_mark not in invalid]
        if plan.outdated and change.source.kind.has_links and not self._options.keep_old:
            stated = {row.identity for row, _ in (*plan.known, *plan.added, *plan.updated)}
            change.replaced = [x for x in plan.outdated if x.last.identity in stated]
            plan.outdated = [x for x in plan.outdated if x.last.identity not in stated]
        if is_edited_note := self._is_edited_note(change):
            pair_edits(self._client, self._history, plan)
        if self._options.sync or is_edited_note:
            change.ended = plan.outdated
            plan.outdated = []
        if change.source.kind.has_links:
            change.replaced += [old for _, old in plan.updated]
        change.release(lambda record: record.last.action == Action.BORROWED)
        edited = [*change.ended, *(old for _, old in plan.updated)]
        names = {record.last.record for record in edited}
        change.conflicts = [
            conflict
            for conflict in change.conflicts
            if conflict.record in names or not conflict.is_with_agent
        ]

    def imported_twins(self, match: Match) -> list[Stored]:
        """Those of `match.twins` that an import of this file wrote."""
        records = self._passage_records(match.document) if match.twins else []
        ids = {self._history.current_id(record.last.id) for record in records}
        twins = (twin for twin in match.twins if twin.id in ids)
        return [twin for twin in twins if self._are_distinct(twin.id, match.twins[twin].id)]

    def _are_distinct(self, id: str, other: str) -> bool:
        """False for two copies of one relocated version, which end together."""
        if {id, other} <= set(self._history.heads([id]).get(id, ())):
            return True
        try:
            return len({self._client.call("get", id=version)["id"] for version in (id, other)}) > 1
        except NotFound:  # it has just been erased
            return False

    def erased_among(self, items: Sequence[Item]) -> set[Item]:
        """The texts that were erased after any agent had imported them."""
        if self._options.again or not (items and self._history.sources):
            return set()
        marks = {item: text_mark(item.text) for item in items}
        wanted = set(marks.values())
        related = [
            id
            for id, source in self._history.sources.items()
            if not source.kind.has_links
            if any(event.erasure_mark in wanted for event in self._history.events(id))
        ]
        erased = erased_marks(self._history.records(*related))
        return {item for item, mark in marks.items() if mark in erased}

    def changed_erasures(self, match: Match) -> set[Item]:
        """The erased texts that have changed, in a file that is matched by content."""
        document = match.document
        if self._options.again or not (match.new and self._history.sources):
            return set()
        if not document.records and self._marks.manifest_for(self._target.record, document):
            return set()  # `passages` has decided
        rows = text_rows(document, ())[0]
        new = [row for row in rows if row.value not in match.equal]
        found = self._erasures.among(new, rows, self._passage_records(document))
        return {row.value for row in found if isinstance(row.value, Item)}

    def note_passages(self, document: Document, ids: Iterable[tuple[Item, str]]) -> None:
        """Records the ids of texts that are no rows. An erased one has no id."""
        known = self._sources.known(Kind.PASSAGES, document)
        source = self._sources.continue_with(known, Kind.PASSAGES, document, [])
        noted = {event.id or event.erasure_mark for event in self._history.events(source.id)}
        new = {item: id for item, id in ids if (id or text_mark(item.text)) not in noted}
        rows = {row.value: row for row in text_rows(document, ())[0]} if new else {}
        events = []
        for item, id in new.items():
            row = rows[item]._replace(identity="", content="")
            events.append(event_for(Action.STORED if id else Action.LEFT_OUT, row, id=id))
        if events:
            self._history.declare(source)
            self._history.note(source.id, document.name, events)

    def note_unwritten(self, change: Change) -> None:
        """Records what needs no write: erased rows, released ones, and those with another key."""
        plan = change.plan
        events = [event_for(Action.LEFT_OUT, row) for row, record in plan.forgotten if not record]
        events += [record.event(Action.RELEASED) for record in change.released]
        events += [
            record.last._replace(identity=row.identity, sketch=sketch_of(row))
            for row, record in plan.known
            if record.last.identity != row.identity
        ]
        self._history.note(change.source.id, change.document.name, events)
