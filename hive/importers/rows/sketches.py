"""Builds the events of the import history from rows. Pure."""

from __future__ import annotations

from typing import Final

from hive.importers.passages import canonical, nearest_heading
from hive.importers.rows.identities import digest_of, id_digests
from hive.importers.rows.planning import Action, Event, Record, Row, key_part
from hive.importers.rows.spellings import later_forms

PARAGRAPH: Final = "p"
KEYED: Final = "k"
PART_COUNT_MAX: Final = 32


def event_for(action: Action, row: Row, record: Record | None = None, id: str = "") -> Event:
    """Without `record`, the event begins one."""
    return Event(action, record.last.record if record else "", *row[:3], id, sketch_of(row))


def sketch_of(row: Row) -> str:
    """Digests of a paragraph and its nearest heading, or of the other `spellings` of an id."""
    if row.passages:
        main = (digest_of(canonical(passage)) for passage in row.passages[:PART_COUNT_MAX])
        return f"{PARAGRAPH}{','.join(main)};{digest_of(nearest_heading(row.item))[:5]}"
    spellings = id_digests(row, later_forms) - {key_part(row.identity)}
    return f"{KEYED};{','.join(sorted(spellings))}" if spellings else ""


def spellings_in(event: Event) -> list[str]:
    return event.sketch.partition(";")[2].split(",") if event.sketch.startswith(KEYED) else []


def passage_of(event: Event) -> str:
    """A digest of the text that ignores a paragraph's headings."""
    return event.sketch.partition(";")[0] if event.sketch[:1] == PARAGRAPH else event.erasure_mark


def row_passage(row: Row) -> str:
    return sketch_of(row).partition(";")[0] if row.passages else row.erasure_mark
