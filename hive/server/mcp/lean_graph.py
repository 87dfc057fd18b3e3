"""A graph answer in the lean profile: its counts, its links, and a note on what to ask next."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from hive.server.mcp.excerpts import Result
from hive.server.mcp.lean_results import LeanView, present

FEW_LINKS: Final = 3
"""A whole answer of so many links needs no counts."""
MANY_SUGGESTIONS: Final = 20
"""The most that a node lists."""


def graph_answer(
    view: LeanView, result: Result, arguments: Mapping[str, Any], links: list[Result]
) -> Result:
    """`links` are the result's, in their lean form."""
    distinct_key = "distinct_entities" if arguments.get("entity") else "distinct_pairs"
    if arguments.get("disagreements"):
        distinct_key = "disagreements"

    def relations(key: str) -> list[Result]:
        return [
            view.quoting(entry, _relation(entry, distinct_key)) for entry in result.get(key, ())
        ]

    links = [
        link | {"recorded": (whole["known_at"] or "")[:10]}
        for link, whole in zip(links, result["links"], strict=True)
    ]
    counts: Result = {}
    if result.get("link_count", 0) > min(len(links), FEW_LINKS):
        counts["link_count" if result["counts_complete"] else "links_at_least"] = result[
            "link_count"
        ]
        counts["relations"] = relations("relations")
    counts["main_entities"] = [
        view.quoting(entry, {"name": entry["name"], "links": entry["count"]})
        for entry in result.get("entities", ())
    ]
    names = {entry["name"]: view.suggestion(entry) for entry in result.get("suggestions", ())}
    leads = {
        "beyond_depth": result.get("beyond_depth"),
        "crowded_out": list(map(view.link, result.get("crowded_out", ()))),
        "other_relations": relations("other_relations"),
        "suggestions": list(names.values()),
        "note": " ".join(_notes(result, arguments)),
    }
    return {**present(counts), "links": links, **present(leads)}


def _relation(entry: Result, distinct_key: str) -> Result:
    distinct = entry.get("distinct")
    return {
        "relation": entry["relation"],
        "direction": entry.get("direction"),
        "depth": entry["depth"] if entry.get("depth", 1) > 1 else None,
        "links_at_least" if entry.get("at_least") else "links": entry["count"],
        distinct_key: None if distinct == entry["count"] else distinct,
        "distinct_in_all_spellings": entry.get("distinct_in_all_spellings"),
    }


def _notes(result: Result, arguments: Mapping[str, Any]) -> Iterator[str]:
    """They quote no stored name, because a model takes a note for hive's own words."""
    kinds = {entry["via"] for entry in result.get("suggestions", ())}
    is_search = arguments.get("disagreements")
    if result["links"] and not is_search:
        if kinds - {"similar"} and not arguments.get("follow"):
            yield "Links under the suggested names may be missing: add follow=true."
        if "similar" in kinds:
            yield "Names with other accents are not included: ask for them too."
        if result.get("other_relations"):
            yield "Links under other_relations are not included: ask for them too."
    if is_search and not arguments.get("cursor"):
        yield (
            "Listed are disputed links, and those where two organisations give a subject and "
            "relation different objects. Both may be true if the relation allows several. "
            "Synonyms of a relation are not compared."
        )
        if not arguments.get("follow"):
            yield "Spellings were joined; follow=true also joins other organisations' aliases."
    if result.get("beyond_depth") and "depth" in arguments:
        yield "Links go on beyond this depth: raise it, or use memory_kg_match with + for no limit."
    if len(result.get("suggestions", ())) >= MANY_SUGGESTIONS:
        yield "More names may match."
    if count := result.get("at_other_times"):
        how = "omit valid_at and add" if result["valid_at"] else "give valid_at, or add"
        yield f"At least {count} more links hold at other times: {how} include_invalidated=true."
    if result.get("entities") and not arguments.get("relation"):
        yield "A fact stated twice is two links. For distinct counts, give an entity or relation."
    if result.get("more_relations"):
        yield "Only the most frequent relations are listed."
    if result["cursor"] and "relations" in result:
        yield "Counts cover all pages. For more links, give the cursor, a relation or limit=100."
    if arguments.get("relation") and arguments.get("depth", 1) > 1:
        yield "The relation applies at every depth. For a chain of relations, use memory_kg_match."
        if arguments.get("direction") == "both":
            yield "Each step went both ways, so siblings count too: give direction=in or out."
    has_leads = kinds or result.get("other_relations") or result.get("relations")
    if not (result["links"] or has_leads or is_search or arguments.get("cursor")):
        yield _nothing_found(result, arguments)


def _nothing_found(result: Result, arguments: Mapping[str, Any]) -> str:
    if result["as_of"]:
        return "Nothing had been recorded by as_of. For what was true then, use valid_at."
    if arguments.get("entity"):
        return "No link has this name. Omit entity for an overview, or use memory_recall."
    return "There are no links."
