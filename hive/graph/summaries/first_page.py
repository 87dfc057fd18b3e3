"""What the first page of an answer says beside its items: counts, and leads to what else exists.

A summary is read in the query's own scope, with its own budget of steps. It enters no digest.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from itertools import chain
from typing import Any, Final

from hive.graph.evidence.disagreements import Disagreements, hidden_by_spelling
from hive.graph.marks import in_turns
from hive.graph.model import Direction
from hive.graph.query.paging import Page
from hive.graph.query.results import link_item
from hive.graph.query.view import WorkLimitReached
from hive.graph.query.walks import Graph
from hive.graph.shapes import LinkView, RelationCount, Summary
from hive.graph.summaries import counts
from hive.graph.summaries.counts import Tally
from hive.graph.summaries.sample import Quota, Sample
from hive.graph.words import likeness, plain_spelling, relation_words
from hive.memory.stored_text import INDEX, stored

LEAD_QUOTA: Final = Quota(1_000, 20_000)
CANDIDATE_COUNT_MAX: Final = 500
"""The relations that are compared with the one asked for."""
CROWDED_OUT_COUNT_MAX: Final = 12


def around(
    entity: str, depth: int, direction: Direction, graph: Graph, page: Page[LinkView]
) -> Summary:
    view = graph.view
    sample = Sample(view, view.scope, counts.ENTITY_QUOTA)
    tally = counts.count_around(sample, entity, depth, direction, page.items)
    return tally.summary() | leads(entity, graph, page) | _crowded_out(graph, tally, page)


def overview(graph: Graph, page: Page[LinkView]) -> Summary:
    view = graph.view
    tally, entities = counts.count_graph(Sample(view, view.scope, counts.GRAPH_QUOTA))
    found = tally.summary()
    found["entities"] = entities
    if view.scope.relation is not None:
        found |= leads(None, graph, page) | _crowded_out(graph, tally, page)
    return found


def of_disagreements(
    search: Disagreements, entity: str | None, graph: Graph, page: Page[LinkView]
) -> Summary:
    tally = Tally(graph.view)
    for number, group in enumerate(search.groups):
        graph.view.note_work(len(group))
        for link in group:
            # The links of one disagreement may spell its relation differently.
            tally.add((group[0].relation, "", 0), link.origin, 1, {number})
    tally.add_edge_examples(chain.from_iterable(search.groups))
    found = tally.summary() if search.is_complete else counts.as_lower_bounds(tally.summary())
    if not page.items:
        return found | _unknown_relation(entity, graph)
    return found | _crowded_out(graph, tally, page)


def of_contradictions(
    entity: str | None, between_orgs: bool, graph: Graph, page: Page[Any]
) -> Summary:
    found = Summary() if page.items else _unknown_relation(entity, graph)
    if hidden := hidden_by_spelling(graph, entity, between_orgs):
        found["differently_spelled"] = [
            {"name": stored(name, INDEX), "org": origin.org, "org_name": origin.org_name}
            for name, origin in hidden
        ]
    return found


def leads(entity: str | None, graph: Graph, page: Page[Any]) -> Summary:
    """For an empty answer, the relations that exist. Otherwise other spellings of its relation."""
    asked = graph.view.scope.relation
    if not page.items:
        found = existing_relations(entity, graph)
    elif asked is None:
        found = []
    else:
        found = [
            entry
            for entry in existing_relations(entity, graph)
            if entry["relation"] != asked and _is_same_relation(entry["relation"], asked)
        ]
    return {"other_relations": found} if found else {}


def _unknown_relation(entity: str | None, graph: Graph) -> Summary:
    """The relations that exist, if the one asked for is not among them."""
    asked = graph.view.scope.relation
    found = existing_relations(entity, graph) if asked else []
    is_known = any(entry["relation"] == asked for entry in found)
    return {"other_relations": found} if found and not is_known else {}


def existing_relations(entity: str | None, graph: Graph) -> list[RelationCount]:
    """In both directions and at all valid times. The most similar to the scope's come first."""
    scope = graph.view.scope
    wider = replace(scope, relation=None, valid_at_ms=None, include_invalidated=True)
    if entity is None:
        quota = LEAD_QUOTA._replace(total=counts.GRAPH_QUOTA.total // 4)
        tally, _ = counts.count_graph(Sample(graph.view, wider, quota))
    else:
        tally = counts.count_around(Sample(graph.view, wider, LEAD_QUOTA), entity, 1, "both")
    found = tally.relations(CANDIDATE_COUNT_MAX)
    if (asked := scope.relation) is not None:
        found.sort(key=lambda entry: _likeness(entry["relation"], asked), reverse=True)
    return in_turns(found, lambda entry: entry["org"])[: counts.RELATION_COUNT_MAX]


def _is_same_relation(first: str, second: str) -> bool:
    is_same_spelling = plain_spelling(first) == plain_spelling(second)
    return is_same_spelling or relation_words(first) == relation_words(second)


def _likeness(relation: str, asked: str) -> tuple[bool, float]:
    return _is_same_relation(relation, asked), likeness(relation, asked)


def _crowded_out(graph: Graph, tally: Tally, page: Page[LinkView]) -> Summary:
    """The first links of organisations that have none on the page. Later pages have them too."""
    on_page = {link["org"] for link in page.items}
    absent = [org for org in tally.examples if org not in on_page]
    examples = (example for org in absent for example in tally.examples[org])
    chosen = in_turns(examples, lambda example: example[0].origin.org)[:CROWDED_OUT_COUNT_MAX]
    found = []
    with suppress(WorkLimitReached):  # from an organisation's endless chain of aliases
        for link, depth in chosen:
            found.append(link_item(graph, link, depth).value)
    return {"crowded_out": found} if found else {}
