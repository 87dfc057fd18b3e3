"""Lets the records of a source follow their rows when its file is read in another way.

For example, `--text` or a new release changes what an unchanged row is stored as. The file is then
read in both ways, and `same_rows` pairs the results. A current memory gets a new version. If it was
erased, has expired or was changed in hive, only the history learns the row's new content, so that
the row stays out or keeps that change. A disputed or confirmed link stays too: a link has no
versions, so its replacement would lose those statements.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections import Counter, defaultdict, deque
from collections.abc import Container, Iterator, Sequence
from dataclasses import replace
from typing import Final

from hive.importers.model import Document, Rules
from hive.importers.rows.adoption import Adoption
from hive.importers.rows.change import Change
from hive.importers.rows.history import History
from hive.importers.rows.identities import link_row, text_rows
from hive.importers.rows.pieces import possible_rows
from hive.importers.rows.planning import NO_MARK, Action, Event, Record, Row, State
from hive.importers.rows.withholding.sketches import sketch_of

_ONLY_DATA: Final = re.compile(r"\S{1000,}")
"""A piece from the middle of an embedded file."""


def follow_rows(
    history: History, adoption: Adoption, change: Change, previous: Document, *, may_update: bool
) -> None:
    records: dict[str, list[Record]] = defaultdict(list)
    for record in history.records(change.source.id):
        if record.state not in (State.ENDED, State.RELEASED):
            records[record.last.content].append(record)
    has_links = change.source.kind.has_links
    old_rows = list(map(link_row, previous.links)) if has_links else text_rows(previous, ())[0]
    change.reread.update(row.content for row in old_rows if change.is_note)
    if change.is_note and previous.reading.rules is not Rules.LEGACY:  # which joined no paragraphs
        old_rows = possible_rows(previous, old_rows)
        change = replace(change, rows=possible_rows(change.document, change.rows))
    id_counts = Counter(identity for identity, _ in {row[:2] for row in change.rows})
    taken = set(records)
    moved: set[str] = set()
    events = []
    lost = {
        content
        for content, (*_, record) in records.items()
        if record.state is not State.CURRENT or history.is_changed_in_hive(record)
    }
    changing = [x for content in records.keys() - change.contents for x in records[content]]
    links = adoption.links_of(changing) if has_links else {}
    fixed = {record for record, link in links.items() if link.has_stances}
    for old, row in same_rows(previous, old_rows, change, lost):
        if row.content in taken:
            continue
        taken.add(row.content)
        for record in records.get(old.content, ()):
            is_first = old.content not in moved and old.content not in change.contents
            if record.state is not State.CURRENT:
                event = _as_row(record, row)
                events.append(event if is_first else event._replace(record=""))
            elif not is_first:
                continue
            elif record in fixed:
                change.document.left_out["a correction of a disputed or confirmed link"] += 1
                events.append(_as_row(record, row))
            elif may_update and id_counts[row.identity] == 1 and _is_as_imported(history, record):
                if record.last.identity != row.identity:  # the plan then finds an edit
                    events.append(record.last._replace(identity=row.identity))
            else:
                events.append(_as_row(record, row))
        moved.add(old.content)
    history.note(change.source.id, change.document.name, events)


def _is_as_imported(history: History, record: Record) -> bool:
    return record.last.action != Action.BORROWED and not history.is_changed_in_hive(record)


def _as_row(record: Record, row: Row) -> Event:
    mark = NO_MARK if record.last.erasure_mark == NO_MARK else row.erasure_mark
    digests = {"identity": row.identity, "content": row.content, "erasure_mark": mark}
    return record.last._replace(**digests, sketch=sketch_of(row))


def same_rows(
    previous: Document, old_rows: Sequence[Row], change: Change, lost: Container[str] = ()
) -> Iterator[tuple[Row, Row]]:
    """Pairs of an old and a new row. If a row was several, one with a `lost` content is taken."""
    if change.source.kind.has_links:
        yield from _same_links(previous, old_rows, change)
        return
    if previous.records or change.document.records:
        yield from _on_same_line(previous, old_rows, change)
        return
    starts = sorted({row.item.line for row in change.rows}) if previous.paragraphs else []

    def place_of(row: Row) -> object:
        if starts:  # a paragraph has all that began before the next one
            return bisect_right(starts, row.item.line)
        return row.identity if row.has_id else (row.item.source, row.item.title, row.item.kind)

    places: dict[object, tuple[list[Row], list[Row]]] = defaultdict(lambda: ([], []))
    for old in old_rows:
        if not _ONLY_DATA.fullmatch(old.passages[0] if old.passages else ""):
            places[place_of(old)][0].append(old)
    for row in change.rows:
        places[place_of(row)][1].append(row)
    for olds, rows in places.values():
        if len(olds) == len(rows):
            yield from zip(olds, rows, strict=True)
        elif olds:
            gone = next((old for old in olds if old.content in lost), None)
            yield from ((gone or olds[min(at, len(olds) - 1)], row) for at, row in enumerate(rows))


def _same_links(
    previous: Document, old_rows: Sequence[Row], change: Change
) -> Iterator[tuple[Row, Row]]:
    """Several links can have one place, as in JSON without line breaks."""
    olds: dict[tuple[str, str], deque[Row]] = defaultdict(deque)
    for place, old in zip(previous.link_places, old_rows, strict=True):
        olds[place, old.erasure_mark].append(old)
    for place, row in zip(change.places, change.rows, strict=True):
        if same := olds[place, row.erasure_mark]:
            yield same.popleft(), row


def _on_same_line(
    previous: Document, old_rows: Sequence[Row], change: Change
) -> Iterator[tuple[Row, Row]]:
    """Quotes may have joined several lines into one row."""
    new = _by_line(change.document, change.rows)
    for line, old in _by_line(previous, old_rows).items():
        cells = (old[0].cells or {}).values() if previous.header else ()
        line_count = 1 + sum(str(cell).count("\n") for cell in cells)
        rows = (row for at in range(line, line + line_count) for row in new.get(at, ()))
        for at, row in enumerate(rows):
            yield old[min(at, len(old) - 1)], row


def _by_line(document: Document, rows: Sequence[Row]) -> dict[int, list[Row]]:
    lines = defaultdict(list)
    for record in document.records:
        for at in record.positions:
            lines[int(record.place.rpartition(":")[2])].append(rows[at])
    return lines
