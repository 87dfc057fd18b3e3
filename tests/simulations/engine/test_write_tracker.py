from simulations.engine.measurement_text import text_rows
from simulations.sweeps.trial import run
from tests.simulations.sweeps.helpers import case_with, event


def measured(case):
    outcome = run(case)
    assert not outcome.violations
    return outcome.to_plain()["measurements"]


def test_a_stopped_node_refuses_writes_and_does_not_delay_the_others():
    data = measured(case_with(event(fault="outage", region="ap", at_s=1), (2, 0), (3, 2), (4, 0)))
    assert data["writes"]["refused_by_reason"] == {"node_down": 1}
    assert data["delivery"]["never_delivered"] == 0
    assert 42 < data["delivery"]["later"]["max_ms"] < 60  # from eu to us
    assert data["timeline"]["faults"] == [{"name": "outage: ap", "from_s": 1, "until_s": 6}]
    refusals = {x["at_s"]: x["writes"]["refused"] for x in data["timeline"]["intervals"]}
    assert refusals == {2: 0, 3: 1, 4: 0}


def test_delivery_waits_for_a_holder_that_is_only_slow():
    slow = event(fault="delay", delay_ms=900, region="ap", at_s=3)
    data = measured(case_with(slow, (0, 0), (3, 0)))
    assert data["delivery"]["later"]["max_ms"] > 1_010
    assert dict(text_rows(data))["time to catch up"] == "no node had missed a write"


def test_each_fault_is_timed_from_its_own_end_and_delivery_leaves_out_whom_it_cut_off():
    faults = event(fault="partition", region="ap", at_s=1, for_s=3)
    faults += event(fault="outage", region="us", at_s=9, for_s=2)
    case = case_with(faults, (0, 0), (2, 0), (10, 0), inject_s=20)
    data = measured(case)
    assert data["delivery"]["later"]["max_ms"] < 250
    assert [(x["fault"], x["ended_s"]) for x in data["recoveries"]] == [
        ("partition: ap", 4),
        ("outage: us", 11),
    ]
    for recovery in data["recoveries"]:
        assert recovery["catch_up"]["timed"] == 1
        assert 0 < recovery["catch_up"]["max_s"] <= recovery["converged_s"] < 9
    assert data["converged_s"] == data["recoveries"][-1]["converged_s"]


def test_a_death_is_false_only_if_the_node_could_be_reached():
    cut = measured(case_with(event(fault="partition", region="ap"), inject_s=25))
    lossy = measured(case_with(event(fault="loss", loss=1, region="ap"), inject_s=25))
    assert cut["false_deaths"] == 0
    assert lossy["false_deaths"] > 0
