"""What identifies a row: its id or key columns, a link's triple and start, or else its content."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import chain, islice, permutations, product
from operator import attrgetter
from typing import Any, Final

from hive.errors import ConfigError
from hive.graph.model import Fact
from hive.importers.formats.records import field_of
from hive.importers.formats.tables import without_cells
from hive.importers.model import FIELDS, Document, Edits, Item
from hive.importers.passages import possible_passages
from hive.importers.rows.planning import Record, Row, erased_keys, key_part
from hive.memory.deltas.metadata import parse_metadata
from hive.store.import_digests import canonical, digest_of, text_mark

DEFAULT_KEYS: Final = (["id"], ["key"])
DUPLICATES_SHOWN: Final = 20
KEY_GUESS_COUNT_MAX: Final = 256
ID_FORM_COUNT_MAX: Final = 1_024
COLUMN_COUNT_MAX: Final = 64
COUNTER_STEP_MAX: Final = 100
"""The largest average gap between running numbers, which deleted rows leave."""
_COMPARED: Final = attrgetter(*(name for name in FIELDS if name != "source"))


def link_row(fact: Fact) -> Row:
    return Row(digest_of(*fact[:4]), digest_of(*fact), link_erasure_mark(fact[:3]), fact)


def link_erasure_mark(triple: Iterable[str]) -> str:
    """It ignores case, as the erasure of a subject does."""
    return digest_of(*(name.casefold() for name in triple))


def _identity(key: Sequence[str], values: tuple[str, ...], piece: int) -> str:
    """See `planning.key_part`."""
    return f"{digest_of(values)}/{_key_digest(*key)}{piece}"


@lru_cache(maxsize=64)
def _key_digest(*key: str) -> str:
    return digest_of(key)[:8]


def text_row(item: Item, name: str, identity: str = "") -> Row:
    """A source that is only a place in the file `name` is not content."""
    content = digest_of("" if item.source_name == name else item.source, _COMPARED(item))
    if item.key is not None or item.expires_at_ms:  # only hive's own export has these
        content = digest_of(content, item.key, item.expires_at_ms)
    if not identity and item.key is not None:
        identity = digest_of("key", item.key)
    if not identity and (import_id := item.import_id):
        identity = digest_of("import id", import_id)
    return Row(identity or content, content, text_mark(item.text), item)


def possible_contents(stored: Item) -> list[tuple[str, str]]:
    """Of the rows that it may come from, each with its file's name unless it has its own source.

    An update or a re-issue adds the memory's date. Most files state no key and no expiry.
    """
    plain = replace(stored, key=None, expires_at_ms=0)
    dated = dict.fromkeys((stored, plain, without_cells(plain)))
    items = dict.fromkeys((*dated, *(replace(item, created_at_ms=0) for item in dated)))
    return [
        (text_row(item, name).content, name) for item in items for name in (stored.source_name, "")
    ]


def has_columns(document: Document, names: Sequence[str]) -> bool:
    return set(map(column_name, names)) <= set(map(column_name, _columns(document)))


def require_columns(documents: Sequence[Document], names: Sequence[str]) -> None:
    """Raises `ConfigError` if the documents have memories, and none has these columns."""
    filled = [document for document in documents if document.items] if names else []
    if filled and not any(has_columns(document, names) for document in filled):
        table = max(filled, key=lambda document: len(document.records))
        columns = ", ".join(islice(_columns(table), 50))
        raise ConfigError(
            f"{table.path} has no values in the key column {' or '.join(map(repr, names))}",
            hint=f"give --key one of {columns}" if columns else "--key needs a table or records",
        )


def key_columns(document: Document, *preferred: Sequence[str]) -> list[str]:
    """The first of the `preferred` and the default keys that the document has."""
    if not document.items:
        return list(map(column_name, next(filter(None, preferred), ())))
    keys = (key for key in (*preferred, *DEFAULT_KEYS) if key and has_columns(document, key))
    return list(map(column_name, next(keys, ())))


def _columns(document: Document) -> dict[str, None]:
    return dict.fromkeys(chain.from_iterable(record.cells for record in document.records))


def text_rows(document: Document, key: Sequence[str]) -> tuple[list[Row], str]:
    """The rows, and a sentence that names the duplicate ids, if there are any."""
    identities: dict[int, str] = {}
    places: dict[tuple[str, ...], list[str]] = defaultdict(list)
    for record in document.records if key else ():
        if any(values := _key_values(record.cells, key)):
            places[values].append(record.place.rpartition(":")[2])
            for piece, position in enumerate(record.positions):
                identities[position] = _identity(key, values, piece)
    cells = {position: record.cells for record in document.records for position in record.positions}
    rows = [
        Row(
            *text_row(item, document.name, identities.get(position, ""))[:4],
            cells=cells.get(position),
            key=key if position in identities else (),
            passages=document.passages_of(item) if document.edits is Edits.DOCUMENT else (),
        )
        for position, item in enumerate(document.items)
    ]
    repeated = [
        f"{', '.join(values)[:80]!r} in lines {_listed(lines, ', ')}"
        for values, lines in places.items()
        if len(lines) > 1
    ]
    return rows, f"{document.path} has duplicate ids: {_listed(repeated, '; ')}" if repeated else ""


def with_erased_ids(
    document: Document, rows: Sequence[Row], records: Sequence[Record], former_key: Sequence[str]
) -> list[Row]:
    """The rows that have an erased id in columns that are no longer the key.

    Those are any columns with distinct values, among them at least half of the source's ids.
    """
    keyed = [record for record in records if has_key_id(record.last.identity)]
    if not (erased := erased_keys(keyed)):
        return []
    ids = {key_part(record.last.identity) for record in keyed}
    guesses = permutations(map(column_name, _columns(document)), len(former_key) or 1)
    found = []
    for key in chain([tuple(former_key)], islice(guesses, KEY_GUESS_COUNT_MAX)):
        by_id = {digest_of(_key_values(row.cells, key)): row for row in document.records}
        is_distinct = len(by_id) == len(document.records)
        if is_distinct and 2 * len(ids & by_id.keys()) >= min(len(ids), len(by_id)):
            found += [at for id in erased & by_id.keys() for at in by_id[id].positions]
    return [rows[position] for position in sorted(found)]


def stored_row(item: Item, key: Sequence[str], *, is_paragraph: bool = False) -> Row:
    """A stored memory has its row's cells in its fields, metadata or `column: value` lines."""
    cells: dict[str, Any] = {
        name: getattr(item, field) for name in key if hasattr(item, field := field_of(name) or "")
    }
    cells |= parse_metadata(item.metadata)
    lines = dict(line.partition(": ")[::2] for line in reversed(item.text.split("\n")))
    values = _key_values(cells, key)
    values = values if all(values) else _key_values(lines | cells, key)
    row = text_row(item, item.source_name, _identity(key, values, 0) if any(values) else "")
    return row._replace(passages=[min(possible_passages(item), key=len)]) if is_paragraph else row


def id_digests(row: Row, forms_of: Callable[[str], Iterable[str]]) -> set[str]:
    """The `key_part` of each other form of a row's id; see `spellings`."""
    forms = product(*map(forms_of, _key_values(row.cells or {}, row.key)))
    return set(map(digest_of, islice(forms, ID_FORM_COUNT_MAX))) if row.key else set()


def has_key_id(identity: str) -> bool:
    return "/" in identity


def counter_column(document: Document, key: Sequence[str]) -> str:
    """The key column if it has running numbers, and is not one that always counts as an id."""
    if len(key) != 1 or list(key) in DEFAULT_KEYS:
        return ""
    name = next((name for name in _columns(document) if column_name(name) == key[0]), "")
    ids = [str(record.cells[name]) for record in document.records if record.cells.get(name)]
    if not (ids and all(id.isdecimal() and len(id) < 20 for id in ids)):
        return ""
    numbers = list(map(int, ids))
    return name if max(numbers) - min(numbers) < COUNTER_STEP_MAX * len(numbers) else ""


def id_kind(identity: str) -> str:
    """The digest of the key columns' names. Empty for the ids of another product's export."""
    return identity.partition("/")[2][:8]


def column_digests(document: Document, key: Sequence[str]) -> list[str]:
    """Of the columns other than the key."""
    names = set(map(column_name, _columns(document))).difference(key)
    return sorted(digest_of(name)[:8] for name in names)[:COLUMN_COUNT_MAX]


def _key_values(cells: Mapping[str, Any], key: Iterable[str]) -> tuple[str, ...]:
    named = {column_name(name): value for name, value in cells.items() if value is not None}
    return tuple([canonical(str(named.get(name, ""))) for name in key])


@lru_cache(maxsize=2**16)
def column_name(name: str) -> str:
    return "".join(name.lower().replace("_", " ").replace("-", " ").split())


def _listed(values: Sequence[str], separator: str) -> str:
    surplus = len(values) - DUPLICATES_SHOWN
    return separator.join(values[:DUPLICATES_SHOWN]) + f" and {surplus:,} more" * (surplus > 0)
