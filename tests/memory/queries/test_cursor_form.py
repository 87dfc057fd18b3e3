from dataclasses import fields, replace

from hive.api.calls.cursors import scope_text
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
    set_by_the_node = {"hidden", "snapshot", "corrections", "ended", "imported"}
    # The command line derives `source_paths` from `source`, and its released cursors lack them.
    untested = {"where", "source_paths", *set_by_the_node}
    for name in {each.name for each in fields(RecallFilter)} - untested:
        assert cursor_form(replace(NO_FILTER, **{name: "x"})) != cursor_form(NO_FILTER), name
