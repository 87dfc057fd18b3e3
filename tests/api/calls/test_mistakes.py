import pytest

from hive.api.calls.mistakes import where_warnings
from tests.memory.queries.helpers import EITHER


@pytest.mark.parametrize(
    ("where", "advice"),
    [
        ({"OR": [{"user": "ann"}]}, "$or"),
        ({"must": [{"key": "user", "match": {"value": "ann"}}]}, "$and"),
        ({"$or": [{"price": {"gte": 10}}]}, "$gte"),
        ({"price": {"<": 10}}, "$lt"),
        ({"price__in": [10]}, "$in"),
        ({"metadata.user": "ann"}, "leave `metadata` out"),
        ({"user": "*"}, "$ne"),
        ({"field": "price", "operator": ">", "value": 10}, "comparison"),
    ],
)
def test_the_syntax_of_other_products_gets_a_warning(where, advice):
    (warning,) = where_warnings(where)
    assert advice in warning


def test_explicit_filters_get_no_warning():
    assert not list(where_warnings({**EITHER, "in": 1, "price.gte": 1, "user": {"$eq": "*"}}))
