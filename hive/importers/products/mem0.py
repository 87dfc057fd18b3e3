"""A mem0 export: the result of `get_all`, with the relations of its graph memory."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from hive.graph.model import checked_fact
from hive.importers.formats import records
from hive.importers.model import IMPORT_ID, Document
from hive.importers.values import member, tags_of

_MARKS: Final = ("hash", "categories", "user_id", "agent_id", "run_id")
_DERIVED: Final = ("hash", "score", "structured_attributes")
"""mem0 computes these from the text, the query or the date."""


def matches(record: Mapping[str, Any]) -> bool:
    is_memory = isinstance(record.get("memory"), str) and not record.keys().isdisjoint(_MARKS)
    return is_memory or (
        {"source", "relationship"} <= record.keys() and not records.matches(record)
    )


def read(document: Document, record: Mapping[str, Any], place: str) -> None:
    if "memory" not in record:
        names = [member(record, key, str) for key in ("source", "relationship")]
        target = member(record, "target", str) or member(record, "destination", str)
        with document.validating(place, {}):
            document.add_link(checked_fact(names[0], names[1], target), place)
        return
    with document.record_without_data(record) as kept:
        _read_memory(document, kept, place)


def _read_memory(document: Document, record: Mapping[str, Any], place: str) -> None:
    document.has_cells = True  # another `user_id` makes an equal text another person's memory
    document.left_out.update(f"field `{key}`" for key in _DERIVED if record.get(key))
    kept = {key: value for key, value in record.items() if key not in (*_DERIVED, "categories")}
    values, others = records.split(document, kept)
    values["tags"] = [*values.get("tags", ()), *tags_of(record.get("categories"))]
    if id := others.pop("id", ""):
        others[IMPORT_ID] = f"mem0/{id}"
    document.end_validity(values, others.get("expiration_date"))
    records.add(document, values, others, place)
