"""CSV and TSV: one memory a row. Without a text column, the text is the row as `column: value`."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import accumulate, compress, islice
from typing import Any, Final

from hive.api.calls.content import normalised
from hive.errors import ConfigError
from hive.importers.formats import delimited, records
from hive.importers.formats.delimited import Table
from hive.importers.formats.header_doubts import doubt_about
from hive.importers.formats.headers import Row, likely_header
from hive.importers.formats.numbers import NumberColumn
from hive.importers.formats.summary_rows import SAMPLE_COUNT, summary_warnings, units_line
from hive.importers.model import (
    ITEM_COUNT_MAX,
    Document,
    FileRecord,
    Header,
    Item,
    LastRow,
    Reading,
    Rules,
    located,
)
from hive.importers.text import pieces
from hive.memory.deltas.metadata import METADATA_BYTES_MAX, encode_metadata, parse_metadata
from hive.memory.erasure.passages import KEY_COLUMN

EXTRA_CHARACTERS: Final = 192 * 1_024 * 1_024
"""More room than other files get: a form's export repeats a long question for each short answer."""
_NUMERIC_FIELDS: Final = ("priority", "confidence", "created_at_ms")


def read(document: Document, text: str) -> None:
    reading = document.reading
    header = partial(_header, reading)
    table = delimited.find_table(document.name, text, reading, header, misreads=document.misreads)
    table = table or delimited.single_column(document.name, text, reading)
    if any(table.rows()):
        add_rows(document, table)
    is_inferred = reading.rules is Rules.CURRENT and not reading.columns
    if is_inferred and document.header and not document.header.text_column:
        below = [row for row in islice(_below(table), SAMPLE_COUNT) if row.cells]
        if doubt := doubt_about(table.header, below):
            message = f"{document.name}:{table.header.line}: {doubt}"
            document.doubt = ConfigError(message, hint=doubt.hint)


def _header(reading: Reading, rows: Sequence[Row]) -> Row | None:
    """A row that names the text column is the header, also if it is narrower than the others."""
    likely = likely_header(rows, is_new=reading.rules is Rules.CURRENT)
    if likely is None:
        return None
    end = sum(row.line <= likely.line for row in rows)
    end += "" in likely.cells[1:]  # merged cells group the next row's
    named = [row for row in rows[:end] if any(_is_text(name, reading) for name in row.cells)]
    wide = (
        row for row in named if len(row.cells) > 1 and (row.line <= likely.line or all(row.cells))
    )
    return next(wide, named[0] if named[:1] == rows[:1] else likely)


def _is_text(name: str, reading: Reading) -> bool:
    if reading.text is not None:
        return bool(name) and name.casefold() == reading.text.casefold()
    if reading.rules is Rules.CURRENT:
        return name.casefold() == "text"
    return records.field_of(name) == "text"


def add_rows(document: Document, table: Table) -> None:
    header = table.header
    names = header.cells + [""] * (header.width - len(header.cells))
    first_use = {name: at for at, name in reversed(list(enumerate(names)))}
    columns = [
        name if name and first_use[name] == at else f"{name or 'column'} {at + 1}"
        for at, name in enumerate(names)
    ]
    table = table._replace(header=header._replace(cells=columns))
    fields = {name: _field_of(name, document.reading) for name in columns}
    texts = [name for name in columns if fields[name] == "text"]
    document.header = Header(document.name, header.line, columns, "".join(texts[:1]))
    document.room += EXTRA_CHARACTERS
    _require_room(document, table, repeats_names=not texts)
    numbers = _number_columns(document, table, fields)
    units = units_line(list(islice(_below(table), SAMPLE_COUNT)))
    widths = [header.width]
    last_line = 0
    for row in table.rows():
        place = f"{document.name}:{row.line}"
        if row.line < header.line and not row.fault:
            document.left_out["row above the header"] += 1
        elif row.line == units:
            document.skip(place, f"a row of units ({', '.join(filter(None, row.cells))[:80]})")
        elif row.line == header.line or (row.cells == header.cells and not row.fault):
            document.left_out.update(["repeated header"] * (row.line > header.line > 0))
        else:
            cells = {name: cell for name, cell in zip(columns, row.cells, strict=False) if cell}
            with located(place), document.validating(place, None if row.fault else cells):
                if fault := table.fault_of(row):
                    raise fault
                with document.record_without_data(cells) as kept:
                    _add_row(document, kept, fields, numbers, place)
        document.is_corrected |= row.line <= header.line and row.line < row.last_line
        widths += [row.width] * (row.line > header.line)
        last_line = row.line
    document.note_last_row(LastRow.of(last_line, widths, table.text))
    plain = {name: column for name, column in numbers.items() if fields[name] is None}
    document.warnings += summary_warnings(document.records, plain)


def _field_of(name: str, reading: Reading) -> str | None:
    if _is_text(name, reading):
        return "text"
    return None if (field := records.field_of(name)) == "text" else field


def _below(table: Table) -> Iterator[Row]:
    return (row for row in table.rows() if row.line > table.header.line)


def _require_room(document: Document, table: Table, *, repeats_names: bool) -> None:
    """Refuses a table past the limits before its memories take any space."""
    lengths = [len(name) if repeats_names else 0 for name in table.header.cells]
    size = 0
    for count, row in enumerate(_below(table), 1):
        size += sum(compress(lengths, row.cells))
        if count > ITEM_COUNT_MAX or size > document.room:
            with located(f"{document.name}:{row.line}"):
                document.require_room(count, size)


def _number_columns(
    document: Document, table: Table, fields: Mapping[str, str | None]
) -> dict[str, NumberColumn]:
    """A field such as `priority` is among them, because hive keeps `250` there as metadata."""
    is_legacy = document.reading.rules is Rules.LEGACY
    numbers = {
        name: NumberColumn(is_legacy=is_legacy)
        for name, field in fields.items()
        if field is None or (field in _NUMERIC_FIELDS and not is_legacy)
    }
    for row in _below(table) if numbers else ():
        for name, cell in zip(fields, row.cells, strict=False):
            if name in numbers:
                numbers[name].observe(cell)
    plain = [column for name, column in numbers.items() if fields[name] is None]
    NumberColumn.reconcile(plain, table.delimiter)
    for name, column in numbers.items():
        if column.synonyms:
            one, other = column.synonyms
            document.left_out[f"numbers in `{name}`, kept as text to tell {one} from {other}"] += 1
    return numbers


def _add_row(
    document: Document,
    cells: Mapping[str, str],
    fields: Mapping[str, str | None],
    numbers: Mapping[str, NumberColumn],
    place: str,
) -> None:
    values, others = records.split(document, cells, fields.get)
    typed = {}
    for name in filter(numbers.__contains__, others):
        value = numbers[name].value(cells[name])
        if value is None:
            document.left_out[f"an unclear number in `{name}`, kept as text"] += 1
        elif not isinstance(value, str):
            typed[name] = value
    if "text" in values:
        records.add_row(document, cells, values, others | typed, place)
        return
    first = len(document.items)
    values["passages"] = ["\n".join(sorted(cells.values()))]
    is_legacy = document.reading.rules is Rules.LEGACY
    for text, own in _pieces_of(cells):
        metadata = typed if is_legacy else {name: typed[name] for name in own if name in typed}
        records.add(document, values | {"text": text}, metadata, place, must_fit=False)
        document.shown_cells[document.items[-1]] = own
    document.records.append(FileRecord(cells, place, range(first, len(document.items))))


def _pieces_of(cells: Mapping[str, str]) -> list[tuple[str, Mapping[str, str]]]:
    """The row as `column: value` lines. Each piece of a long row has the cells that start in it."""
    lines = [f"{name}: {cell}" for name, cell in cells.items()]
    offsets, texts = zip(*pieces("\n".join(lines)), strict=True)
    if len(texts) == 1:
        return [(texts[0], cells)]
    own: list[dict[str, str]] = [{} for _ in texts]
    starts = accumulate((line.count("\n") + 1 for line in lines), initial=0)
    for name, start in zip(cells, starts, strict=False):
        at = min(bisect_left(offsets, start), bisect_right(offsets, start) - 1)
        own[at][name] = cells[name]
    return list(zip(texts, own, strict=True))


def with_cells(item: Item, cells: Mapping[str, Any], key_column: str = "") -> Item:
    """Copies the cells of a `column: value` text to its metadata, as far as they fit.

    The writer does this, not the reader, because digests in the history cover the metadata.
    `key_column` names a column of running numbers, which an erasure must treat as an id.
    """
    metadata = dict(parse_metadata(item.metadata))
    shown = _shown_in(item, {name: cell for name, cell in cells.items() if name not in metadata})
    added = {KEY_COLUMN: key_column} if key_column else {}
    added |= {name: cells[name] for name in sorted(shown, key=lambda name: len(cells[name]))}
    room = METADATA_BYTES_MAX - len(item.metadata)
    for name, value in added.items():
        if (room := room - len(encode_metadata({name: value}))) < 0:
            break
        metadata.setdefault(name, value)
    return replace(item, metadata=encode_metadata(metadata))


def without_cells(item: Item) -> Item:
    """Reverses `with_cells`."""
    metadata = parse_metadata(item.metadata)
    added = {KEY_COLUMN, *_shown_in(item, metadata)}
    kept = {name: value for name, value in metadata.items() if name not in added}
    return replace(item, metadata=encode_metadata(kept))


def _shown_in(item: Item, cells: Mapping[str, Any]) -> Iterator[str]:
    """The names of the cells that its text has as `column: value`."""
    lines = set(item.text.split("\n"))
    for name, value in cells.items():
        line = normalised(f"{name}: {value}") if isinstance(value, str) else None
        if line and (line in item.text if "\n" in line else line in lines):
            yield name
