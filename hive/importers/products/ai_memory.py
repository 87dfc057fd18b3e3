"""An ai-memory export: memories, and links between them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from hive.graph.model import checked_fact
from hive.importers.formats import records
from hive.importers.model import IMPORT_ID, Document, located
from hive.importers.values import member, objects
from hive.memory.private_mark import PRIVATE

_USAGE_FIELDS: Final = ("access_count", "last_accessed_at", "embedding")
"""These change without an edit, so keeping them would make each export a new version."""
_LINK_FIELDS: Final = (
    "source_id",
    "relation",
    "target_id",
    "valid_from",
    "valid_until",
    "observed_by",
)


def matches(record: Mapping[str, Any]) -> bool:
    return "memories" in record and ("links" in record or "exported_at" in record)


def read(document: Document, record: Mapping[str, Any], place: str) -> None:
    for number, memory in enumerate(objects(record, "memories"), 1):
        with (
            located(name := f"memory {number}"),
            document.validating(f"{place}: {name}", None),
            document.record_without_data(memory) as kept,
        ):
            _read_memory(document, dict(kept))
    for number, link in enumerate(objects(record, "links"), 1):
        name = f"link {number}"
        with located(name), document.validating(f"{document.name}: {name}", {}):
            source, relation, target, start, end, observer = (
                member(link, key, str) for key in _LINK_FIELDS
            )
            if not start and not end:
                start = member(link, "created_at", str)
                link.pop("created_at", None)
            first, last = (document.dates.period(each, "a link's date") for each in (start, end))
            times = (first.start_ms if first else None, last.start_ms if last else None)
            fact = checked_fact(source, relation, target, *times, observer)
            document.memory_links.append(fact)
            document.statement_places[fact] = f"{place}#link{number}"
        document.left_out.update(
            f"link field `{key}`" for key in link if link[key] and key not in _LINK_FIELDS
        )


def _read_memory(document: Document, memory: dict[str, Any]) -> None:
    memory.setdefault("kind", memory.pop("memory_kind", None))
    document.left_out.update(f"field `{key}`" for key in _USAGE_FIELDS if memory.pop(key, None))
    values, others = records.split(document, memory)
    metadata = values.setdefault("metadata", {})
    if id := others.pop("id", ""):
        metadata[IMPORT_ID] = f"ai-memory/{id}"
    document.end_validity(values, others.get("expires_at"))
    if metadata.get("scope") == PRIVATE and not (id or others):
        others["scope"] = PRIVATE  # nothing else would show that the mark is ai-memory's
    if others:
        metadata["ai_memory"] = others
    document.add(values.pop("text", "") or values.get("title", ""), must_fit=True, **values)
