"""How `hive bench fleet` searches for the highest rate, and judges its working agents."""

from types import SimpleNamespace

import pytest

from hive.errors import ConfigError
from simulations.benchmarks.federation import fleet
from simulations.benchmarks.federation.fleet_report import Audit, Latency, Step, highest_sustained
from simulations.benchmarks.federation.fleet_work import audit, next_rate
from simulations.benchmarks.fixtures.team_work import Samples, Task

QUICK = Latency.of([0.1] * 99 + [9])
SLOW = Latency.of([0.1] * 98 + [9, 9])


def step(rate, is_complete=True, calls=QUICK, delivery=QUICK):
    return Step(rate, 50, is_complete, rate, calls, {"delivery": delivery}, {}, 1, 0)


@pytest.mark.parametrize(
    ("capacity", "failure"),
    [(3, {"calls": SLOW}), (55, {"delivery": SLOW}), (130, {"is_complete": False})],
)
def test_nine_steps_find_the_capacity_within_a_tenth(capacity, failure):
    steps = []
    for _ in range(9):
        rate = next_rate(steps)
        steps.append(step(rate, **(failure if rate > capacity else {})))
    assert 0.9 * capacity <= highest_sustained(steps).actions_per_s <= capacity


def test_one_disturbed_step_does_not_end_the_search():
    steps = [step(next_rate([]), calls=SLOW)]
    for _ in range(8):
        steps.append(step(next_rate(steps)))
    assert highest_sustained(steps).actions_per_s > 4 * steps[0].actions_per_s


def test_more_agents_than_open_files_are_refused_before_anything_is_written(tmp_path):
    with pytest.raises(ConfigError, match="100,000 connected agents"):
        fleet.measure(working_s=600, keep=tmp_path / "fleet")
    assert not (tmp_path / "fleet").exists()


@pytest.mark.parametrize(
    ("acknowledged", "second_listing", "watchers", "faults"),
    [
        ("a", "a", ["ann", "bob"], (0, 0, 0)),
        ("", "a", ["ann"], (1, 0, 0)),
        ("a", "", ["ann", "bob"], (0, 1, 0)),
        ("ab", "a", ["ann", "bob"], (2, 0, 1)),
        ("a", "b", ["ann", "bob"], (2, 0, 1)),
    ],
)
def test_the_audit_finds_lost_events_and_missing_or_double_results(
    acknowledged, second_listing, watchers, faults
):
    team = [SimpleNamespace(name="ann"), SimpleNamespace(name="bob")]
    task = Task("task", team, Samples(), set(acknowledged), {(name, "a") for name in watchers})
    assert audit([task], [{"task": ["a"]}, {"task": list(second_listing)}]) == Audit(1, 2, *faults)
