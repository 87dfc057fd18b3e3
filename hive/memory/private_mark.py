"""Recognises an imported memory that its source marked as private."""

from __future__ import annotations

from typing import Final

from hive.memory.deltas.bodies import Content
from hive.memory.deltas.metadata import parse_metadata

PRIVATE: Final = "private"


def is_marked_private(content: Content) -> bool:
    """Whether it is an ai-memory entry with `scope: private`, in the record or in its metadata.

    The mark is in the stored metadata, so it also survives an export and a later import. In other
    sources, a field such as `scope` is the user's own data, and means nothing to hive.
    """
    if PRIVATE not in content.metadata:  # spares most memories the parsing
        return False
    metadata = parse_metadata(content.metadata)
    record = metadata.get("ai_memory")
    if isinstance(record, dict):
        return PRIVATE in (record.get("scope"), metadata.get("scope"))
    is_imported = str(metadata.get("import_id")).startswith("ai-memory/")
    return is_imported and metadata.get("scope") == PRIVATE
