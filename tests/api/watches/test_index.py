"""The index of filters gives the same answers as testing each one."""

from itertools import product

from hive.api.calls.watch_states import WatchState
from hive.api.watches.feed_filter import FeedFilter, Version, anchors_of
from hive.memory.queries.filters import RecallFilter
from hive.memory.queries.where import compile_where, flatten
from hive.search.storage.fields import FieldColumns


def test_a_filter_agrees_with_the_search_index_and_is_found_by_its_anchors():
    values = [None, 1, 2.5, "a", True, [], [1, "a"], [None], {"b": 1}]
    tests = [*values, {"$gt": 1}, {"$lte": "a"}]
    tests += [{"$ne": value} for value in values]
    tests += [{name: items} for name in ("$in", "$nin") for items in ([], [1, None], ["a", 2.5])]
    filters = [{"a": test} for test in tests] + [{"$or": [{"a": 1}, {"a.b": 1}]}]
    for where, metadata in product(filters, [{}, *({"a": value} for value in values)]):
        clauses = compile_where(where)
        columns = FieldColumns()
        columns.append(0, list(flatten(metadata)))
        expected = all(columns.matching(clause, 1)[0] for clause in clauses)
        only = FeedFilter(None, RecallFilter(where=clauses, key_prefix="k"), b"", WatchState())
        version = Version(None, "key", flatten(metadata))
        assert only.accepts(version) == expected, (where, metadata)
        assert not expected or only.anchors.intersection(anchors_of(version))
