"""The MCP memory server's file, or its `read_graph` result: entities, observations, relations."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from hive.graph.model import checked_fact, checked_name
from hive.importers.model import Document
from hive.importers.values import member, objects, time_of, typed


def matches(record: Mapping[str, Any]) -> bool:
    is_graph = "entities" in record and record.keys() <= {"entities", "relations"}
    return is_graph or "relationType" in record or _is_entity(record)


def read(document: Document, record: Mapping[str, Any], place: str) -> None:
    for each in _members(record):
        if _is_entity(each):
            _read_entity(document, each, place)
            known = ("type", "name", "entityType", "observations", "createdAt")
            document.left_out.update(f"field `{key}`" for key in each if key not in known)
        else:
            keys = ("from", "relationType", "to")
            document.links.append(checked_fact(*(member(each, key, str) for key in keys)))
            document.left_out.update(f"field `{key}`" for key in each if key not in (*keys, "type"))


def _members(record: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    if "entities" in record:
        return [*objects(record, "entities"), *objects(record, "relations")]
    return [record]


def _is_entity(record: Mapping[str, Any]) -> bool:
    return "name" in record and ("entityType" in record or "observations" in record)


def _read_entity(document: Document, entity: Mapping[str, Any], place: str) -> None:
    name, kind = checked_name(member(entity, "name", str)), member(entity, "entityType", str)
    document.entities.append(name)
    observations = [
        typed(each, str, "observations[]") for each in member(entity, "observations", list)
    ]
    for observation in [each for each in observations if each.strip()] or [kind]:
        document.add(
            f"{name}\n\n{observation}".strip(),
            source=place,
            tags=[kind] if kind else [],
            created_at_ms=time_of(entity.get("createdAt"), "createdAt"),
        )
