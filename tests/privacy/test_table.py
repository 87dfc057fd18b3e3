import pytest

from hive.api.aggregates.queries import make_query
from hive.memory.deltas.bodies import REMOVED
from hive.memory.queries.filters import RecallFilter
from tests.privacy.helpers import counts, memory

DAY_MS = 86_400_000


def test_what_matches():
    records = [
        memory(0, "Two otters swam", kind="fact", tags=("a", "a", "p1")),
        memory(1, "Two otters swam", tags=("a", "p1", "p2")),
        memory(2),
        memory(3, "heron", replaces=2),
        memory(4),
        memory(5, REMOVED, replaces=4),
        memory(6, REMOVED, replaces=0, org=b"bell"),
    ]
    for fields, expected in (
        ({}, 3),
        ({"text": "OTTER"}, 2),
        ({"text": "otter heron"}, 0),
        ({"tags": ("a", "p2")}, 1),
        ({"kinds": ("fact", "other")}, 1),
        ({"edges_ms": (2, 4)}, 1),
        ({"expired_ms": 2}, 1),
        ({"unit": "tag:p"}, 1),
        ({"unit": "source"}, 0),
    ):
        assert counts(records, **fields) == {"": expected}, fields
        assert counts([], **fields) == {"": 0}
    assert counts(records, by="tag", labels=("z", "a")) == {"z": 0, "a": 2}
    assert counts([], by="tag") == counts(records, by="relation") == {}


@pytest.mark.parametrize(
    ("until_ms", "expected"), [(2 * DAY_MS, [1, 1]), (2 * DAY_MS + 1, [1] * 3)]
)
def test_a_memory_at_midnight_does_not_count_for_the_day_before(until_ms, expected):
    records = [memory(day, created_at_ms=day * DAY_MS or 1) for day in range(3)]
    query = make_query("n", "", RecallFilter(since_ms=0, until_ms=until_ms), "time", (), "day")
    assert list(counts(records, by="time", edges_ms=query.edges_ms).values()) == expected
