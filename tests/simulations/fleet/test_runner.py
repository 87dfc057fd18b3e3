"""Scenario files at the fleet level."""

import pytest

from hive.errors import ConfigError
from simulations.fleet import world
from simulations.fleet.settings import FAULTS
from simulations.peers.faults.swarm import DRAWS
from simulations.sweeps.scenario import parse, with_settings
from simulations.sweeps.trial import Trial, case_of, run

SMALL = """
[world]
level = "fleet"
nodes = 4
regions = ["north", "south"]
clusters = 2
[phases]
warm_s = 10
inject_s = 20
[users]
write_rate = 0.5
shared_percent = 100
"""


def case(text="", **settings):
    return case_of(with_settings(parse(SMALL + text, "small"), settings), 1)


def measured(outcome):
    assert outcome.violations == ()
    figures = outcome.to_plain()["measurements"]
    assert figures["delivery"]["never_delivered"] == 0
    return figures


def test_a_fleet_and_peers_agree_on_delivery_over_a_users_matrix(tmp_path):
    (matrix := tmp_path / "rtt.txt").write_text("0 300\n300 0\n")
    for level in ("fleet", "peers"):
        outcome = run(case(level=level, matrix=str(matrix)))
        figures = measured(outcome)
        assert outcome.level == level
        assert figures["writes"]["accepted"] == 10
        assert 150 < figures["delivery"]["later"]["p50_ms"] < 200


def test_cells_start_formed_and_a_seed_repeats():
    short = case(warm_s="1", inject_s="1", converge_s="1")
    fleet = Trial(short).world
    fleet.start_joined(fleet.nodes)
    for node in fleet.nodes:
        live = {member.peer for member in node.machine.hierarchy.cell.view.live()}
        assert live == {each.id for each in fleet.nodes[node.number % 2 :: 2]}
    assert run(short).digest == run(short).digest


@pytest.mark.parametrize(
    "event",
    [
        'fault = "outage"\nregion = "south"\nat_s = 2\nfor_s = 15',
        'fault = "partition"\nregion = "south"\nat_s = 2\nfor_s = 15',
        'fault = "replacement"\nper_hour = 100\nfor_s = 2',
    ],
)
def test_a_fleet_catches_up_after_a_fault(event):
    outcome = run(case(f"[[events]]\n{event}"))
    figures = measured(outcome)
    assert outcome.faults
    if "partition" in event:
        assert figures["catch_up"]["timed"] == 4
    else:
        assert outcome.sometimes["restarted"]


def test_holders_of_a_private_namespace_find_each_other_across_cells(monkeypatch):
    monkeypatch.setattr(world, "REMOTE_CONTACT_COUNT", 2)
    orgs = str([f"org-{number}" for number in range(11)])
    private = case(nodes="22", orgs=orgs, root_holders="1", shared_percent="0", converge_s="30")
    assert measured(run(private))["delivery"]["timed"] == 10


@pytest.mark.parametrize(
    ("setting", "value"),
    [
        ("governance.voters", "3"),
        ("liars.count", "1"),
        ("world.small_dht", "true"),
        ("faults.corruption", "1"),
        ("faults.all", "0.5"),
        ("residency.commons/north", '["north"]'),
    ],
)
def test_a_fleet_refuses_by_name_what_it_cannot_model(setting, value):
    with pytest.raises(ConfigError, match=f"a fleet cannot model {setting}"):
        case(**{setting: value})


def test_a_cell_above_the_products_limit_is_refused():
    with pytest.raises(ConfigError, match="513 nodes, and hive allows 512"):
        run(case(nodes="513", clusters="1", regions='["north"]'))


def test_a_fleet_survives_every_drawn_fault_that_it_accepts():
    assert set(FAULTS) <= set(DRAWS)
    outcome = run(case(inject_s="30", **{f"faults.{name}": "1" for name in FAULTS}))
    assert outcome.violations == ()
    assert set(outcome.faults) == set(FAULTS)


def test_first_writes_of_new_agents_cross_once_and_no_relay_fetches_records():
    settings = {"nodes": "12", "warm_s": "20", "inject_s": "3", "write_rate": "3"}
    figures = measured(run(case(new_agent_percent="100", shared_namespaces="3", **settings)))
    assert figures["delivery"]["first"]["timed"] == 9
    assert figures["delivery"]["max_ms"] < 80  # the link between the regions takes 42 ms
    assert 1 <= figures["copies_per_delivery"] <= 1.05
    by_kind = figures["bytes_by_kind_per_s"]
    assert {"push", "records", "membership"} <= set(by_kind)
    assert "want-records" not in by_kind
    assert sum(by_kind.values()) == pytest.approx(figures["bytes_per_node"]["mean_per_s"])
