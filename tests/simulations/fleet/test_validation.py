"""Compares `whole_cells` with the whole run. The manual has a larger comparison."""

import pytest

from simulations.engine.runs.figures import values_of
from simulations.sweeps.scenario import parse, with_settings
from simulations.sweeps.trial import Trial, case_of, run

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


SMALL = """
[world]
level = "fleet"
nodes = 40
regions = ["a", "b"]
clusters = 2
cells = 2
[phases]
warm_s = 6
inject_s = 16
[users]
writes = 40
shared_percent = 100
batch_count_max = 1
memory_bytes = 8000
forgets = 0
recalls = 0
[[events]]
fault = "outage"
region = "b"
at_s = 4
for_s = 12
"""


def outcome_of(text=SCENARIO, **settings):
    return run(case_of(with_settings(parse(text, "validation"), settings), 1))


LONG_PARTITION = {"events.1.fault": "partition", "events.1.for_s": "40", "inject_s": "44"}


@pytest.mark.parametrize(
    ("settings", "printed"),
    [
        ({}, {"mean_sent_per_s", "mean_received_per_s", "delivery_to_most_p50_ms"}),
        pytest.param(
            LONG_PARTITION | {"link_mbit_s": "1"},
            {"catch_up_p50_s"},
            marks=pytest.mark.release,
        ),
    ],
    ids=["outage", "slow link"],
)
def test_every_figure_that_the_shortcut_prints_is_within_a_quarter_of_the_whole_run(
    settings, printed
):
    outcomes = [outcome_of(SMALL, whole_cells=count, **settings) for count in "01"]
    assert not any(outcome.violations for outcome in outcomes)
    whole, short = (values_of(outcome.to_plain()["measurements"]) for outcome in outcomes)
    assert short == pytest.approx({key: whole[key] for key in short}, rel=0.25)
    assert short["writes_refused"] == whole["writes_refused"]
    assert set(short) >= printed
    assert outcomes[1].to_plain()["converged_us"] is None
    assert {"catch_up_max_s", "converged_s", "peak_sent_per_s"} <= set(whole) - set(short)


def test_a_seed_repeats_and_the_outcome_says_what_was_run():
    brief = {"warm_s": "5", "inject_s": "4", "events.1.at_s": "1", "events.1.for_s": "2"}
    first, second = (outcome_of(whole_cells="1", **brief) for _ in range(2))
    assert first.digest == second.digest
    assert first.traffic == {}
    assert (first.shape["nodes"], first.shape["cells"], first.shape["whole_cells"]) == (48, 3, 2)
    assert 2 * 16 + 3 <= first.shape["nodes_run"] <= 2 * 16 + 6 + 2  # two are bootstrap nodes


def test_a_super_peer_of_a_partial_cell_receives_each_shared_write():
    """Its parent may be in its cell, while the parent of its counterpart is outside."""
    settings = {"nodes": "120", "cells": "4", "whole_cells": "1", "shared_percent": "100"}
    without_outage = SCENARIO.partition("[[events]]")[0]
    scenario = with_settings(parse(without_outage, "validation"), settings | {"inject_s": "10"})
    links = run(case_of(scenario, 2)).measurements.links.to_plain()
    member, super_peer = (
        links[role]["received"]["by_kind"]["push"]["mean_per_s"]
        for role in ("member", "cell_super_peer")
    )
    assert super_peer == pytest.approx(member, rel=0.2)


def test_a_link_of_a_partial_cell_carries_the_load_of_its_absent_members():
    scenario = with_settings(
        parse(SMALL.partition("[[events]]")[0], "validation"),
        {"whole_cells": "1", "link_mbit_s": "8", "warm_s": "3", "inject_s": "3", "writes": "6"},
    )
    trial = Trial(case_of(scenario, 1))
    trial.run()
    world, queues = trial.world, trial.world.shaper.queues()
    sent_bytes = list(trial.meter.measurements((), None).bytes_per_node.values())
    partial = [node.number for node in world.nodes if node.counterpart is not None]
    busy_us = sum(queues[number][0].busy_us(world.now_us) for number in partial)
    assert busy_us > sum(sent_bytes[number] for number in partial)  # a byte takes a microsecond
