"""Standbys that exchange their copies in any order end with one value, in which endings win."""

import json
from dataclasses import replace
from itertools import permutations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.errors import ConfigError
from hive.memory.sharing import Decision, Sharing
from hive.node.projects.identity import Identity
from hive.node.projects.off_periods import OffSwitch, shared_times
from hive.node.projects.project_table import ProjectEntry
from hive.node.standbys.kind import VALUE_BYTES_MAX
from hive.node.standbys.kinds.base import canonical_json
from hive.node.standbys.kinds.cases import SharedCase
from hive.node.standbys.kinds.projects import with_received
from hive.node.workloads.rules import Rule, merged_rules, succeeding


def converged(copies, merge):
    copies = list(copies)
    for receiver, sender in [*permutations(range(len(copies)), 2)] * 2:
        copies[receiver] = merge(copies[receiver], copies[sender])
    assert all(copy == copies[0] for copy in copies)
    return copies[0]


def rule(name, agent=""):
    return Rule(name, name, ("hive",), "*", agent or f"{name}-*", (), 9, "", "", ("EdDSA",), False)


def test_a_removal_wins_over_its_rule_but_not_over_a_later_addition():
    removed = replace(rule("ci"), is_removed=True)
    again = succeeding([removed], rule("ci"))
    for copies in permutations([(rule("ci"), rule("web")), (removed,)]):
        assert set(converged(copies, merged_rules)) == {removed, rule("web")}
        assert set(converged([*copies, (again,)], merged_rules)) == {again, rule("web")}
    assert again.accepted_audiences == ["hive"]
    full = replace(rule("ci"), audiences=("hive",) * 16)
    with pytest.raises(ConfigError, match="at most 15"):
        succeeding([removed], full)


def test_rules_with_overlapping_agent_names_are_both_removed():
    for copies in permutations([(rule("ci"),), (rule("other", "ci-x*"),), (rule("web"),)]):
        rules = converged(copies, merged_rules)
        assert [found.name for found in rules if not found.is_removed] == ["web"]


@settings(max_examples=60)
@given(st.lists(st.tuples(st.integers(0, 2), st.sampled_from(["flip", 0, 1, 2])), max_size=12))
def test_the_last_switch_wins_and_no_time_of_turning_off_is_lost(steps):
    switches = [OffSwitch()] * 3
    is_off = False
    starts = []
    for now, (machine, action) in enumerate(steps, 1):
        own = switches[machine]
        if action != "flip":
            switches[machine] = shared_times([own, switches[action]])
        elif is_off := not own.is_off:
            switches[machine] = own.turned_off("clone", now)
            starts.append(now)
        else:
            switches[machine] = own.turned_on(now)
    final = converged(switches, lambda *pair: shared_times(pair))
    assert final.is_off == is_off
    assert all(final.was_off(at, at) or (is_off and final.off_since_ms <= at) for at in starts)


@pytest.mark.parametrize("stopped_ms", [5, 6])
def test_a_stop_wins_over_a_start_that_is_not_later(stopped_ms):
    start = Sharing("shop", bound="ann/shop", decision=Decision.SHARED, changed_ms=5)
    stop = Sharing("shop", decision=Decision.PRIVATE, changed_ms=stopped_ms)
    for own, other in permutations((start, stop)):
        table = [ProjectEntry(own._replace(is_decided_here=True), Identity("ab", "ab"))]
        (entry,) = with_received(table, [ProjectEntry(other, Identity("ab", "ab"))])
        assert entry.sharing.announced == stop._replace(left=("ann/shop",), stopped="ann/shop")


def test_a_large_case_is_partial_until_all_its_pages_have_arrived():
    items = {f"entry/{number:064x}": [0, 1] for number in range(5_000)}
    case, *pages = reversed(list(SharedCase("ab", 1, len(items), items).pages()))
    assert pages
    for page in pages:
        assert len(canonical_json(page)) < VALUE_BYTES_MAX
        assert json.loads(case.writes(0)[-1].value)["is_partial"]
        case = case.merged(page)
    assert (case.items, json.loads(case.writes(0)[-1].value)["is_partial"]) == (items, False)


def test_only_a_later_search_closes_a_gap():
    opened = SharedCase("ab", 1, 1, {"gap/1": [5, ["acme", "tag"]]})
    for at_ms, is_open in ((4, True), (5, True), (6, False)):
        closed = opened._replace(items={"gap/1": [at_ms, None]})
        assert bool(converged([opened, closed], SharedCase.merged).values("gap/")) == is_open
