"""The MCP memory server's file, or its `read_graph` result: entities, observations, relations."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from hive.graph.model import checked_fact, checked_name
from hive.importers.formats import records
from hive.importers.model import Document
from hive.importers.values import member, objects, typed

_ENTITY_FIELDS: Final = ("type", "_type", "name", "entityType", "observations", "createdAt")


def matches(record: Mapping[str, Any]) -> bool:
    is_graph = "entities" in record and record.keys() <= {"entities", "relations"}
    return is_graph or "relationType" in record or _is_entity(record)


def read(document: Document, record: Mapping[str, Any], place: str) -> None:
    for number, each in enumerate(_members(record), 1):
        if _is_entity(each):
            _read_entity(document, each, place, f"{place}#entity{number}")
        else:
            keys = ("from", "relationType", "to")
            with document.validating(place, {}):
                fact = checked_fact(*(member(each, key, str) for key in keys))
                document.add_link(fact, place if each is record else f"{place}#link{number}")
            document.left_out.update(f"field `{key}`" for key in each if key not in (*keys, "type"))


def _members(record: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    if "entities" in record:
        return [*objects(record, "entities"), *objects(record, "relations")]
    return [record]


def _is_entity(record: Mapping[str, Any]) -> bool:
    return "name" in record and ("entityType" in record or "observations" in record)


def _read_entity(
    document: Document, entity: Mapping[str, Any], place: str, name_place: str
) -> None:
    name, kind = member(entity, "name", str), member(entity, "entityType", str)
    with document.validating(f"{place}: the entity", {}):
        name = checked_name(name)
        document.entities.append(name)
        document.statement_places[name] = name_place
    shared = {key: value for key, value in entity.items() if key not in _ENTITY_FIELDS}
    created_at_ms = document.time_of(entity.get("createdAt"), "createdAt")
    observations = [_observation(document, each) for each in member(entity, "observations", list)]
    observations = [(values, others) for values, others in observations if values["text"].strip()]
    for values, others in observations or [({"text": kind}, {})]:
        with document.record_without_data({"name": name, "text": values["text"]}) as kept:
            values["passages"] = [kept["text"] if observations else name]
            values["text"] = f"{name}\n\n{kept['text']}".strip()
            values["tags"] = [*([kind] if kind else []), *values.get("tags", ())]
            values.pop("id", None)
            values.setdefault("created_at_ms", created_at_ms)
            records.add(document, values, shared | others, place)


def _observation(document: Document, value: object) -> tuple[dict[str, Any], dict[str, Any]]:
    """Its memory fields and other members. Some forks of the server store objects, not text."""
    if isinstance(value, dict) and records.matches(value):
        return records.split(document, value)
    return {"text": typed(value, str, "observations[]")}, {}
