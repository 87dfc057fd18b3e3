"""How the import history stores erasures (`hive.memory.erasure.passages`).

    erasure-key  a random key. It never leaves the organisation's nodes and their agents
    erasure      the name of a key, and the passages of some versions by their ids

The node writes these entries, before the forget. So an erasure is in force only once its version
is no longer readable. Each entry is a single block, which can be sent without the rest of the
history. Earlier releases ignore both kinds.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from hive.memory.erasure.passages import KEY_BYTES, Cell, Passages, Phrase, Row
from hive.store.import_log import CONTENT_BYTES_MAX, ImportLogEntry, is_id

ERASURE: Final = "erasure"
ERASURE_KEY: Final = "erasure-key"
_BLOCK_START: Final = re.compile(rf'\d+ \w+ 0 1 \["({ERASURE}|{ERASURE_KEY})",')
_PAYLOAD_BYTES_MAX: Final = CONTENT_BYTES_MAX - 256
_ID_BYTES: Final = 72


class Erasure(NamedTuple):
    """Some or all of one version's passages."""

    key_name: str
    id: str
    passages: Passages


def is_erasure_block(content: str) -> bool:
    """False for a block that an agent has added, because that starts with a stamp."""
    return bool(_BLOCK_START.match(content))


def key_name(key: bytes) -> str:
    return hashlib.sha256(key).hexdigest()[:16]


def key_entry(key: bytes) -> ImportLogEntry:
    return ImportLogEntry.of(0, ERASURE_KEY, key.hex())


def erasure_entries(key: bytes, erased: Mapping[str, Passages]) -> Iterator[ImportLogEntry]:
    """A version without passages is listed too, which shows that they were looked for."""
    page: dict[str, list[str]] = defaultdict(list)
    size = 0
    for id, (phrases, rows) in erased.items():
        for text in [*map(_format_phrase, phrases), *map(_format_row, rows)] or [""]:
            if size + _ID_BYTES + len(text) > _PAYLOAD_BYTES_MAX:
                yield ImportLogEntry.of(0, ERASURE, key_name(key), page)
                page = defaultdict(list)
                size = 0
            size += len(text) + 3 + (0 if id in page else _ID_BYTES)
            page[id].append(text)
    if page:
        yield ImportLogEntry.of(0, ERASURE, key_name(key), page)


def parse_entry(entry: ImportLogEntry) -> bytes | list[Erasure]:
    """The key, or the erasures. Raises `ValueError` if the entry is neither."""
    try:
        kind, name, *rest = json.loads(entry.json_text)
        if kind == ERASURE_KEY and len(key := bytes.fromhex(name)) == KEY_BYTES:
            return key
        (page,) = rest
        if kind == ERASURE and all(map(is_id, page)):
            return [Erasure(str(name), id, _parse_passages(texts)) for id, texts in page.items()]
    except (TypeError, AttributeError, RecursionError) as error:
        raise ValueError(error) from None
    raise ValueError("it is no erasure")


def _format_phrase(phrase: Phrase) -> str:
    return f"p{phrase.start} {phrase.length} {phrase.digest}"


def _format_row(row: Row) -> str:
    return "r" + ",".join(
        f"{cell.digest} {cell.weight} {cell.is_in_text:d}{cell.may_match_alone:d}" for cell in row
    )


def _parse_passages(texts: list[str]) -> Passages:
    phrases = (text[1:].split(" ") for text in texts if text.startswith("p"))
    rows = (text[1:].split(",") for text in texts if text.startswith("r"))
    return Passages(
        tuple(Phrase(start, int(length), digest) for start, length, digest in phrases),
        tuple(tuple(map(_parse_cell, cells)) for cells in rows),
    )


def _parse_cell(text: str) -> Cell:
    digest, weight, flags = text.split(" ")
    return Cell(digest, int(weight), flags.startswith("1"), flags.endswith("1"))
