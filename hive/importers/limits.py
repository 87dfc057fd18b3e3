"""Shortens the fields of a record until they fit a memory."""

from __future__ import annotations

import unicodedata
from collections.abc import Iterator
from typing import Any, Final

from hive.memory.deltas.bodies import NAME_TEXT_BYTES_MAX, TAG_BYTES_MAX, TAG_COUNT_MAX
from hive.memory.deltas.metadata import METADATA_BYTES_MAX, encode_metadata
from hive.truncation import truncate_utf8

_BYTES_MAX: Final = {
    "title": NAME_TEXT_BYTES_MAX,
    "source": NAME_TEXT_BYTES_MAX,
    "kind": TAG_BYTES_MAX,
}


def fit(values: dict[str, Any]) -> Iterator[str]:
    """Changes the fields in place, and describes each thing that it leaves out."""
    for name, bytes_max in _BYTES_MAX.items():
        if name in values and (shorter := _truncated(values[name], bytes_max)) is not None:
            values[name] = shorter
            yield f"the end of a {name} over {bytes_max:,} bytes"
    tags = values.get("tags", ())
    if len(tags) > TAG_COUNT_MAX:
        yield f"tags after the first {TAG_COUNT_MAX}"
    values["tags"] = [_truncated(tag, TAG_BYTES_MAX) or tag for tag in tags[:TAG_COUNT_MAX]]
    if values["tags"] != list(tags[:TAG_COUNT_MAX]):
        yield f"the end of a tag over {TAG_BYTES_MAX} bytes"
    metadata = values.get("metadata")
    if metadata and len(encode_metadata(metadata)) > METADATA_BYTES_MAX:
        values["metadata"] = _smallest_members(metadata)
        yield f"the largest members of metadata over {METADATA_BYTES_MAX:,} bytes"


def _truncated(text: str, bytes_max: int) -> str | None:
    """The start of a text that is too long; None if it fits."""
    normal = unicodedata.normalize("NFC", text)
    start = truncate_utf8(normal, bytes_max)
    return start if start != normal else None


def _smallest_members(metadata: dict[str, Any]) -> dict[str, Any]:
    sizes = {key: len(encode_metadata({key: value})) for key, value in metadata.items()}
    kept, room = {}, METADATA_BYTES_MAX
    for key in sorted(sizes, key=sizes.__getitem__):
        if (room := room - sizes[key]) < 0:
            break
        kept[key] = metadata[key]
    return kept
