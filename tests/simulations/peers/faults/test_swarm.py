from __future__ import annotations

from simulations.sweeps.scenario import parse, with_settings
from simulations.sweeps.trial import case_of
from tests.simulations.peers.world.helpers import SMALL


def test_leaving_one_fault_out_leaves_the_draws_of_the_others() -> None:
    scenario = parse(SMALL.replace("0.2", "1"), "small")
    without = with_settings(scenario, {"faults.loss": "0"})
    kept = [fault for fault in case_of(scenario, 1).faults if fault.name != "loss"]
    assert kept == list(case_of(without, 1).faults)
    assert len({fault.name for fault in kept}) >= 30
