"""Gathers what the planner needs for each source of an import, and keeps its plans."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import Final

from hive.errors import ConfigError, NotFound, NotPermitted
from hive.graph.model import Fact
from hive.importers.digests import link_mark
from hive.importers.files import FAULTS_SHOWN, has_reading
from hive.importers.model import (
    Caller,
    Document,
    Edits,
    FileRecord,
    Item,
    Options,
    Reading,
    real_path,
)
from hive.importers.rows.adoption import Adoption
from hive.importers.rows.change import Change
from hive.importers.rows.conflicts import reconcile
from hive.importers.rows.edits import find_edits, find_leftovers, replaces_name
from hive.importers.rows.history import History, Kind, Source
from hive.importers.rows.identities import (
    has_key_id,
    key_columns,
    link_erasure_mark,
    link_row,
    require_columns,
    stored_row,
    text_rows,
)
from hive.importers.rows.locating.missing import MissingSources
from hive.importers.rows.locating.renames import file_id, keeps_words
from hive.importers.rows.locating.sources import Sources
from hive.importers.rows.notes import choose_pieces, likely_rows, unrecorded_pieces
from hive.importers.rows.pieces import possible_rows
from hive.importers.rows.planning import (
    NO_MARK,
    Action,
    Event,
    Reason,
    Record,
    Row,
    RowPlan,
    State,
    key_part,
    plan_rows,
)
from hive.importers.rows.rereading import follow_rows
from hive.importers.rows.sharing import SharedRecords
from hive.importers.rows.text_adoption import TextAdoption, has_unlisted_texts
from hive.importers.rows.withholding.erasures import Erasures
from hive.importers.rows.withholding.lookups import ErasedLookups, Prefilter
from hive.importers.rows.withholding.sketches import event_for, lacks_cells, later_rows, sketch_of
from hive.importers.scope import Scope
from hive.importers.stored import StoredVersions, current_item, recent_versions
from hive.importers.target import Target
from hive.store.import_history import hash_path

_FOR_CONTENT: Final = (Reason.WHOLE_TEXT, Reason.SAME_TEXT, Reason.SUBJECT)
"""These reasons say what a row has, and not that it is an erased record."""


class Changes:
    """`add` each document, then `plan`."""

    def __init__(
        self,
        client: Caller,
        history: History,
        target: Target,
        options: Options,
        scope: Scope,
    ) -> None:
        self._client = client
        self._history = history
        self.scope = scope
        self._versions = StoredVersions(client, target)
        self._vanished: dict[str, Change] = {}
        self._admitted_places = set(options.admitted)
        self._stored_names: dict[str, str | None] = {}
        self._target = target
        self._options = options
        self.sources = Sources(history, target, scope)
        self.missing = MissingSources(history, self.sources, scope)
        self._link_kind = Kind.LINKS if scope.has_only_links else Kind.LINKS_BESIDE_TEXTS
        self.adoption = Adoption(client, history, target)
        self.lookups = ErasedLookups(client, target, project_terms=True)
        self.all: list[Change] = []
        self.warnings: list[str] = []

    @property
    def texts(self) -> list[Change]:
        return [change for change in self.all if not change.source.kind.has_links]

    def is_new_source(self) -> bool:
        """Whether no earlier import had any of these files, or another file of their folder."""
        known = self.sources.own
        is_continued = any(change.source.id in known for change in self.all)
        return not (is_continued or any(self.scope.covers(x.location) for x in known.values()))

    def add(self, document: Document) -> None:
        has_links = document.links or self.sources.known(self._link_kind, document)
        if has_links:
            rows = list(map(link_row, document.links))
            before = self.sources.known(self._link_kind, document)
            before = before or next(
                iter(self._find_moved(self._link_kind, document, rows)[0]), None
            )
            source = self.sources.continue_with(before, self._link_kind, document, [])
            self.all.append(Change(source, document, rows))
        if self._link_kind is not Kind.LINKS:
            self._add_texts(document)

    def _add_texts(self, document: Document) -> None:
        options = self._options
        known = self.sources.known(Kind.TEXTS, document)
        before = known
        similar: list[Source] = []
        if not known and self._history.sources:
            rows = likely_rows(document, self.sources)
            candidates, similar = self._find_moved(Kind.TEXTS, document, rows)
            before = next((old for old in candidates if self._is_renamed(old, document)), None)
        if before and options.sync and not options.key:  # or erased rows would lose their ids
            require_columns([document], before.key)
        earlier_keys = (source.key for source in ([before] if before else similar))
        is_note = document.edits is Edits.DOCUMENT
        key = [] if is_note else key_columns(document, options.key, *earlier_keys)
        rows, duplicates = text_rows(document, key)
        if duplicates and (options.sync or options.key):
            hint = "correct them, or name the columns that identify a row, each with --key"
            raise ConfigError(duplicates, hint=hint)
        if duplicates:
            document.warnings.append(f"{duplicates}. These rows replace nothing")
        source = self.sources.continue_with(before, Kind.TEXTS, document, key)
        ids = {other.id for other in similar}
        self.all.append(Change(source, document, rows, ids, has_moved=before is not known))

    def _is_renamed(self, old: Source, document: Document) -> bool:
        """Whether a file may continue the memories of a missing one; see `renames`."""
        cites_file = any(item.source_name == document.name for item in document.items)
        is_named_file = document.named_location and "/" not in document.named_location
        if is_named_file or not cites_file or not self.sources.is_left(old):
            return True
        if self._history.file_ids.get(old.id) == file_id(document.path):
            return True
        name = self._stored_name(old)
        if name is None:
            return False
        # The earlier import may have started in a higher folder.
        parts = Path(real_path(document.path)).parts[-len(Path(name).parts) :]
        return keeps_words(name, ("/".join(parts), document.name), is_table=bool(document.records))

    def _stored_name(self, source: Source) -> str | None:
        """The file name that its memories cite. None if none of them is current."""
        if source.id not in self._stored_names:
            records = self._history.records(source.id)
            current = [record for record in records if record.state is State.CURRENT]
            names = (item.source_name for item in self._current_items(current[:1]))
            self._stored_names[source.id] = next(names, None)
        return self._stored_names[source.id]

    def _find_moved(
        self, kind: Kind, document: Document, rows: Sequence[Row]
    ) -> tuple[list[Source], list[Source]]:
        """The sources that a file at a new location may continue, and the similar ones."""
        similar = self.sources.similar(kind, rows)
        related = similar + self.sources.replaced_by(kind, rows)
        key = key_columns(document, self._options.key, *(source.key for source in related))
        has_ids = bool(key) or all(row.has_id for row in rows)
        moved = list(self.sources.predecessors(document, rows, related, has_ids=has_ids))
        if similar and not moved and self._options.sync and document.edits is not Edits.DOCUMENT:
            self.warnings.append(
                f"{document.path} is a new source, although another has most of its rows. "
                "Files continue each other only under the same --source"
            )
        return moved, related

    def add_vanished(self, source: Source) -> Change:
        """Includes a source whose file is gone."""
        if source.id not in self._vanished:
            change = Change(self.sources.taken_over(source), Document(Path(), ""), [])
            self._vanished[source.id] = change
            self.all.append(change)
        return self._vanished[source.id]

    def plan(self) -> None:
        for source in (*self.sources.vanished(), *self.missing.given_up()):
            self.add_vanished(source)
        self._history.records(*(change.source.id for change in self.all))  # one request for all
        self._require_headers()
        for change in self.all:
            self.adoption.finish_batches(change.source)
        may_update = not (self._options.keep_old or "supersede" in self._history.denied)
        for change in self.all:
            for previous in change.document.previous:
                follow_rows(self._history, self.adoption, change, previous, may_update=may_update)
        shared = SharedRecords(self._history, self.sources, self.texts)
        self._plan_texts(shared, may_update=may_update)
        links = [change for change in self.all if change.source.kind.has_links]
        erasures = self._erasures(links)
        for change in links:
            self._require_settled_dates(change)
            self._plan_links(change, erasures)
        for change in self.all:
            self._choose_endings(change)
            if self._target.is_in_project and change.source.id not in self._history.sources:
                is_by_default = self._options.is_by_default and not change.document.origins
                self._history.note_beginning(change.source.id, is_by_default=is_by_default)
            self._history.declare(change.source)
        for change in self.texts:
            if has_reading(change.document.path) or change.document.reading.columns:
                self._history.note_reading(change.source.id, change.document.reading)
            if change.document.header:
                self._require_choice(change)
        self._pair_leftovers()
        shared.release(self.all)
        shared.write_once(self.texts)
        if self._options.sync:
            shared.separate(self._client)

    def _require_headers(self) -> None:
        """A source goes on with a doubtful header only if it has had such columns."""
        doubts = [x.document.doubt for x in self.all if x.document.doubt and not self._was_read(x)]
        if doubts:
            hints = [doubt.hint for doubt in doubts[:FAULTS_SHOWN]]
            if self.scope.real_folder:  # the option would apply to all its tables
                hints.insert(0, "import each of these files by itself, and then the folder")
            raise ConfigError("\n".join(map(str, doubts[:FAULTS_SHOWN])), hint="\n".join(hints))

    def _was_read(self, change: Change) -> bool:
        if change.source.kind.has_links:
            return change.source.id in self._history.sources
        return not set(change.columns).isdisjoint(self._history.columns.get(change.source.id, ()))

    def _require_settled_dates(self, change: Change) -> None:
        """A source of links that has no recorded reading keeps reading `01.02.2026` day first."""
        id = change.source.id
        document = change.document
        if change.source.kind is not Kind.LINKS or not document.name:
            return
        is_marked = self._target.earlier.exists and any(map(self._is_marked, change.rows))
        is_known = is_marked or id in self._history.sources
        if is_known and id not in self._history.readings and not document.reading.date_order:
            return
        if document.date_error:
            raise document.date_error
        self._history.note_reading(id, Reading())

    def _require_choice(self, change: Change) -> None:
        """Without ids, nothing shows whether a table was corrected or replaced by another batch."""
        id = change.source.id
        if self._options.sync or self._options.keep_old:
            self._history.note_keeps_old(id, is_on=self._options.keep_old)
            return
        count = sum(not has_key_id(record.last.identity) for record in change.plan.outdated)
        if count and not self._history.keeps_old.get(id):
            new = {row.content for row in change.new_rows}
            places = (
                x for row, x in zip(change.rows, change.places, strict=True) if row.content in new
            )
            first = next((f"; the first new row is {place}" for place in places), "")
            raise ConfigError(
                f"{change.document.path} has no ids, and {count:,} of its stored rows "
                f"changed or vanished{first}",
                hint="pass `--sync` to end the old rows, or `--keep-old` to keep them from now on",
            )

    def _erasures(self, changes: Sequence[Change]) -> Erasures:
        read = self._current_items

        def inherited() -> list[Erasures]:
            return [
                Erasures(history, sources, self.scope, changes, read, lookups)
                for history, sources, lookups in self._inherited
            ]

        own = self._history, self.sources, self.scope
        return Erasures(*own, changes, read, self.lookups, inherited)

    @cached_property
    def restored_ms(self) -> int:
        """When a restore last lost the digests of an erasure that applies here; 0 if none did."""
        others = (lookups.restored_ms for _, _, lookups in self._inherited)
        return max([self.lookups.restored_ms, *others])

    @cached_property
    def _inherited(self) -> list[tuple[History, Sources, ErasedLookups]]:
        """A project's hosts also read the home's namespace, so erasures apply both ways."""
        inherited = []
        prefilter = Prefilter(self._client, self._target.author)
        is_many = not self._target.is_in_project and len(self.lookups.projects) > 1
        for name in [None] if self._target.is_in_project else self.lookups.projects:
            with suppress(ConfigError, NotPermitted):  # a token for the project alone
                found = self._client.call("destination", namespace=name, agent=self._target.author)
                history = History(self._client, found)
                other = self._target._replace(namespace=found["namespace"])
                lookups = ErasedLookups(
                    self._client, other, prefilter=prefilter if is_many else None
                )
                prefilter.namespaces.append(other.namespace)
                inherited.append((history, Sources(history, other, Scope()), lookups))
        return inherited

    def _plan_texts(self, shared: SharedRecords, *, may_update: bool) -> None:
        history = self._history
        texts = self.texts
        for change in texts if self._options.sync else ():
            change.conflicts = reconcile(history, change.source.id, change.document.name)
        files = [change for change in texts if change.document.name]
        checked = [change for change in files if change.source.id in history.checked]
        self._adopt_texts(
            [new for new in files if new.source.id not in history.checked or new.document.origins]
        )
        for change in texts:
            self._plan(change)
        new_rows = [row for change in checked for row in self._maybe_stored(change)]
        if has_unlisted_texts(self._versions, self.adoption, new_rows):
            self._adopt_texts(checked)
            for change in checked:
                self._plan(change)
        choose_pieces(history, texts, self._plan, self._erasures, may_update=may_update)
        erasures = self._erasures(texts)
        for change in files:
            if self._apply_new_key(change) or shared.join(change):
                self._plan(change)
            self._withhold(change, erasures)

    def _maybe_stored(self, change: Change) -> list[Row]:
        """The new rows that are worth a search of the store. Those of a lost record are not."""
        records = self._history.records(change.source.id) if change.new_rows else ()
        lost = {old.last.content for old in records if old.state in (State.ERASED, State.EXPIRED)}
        rows = change.new_rows
        if rows and change.is_note:
            rows = unrecorded_pieces(self._history, change)
        return [row for row in rows if row.content not in lost]

    def _apply_new_key(self, change: Change) -> bool:
        """Reads the ids of changed rows from their memories. Returns whether there were any."""
        source = change.source
        if not source.key or self._history.sources.get(source.id, source).key == source.key:
            return False
        events = [
            record.last._replace(identity=row.identity)
            for item, record in self._current_items(change.plan.outdated).items()
            if (row := stored_row(item, source.key)).has_id
        ]
        self._history.note(source.id, change.document.name, events)
        return bool(events)

    def _current_items(self, records: Sequence[Record]) -> dict[Item, Record]:
        items = {}
        for record in records:
            with suppress(NotFound):  # it has just been erased
                items[current_item(self._client, self._history.current_id(record.last.id))] = record
        return items

    def _adopt_texts(self, changes: Sequence[Change]) -> None:
        if not changes:
            return
        related = self._versions.related_to([change.document for change in changes])
        stored = self._versions.all() if related is None else related
        left_behind = set(self._versions.left_behind(stored))
        stored = [version for version in stored if version.id not in left_behind]
        adoption = TextAdoption(self._history, self.adoption, stored, self._target.earlier.has_item)
        for change in changes:
            rows = possible_rows(change.document, change.rows)
            adoption.adopt(replace(change, rows=rows) if change.is_note else change)

    def _plan(self, change: Change, withheld: Mapping[str, Reason] | None = None) -> None:
        change.plan = plan_rows(
            change.rows,
            self._history.records(change.source.id),
            withheld or {},
            admitted=change.admitted,
            keep_old=self._options.keep_old,
            sync=self._options.sync,
        )

    def _withhold(self, change: Change, erasures: Erasures) -> None:
        """Takes out of the plan what must stay out, unless the user admits it."""
        if not (withheld := erasures.withheld(change)):
            return
        options = self._options
        asked = change.contents if options.again else change.contents_at(self._admitted_places)
        change.admitted = asked.intersection(withheld)
        self._plan(change, withheld)
        if change.admitted and not (options.keep_old or change.source.kind.has_links):
            ids = {row.identity for row in change.rows if row.content in change.admitted}
            change.obsolete |= {x.last.id for x in change.plan.outdated if x.last.identity in ids}

    def _plan_links(self, change: Change, erasures: Erasures) -> None:
        source = change.source
        name = change.document.name
        if source.id in self._history.sources and source.id not in self._history.checked:
            self.adoption.adopt_later_links(source, name, change.rows)
        if source.id not in self._history.sources and self._target.earlier.exists:
            change.erased_earlier = {row.value for row in change.rows if self._is_marked(row)}
        self._plan(change)
        if self.adoption.adopt_links(source, name, self._maybe_stored(change)):
            self._plan(change)
        self._withhold(change, erasures)

    def _is_marked(self, row: Row) -> bool:
        """Whether an old history lists the link, which is erased unless it is adopted."""
        assert isinstance(row.value, Fact)
        return self._target.earlier.has_statement(row.value, link_mark)

    def _choose_endings(self, change: Change) -> None:
        """A link stays if its row is still there, but invalid."""
        plan = change.plan
        invalid = set(map(link_erasure_mark, change.document.invalid_triples))
        plan.outdated = [x for x in plan.outdated if x.last.erasure_mark not in invalid]
        if plan.outdated and change.source.kind.has_links and not self._options.keep_old:
            stated = {row.identity for row, _ in (*plan.known, *plan.added, *plan.updated)}
            change.replaced = [x for x in plan.outdated if x.last.identity in stated]
            plan.outdated = [x for x in plan.outdated if x.last.identity not in stated]
        if not change.source.kind.has_links:
            self._keep_before_withheld_edits(change)
            _keep_before_invalid_rows(change)
        if not self._options.keep_old:
            self._replace_outdated(change)
        elif not change.source.kind.has_links:
            self._pair_earlier_rows(change)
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

    def _keep_before_withheld_edits(self, change: Change) -> None:
        """The file still has such a record, so it neither ends nor is outdated."""
        plan = change.plan
        undone = _with_undone_edits(plan)
        plan.outdated = [record for record in plan.outdated if record not in undone]
        edits = [row for row, reason in plan.withheld if reason in _FOR_CONTENT]
        if not (edits and plan.outdated):
            return
        identities = {row.identity for row in edits}
        kept = {record for record in plan.outdated if record.last.identity in identities}
        if change.is_note:
            dropped = self._current_items(plan.outdated)
            items = [row.item for row in (*change.new_rows, *edits)]
            withheld = {row.item for row in edits}
            pairs = find_edits(list(dropped), items, Edits.DOCUMENT)
            kept.update(dropped[old] for old, new in pairs if new in withheld)
        else:
            kept.update(
                old
                for row, old in later_rows(plan.outdated, change.rows)
                if row.identity in identities
            )
        plan.outdated = [record for record in plan.outdated if record not in kept]

    def _pair_earlier_rows(self, change: Change) -> None:
        """Finds the dropped rows that a new one continues without being their next version."""
        plan = change.plan
        new = {row.identity: row for row, _ in plan.added if row.content not in change.admitted}
        if new and plan.outdated:
            same_id = (record for record in plan.outdated if record.last.identity in new)
            pairs = [(new[record.last.identity], record) for record in same_id]
            pairs += later_rows(plan.outdated, change.rows)
            change.earlier += [(row.item, old) for row, old in pairs if row.identity in new]

    def _pair_leftovers(self) -> None:
        """The same for the paragraphs that end, which may continue in another file."""
        notes = [change for change in self.texts if change.is_note or not change.document.name]
        owners = {row.item: change for change in notes for row in change.new_rows}
        ended = [record for change in notes for record in change.ended] if owners else []
        dropped = self._current_items(ended)
        for old, new in find_leftovers(list(dropped), list(owners)):
            owners[new].earlier.append((new, dropped[old]))

    def _replace_outdated(self, change: Change) -> None:
        """Gives the records that the file no longer has a new version, or ends them."""
        plan = change.plan
        document = change.document
        is_lasting = bool(document.named_location) or document.path.is_file()  # unlike a pipe
        if is_lasting and not change.source.kind.has_links:
            self._pair_edits(change)
            self._pair_earlier_rows(change)
            if change.has_moved:
                self._split_doubtful_updates(change)
            if "supersede" not in self._history.denied:
                change.find_stale(lacks_cells=self._lacks_cells(change))
        if self._options.sync or (change.is_note and is_lasting):
            change.ended = plan.outdated
        else:
            change.ended = [old for old in plan.outdated if old.last.id in change.obsolete]
        ended = set(change.ended)
        is_reported = document.edits is not Edits.LOG
        plan.outdated = [old for old in plan.outdated if is_reported and old not in ended]

    def _lacks_cells(self, change: Change) -> bool:
        """A source that was recorded without columns has no text cells in its metadata."""
        return change.source.id not in self._history.columns

    def _pair_edits(self, change: Change) -> None:
        plan = change.plan
        new = {
            row.item: row
            for row, record in plan.added
            if not (record or row.has_id or row.content in change.admitted)
        }
        if not (new and plan.outdated):
            return
        sample = next(iter(new.values()))
        candidates = [
            old for old in plan.outdated if not change.is_from_other_file(sample, old.last)
        ]
        if change.document.edits is Edits.LOG:
            candidates = candidates[-1:]
        elif not change.is_note:
            texts = {row.erasure_mark for row in new.values()}
            candidates = [old for old in candidates if old.last.erasure_mark in texts]
        dropped = self._current_items(candidates)
        pairs = find_edits(list(dropped), list(new), change.document.edits)
        edits = {dropped[old]: new[item] for old, item in pairs}
        if change.is_note:
            event_counts = Counter(event.record for event in self._history.events(change.source.id))
            edits = {
                record: row
                for record, row in edits.items()
                if event_counts[record.last.record] == 1 or not self._had_other_name(record, row)
            }
        contents = {row.content for row in edits.values()}
        plan.updated += [(row, record) for record, row in edits.items()]
        plan.added = [(row, record) for row, record in plan.added if row.content not in contents]
        plan.outdated = [record for record in plan.outdated if record not in edits]

    def _had_other_name(self, record: Record, row: Row) -> bool:
        """A name can be replaced in two edits, as from "Ann" to "nobody" and then to "Bob"."""
        versions = recent_versions(self._client, self._history.current_id(record.last.id))
        return any(replaces_name(version, row.item) for version in versions)

    def _split_doubtful_updates(self, change: Change) -> None:
        """A table that seems renamed may be another from its template, with the same row ids."""
        plan = change.plan
        updated = []
        for row, record in plan.updated:
            is_renamed = row.key and change.is_from_other_file(row, record.last)
            if is_renamed and self._had_other_name(record, row):
                plan.added.append((row, None))
                plan.outdated.append(record)
                change.obsolete.add(record.last.id)
            else:
                updated.append((row, record))
        plan.updated = updated

    def is_move_unconfirmed(self, change: Change) -> bool:
        """Whether its folder has moved, so that ending its entries needs the user's consent."""
        id = change.source.id
        has_moved = id in self.scope.moves or self._history.placement(id).is_move_unconfirmed
        return has_moved and not self.scope.is_moved

    def note_placement(self, change: Change) -> None:
        id = change.source.id
        placement = self._history.placement(id)
        if change.document.name and change.source.author:
            placement = placement._replace(checkout=self.scope.checkout_of(change.document.path))
        if id not in self.sources.own and self.scope.skips_ignored:
            placement = placement._replace(ignore_depth=self.scope.depth_of(change.source.location))
        is_unconfirmed = self.is_move_unconfirmed(change) and bool(change.plan.outdated)
        self._history.note_placement(id, placement._replace(is_move_unconfirmed=is_unconfirmed))

    def note_unwritten(self, change: Change) -> None:
        """Records what needs no write: withheld rows, released ones, new ids and a new path."""
        plan = change.plan
        events = [_left_out(change, row, reason) for row, reason in self._newly_withheld(change)]
        events += [record.event(Action.RELEASED) for record in change.released]
        events += [
            record.last._replace(identity=row.identity, sketch=sketch_of(row))
            for row, record in plan.known
            if record.last.identity != row.identity or lacks_cells(record.last, row)
        ]
        self._history.note(change.source.id, change.document.name, events)
        if change.document.named_location and change.rows:
            self._history.note_path(change.source, hash_path(real_path(change.document.path)))

    def _newly_withheld(self, change: Change) -> list[tuple[Row, Reason]]:
        """The rows that get an erased record, so that they stay out when they change further.

        A row that once ended gets no second record, so that `--again` continues its memory.
        """
        records = self._history.records(change.source.id) if change.plan.withheld else ()
        erased = {old.last.identity for old in records if old.has_erasure}
        ended = {old.last.content for old in records if old.state is State.ENDED}
        return [
            (row, reason)
            for row, reason in change.plan.withheld
            if reason is not Reason.EXPIRED and reason not in _FOR_CONTENT
            if row.identity not in erased and row.content not in ended
        ]


def _keep_before_invalid_rows(change: Change) -> None:
    """A skipped row is still in its file. If its cells are unknown, it may be any record."""
    plan = change.plan
    invalid = change.document.invalid_rows
    if None in invalid and plan.outdated:
        change.document.warnings.append(
            f"{change.document.name} has an unreadable row, so none of its entries end"
        )
        plan.outdated = []
    elif invalid and plan.outdated:
        skipped = Document(Path(), "")
        for at, cells in enumerate(filter(None, invalid)):
            skipped.items.append(Item(str(at)))
            skipped.records.append(FileRecord(cells, "", range(at, at + 1)))
        rows = text_rows(skipped, change.source.key)[0]
        ids = {key_part(row.identity) for row in rows}
        similar = {record for _, record in later_rows(plan.outdated, rows)}
        plan.outdated = [
            old
            for old in plan.outdated
            if key_part(old.last.identity) not in ids and old not in similar
        ]


def _with_undone_edits(plan: RowPlan) -> set[Record]:
    """The edited records whose row again has the erased text with which `--again` admitted it."""
    erased = [row for row, reason in plan.withheld if reason is Reason.ERASED]
    rows = {(row.identity, row.erasure_mark) for row in erased}
    paragraphs = {row.erasure_mark for row in erased if row.passages}
    return {
        record
        for record in plan.outdated
        for mark in record.admitted_marks
        if mark in paragraphs or (record.last.identity, mark) in rows
    }


def _left_out(change: Change, row: Row, reason: Reason) -> Event:
    event = event_for(Action.LEFT_OUT, row)
    if change.source.kind.has_links or reason is Reason.SIMILAR:
        return event
    return event._replace(erasure_mark=NO_MARK)
