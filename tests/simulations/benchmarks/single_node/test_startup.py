import pytest

from hive.errors import StateError
from simulations.benchmarks.single_node import startup
from tests.simulations.benchmarks.helpers import script


@pytest.mark.slow
@pytest.mark.release
def test_a_baseline_that_recalls_nothing_gets_no_figure(tmp_path):
    with pytest.raises(StateError, match="old did not recall"):
        startup.measure(1, baseline=script(tmp_path / "old", "#!/bin/sh\necho recall\n"))


@pytest.mark.parametrize(("slow", "key"), [("list_cpu_s", "list"), ("remember_cpu_s", "remember")])
def test_one_slow_command_misses_the_goal(slow, key):
    fast = {"hive": 0.4, "baseline": 1.0}
    times = dict.fromkeys(("cpu_s", "up_cpu_s", "list_cpu_s", "remember_cpu_s"), fast)
    assert startup.StartupReport(**times).goal_met
    report = startup.StartupReport(**times | {slow: {"hive": 1.2, "baseline": 1.0}})
    assert not report.goal_met
    assert report.as_dict()[key]["ratio"] == 1.2
    assert "1.20 (goal 1.0)" in report.text()
