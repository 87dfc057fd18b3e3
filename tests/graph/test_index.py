"""A bulk transaction writes the terms of a name once, and still finds every name."""

from contextlib import closing
from dataclasses import replace

import pytest

from hive.graph.query.view import View
from hive.graph.storage.index import BULK_BATCH_COUNT, GraphIndex
from hive.graph.words import key_of
from tests.graph.graph_oracle import feed
from tests.graph.helpers import COMMONS, fact


@pytest.fixture
def bulk(tmp_path):
    """An index in a bulk transaction."""
    with closing(GraphIndex(tmp_path)) as index:
        feed(index, [fact(f"a|r|b{number}") for number in range(BULK_BATCH_COUNT)])
        assert index.uncommitted_count
        yield index


def users_of_pump(index, **scope):
    view = View(index, replace(COMMONS, **scope))
    by_term = [origin.org for *_, origin in view.names_with_terms([key_of("pump")], 9)]
    assert by_term == [origin.org for *_, origin in view.spellings("PUMP")]
    return sorted(by_term)


def test_a_repeated_name_is_not_written_again(bulk):
    feed(bulk, [fact("Pump|r|Valve", at_ms=5)])
    statements = []
    bulk.db.set_trace_callback(statements.append)
    feed(bulk, [fact("Valve|r|Pump", at_ms=6)])
    assert not [sql for sql in statements if "terms" in sql or "spellings" in sql]


def test_an_earlier_use_and_another_organisations_use_are_indexed(bulk):
    feed(bulk, [fact("Pump|r|x", at_ms=9)])
    feed(bulk, [fact("Pump|r|y", at_ms=5), fact("Pump|r|z", "bell", at_ms=10)])
    assert users_of_pump(bulk, as_of_ms=6) == ["acme"]
    assert users_of_pump(bulk) == ["acme", "bell"]


def test_a_name_is_indexed_again_after_its_only_link_was_erased(bulk):
    rows = feed(bulk, [fact("Pump|r|x", at_ms=5)])
    bulk.erase(list(rows.values()))
    assert users_of_pump(bulk) == []
    feed(bulk, [fact("Pump|r|y", at_ms=6)])
    assert users_of_pump(bulk) == ["acme"]
