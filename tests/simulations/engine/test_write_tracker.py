import pytest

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


@pytest.mark.parametrize(
    ("keys", "least_ms"),
    [({"fault": "partition"}, 3_000), ({"fault": "delay", "delay_ms": 900}, 1_010)],
)
def test_delivery_waits_for_the_last_running_holder(keys, least_ms):
    data = measured(case_with(event(region="ap", at_s=3, **keys), (0, 0), (3, 0)))
    assert data["delivery"]["later"]["max_ms"] > least_ms
