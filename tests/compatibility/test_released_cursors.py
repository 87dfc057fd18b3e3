"""Cursors are bound to the same texts as in release 0.5, which took them from Python's names."""

from dataclasses import fields, replace

from hive.api.calls.cursors import scope_text
from hive.graph.model import Scope
from hive.graph.paging import Query, cursor_name
from hive.memory.queries.cursor_form import cursor_form
from hive.memory.queries.filters import NO_FILTER, RecallFilter
from hive.memory.queries.where import Condition, Group


def test_a_listing_has_its_released_scope():
    wanted = RecallFilter(tags=("é",), where=(Group(True, (Condition(b"a", (b"1",)),)),))
    assert scope_text(b"node", ("list", None, "home", wanted)) == (
        "(b'node', ('list', None, 'home', RecallFilter(orgs=(), authors=(), tags=('\\xe9',), "
        "kinds=(), source=None, where=(Group(is_any=True, parts=(Condition(path=b'a', "
        "values=(b'1',), low=b'', high=b'', or_missing=False, is_negated=False),)),), "
        "key_prefix='', since_ms=None, until_ms=None, as_of_ms=None, valid_at_ms=None, "
        "include_superseded=False, hidden=frozenset(), corrections=Corrections("
        "forgotten=frozenset(), replaced=frozenset(), current=frozenset(), ends_ms=frozenset()))))"
    )


def test_every_field_that_a_caller_can_set_binds_the_cursor():
    for name in {each.name for each in fields(RecallFilter)} - {"where", "hidden", "corrections"}:
        assert cursor_form(replace(NO_FILTER, **{name: "x"})) != cursor_form(NO_FILTER), name


def test_a_graph_query_has_its_released_name():
    query = Query(lambda graph: (), ("Bo", "out"), label="timeline")
    assert cursor_name(query, Scope((("home", 0),), relation="likes", follow=True)) == (
        b"('timeline', ('Bo', 'out'), Scope(namespaces=(), as_of_ms=None, valid_at_ms=None, "
        b"relation='likes', include_invalidated=False, hidden=frozenset()))+"
    )
