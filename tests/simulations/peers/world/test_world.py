"""Runs small worlds of whole peers, and checks their guarantees and settings."""

from __future__ import annotations

from pathlib import Path

import pytest

from hive.errors import ConfigError
from simulations.peers.faults.catalogue import replace_identity
from simulations.peers.invariants.guarantees import PROMISES
from simulations.sweeps.scenario import load, names, parse, to_plain, with_settings
from simulations.sweeps.trial import Trial, case_of, parse_case, run
from tests.simulations.peers.world.helpers import SMALL, small
from tests.support.tiers import first_by_default


@pytest.mark.parametrize("seed", first_by_default(1, range(4)))
def test_small_worlds_keep_every_guarantee(seed: int) -> None:
    outcome = run(small(seed))
    assert outcome.violations == ()
    assert outcome.converged_us is not None
    assert outcome.checked["P1"] > 0


def test_the_built_in_scenarios_load_and_round_trip() -> None:
    assert {"laptop", "two-orgs", "one-cell", "global", "partition", "region-outage"} < set(names())
    assert {"churn", "byzantine-tenth", "residency", "flash-crowd"} < set(names())
    for name in names():
        scenario = load(name)
        case = case_of(scenario, 1)
        assert to_plain(parse_case(case.to_json()).scenario) == to_plain(case.scenario)
        assert set(scenario.exercises) <= set(PROMISES)
        assert scenario.occurs or name == "mutants"


def test_constant_loss_continues_after_healing() -> None:
    lossy = with_settings(parse(SMALL, "small"), {"loss": "0.5", "all": "0", "converge_s": "1"})
    trial = Trial(case_of(lossy, 1))
    trial.run()
    packets = [trial.world.network.packet(0, 1, 100, 0) for _ in range(100)]
    assert 20 < sum(packet.is_lost for packet in packets) < 80


def test_settings_replace_single_values_and_unknown_ones_are_refused() -> None:
    scenario = with_settings(load("two-orgs"), {"loss": "0.05", "nodes": "7", "crash": "1"})
    assert (scenario.world.loss, scenario.world.nodes) == (0.05, 7)
    assert scenario.chances_ppm["crash"] == 1_000_000
    for wrong in ({"lost": "1"}, {"world.lost": "1"}, {"loss": "2"}):
        with pytest.raises(ConfigError):
            with_settings(load("two-orgs"), wrong)


def test_invalid_names_in_a_world_are_refused() -> None:
    """An agent of "A B" could write nowhere, so half of the guarantees would hold vacuously."""
    for wrong in ('["A B"]', '["commons"]', '["acme/lab"]'):
        with pytest.raises(ConfigError, match="not a valid organisation name"):
            with_settings(load("laptop"), {"orgs": wrong})
    with pytest.raises(ConfigError, match="orgs must be a list of strings"):
        with_settings(load("laptop"), {"orgs": "[7]"})
    with pytest.raises(ConfigError, match="regions: duplicate name"):
        with_settings(load("two-orgs"), {"regions": '["eu", "eu"]'})


def test_a_matrix_has_a_site_for_each_cluster_that_a_setting_asks_for(tmp_path: Path) -> None:
    (tmp_path / "trips.tsv").write_text("0 90 90\n90 0 90\n90 90 0\n")
    placed = parse(SMALL.replace("[world]", '[world]\nmatrix = "trips.tsv"'), "m", tmp_path)
    with pytest.raises(ConfigError, match="3 sites for 4 clusters"):
        with_settings(placed, {"clusters": "4", "regions": '["eu", "us"]'})


def test_a_measured_matrix_is_where_latencies_come_from(tmp_path: Path) -> None:
    rows = "\n".join(" ".join("0" if a == b else "90" for a in range(4)) for b in range(4))
    (tmp_path / "trips.tsv").write_text(rows)
    scenario = parse(SMALL + "[liars]\ncount = 0\n", "m", tmp_path)
    placed = parse(SMALL.replace("[world]", '[world]\nmatrix = "trips.tsv"'), "m", tmp_path)
    assert Trial(case_of(placed, 1)).world.network.topology.base_us(0, 1) == 45_000
    assert Trial(case_of(scenario, 1)).world.network.topology.base_us(0, 1) == 42_000


def test_nodes_are_placed_in_cells_and_keep_them_with_a_new_identity() -> None:
    def cells_of(name: str) -> list[str]:
        world = Trial(case_of(load(name), 1)).world
        return [node.identity.record.record.cell for node in world.nodes]

    assert len(set(cells_of("global"))) == 26
    cells = cells_of("cells")
    assert {cell: cells.count(cell) for cell in cells} == {
        "cluster-0/cell-0": 5,
        "cluster-1/cell-0": 5,
        "cluster-0/cell-1": 3,
        "cluster-1/cell-1": 3,
    }
    world = Trial(case_of(load("cells"), 1)).world
    last = world.nodes[-1]
    replace_identity(world, last)
    assert last.identity.name == "node-15.1"
    assert last.identity.record.record.cell == cells[-1]


def test_super_peers_of_whole_peers_meet_in_the_rings_above_their_cells() -> None:
    scenario = with_settings(
        load("cells"), {"nodes": "12", "warm_s": "12", "inject_s": "1", "faults.crash": "0"}
    )
    quiet = with_settings(scenario, {"rolling restart": "0", "faults.loss": "0", "writes": "4"})
    outcome = run(case_of(quiet, 1))
    assert outcome.violations == ()
    assert outcome.sometimes["in a ring of cells"] > 0
    assert outcome.sometimes["in a ring of clusters"] > 0
