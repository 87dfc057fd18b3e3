"""Matching, contribution bounds, noise and the grant's syntax."""

import math
from collections import Counter
from statistics import pstdev
from types import SimpleNamespace

import opendp.prelude as dp
import pytest

from hive.api.aggregates.queries import make_query
from hive.memory.deltas.bodies import REMOVED, Content, body_for
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held, State
from hive.memory.queries.filters import RecallFilter
from hive.policy.document import check
from hive.policy.grants import DELTA_UNITS, Grant, Loss
from hive.policy.model import PolicyError
from hive.privacy.accounting import epsilon_of
from hive.privacy.bounding import Bounds, bounded_counts
from hive.privacy.noise import add_noise, scale_for
from hive.privacy.table import RecordTable
from hive.protocol.aggregates.messages import Query
from hive.wire.randomness import Stream
from tests.support.privacy.privacy_world import grant

DAY_MS = 86_400_000


def memory(number, text="otter", replaces=None, author=b"a", org=b"acme", **fields):
    target = None if replaces is None else replaces.to_bytes(32)
    body = body_for(Content(text, supersedes=target, **fields), bytes(32)).to_body()
    kind = Kind.SUPERSEDE if target else Kind.MEMORY
    header = SimpleNamespace(kind=kind, namespace="n", hlc=(1 + number) << 16, author=author)
    return SimpleNamespace(id=number.to_bytes(32), header=header, body=body), org


def counts(records, unit="memory", bounds=None, expired_ms=0, **fields):
    table, query = RecordTable(unit), Query(salt=bytes(32), namespace="n", **fields)
    table.add((Held(row, delta, State.LIVE), org) for row, (delta, org) in enumerate(records))
    return bounded_counts(table, query, {"n": expired_ms}, bounds or Bounds(9, 9))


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


def test_the_bound_favours_no_label():
    found = counts(
        [memory(n, tags=tuple("abc")) for n in range(900)], bounds=Bounds(1, 1), by="tag"
    )
    assert sum(found.values()) == 900
    assert all(250 < found[each] < 350 for each in "abc")


def test_a_units_own_tag_takes_no_share_from_the_labels_to_discover():
    records = [memory(n, tags=(f"p{n}", "flu")) for n in range(20)]
    assert counts(records, "tag:p", Bounds(1, 1), by="tag") == {"flu": 20}


@pytest.mark.parametrize(
    ("until_ms", "expected"), [(2 * DAY_MS, [1, 1]), (2 * DAY_MS + 1, [1] * 3)]
)
def test_a_memory_at_midnight_does_not_count_for_the_day_before(until_ms, expected):
    records = [memory(day, created_at_ms=day * DAY_MS or 1) for day in range(3)]
    query = make_query("n", "", RecallFilter(since_ms=0, until_ms=until_ms), "time", (), "day")
    assert list(counts(records, by="time", edges_ms=query.edges_ms).values()) == expected


def test_the_noise_has_its_scale_and_the_interval_its_coverage():
    figures = add_noise(dict.fromkeys(map(str, range(5000)), 0), Bounds(4, 3), Loss(5000))
    draws = [count for _, count in figures.counts]
    assert pstdev(draws) == pytest.approx(60, rel=0.07)  # both at 7 standard errors
    assert sum(abs(x) <= figures.margin for x in draws) / 5000 == pytest.approx(0.95, abs=0.022)


@pytest.mark.parametrize("bounds", [Bounds(1, 1), Bounds(100, 3)])
@pytest.mark.parametrize("cost", [Loss(100, 1000), Loss(50_000, 10**5), Loss(10**9, 10**5)])
def test_the_threshold_hides_one_units_labels_within_delta(bounds, cost):
    figures = add_noise({"rare": bounds.per_label, "fre\0quent": 10**6}, bounds, cost)
    assert [label for label, _ in figures.counts] == ["fre\0quent"]
    scale = scale_for(bounds, cost.rho)
    weights = [math.exp(-((x / scale) ** 2) / 2) for x in range(int(12 * scale) + 9)]
    tail = sum(weights[figures.threshold - bounds.per_label :]) / (2 * sum(weights) - 1)
    assert bounds.labels * tail <= cost.delta / DELTA_UNITS


@pytest.mark.parametrize("rho", [0.0001, 0.005, 0.1, 2, 100])
def test_epsilon_agrees_with_opendp(rho):
    space = dp.atom_domain(T=int), dp.absolute_distance(T=int)
    gaussian = dp.m.make_gaussian(*space, (2 * rho) ** -0.5)
    exact = dp.c.make_zCDP_to_approxDP(gaussian).map(1).epsilon(1e-6)
    assert exact <= epsilon_of(rho) <= exact * 1.001 + 0.001


@pytest.mark.parametrize(
    ("settings", "problem"),
    [
        (grant(0), "line 4: invalid `rho`"),
        (grant(math.nan), "invalid `rho`"),
        (grant(unit="tag:p*"), "line 5: invalid `unit`"),
        (grant(delta=0.5), "invalid `delta`"),
        (grant(max_count=2), "counts once"),
        (grant(epsilon=1), "unknown key"),
        (grant() * 2, "line 6: bell has two"),
        ('[[aggregates]]\norg = "bell"\nrho = 1', "`unit` is missing"),
    ],
)
def test_a_wrong_grant_is_refused_with_its_line(settings, problem):
    with pytest.raises(PolicyError, match=problem):
        check(f'namespace = "acme"\n{settings}')
