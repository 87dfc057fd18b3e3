"""Says why an answer is empty, and which names and relations exist. None of it enters a digest."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import Final

from hive.graph.patterns.answer import Answer
from hive.graph.patterns.evaluator import DeadEnd, Evaluator
from hive.graph.patterns.plan import ENDS, Pattern, Plan
from hive.graph.patterns.values import shown_name
from hive.graph.query.paging import SUGGESTION_COUNT_MAX, suggestions
from hive.graph.query.view import View, WorkLimitReached
from hive.graph.query.walks import Graph, Variant
from hive.graph.shapes import RelationCount
from hive.graph.summaries.first_page import existing_relations

JOINED_NAME_COUNT: Final = 200
"""Of the names at which a join found nothing, so many are checked for other spellings."""


@dataclass(slots=True)
class Leads:
    dead_end: DeadEnd | None = None
    suggestions: list[Variant] = field(default_factory=list)
    unused_relations: list[tuple[Pattern, str]] = field(default_factory=list)
    """Those that a pattern names, but no link in its scope has."""
    other_relations: list[RelationCount] = field(default_factory=list)


def find_leads(plan: Plan, evaluator: Evaluator, answer: Answer) -> Leads:
    leads = Leads(DeadEnd("where") if answer.is_emptied_by_count else evaluator.dead_end)
    failed = leads.dead_end.pattern if leads.dead_end else None
    variants: list[Variant] = []
    for pattern in sorted(plan.patterns, key=lambda pattern: pattern is not failed):
        leads.unused_relations += [
            (pattern, relation)
            for relation in pattern.triple.relations
            if not evaluator.ends(pattern).reader.has_relation(relation)
        ]
        names = _names_in(pattern)
        if leads.dead_end is None:  # only other spellings and aliases are suggested then
            reader = evaluator.ends(pattern).reader
            named = reader.with_namings(names)
            names = tuple(x for x in names if x in named or reader.may_have_variants(x))
        if names:
            graph = _graph(evaluator, pattern)
            variants += suggestions(graph, names, is_empty=leads.dead_end is not None)
    if leads.dead_end and failed:
        joined = map(shown_name, islice(leads.dead_end.values, JOINED_NAME_COUNT))
        with suppress(WorkLimitReached):  # suggestions are only advice
            variants += islice(_graph(evaluator, failed).uncrossed([*joined]), SUGGESTION_COUNT_MAX)
    unique: dict[str, Variant] = {}
    for variant in variants:
        unique.setdefault(variant.name, variant)
    leads.suggestions = list(unique.values())[:SUGGESTION_COUNT_MAX]
    leads.other_relations = _other_relations(evaluator, leads, failed)
    return leads


def _other_relations(
    evaluator: Evaluator, leads: Leads, failed: Pattern | None
) -> list[RelationCount]:
    """The relations of the entity at which a pattern failed, or else of the whole scope."""
    if leads.unused_relations:
        pattern, relation = leads.unused_relations[0]
    elif failed:
        pattern, relation = failed, failed.triple.relations[0]
    else:
        return []
    graph = _graph(evaluator, pattern, relation)
    for name in _names_in(pattern):
        if found := existing_relations(name, graph):
            return found
    return existing_relations(None, graph)


def _names_in(pattern: Pattern) -> tuple[str, ...]:
    return tuple(term.text for term in map(pattern.term, ENDS) if not term.is_variable)


def _graph(evaluator: Evaluator, pattern: Pattern, relation: str | None = None) -> Graph:
    """With a budget of its own, so that advice cannot make a query fail."""
    reader = evaluator.ends(pattern).reader
    view = View(reader.index, replace(pattern.scope, relation=relation))
    view.share_index(reader.sharing)
    return Graph(view)
