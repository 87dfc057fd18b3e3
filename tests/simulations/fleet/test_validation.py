"""A small version of the manual's validation: `whole_cells` against the whole run."""

from functools import cache

import pytest

from simulations.sweeps.scenario import parse, with_settings
from simulations.sweeps.trial import case_of, run

pytestmark = pytest.mark.slow

SCENARIO = """
[world]
level = "fleet"
nodes = 48
regions = ["a", "b", "c"]
[phases]
warm_s = 12
inject_s = 50
[users]
write_rate = 1
batch_count_max = 1
memory_bytes = 2000
[[events]]
fault = "outage"
region = "a"
at_s = 6
for_s = 44
"""


def outcome_of(**settings):
    return run(case_of(with_settings(parse(SCENARIO, "validation"), settings), 1))


@cache
def figures(whole_cells):
    outcome = outcome_of(whole_cells=str(whole_cells))
    assert outcome.violations == ()
    return outcome.to_plain()["measurements"]


def test_the_shortcut_agrees_with_the_whole_run():
    whole, short = figures(0), figures(1)
    for scope in ("private", "shared"):
        expected, found = whole[scope], short[scope]
        refusals = [each["writes"]["refused_by_reason"] for each in (expected, found)]
        assert refusals[1]["node_down"] == refusals[0]["node_down"] > 0
        assert refusals[1]["not_fresh"] == pytest.approx(refusals[0]["not_fresh"], abs=1)
        assert found["delivery"]["never_delivered"] == 0
        p50_ms = expected["delivery"]["p50_ms"]
        assert found["delivery"]["p50_ms"] == pytest.approx(p50_ms, rel=0.15)
    assert short["converged_s"] == pytest.approx(whole["converged_s"], abs=5)
    assert short["catch_up"]["max_s"] == pytest.approx(whole["catch_up"]["max_s"], abs=5)
    assert short["links"]["all"]["nodes"] == pytest.approx(whole["links"]["all"]["nodes"])
    for role in ("all", "cluster_super_peer"):
        for direction in ("sent", "received"):
            mean = whole["links"][role][direction]["mean_per_s"]
            assert short["links"][role][direction]["mean_per_s"] == pytest.approx(mean, rel=0.25)


def test_a_seed_repeats_and_the_outcome_says_what_was_run():
    brief = {"warm_s": "5", "inject_s": "4", "events.1.at_s": "1", "events.1.for_s": "2"}
    first, second = (outcome_of(whole_cells="1", **brief) for _ in range(2))
    assert first.digest == second.digest
    assert (first.shape["nodes"], first.shape["cells"], first.shape["whole_cells"]) == (48, 3, 1)
    assert 16 + 2 * 3 <= first.shape["nodes_run"] <= 16 + 2 * 6


def test_a_super_peer_of_a_partial_cell_receives_each_shared_write():
    """Its parent may be in its cell, while the parent of its counterpart is outside."""
    settings = {"nodes": "120", "cells": "4", "whole_cells": "1", "shared_percent": "100"}
    without_outage = SCENARIO.partition("[[events]]")[0]
    scenario = with_settings(parse(without_outage, "validation"), settings | {"inject_s": "10"})
    links = run(case_of(scenario, 2)).to_plain()["measurements"]["links"]
    member, super_peer = (
        links[role]["received"]["by_kind"]["push"]["mean_per_s"]
        for role in ("member", "cell_super_peer")
    )
    assert super_peer == pytest.approx(member, rel=0.2)
