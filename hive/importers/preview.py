"""What an import is going to do: counts, examples, and whether it needs a confirmation."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from itertools import takewhile
from operator import eq
from typing import Any, Final

from hive.errors import NotFound, NotPermitted
from hive.graph.model import Fact, format_time
from hive.importers.formats.tables import without_cells
from hive.importers.model import Caller, Document, Item, LastRow, Report
from hive.importers.rows.change import Change
from hive.importers.rows.changes import Changes
from hive.importers.rows.history import History, Source
from hive.importers.rows.planning import Record, Row
from hive.importers.rows.withholding.sketches import passage_of, row_passage
from hive.importers.stored import current_item
from hive.memory.deltas.metadata import parse_metadata

EXAMPLE_COUNT: Final = 5
EXAMPLE_LENGTH_MAX: Final = 160
CONTEXT_LENGTH: Final = 30
COMPARED_COUNT_MAX: Final = 50
"""The cut row of a table without ids is among the first rows that would end."""


class Preview:
    def __init__(
        self,
        client: Caller,
        history: History,
        changes: Changes,
        documents: Sequence[Document],
    ) -> None:
        self._client = client
        self._history = history
        self._changes = changes
        self._documents = documents

    def new_values(self) -> Iterator[tuple[Document, Item | Fact]]:
        for change in self._changes.all:
            yield from ((change.document, row.value) for row in change.new_rows)

    def counts(self) -> Report:
        """Without entities and the links between memories."""
        return replace(self._counts)

    @cached_property
    def _counts(self) -> Report:
        report = Report()
        for change in self._changes.all:
            rows = change.plan
            report.outdated += len(rows.outdated)
            withheld = change.withheld
            report.withheld += (place for place, _ in withheld)
            report.withheld_reasons += (str(reason) for _, reason in withheld)
            known, changed = self._count_stored(change)
            if change.source.kind.has_links:
                report.links += len(rows.added) + len(rows.updated)
                report.links_updated += len(change.replaced)
                report.links_ended += len(change.ended)
                report.links_forgotten += len(withheld)
                report.links_changed_in_hive += changed
            else:
                report.imported += len(rows.added) + len(rows.updated)
                report.updated += len(rows.updated)
                report.removed += len(change.ended) + len(change.conflicts)
                report.forgotten += len(withheld)
                report.refreshed += len(change.stale)
                report.known += known
                report.changed_in_hive += changed
        left_out: Counter[str] = Counter()
        for document in self._documents:
            left_out.update(document.left_out)
        report.left_out = dict(left_out)
        return report

    def _count_stored(self, change: Change) -> tuple[int, int]:
        """The rows that need no write: those that are current, and those changed in hive."""
        is_changed = self._history.is_changed_in_hive
        changed = {row.content for row, record in change.plan.known if is_changed(record)}
        other = changed.union(row.content for row, _ in change.plan.withheld)
        unwritten = {row[:2] for row in change.new_rows}
        known_count = 0
        for row in change.rows:
            if unwritten and row[:2] in unwritten:
                unwritten.remove(row[:2])  # a later row that repeats it is known
            elif row.content not in other:
                known_count += 1
        return known_count, sum(row.content in changed for row in change.rows) if changed else 0

    def missing_sources(self, namespace: str, *, sync: bool) -> list[dict[str, Any]]:
        """Those that a file of this import resembles. A sync adds those that were synced."""
        similar = {id for change in self._changes.all for id in change.similar}
        missing = self._changes.missing.with_entries() if sync or similar else ()
        return [
            {
                "source": path.name,
                "namespace": namespace,
                "folder": path.folder,
                "count": len(records),
                "example": self._example_of(sources, records[0]),
            }
            for path, sources, records in missing
            if (sync and path.was_synced) or any(source.id in similar for source in sources)
        ]

    def _example_of(self, sources: Sequence[Source], record: Record) -> str:
        """The file that a memory cites, or the text of a link."""
        with suppress(NotFound, NotPermitted):  # just erased, or the agent may not read
            if any(record in self._history.records(x.id) for x in sources if x.kind.has_links):
                link = self._changes.adoption.links_of([record]).get(record)
                return _shown(link.fact) if link else ""
            return current_item(self._client, self._history.current_id(record.last.id)).source_name
        return ""

    def doubt_about_move(self) -> str:
        """Why ending entries needs consent even without a sync; empty if it does not."""
        moved = filter(self._changes.is_move_unconfirmed, self._changes.all)
        if count := sum(len(change.ended) for change in moved):
            return (
                "this folder continues a missing one, which may only be unmounted, "
                f"and {count:,} of its entries would end"
            )
        return ""

    def _doubt_about_files(self) -> str:
        for change in self._changes.all:
            file = change.document
            if change.ended and file.name and not (file.items or file.links):
                return f"{file.path} is empty, so its {len(change.ended):,} entries would end"
            if file.last_row and self._is_cut_off(change, file.last_row):
                return f"{file.path}:{file.last_row.line} ends in the middle of a row"
        return ""

    @staticmethod
    def doubt_about_sync(previews: Sequence[Preview]) -> str:
        """Why a sync into these namespaces looks like an accident; empty if it does not."""
        if doubt := next(filter(None, (x._doubt_about_files() for x in previews)), ""):
            return doubt
        changes = [change for preview in previews for change in preview._changes.all]
        texts = [change for preview in previews for change in preview._changes.texts]
        kept = sum(len(change.plan.known) + len(change.plan.updated) for change in changes)
        dropped = ((change, old.last) for change in changes for old in change.ended)
        ending = Counter(passage_of(x) for change, x in dropped if x.content not in change.reread)
        added = (row for change in texts for row, _ in change.plan.added if ending)
        moved = (ending & Counter(row_passage(row) for row in added if not row.key)).total()
        ended = ending.total() - moved
        kept += moved
        if ended > kept:
            return f"{ended:,} of the source's {ended + kept:,} entries would end"
        if not any(document.items or document.links for x in previews for document in x._documents):
            return "the source is empty"
        return ""

    def _is_cut_off(self, change: Change, last: LastRow) -> bool:
        """Whether a sync would end or shorten rows because of a broken download.

        A row that is cut in its last cell looks whole, but is the start of a stored one, or lacks
        the line break that the table had before.
        """
        contents = change.contents_at([f"{change.document.name}:{last.line}"])
        updated = [record for row, record in change.plan.updated if row.content in contents]
        if any(row.content in contents for row, _ in change.plan.known):
            return False
        if last.is_cut or not change.ended:
            return last.is_cut and bool(updated or change.ended)
        if last.lacks_line_break and self._history.ends_with_line_break.get(change.source.id):
            return True
        rows = [row.value for row in change.new_rows if row.content in contents]
        records = updated or change.ended[:COMPARED_COUNT_MAX] if rows else []
        stored: Iterable[Item | Fact]
        if change.source.kind.has_links:
            stored = (link.fact for link in self._changes.adoption.links_of(records).values())
        else:
            ids = (self._history.current_id(record.last.id) for record in records)
            stored = (current_item(self._client, id) for id in ids)
        return any(_is_start_of(rows[-1], old, is_same_record=bool(updated)) for old in stored)

    def examples(self) -> dict[str, list[str]]:
        """A few of what is to `add`, `update` and `end`, and of what is `outdated`."""
        found: dict[str, list[str]] = defaultdict(list)

        def room(kind: str) -> slice:
            return slice(EXAMPLE_COUNT - len(found[kind]))

        for change in self._changes.all:
            found["add"] += [_shown(row.value) for row, _ in change.plan.added[room("add")]]
            for row, record in change.plan.updated[room("update")]:
                found["update"].append(self._update(change, row, record))
            for row, record in change.stale[room("refresh")]:
                found["refresh"].append(f"{row.item.source}: {self._stored(change, record)}")
            for kind, records in (("end", change.ended), ("outdated", change.plan.outdated)):
                found[kind] += [self._stored(change, record) for record in records[room(kind)]]
            for conflict in change.conflicts[room("end")]:
                found["end"].append(f"the concurrent version {conflict.id[:12]}")
        return {kind: examples for kind, examples in found.items() if examples}

    def _update(self, change: Change, row: Row, record: Record) -> str:
        if not change.source.kind.has_links:
            old = current_item(self._client, self._history.current_id(record.last.id))
            return _changed_fields(old, change.to_store(row))
        link = self._changes.adoption.links_of([record]).get(record)
        return _difference(_text_of(link.fact) if link else record.last.id, _text_of(row.value))

    def _stored(self, change: Change, record: Record) -> str:
        id = self._history.current_id(record.last.id)
        if not change.source.kind.has_links:
            return _shown(Item(self._client.call("get", id=id)["text"]))
        link = self._changes.adoption.links_of([record]).get(record)
        return _shown(link.fact) if link else id


def _is_start_of(new: Item | Fact, old: Item | Fact, *, is_same_record: bool) -> bool:
    """Whether a row has lost something, and each of its values is the start of the stored one.

    If an id shows that it is the same record, one shortened value suffices: others may be edited.
    """
    values, stored = _written_values(new), _written_values(old)
    if is_same_record and any(_is_shortened(values[x], stored.get(x, "")) for x in values):
        return True
    return values != stored and all(stored.get(x, "").startswith(values[x]) for x in values)


def _is_shortened(value: str, stored: str) -> bool:
    """A row's text has a line for each cell, and only the last one can be cut."""
    lines, stored_lines = value.split("\n"), stored.split("\n")
    if stored.startswith(value):
        return bool(value) and value != stored
    return len(lines) == len(stored_lines) > 1 and _is_shortened(lines[-1], stored_lines[-1])


def _written_values(row: Item | Fact) -> dict[str, str]:
    if isinstance(row, Fact):
        return dict(zip(row._fields, row[:3], strict=False))
    values = {"text": row.text, "title": row.title, "kind": row.kind, "tags": ",".join(row.tags)}
    values |= parse_metadata(without_cells(row).metadata)
    return {name: str(value) for name, value in values.items()}


def _changed_fields(old: Item, new: Item) -> str:
    """The change of the text, and of each field that the text does not show."""
    before, after = (item.as_changes() for item in (without_cells(old), without_cells(new)))
    for fields in (before, after):
        del fields["text"], fields["created_at_ms"]
        fields["source"] = Item("", fields["source"]).source_name
        fields.update(fields.pop("metadata"))
    changes = [
        f"{name}: {_difference(str(before.get(name, 'none')), str(after.get(name, 'none')))}"
        for name in before | after
        if before.get(name) != after.get(name) and f"{name}: " not in new.text
    ]
    if _text_of(old) != _text_of(new):
        return "; ".join([_difference(_text_of(old), _text_of(new)), *changes])
    if not changes:
        is_dated = old.text == new.text
        changes = [f"date: {format_time(new.created_at_ms)}" if is_dated else "other white space"]
    return "; ".join([_shown(new), *changes])


def _difference(old: str, new: str) -> str:
    """Of long texts, it shows the start and then the first part that differs."""
    start = sum(takewhile(bool, map(eq, old, new, strict=False))) - CONTEXT_LENGTH
    if max(len(old), len(new)) > EXAMPLE_LENGTH_MAX and start > CONTEXT_LENGTH:
        old = f"{old[:CONTEXT_LENGTH]}…{old[start:]}"
        new = f"…{new[start:]}"
    return f"{_shortened(old)} -> {_shortened(new)}"


def _shown(value: Item | Fact) -> str:
    return _shortened(_text_of(value))


def _text_of(value: Item | Fact) -> str:
    if isinstance(value, Item):
        text = " ".join(value.text.split())
    else:
        bounds = {
            "from": format_time(value.valid_from_ms),
            "until": format_time(value.valid_until_ms),
        }
        text = " ".join([*value[:3], *(f"{word} {time}" for word, time in bounds.items() if time)])
    return text


def _shortened(text: str) -> str:
    return text if len(text) <= EXAMPLE_LENGTH_MAX else f"{text[:EXAMPLE_LENGTH_MAX]}…"
