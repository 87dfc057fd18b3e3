"""The agents that `hive bench fleet` draws, and its saved progress."""

from collections import Counter

import pytest

from hive.errors import ConfigError
from simulations.benchmarks.federation import fleet
from simulations.benchmarks.federation.fleet_plan import Progress, Sizes, draw_callers
from simulations.benchmarks.federation.fleet_report import Phase
from simulations.benchmarks.fixtures.agent_load import Restart

SIZES = Sizes(agent_count=20_000, active_count=1_000, baseline_count=2_000, org_count=10)


def test_active_agents_come_from_all_nodes_and_batches_and_the_baseline_from_the_first():
    callers = draw_callers(SIZES)
    assert callers == draw_callers(SIZES)
    assert Counter(number % 20 for number in callers.active) == dict.fromkeys(range(20), 50)
    assert {number // 2_000 for number in callers.active} == set(range(10))
    assert sorted(number % 20 for number in callers.warm_up) == list(range(20))
    assert max(callers.warm_up + callers.baseline) < 2_000
    assert len({*callers.active, *callers.warm_up, *callers.baseline}) == 1_000 + 20 + 1_000


@pytest.mark.parametrize("sizes", [Sizes(99, 99, 30, 3), Sizes(99, 9, 99, 3), Sizes(99, 1, 0, 3)])
def test_a_baseline_needs_idle_agents_and_a_smaller_fleet(sizes):
    callers = draw_callers(sizes)
    assert len(set(callers.active)) == sizes.active_count
    assert callers.baseline == callers.warm_up == []


def test_progress_is_resumed_only_with_the_same_sizes(tmp_path):
    progress = Progress(SIZES, {"ann": "token"}, ["found"], {"found": Phase(1, 3, 2)})
    progress.retries["not_fresh"] += 1
    progress.restart = Restart(2, 1, 80)
    progress.save(tmp_path)
    assert Progress.load(tmp_path, SIZES) == progress
    with pytest.raises(ConfigError, match="with 1,000 active") as caught:
        Progress.load(tmp_path, Sizes(20_000, 500, 2_000, 10))
    assert "--set active_count=1000" in caught.value.hint


def test_more_active_than_enrolled_agents_are_refused():
    with pytest.raises(ConfigError, match="61 agents cannot be active"):
        fleet.measure(agent_count=60, active_count=61)
