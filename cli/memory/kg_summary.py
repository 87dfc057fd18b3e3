"""Prints the counts and leads of a graph answer."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from ..common.output import quoted, table


def overview_tables(answer: Mapping[str, Any]) -> list[str]:
    """The relations and the main entities, for a query without an entity."""
    if not answer.get("link_count") or "entities" not in answer:
        return []
    relations = [(quoted(entry["relation"]), _count(entry)) for entry in answer["relations"]]
    entities = [(quoted(entry["name"]), _count(entry)) for entry in answer["entities"]]
    return [table([("RELATION", "LINKS"), *relations]), table([("ENTITY", "LINKS"), *entities])]


def summary_notes(answer: Mapping[str, Any]) -> Iterator[str]:
    is_overview = "entities" in answer
    if answer["truncated"] and answer.get("relations") and not is_overview:
        yield f"Links on all pages: {_listed(answer['relations'])}."
    if answer.get("more_relations") and (answer["truncated"] or is_overview):
        yield "Only the most frequent relations are listed."
    if others := answer.get("other_relations"):
        yield relations_to_try(others)
    if answer.get("at_other_times") and not answer["links"]:
        yield "Some links hold at other times: see --valid-at and --include-invalidated."
    if names := answer.get("differently_spelled"):
        yield f"Spelled differently: {', '.join(quoted(entry['name']) for entry in names)}."


def relations_to_try(relations: Sequence[Mapping[str, Any]]) -> str:
    return f"Relations to try: {_listed(relations)}."


def _listed(relations: Sequence[Mapping[str, Any]]) -> str:
    return ", ".join(f"{quoted(entry['relation'])} ({_described(entry)})" for entry in relations)


def _described(entry: Mapping[str, Any]) -> str:
    direction = " incoming" if entry.get("direction") == "in" else ""
    depth = f" at depth {entry['depth']}" if entry.get("depth", 1) > 1 else ""
    return f"{_count(entry)}{direction}{depth}"


def _count(entry: Mapping[str, Any]) -> str:
    return f"{'at least ' if entry.get('at_least') else ''}{entry['count']:,}"
