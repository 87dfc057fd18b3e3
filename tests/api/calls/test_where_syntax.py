import pytest

from hive.api.calls.where_syntax import require_own_syntax, where_warnings
from hive.errors import ConfigError
from tests.memory.queries.helpers import EITHER


@pytest.mark.parametrize(
    ("where", "advice"),
    [
        ({"OR": [{"user": "ann"}]}, "$or"),
        ({"must": [{"key": "user", "match": {"value": "ann"}}]}, "$and"),
        ({"$or": [{"price": {"gte": 10}}]}, '{"price": {"$gte": VALUE}}'),
        ({"price": {"<": 10}}, "$lt"),
        ({"price": {"not": {"$gt": 10}}}, "$ne"),
        ({"price__in": [10]}, '{"price": {"$in": VALUE}}'),
        ({"field": "price", "operator": ">", "value": 10}, "$gt"),
        ({"operator": "And", "operands": [{"path": ["price"]}]}, "$and"),
    ],
)
def test_an_operator_without_a_dollar_is_refused(where, advice):
    with pytest.raises(ConfigError, match="without `\\$`") as raised:
        require_own_syntax(where)
    assert advice in raised.value.hint


@pytest.mark.parametrize(
    "where",
    [
        {**EITHER, "in": 1, "price.gte": 1, "user": {"$eq": "*"}},
        {"conditions": ["asthma"], "filters": {"colour": "red"}, "must": ["sign"]},
        {"op": "replace", "path": "/price", "value": 10},
        {"price__in": {"$eq": 1}, "not": {"$eq": {"a": 1}}},
    ],
)
def test_ordinary_fields_and_explicit_filters_pass(where):
    require_own_syntax(where)
    assert not list(where_warnings(where))


@pytest.mark.parametrize(
    ("where", "advice"),
    [({"metadata.user": "ann"}, "leave `metadata` out"), ({"user": "*"}, "$ne")],
)
def test_a_name_or_value_with_another_meaning_elsewhere_gets_a_warning(where, advice):
    (warning,) = where_warnings(where)
    assert advice in warning


def test_the_hint_finds_a_field_that_is_named_like_an_operator(served):
    place = {"namespace": "home/operators"}
    served.operator.remember("Range", metadata={"price": {"gte": 10}}, **place)
    for verb in ("list", "changes", "forget_matching"):
        with pytest.raises(ConfigError, match="without `\\$`") as raised:
            served.operator.call(verb, where={"price": {"gte": 10}}, **place)
    assert '{"price.gte": {"$eq": VALUE}}' in raised.value.hint
    assert served.operator.list(where={"price.gte": {"$eq": 10}}, **place)["memories"]
