from __future__ import annotations

from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.timeline import Timeline
from simulations.sweeps.trial import case_of, run


def test_sampling_a_trial_every_second_does_not_change_its_history() -> None:
    small = {"nodes": "3", "warm_s": "4", "inject_s": "12", "writes": "4"}
    small["regions"] = '["eu"]'  # one cell: a run may end before a restarted node rejoins a ring
    case = case_of(with_settings(load("churn"), small), 1)
    watched = Timeline(case)
    assert watched.run().digest == run(case).digest
    assert len(watched.curves["nodes up"]) >= 12
    assert watched.curves["pairs seen alive"][-1][1] == 1.0
    assert watched.curves["nodes of one content"][-1][1] == 1.0
    assert watched.curves["stale entries"][-1][1] == 0.0
