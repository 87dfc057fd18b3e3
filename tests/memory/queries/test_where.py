"""Compiling `where`: its limits, its stored encoding and its wire form."""

import hashlib
from dataclasses import replace
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hive.errors import ConfigError, MalformedFrame
from hive.memory.queries import where as module
from hive.memory.queries.filters import RecallFilter
from hive.memory.queries.where import CONDITION_COUNT_MAX, VALUE_COUNT_MAX, compile_where, flatten
from hive.protocol.reach.kinds import RECALL_KINDS, WhereQuestion
from tests.memory.queries.helpers import EITHER

MANY = {f"f{n}": n for n in range(5_000)}


@pytest.mark.parametrize(
    ("where", "problem"),
    [
        ({"x" * 2**20: MANY}, "field name"),
        ({"x" * 30_000: MANY}, "conditions"),
        ({"$or": [{name: 1} for name in MANY]}, "conditions"),
        ({"a": {"$in": [1] * (VALUE_COUNT_MAX + 1)}}, "values"),
        ({"a": {"$eq": {"b": [[1] * 1_000] * 1_000}}}, "values"),
        *(({name: x}, "list of") for name in ("$or", "$and") for x in ([], [{}], [1], {"a": 1})),
        ({"$not": {"a": 1}}, "operator"),
    ],
)
def test_a_filter_is_refused_before_the_work_that_exceeds_a_limit(where, problem, monkeypatch):
    encoded = []
    monkeypatch.setattr(module, "_encoded", lambda value: encoded.append(value) or b"")
    with pytest.raises(ConfigError, match=problem):
        compile_where(where)
    assert len(encoded) <= CONDITION_COUNT_MAX


@given(st.integers(1, 2**255) | st.floats(0, exclude_min=True, allow_infinity=False))
def test_fields_have_the_encoding_of_stored_indexes(number):
    exact = Decimal(str(number))
    digits = "".join(map(str, exact.as_tuple().digits)).rstrip("0").encode()
    *_, (path, value) = flatten({"a": {"é": [number]}})
    assert value == b"n\3" + (exact.adjusted() + 1_000).to_bytes(2) + digits
    assert path == hashlib.blake2b("a.é".encode(), digest_size=8, person=b"elements").digest()


def question(where):
    wanted = RecallFilter(where=compile_where(where))
    return WhereQuestion.of("text", 5, wanted, is_exact=False, is_keyword=False)


@pytest.mark.parametrize(
    ("where", "kind"),
    [
        ({"$and": [{"a": {"$in": [1]}}, {"b": {"$ne": 2, "$gte": "1234567"}}]}, "recall-where"),
        (EITHER, "recall-or"),
    ],
)
def test_a_remote_filter_uses_the_oldest_query_format_that_can_express_it(where, kind):
    received = RECALL_KINDS[kind].from_body_untrusted(question(where).to_body())
    assert received.filter(frozenset()).where == compile_where(where)


@pytest.mark.parametrize("steps", [(), (0,) * 6, (0, 2, 0, 0, 0, 0)])
def test_steps_that_do_not_fit_the_conditions_are_malformed(steps):
    with pytest.raises(MalformedFrame):
        replace(question(EITHER), postfix=steps).filter(frozenset())
