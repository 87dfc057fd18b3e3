"""Decides which new or changed rows an erasure or an expiry keeps out, and why.

Only three facts keep an entry out:

    it is an erased record      by its id in any of its `spellings`, in its own file and in related
                                ones. Without an id: by its content, as the same paragraph, or with
                                most cells (`sketches`). A link by its subject, relation and object
    it has all of an erased     see `hive.memory.erasure.passages`. Text that a current memory has
    version                     is exempt, unless `--again` admitted that memory
    it has a subject's term     as whole words

The history shows the first, and the node looks up the others. An edit is withheld only for what its
stored version lacks. An expired entry keeps out only an identical one.

A stored forget may have left no digests on the node. Its text is compared by what the history has:
an erasure mark, and the sketch of a list.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache, cached_property
from itertools import chain
from typing import Final, NamedTuple

from hive.importers.model import Edits, Item
from hive.importers.passages import split_headings
from hive.importers.rows.change import Change
from hive.importers.rows.edits import find_edits
from hive.importers.rows.history import History, Kind, Source
from hive.importers.rows.identities import id_digests, id_kind, stored_row, with_erased_ids
from hive.importers.rows.locating.sources import Sources
from hive.importers.rows.planning import (
    NO_MARK,
    Action,
    Event,
    Reason,
    Record,
    Row,
    State,
    erased_keys,
    key_part,
)
from hive.importers.rows.withholding.lookups import Entry, ErasedLookups, Match, entry_of
from hive.importers.rows.withholding.sketches import (
    CELLS,
    PARAGRAPH,
    ErasedSketches,
    Sketch,
    items_in,
    keeps_most_cells,
    list_parts,
    passage_of,
    row_passage,
    sketch_of,
)
from hive.importers.rows.withholding.spellings import earlier_forms
from hive.importers.scope import Scope
from hive.store.erased_passages import ID_PREFIX_BYTES
from hive.store.import_index import paragraph_digests

_REASONS: Final = {"record": Reason.SAME_ID, "term": Reason.SUBJECT, "text": Reason.WHOLE_TEXT}


class _Dropped(NamedTuple):
    """A current record that its file no longer has."""

    item: Item
    record: Record
    matches: list[Match]


class Erasures:
    """The erased and expired entries of a namespace.

    `changes` are all the texts of one import, or all its links. `items_of_records` reads memories.
    `inherited` returns the erasures of other namespaces that apply here too.
    """

    def __init__(
        self,
        history: History,
        sources: Sources,
        scope: Scope,
        changes: Sequence[Change],
        items_of_records: Callable[[Sequence[Record]], Mapping[Item, Record]],
        lookups: ErasedLookups,
        inherited: Callable[[], Sequence[Erasures]] = tuple,
    ) -> None:
        self._inherited = cache(inherited)
        self._history = history
        self._lookups = lookups
        self._sources = sources
        self._scope = scope
        self._changes = {change.source.id: change for change in changes}
        self._items_of_records = items_of_records
        self._terms_by_passage: dict[str, list[Match]] = {}
        self._erased_since: dict[str, set[str]] = {}
        """`_erased_since_admission`, by source."""
        self._has_links = any(change.source.kind.has_links for change in changes)
        known = history.sources | {id: change.source for id, change in self._changes.items()}
        self._all = {id: one for id, one in known.items() if one.kind.has_links == self._has_links}

    @cached_property
    def _relevant(self) -> list[str]:
        """The sources that share a digest with the import, or whose ids may apply to it."""
        changes = self._changes.values()
        digests = (digest for change in changes for row in change.rows for digest in _digests(row))
        holders = self._history.sources_with(digests)
        return [
            id
            for id, source in self._all.items()
            if id in holders or id in self._changes or self._is_nearby(source)
        ]

    def _is_nearby(self, other: Source) -> bool:
        """Whether its erasures may apply to a file that has none of its rows."""
        if other.kind is Kind.PASSAGES:
            return True
        return any(
            _is_same_file(change.source, other)
            or self._may_be_sibling(change.source, other)
            or (change.document.records and self._scope.covers(other.location))
            or _has_same_counter(change, other)
            for change in self._changes.values()
        )

    def withheld(self, change: Change, *, with_expired: bool = True) -> dict[str, Reason]:
        """The first reason for each content. The plan of `change` must withhold nothing yet."""
        reasons: dict[str, Reason] = {}
        if not change.new_rows:
            return reasons
        for row, reason in self._by_own_records(change):
            reasons.setdefault(row.content, reason)
        added = [step for step in change.plan.added if step[0].content not in reasons]
        contents = {row.content for row, _ in added}
        for row, reason in self._by_any_record(change, added) if added else ():
            if row.content in contents and (with_expired or reason is not Reason.EXPIRED):
                reasons.setdefault(row.content, reason)
        for row in self._edited_to_erased_text(change):
            reasons.setdefault(row.content, Reason.SAME_TEXT)
        for row, reason in self._by_matches(change, reasons):
            reasons.setdefault(row.content, reason)
        for row in self._by_earlier_text(change):
            reasons.setdefault(row.content, Reason.WHOLE_TEXT)
        for other in self._inherited():
            reasons = other.withheld(change, with_expired=False) | reasons
        return change.hidden | reasons

    def is_within(self, outline: Row, items: Sequence[Row]) -> bool:
        """Whether each erased text or term in an outline is also found in one of its items."""
        entries = [entry_of(row.item) for row in (outline, *items)]
        found = [set[str]() for _ in entries]
        for erasures in (self, *self._inherited()):
            for digests, matches in zip(found, erasures._lookups.matches(entries), strict=True):
                digests.update(match["digest"] for match in filter(erasures._counts, matches))
        whole, *parts = found
        return bool(whole) and whole <= set().union(*parts)

    def _by_matches(self, change: Change, known: Container[str]) -> Iterator[tuple[Row, Reason]]:
        """The rows that the node has found something erased in. It skips the `known` contents."""
        plan = change.plan
        steps = [step for step in (*plan.added, *plan.updated) if step[0].content not in known]
        entries = [self._entry(change, row) for row, _ in steps]
        outdated: list[_Dropped] | None = None
        for (row, old), matches in zip(steps, self._lookups.matches(entries), strict=True):
            matches = list(filter(self._counts, matches))
            if not matches or self._was_admitted(change, row, old):
                continue
            if self._has_links:
                stored = [] if self._with_new_text(change, [row]) else matches
            elif old and old.state in (State.CURRENT, State.ENDED, State.RELEASED):
                stored = self._matches_in_record(old)
            else:
                if outdated is None:
                    outdated = self._with_matches(plan.outdated)
                stored = _matches_in_predecessors(change, row, outdated) + self._moved_terms(row)
            allowed = {match["digest"] for match in stored}
            kinds = {match["kind"] for match in matches if match["digest"] not in allowed}
            yield from ((row, reason) for kind, reason in _REASONS.items() if kind in kinds)

    def _by_earlier_text(self, change: Change) -> Iterator[Row]:
        """The new rows that have an erased text if what the reader left out of them counts."""
        texts = change.document.earlier_texts
        added = change.plan.added if texts else ()
        rows = [
            row
            for row, old in added
            if row.item in texts and not self._was_admitted(change, row, old)
        ]
        entries = [entry_of(replace(row.item, text=texts[row.item])) for row in rows]
        for row, matches in zip(rows, self._lookups.matches(entries), strict=True):
            if any(match["kind"] == "text" and self._counts(match) for match in matches):
                yield row

    def _entry(self, change: Change, row: Row) -> Entry:
        value = row.value if self._has_links else change.to_store(row)
        return entry_of(value, is_row=row.cells is not None or change.document.has_cells)

    def _counts(self, match: Match) -> bool:
        """A record counts only if the history lacks it. Otherwise that knows its source better."""
        if match["kind"] == "record":
            return not all(prefix in self._id_prefixes for prefix in match["erased"])
        holders = match.get("holders")
        return not holders or all(map(self._is_admitted, holders))

    def _is_admitted(self, id: str) -> bool:
        """The history lacks the versions that somebody has written in hive since."""
        admitted = self._admitted_ids
        if id in admitted or not admitted:
            return id in admitted
        return not admitted.isdisjoint(self._lookups.version_ids(id))

    @cached_property
    def _id_prefixes(self) -> set[str]:
        self._history.records(*self._all)  # one request for all
        ids = [event.id for id in self._all for event in self._history.events(id)]
        return {id[: 2 * ID_PREFIX_BYTES] for id in (*ids, *map(self._history.current_id, ids))}

    @cached_property
    def _admitted_ids(self) -> set[str]:
        """An admitted paragraph becomes another record when its heading is replaced."""
        records = self._history.records(*self._all)
        texts = {passage_of(record.last) for record in records if record.admitted_marks}
        admitted = (old for old in _current(records) if passage_of(old.last) in texts)
        return {self._history.current_id(record.last.id) for record in admitted}

    def _with_matches(self, records: Sequence[Record]) -> list[_Dropped]:
        """Those of these current records in which the node finds something erased."""
        stored = self._items_of_records(records)
        found = zip(stored.items(), self._lookups.matches(list(map(entry_of, stored))), strict=True)
        return [_Dropped(item, record, matches) for (item, record), matches in found if matches]

    def _matches_in(self, stored: Iterable[Item]) -> list[Match]:
        return list(chain.from_iterable(self._lookups.matches(list(map(entry_of, stored)))))

    def _moved_terms(self, row: Row) -> list[Match]:
        """An entry that `--exclude` spared keeps its terms when it moves to another file."""
        passage = row_passage(row)
        if passage not in self._terms_by_passage:
            dropped = self._items_of_records(self._dropped.get(passage, []))
            self._terms_by_passage[passage] = _terms(self._matches_in(dropped))
        return self._terms_by_passage[passage]

    @cached_property
    def _dropped(self) -> dict[str, list[Record]]:
        """The current records that the files of this import no longer have, by `passage_of`."""
        records = defaultdict(list)
        for change in self._changes.values():
            for record in change.plan.outdated:
                records[passage_of(record.last)].append(record)
        return records

    def _matches_in_record(self, record: Record) -> list[Match]:
        """A row that `--exclude` spared may leave its file and return. An erased text may not."""
        if record.state is State.CURRENT:
            return self._matches_in(self._items_of_records([record]))
        versions = self._lookups.versions(self._history.current_id(record.last.id))
        return _terms(self._matches_in(versions))

    def _by_own_records(self, change: Change) -> Iterator[tuple[Row, Reason]]:
        records = self._history.records(change.source.id)
        erased: dict[str, list[Record]] = defaultdict(list)
        for record in records:
            if record.has_erasure:
                erased[record.last.identity].append(record)
        keys = erased_keys(records)
        for row, old in (*change.plan.added, *change.plan.updated):
            same_id = erased.get(row.identity, [])
            equal = [record for record in same_id if record.last.content == row.content]
            if row.value in change.erased_earlier:
                yield row, Reason.ERASED
            elif any(record.state is State.ERASED for record in equal):
                is_erased = any(record.erased_marks for record in equal)
                yield row, Reason.ERASED if is_erased else self._reason_for(row, equal[-1])
            elif old and old.state is State.CURRENT:
                if same_id and self._may_be_erased_record(row, old, same_id):
                    yield row, Reason.SAME_ID
            elif (
                keys and key_part(row.identity) in keys and not self._was_admitted(change, row, old)
            ):
                yield row, Reason.SAME_TRIPLE if self._has_links else Reason.SAME_ID

    def _reason_for(self, row: Row, left_out: Record) -> Reason:
        """Why an earlier import left the same row out."""
        if self._has_links:
            return Reason.SAME_TRIPLE
        if left_out.last.erasure_mark != NO_MARK:
            return Reason.SIMILAR
        return Reason.SAME_ID if row.has_id else Reason.SAME_TEXT

    def _may_be_erased_record(self, row: Row, current: Record, erased: Sequence[Record]) -> bool:
        """Whether a changed row may be an erased record with its id, and not the current one."""
        if row.erasure_mark == current.last.erasure_mark:
            return False
        if any(row.erasure_mark in record.erased_marks for record in erased):
            return True
        others = (
            record
            for record in erased
            if record.state is State.ERASED
            if record.last.erasure_mark not in current.admitted_marks
        )
        return any(others) and not find_edits(
            list(self._items_of_records([current])), [row.item], Edits.DOCUMENT
        )

    def _was_admitted(self, change: Change, row: Row, old: Record | None) -> bool:
        """Whether the row returns as `--again` admitted it, and nothing of it was erased since."""
        if not _returns_admitted(row, old) or row.content in self._erased_contents:
            return False
        if change.source.id not in self._erased_since:
            self._erased_since[change.source.id] = self._erased_since_admission(change)
        return row.content not in self._erased_since[change.source.id]

    def _erased_since_admission(self, change: Change) -> set[str]:
        """The contents of the returning rows in which the node finds a later erasure."""
        steps = (*change.plan.added, *change.plan.updated)
        admitted = [
            (row, self._history.current_id(old.admitted_id))
            for row, old in steps
            if old and old.admitted_id and _returns_admitted(row, old)
        ]
        entries = [{**self._entry(change, row), "stored_as": id} for row, id in admitted]
        sources = {change.source.id, *self._related(change)}
        events = (event for id in sources for event in self._history.events(id))
        related_ids = {event.id[: 2 * ID_PREFIX_BYTES] for event in events}
        return {
            row.content
            for (row, _), matches in zip(admitted, self._lookups.matches(entries), strict=True)
            for match in matches
            if self._counts(match) or not related_ids.isdisjoint(match.get("erased", ()))
        }

    def _by_any_record(
        self, change: Change, added: Sequence[tuple[Row, Record | None]]
    ) -> Iterator[tuple[Row, Reason]]:
        new = [row for row, _ in added]
        yield from ((row, Reason.EXPIRED) for row in new if row.content in self._expired)
        if not self._erased:
            return
        if self._has_links:
            for row, old in added:
                if row.erasure_mark in self._by_text and not self._was_admitted(change, row, old):
                    yield row, Reason.SAME_TRIPLE
            return
        related = self._related(change)
        for row in self._with_new_text(change, new) if self._by_text else ():
            if self._has_erased_text(row, related):
                yield row, Reason.SAME_TEXT
        # A returning paragraph has its own record, whatever was erased from an equal note.
        unknown = [
            row
            for row, old in added
            if not ((old and change.is_note) or self._was_admitted(change, row, old))
        ]
        for row in self._by_id(change, unknown, related):
            yield row, Reason.SAME_ID if row.has_id else Reason.SAME_TEXT
        yield from ((row, Reason.SAME_ID) for row in self._under_former_key(change, related))
        for row in self._changed(change, new, related):
            yield row, Reason.SAME_TEXT if row.passages else Reason.SIMILAR
        yield from ((row, Reason.WHOLE_TEXT) for row in self._with_erased_lists(new))

    def _changed(self, change: Change, new: Sequence[Row], related: set[str]) -> list[Row]:
        """The erased rows and paragraphs that neither their identity nor their content reveals."""
        ids = related | {change.source.id}
        if change.document.records:
            ids.update(id for id in self._erased if self._scope.covers(self._all[id].location))
            ids.update(id for id in self._erased if _has_same_counter(change, self._all[id]))
        if passages := self._sources.known(Kind.PASSAGES, change.document):
            ids.add(passages.id)
        present = {row.erasure_mark for row in change.rows}
        if any(row.cells for row in new):
            ids.update(self._copies_of_table(present))
        found = ErasedSketches(self._history.records(*sorted(ids))).find(new, present)
        own = self._history.records(change.source.id)
        admitted = {passage_of(x.last) for x in own if x.admitted_marks and not x.has_erasure}
        paragraphs = [row for row in new if row.passages and row_passage(row) not in admitted]
        return found + (self._paragraphs.find(paragraphs, present) if paragraphs else [])

    def _copies_of_table(self, present: set[str]) -> list[str]:
        """The sources with an erasure that have had most of these erasure marks."""
        counts = Counter(id for mark in present for id in self._tables_by_mark.get(mark, ()))
        return [id for id, count in counts.items() if 2 * count > len(present)]

    @cached_property
    def _tables_by_mark(self) -> dict[str, set[str]]:
        tables = defaultdict(set)
        for id in self._erased:
            for event in self._history.events(id):
                if event.sketch.startswith(CELLS):
                    tables[event.erasure_mark].add(id)
        return tables

    @cached_property
    def _paragraphs(self) -> ErasedSketches:
        erased = [record for records in self._erased.values() for record in records]
        records = (*erased, *self._still_stated)
        paragraphs = [old for old in records if old.last.sketch.startswith(PARAGRAPH)]
        return ErasedSketches(paragraphs, is_exact=True)

    def _with_erased_lists(self, new: Sequence[Row]) -> Iterator[Row]:
        for row in new if self._lists else ():
            parts = list_parts(row)
            if any(items <= parts for part in parts for items in self._lists.get(part, ())):
                yield row

    @cached_property
    def _lists(self) -> dict[str, list[set[str]]]:
        """The `items_in` of each erased paragraph without digests, by one of them."""
        events = [event for _, _, event in self._without_digests if event.sketch[:1] == PARAGRAPH]
        records = self._history.records(*self._all) if events else []
        stated = {passage_of(record.last) for record in _stated(records)}
        lists = defaultdict(list)
        for event in events:
            if passage_of(event) not in stated:
                items = items_in(event.sketch)
                lists[min(items, default="")].append(items)
        return lists

    def _edited_to_erased_text(self, change: Change) -> Iterator[Row]:
        """The rows of current records that now have the text of an erased one.

        An erased id alone does not count here, because the source has a current record for it.
        """
        if not (change.plan.updated and self._by_text):
            return
        edited = self._with_new_text(change, [row for row, _ in change.plan.updated])
        rows = [row for row in edited if row.erasure_mark in self._by_text]
        related = self._related(change) if rows else set()
        for row in rows:
            ids = {erased.identity for _, erased in self._by_text[row.erasure_mark]}
            if row.identity in ids or self._has_erased_text(row, related):
                yield row

    def _with_new_text(self, change: Change, rows: Sequence[Row]) -> list[Row]:
        """The rows whose text no current record of their source has."""
        current = _current(self._history.records(change.source.id))
        texts = {record.last.erasure_mark for record in current}
        return [row for row in rows if row.erasure_mark not in texts]

    @cached_property
    def _records(self) -> list[Record]:
        return self._history.records(*self._relevant)

    @cached_property
    def _still_stated(self) -> list[Record]:
        return _stated(self._records)

    @cached_property
    def _expired(self) -> set[str]:
        expired = {record.last.content for record in self._records if record.state is State.EXPIRED}
        return expired and expired - {record.last.content for record in self._still_stated}

    @cached_property
    def _erased(self) -> dict[str, list[Record]]:
        """The records with an erased version, by source."""
        self._history.records(*self._relevant)  # one request for all
        found = defaultdict(list)
        for id in self._relevant:
            for record in self._history.records(id):
                if record.has_erasure:
                    found[id].append(record)
        return dict(found)

    @cached_property
    def _erased_contents(self) -> set[str]:
        erased = (record for record in self._records if record.state is State.ERASED)
        return {record.last.content for record in erased if record.erased_marks}

    @cached_property
    def _without_digests(self) -> list[tuple[str, Record, Event]]:
        """The erased versions that only the history knows, and that a row of the import may have.

        Each comes with its source and record.
        """
        rows = [row for change in self._changes.values() for row in change.rows]
        marks = {row.erasure_mark for row in rows}
        parts = {part for row in rows if self._erased for part in list_parts(row)}
        versions = [
            (id, record, event)
            for id, records in self._erased.items()
            for record in records
            for event in (*record.erased_events, *_left_out(record))
            if event.erasure_mark in marks
            or (parts and not parts.isdisjoint(items_in(event.sketch)))
        ]
        ids = [] if self._has_links else [event.id for _, _, event in versions if event.id]
        recorded = set(ids) - self._lookups.unrecorded(ids)
        return [version for version in versions if version[2].id not in recorded]

    @cached_property
    def _by_text(self) -> dict[str, list[tuple[str, Event]]]:
        """By erasure mark, the source and last event of each record in `_without_digests`."""
        stated = {record.last.erasure_mark for record in self._still_stated}
        found = defaultdict(list)
        for id, record, event in self._without_digests:
            if event.erasure_mark not in stated:
                found[event.erasure_mark].append((id, record.last))
        return found

    def _related(self, change: Change) -> set[str]:
        return {id for id in self._erased if self._is_related(change, self._all[id])}

    def _is_related(self, change: Change, other: Source) -> bool:
        """Whether an identity means the same record in both files."""
        source = change.source
        if _is_same_file(source, other):
            return True
        if self._may_be_sibling(source, other):
            is_namesake = any(old.last.name in change.names for old in self._erased[other.id])
            if is_namesake or self._share_folder(source, other):
                return True
        records = self._history.records(other.id)
        if change.is_note:  # a note from the same template has most of them too
            kept = (old for old in records if old.state in (State.CURRENT, State.ERASED))
            return all(old.last.content in change.contents for old in kept)
        shared_count = sum(old.last.content in change.contents for old in records)
        return other.id in change.similar or 2 * shared_count > len(change.contents)

    def _may_be_sibling(self, table: Source, other: Source) -> bool:
        """Outside the folder, another agent's table is a sibling only under the same file name."""
        if not table.key or other.key != table.key:
            return False
        is_near = self._share_folder(table, other) or other.author != table.author
        return is_near and self._have_same_columns(table, other)

    def _share_folder(self, table: Source, other: Source) -> bool:
        """Also true if a table is imported alone, and the other came with a folder above it."""
        folder = self._history.folders.get(other.id)
        is_in_folder = folder is not None and table.location.startswith(f"{folder}/")
        return is_in_folder or self._scope.covers(other.location)

    def _have_same_columns(self, *tables: Source) -> bool:
        """Whether they share most columns of the narrower one. True if its columns are unknown."""
        narrow, wide = sorted(map(self._columns_of, tables), key=len)
        return not narrow or 2 * len(set(narrow).intersection(wide)) > len(narrow)

    def _columns_of(self, table: Source) -> list[str]:
        change = self._changes.get(table.id)
        return (change.columns if change else []) or self._history.columns.get(table.id, [])

    def _by_id(self, change: Change, new: Sequence[Row], related: set[str]) -> Iterator[Row]:
        """While the file has an erased id exactly, another spelling is another record."""
        records = [old for id in related for old in self._erased[id] if old.state is State.ERASED]
        exact = erased_keys(records)
        present = {key_part(row.identity) for row in change.rows}
        respelt: set[str] = set()
        for event in (record.last for record in records):
            if id_kind(event.identity) and key_part(event.identity) not in present:
                respelt |= {key_part(event.identity), *Sketch.parse(event.sketch).parts}
        for row in new:
            erased = self._all_keys if row.has_id and not row.key else exact
            is_respelt = respelt and not respelt.isdisjoint(id_digests(row, earlier_forms))
            if is_respelt or key_part(row.identity) in erased:
                yield row

    @cached_property
    def _all_keys(self) -> set[str]:
        """For the ids of other products, which are unique across their exports."""
        return erased_keys(record for records in self._erased.values() for record in records)

    def _has_erased_text(self, row: Row, related: set[str]) -> bool:
        def has_other_id(source: str, erased: Event) -> bool:
            have_ids = row.has_id and erased.identity != erased.content
            is_comparable = id_kind(erased.identity) == id_kind(row.identity)
            return have_ids and is_comparable and (source in related or not row.key)

        return not all(has_other_id(*found) for found in self._by_text.get(row.erasure_mark, ()))

    def _under_former_key(self, change: Change, related: set[str]) -> list[Row]:
        """The rows that have an erased id in a column that is no longer the key."""
        before = self._history.sources.get(change.source.id)
        if not (before and change.document.records) or (before.key == change.source.key != []):
            return []
        own = self._history.records(*sorted(related))
        return with_erased_ids(change.document, change.rows, own, before.key)


def _digests(row: Row) -> list[str]:
    """Each way in which it can match an event of another source; see `event_digests`."""
    paragraph = [*paragraph_digests(sketch_of(row)), *list_parts(row)] if row.passages else []
    return [key_part(row.identity), row.content, row.erasure_mark, *paragraph]


def _has_same_counter(change: Change, other: Source) -> bool:
    """A row that was stored without `KEY_COLUMN` has its number in the node's digests."""
    return other.key == change.source.key and bool(change.counter_column)


def _is_same_file(one: Source, other: Source) -> bool:
    has_same_path = bool(one.author and other.author) and one.path == other.path
    return one.id == other.id or one.location == other.location or has_same_path


def _returns_admitted(row: Row, old: Record | None) -> bool:
    return old is not None and bool(old.admitted_marks) and old.last.content == row.content


def _stated(records: Iterable[Record]) -> list[Record]:
    return [record for record in _current(records) if not record.admitted_marks]


def _current(records: Iterable[Record]) -> list[Record]:
    return [record for record in records if record.state is State.CURRENT]


def _left_out(record: Record) -> list[Event]:
    """A row that was recognised as erased, if its text counts as erased too."""
    event = record.last
    return [event] if event.action == Action.LEFT_OUT and event.erasure_mark != NO_MARK else []


def _terms(matches: Iterable[Match]) -> list[Match]:
    return [match for match in matches if match["kind"] == "term"]


def _matches_in_predecessors(change: Change, row: Row, outdated: Sequence[_Dropped]) -> list[Match]:
    """The matches in what a new row may be an edit of, among all that its file has dropped."""

    def edited() -> set[Item]:
        items = [old.item for old in outdated]
        return {old for old, _ in find_edits(items, [row.item], Edits.DOCUMENT)}

    if row.has_id:  # with `--keep-old`, an edit is a new record
        key = change.source.key
        outdated = [old for old in outdated if stored_row(old.item, key).identity == row.identity]
    elif change.is_note:
        similar = edited()
        text = split_headings(row.item)[1]
        outdated = [
            old for old in outdated if old.item in similar or split_headings(old.item)[1] == text
        ]
    elif row.cells:
        similar = edited()
        outdated = [
            old for old in outdated if old.item in similar or keeps_most_cells(row, old.record.last)
        ]
    return [match for old in outdated for match in old.matches]
