import json

import pytest

from simulations.sweeps.plausibility import warnings_of
from simulations.sweeps.scenario import load, names, parse, with_settings
from tests.simulations.sweeps.helpers import THREE, event
from tests.support.simulations.tiny_world import simulate


@pytest.mark.parametrize(
    ("text", "said", "remedy"),
    [
        ("[world]\nnodes = 400", "warm_s to at least 55", {"warm_s": "55"}),
        ("[world]\nnodes = 400", "take 40 s to start", {"level": "fleet"}),
        ('[world]\nmatrix = "0 .1 .2\\n.1 0 .3\\n.2 .3 0"', "is 0.3 ms", {"matrix": ""}),
        (event(fault="replacement", per_hour=0.05), "1 of 320 seeds", {"inject_s": "14400"}),
        (event(fault="outage", per_hour=8, region="ap"), "1 of 10 seeds", {"events.1.share": "0"}),
    ],
)
def test_a_misleading_plan_gets_a_warning(text, said, remedy):
    scenario = parse(text, "test")
    (warning,) = warnings_of(scenario)
    assert said in warning
    assert not list(warnings_of(with_settings(scenario, remedy)))


def test_no_built_in_scenario_gets_a_warning():
    assert not [warning for name in names() for warning in warnings_of(load(name))]


def test_a_warning_does_not_stop_a_run_or_enter_its_json(tmp_path):
    (tmp_path / "rare.toml").write_text(THREE + event(fault="replacement", per_hour=0.05))
    result = simulate("run", tmp_path / "rare.toml", "--set", "nodes=1", "--json")
    assert "event 1 (replacement) happens in only" in result.stderr
    assert json.loads(result.stdout)["faults"] == {}
