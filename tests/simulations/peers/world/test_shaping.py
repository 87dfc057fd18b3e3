"""Scenarios that set the speed of links. Node 2 is alone in the region `ap`."""

from dataclasses import replace

import pytest

from hive.errors import ConfigError
from simulations.engine.measurement_text import text_rows
from simulations.sweeps.scenario import parse, to_plain, with_settings
from simulations.sweeps.template import template
from simulations.sweeps.trial import case_of, parse_case, run
from tests.simulations.sweeps.helpers import THREE

LARGE = {"memory_bytes": "50000", "batch_count_max": "1", "forgets": "0", "recalls": "0"}


def scenario_with(**settings):
    return with_settings(parse(THREE, "three"), settings)


def one_write(**settings):
    """Node 0 writes 50 kB, which take 0.4 s at 1 Mbit/s."""
    case = case_of(scenario_with(**LARGE, **settings), 0)
    outcome = run(replace(case, deeds=(replace(case.deeds[0], node=0),)))
    assert not outcome.violations
    return outcome.to_plain()["measurements"]


def test_the_peers_of_a_writer_share_its_link():
    figures = one_write(link_mbit_s="1")
    assert 800 < figures["delivery"]["max_ms"] < 1_100
    assert figures["links"]["all"]["sent"]["peak_per_s"] <= 125_000 + 1_400
    assert not figures["congestion"]["is_too_slow"]


def test_a_slow_region_limits_what_its_nodes_receive():
    figures = one_write(**{"region_link_mbit_s.ap": "1"})
    assert 400 + 110 < figures["delivery"]["max_ms"] < 700


@pytest.mark.parametrize("level", ["peers", "fleet"])
def test_a_link_too_slow_for_the_load_is_reported_within_the_time_limit(level):
    scenario = scenario_with(**LARGE, link_mbit_s="0.05", converge_s="5", level=level)
    outcome = run(case_of(scenario, 0))
    assert outcome.virtual_us == 17_000_000
    assert "too slow" in dict(text_rows(outcome.to_plain()["measurements"]))["links"]


def test_speeds_survive_a_case_file_and_a_template_and_the_history_repeats():
    scenario = scenario_with(link_mbit_s="2", inject_s="2", **{"region_link_mbit_s.ap": "0.5"})
    case = case_of(scenario, 0)
    assert parse(template(scenario), "three") == scenario
    assert run(parse_case(case.to_json())).digest == run(case).digest
    assert to_plain(scenario_with(link_mbit_s="inf")) == to_plain(scenario_with())


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("[world]\nlink_mbit_s = 0", "link_mbit_s must be at least"),
        ("[world]\nlink_mbit_s = -1", "link_mbit_s must be at least"),
        ("[world]\nlink_mbit_s = nan", "link_mbit_s must be at least"),
        ("[world]\nlink_mbit_s = 'fast'", "link_mbit_s must be a number"),
        ("[region_link_mbit_s]\nap = 0", "region_link_mbit_s.ap must be"),
        ("[region_link_mbit_s]\nap = true", "region_link_mbit_s.ap must be"),
        ("[region_link_mbit_s]\nmars = 1", "region_link_mbit_s.mars: unknown region"),
    ],
)
def test_a_bad_speed_is_refused_with_its_key_and_line(text, said):
    with pytest.raises(ConfigError, match=f"line 2: {said}"):
        parse(text, "bad")
