from collections import Counter

import pytest

from hive.memory.deltas.bodies import REMOVED
from hive.policy.grants import Grant
from hive.privacy.bounding import Bounds
from hive.protocol.aggregates.messages import Query
from hive.wire.randomness import Stream
from tests.privacy.helpers import counts, memory


@pytest.mark.parametrize("unit", ["memory", "author", "source", "tag:p"])
def test_removing_one_unit_moves_the_counts_within_the_bounds(unit):
    stream, reached = Stream(b"", unit), set()
    terms = Grant("bell", 1, unit, max_count=1 if unit == "memory" else 2, max_labels=2)
    for _ in range(6):
        records, owners = [], []
        for number in range(40):
            target, who = (
                stream.below(number) if number and stream.below(2) else None,
                stream.below(4),
            )
            family = number if target is None else owners[target]
            owners.append(family if unit == "memory" else who)
            text, tags = (
                ("otter", "otter", "heron", REMOVED)[stream.below(4)],
                (f"p{who}", *stream.sample("abcde", 3)),
            )
            records.append(
                memory(number, text, target, bytes([who]), source=f"s{who}:1", tags=tags)
            )
        for fields in (
            {"text": "otter"},
            {"by": "tag"},
            {"by": "tag", "labels": tuple("abc")},
            {"by": "time", "edges_ms": (0, 10, 20, 30, 50)},
        ):
            bounds = Bounds.of(terms, Query(salt=b"", namespace="n", **fields))
            whole = counts(records[::-1], unit, bounds, **fields)
            for removed in range(4):
                rest = [r for r, owner in zip(records, owners, strict=True) if owner != removed]
                change = Counter(whole)
                change.subtract(counts(rest, unit, bounds, **fields))
                moved = [each for each in change.values() if each]
                assert len(moved) <= bounds.labels
                assert all(0 < each <= bounds.per_label for each in moved)
                reached.add((len(moved), max(moved, default=0)))
    assert (2, terms.max_count) in reached


def test_the_bound_favours_no_label():
    found = counts(
        [memory(n, tags=tuple("abc")) for n in range(900)], bounds=Bounds(1, 1), by="tag"
    )
    assert sum(found.values()) == 900
    assert all(250 < found[each] < 350 for each in "abc")


def test_a_units_own_tag_takes_no_share_from_the_labels_to_discover():
    records = [memory(n, tags=(f"p{n}", "flu")) for n in range(20)]
    assert counts(records, "tag:p", Bounds(1, 1), by="tag") == {"flu": 20}
