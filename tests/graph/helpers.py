"""Helpers that several test files of this package use."""

from dataclasses import replace
from functools import partial

from hive.graph.evidence.disagreements import Disagreements
from hive.graph.model import Scope
from hive.graph.query import results
from hive.graph.query.paging import Pager, Query
from hive.graph.summaries import first_page
from hive.memory.deltas.bodies import EntityBody, InvalidateBody, LinkBody
from tests.graph.graph_oracle import ZERO, statement

COMMONS = Scope((("commons", 0),))
OVERVIEW = Query(results.of_relation, seeks=True, summarise=first_page.overview)


def fact(text, org="acme", at_ms=1, namespace="commons", during=(0, 0)):
    return statement(LinkBody(ZERO, *text.split("|"), "", *during), at_ms, org, namespace)


def ended(link):
    return statement(InvalidateBody(ZERO, link.id, 0, ""), link.at_ms + 1, link.org, link.namespace)


def alias(name, other, org):
    return statement(EntityBody(ZERO, "define", name, (other,)), 1, org)


def around(name, depth=1, direction="both"):
    arguments = (name, depth, direction)
    summarise = partial(first_page.around, *arguments)
    return Query(
        results.neighbourhood, arguments, names=(name,), summarise=summarise, has_depth=True
    )


def disagreements(name=None):
    search = Disagreements(1_000)
    return Query(search.run, (name,), summarise=partial(first_page.of_disagreements, search, name))


def contradictions(name=None):
    summarise = partial(first_page.of_contradictions, name, False)
    return Query(results.contradictions, (name, False), summarise=summarise)


def ask(index, query, count=100, **scope):
    return Pager().page(index, replace(COMMONS, **scope), query, count, None)


def columns(entries, *keys):
    return [tuple(entry.get(key) for key in keys) for entry in entries]


def objects(page):
    return sorted(link["object"] for link in page.items)
