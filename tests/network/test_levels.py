"""Runs a scenario as real processes, as peers and as a fleet, and compares the three.

Times depend on the host, so they are only saved, as JSON files under pytest's `--basetemp`.
"""

import json
from pathlib import Path

import pytest

from simulations.engine.runs.provenance import origin
from simulations.sweeps import trial
from simulations.sweeps.scenario import LEVELS, load, with_settings
from tests.network.network_scenario import await_writes, measure, warm_nodes
from tests.support.node.node_world import seconds

pytestmark = pytest.mark.release

SEED = 0


def test_simulated_traffic_is_within_a_factor_of_two_of_real_traffic(
    namespaces, launcher, tmp_path
):
    scenario = load(str(Path(__file__).with_name("twenty.toml")))
    with warm_nodes(scenario, tmp_path, launcher) as made:
        real = summary(measure(made, trial.case_of(scenario, SEED)))
        real["newcomer_s"] = time_newcomer(made)
    results = {"real": real} | {level: simulate(scenario, level, SEED) for level in LEVELS}
    save(results, tmp_path.parent / "levels.json")

    assert_alike(results)


def test_real_and_simulated_nodes_catch_up_over_slow_links(namespaces, launcher, tmp_path):
    scenario = load(str(Path(__file__).with_name("twelve.toml")))
    with warm_nodes(scenario, tmp_path, launcher) as made:
        real = summary(measure(made, trial.case_of(scenario, SEED)))
    results = {"real": real} | {level: simulate(scenario, level, SEED) for level in LEVELS}
    save(results, tmp_path.parent / "levels-slow-links.json")

    assert_alike(results)
    assert all(result["catch_up"]["unfinished"] == 0 for result in results.values())


def assert_alike(results):
    real = results["real"]
    for simulated in map(results.get, LEVELS):
        assert simulated["writes"] == real["writes"]
        assert simulated["delivery"]["never_delivered"] == 0
        ratio = simulated["bytes_per_node"]["mean_per_s"] / real["bytes_per_node"]["mean_per_s"]
        assert 0.5 < ratio < 2


def simulate(scenario, level, seed):
    outcome = trial.run(trial.case_of(with_settings(scenario, {"level": level}), seed))
    assert not outcome.violations
    return {**summary(outcome.measurements), "cpu_s": outcome.cpu_s}


def summary(measurements):
    return {key: value for key, value in measurements.to_plain().items() if key != "timeline"}


def save(results, path):
    path.write_text(json.dumps(origin() | results, indent=2) + "\n")


def time_newcomer(made):
    """Seconds from its invite until a new node holds every write and may write itself."""
    began_s = seconds()
    made.start(host := made.invited("acme", "newcomer", writer=True))
    await_writes(made, [host])
    made.everywhere(lambda each: each.call("capabilities")["can_write"], "can write", [host])
    return seconds() - began_s
