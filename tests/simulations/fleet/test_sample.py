"""Which nodes run with `whole_cells`, who carries the others' writes, and what is refused."""

import json
from collections import defaultdict
from dataclasses import replace
from pathlib import Path

import pytest

from hive.errors import ConfigError
from hive.protocol.connections.handshake import own_member
from hive.protocol.membership.election import elect
from hive.protocol.membership.hierarchy import SEATS
from simulations.peers.faults.catalogue import SEED_COUNT
from simulations.peers.world.federation import own_node
from simulations.peers.world.workload import Remember, Revoke
from simulations.sweeps.scenario import load, parse, with_settings
from simulations.sweeps.trial import Trial, case_of, parse_case

FIVE_REGIONS = Path(__file__).parents[4] / "shared/cases/planning/five-regions.toml"
SCENARIO = """
[world]
nodes = 72
orgs = ["acme", "bell", "corp", "dune", "echo"]
regions = ["north", "south", "west"]
cells = 2
whole_cells = 1
[users]
writes = 40
[[events]]
fault = "outage"
region = "north"
"""
WHOLE = ("cluster-0/cell-0", "cluster-1/cell-0")
"""One cell in the lost region, and one outside."""


def case(**settings):
    return case_of(with_settings(parse(SCENARIO, "plan"), settings), 1)


def cells_of(trial):
    cells = defaultdict(list)
    for node in trial.world.nodes:
        cells[node.identity.record.record.cell].append(node)
    return cells


def names(nodes):
    return {node.identity.name for node in nodes}


def super_peers(cell):
    members = [own_member(own_node(node.identity.record, 1)) for node in cell]
    elected = elect(members[0].place.cell_scope, [(x.peer, x.org) for x in members], SEATS)
    return [node for node in cell if node.id in elected]


@pytest.fixture(scope="module")
def whole():
    return Trial(case(whole_cells="0"))


@pytest.mark.parametrize("shared_percent", [50, 100])
def test_a_partial_cell_runs_its_super_peers_issuers_seeds_and_the_tops_of_private_trees(
    whole, shared_percent
):
    running = cells_of(Trial(case(shared_percent=str(shared_percent))))
    for name, cell in cells_of(whole).items():
        expected = [*super_peers(cell), *(node for node in cell if node.identity.is_issuer)]
        expected += (node for node in cell if node.number < SEED_COUNT)
        if shared_percent < 100:
            expected += {x.identity.org: x for x in sorted(cell, key=lambda x: x.id)}.values()
        assert names(running[name]) == names(cell if name in WHOLE else expected)


@pytest.mark.parametrize(
    ("settings", "regions"),
    [
        ({}, ["north", "south"]),
        ({"events.1.fault": "partition"}, ["north", "south"]),
        ({"events.1.fault": "loss", "events.1.loss": "0.1"}, ["north", "south"]),
        ({"events.1.region": "''"}, ["north"]),
        ({"region_link_mbit_s.west": "1"}, ["north", "south", "west"]),
        ({"whole_cells": "2"}, ["north", "north", "south", "west"]),
    ],
)
def test_each_kind_of_cell_has_whole_ones(settings, regions):
    cells = cells_of(Trial(case(**settings, shared_percent="100"))).values()
    assert sorted(cell[0].identity.region for cell in cells if len(cell) == 12) == regions


def test_the_nodes_that_run_stand_for_all_of_their_kind():
    trial = Trial(case())
    nodes, cells = trial.world.nodes, cells_of(trial)
    lost = [node for node in nodes if node.identity.region == "north"]
    assert sum(node.weight for node in nodes) == pytest.approx(72)
    assert sum(node.weight for node in lost) == pytest.approx(24)
    in_whole = names(node for name in WHOLE for node in cells[name])
    elected = names(node for cell in cells.values() for node in super_peers(cell))
    for node in nodes:
        if node.identity.name in in_whole:
            assert node.counterpart is None
            continue
        counterpart = nodes[node.counterpart].identity.name
        assert node.weight == 1
        assert counterpart in in_whole
        assert (node.identity.name in elected) == (counterpart in elected)
        assert (node.identity.name in names(lost)) == (counterpart in names(lost))


def test_an_absent_agent_keeps_its_identity_and_writes_from_its_own_cell(whole):
    trial = Trial(case())
    assert any(deed.agent_index for deed in trial.case.deeds)
    for deed, carried in zip(whole.case.deeds, trial.case.deeds, strict=True):
        node, carrier = whole.world.nodes[deed.node], trial.world.nodes[carried.node]
        assert carried.agent_at(carrier) == deed.agent_at(node)
        assert carrier.identity.record.record.cell == node.identity.record.record.cell
        assert replace(carried, node=deed.node, agent_index=0) == deed


def test_super_peers_carry_the_shared_writes_of_any_organisation():
    trial = Trial(case(shared_percent="100"))
    writes = [deed for deed in trial.case.deeds if isinstance(deed, Remember)]
    cells = cells_of(trial).values()
    carriers = {trial.world.nodes[deed.node].identity.name for deed in writes if deed.agent_index}
    elected = names(node for cell in cells for node in super_peers(cell))
    issuers = names(node for node in trial.world.nodes if node.identity.is_issuer)
    assert len(writes) == 40
    assert carriers
    assert carriers <= elected | issuers


def test_an_outage_stops_exactly_the_running_nodes_of_its_region():
    trial = Trial(case())
    north = [node.number for node in trial.world.nodes if node.identity.region == "north"]
    assert [fault.node for fault in trial.case.faults] == north


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"faults.crash": "0.01"}, "faults.crash: it selects single nodes"),
        ({"faults.partition": "1"}, "faults.partition: it selects single nodes"),
        ({"revokes": "1"}, "users.revokes: it selects single nodes"),
        ({"events.1.share": "0.01"}, r"event 1 \(outage\): it selects single nodes"),
        ({"events.1.per_hour": "1"}, r"event 1 \(outage\): it selects single nodes"),
        ({"events.1.fault": "replacement"}, r"event 1 \(replacement\)"),
        ({"events.1.fault": "revocation"}, r"event 1 \(revocation\)"),
        ({"events.1.org": "bell"}, "of the 12 nodes of cluster-0/cell-1"),
    ],
)
def test_a_fault_of_single_nodes_is_refused_and_a_whole_run_takes_it(settings, reason):
    with pytest.raises(ConfigError, match=f"whole_cells cannot answer .*{reason}") as refused:
        case(**settings)
    assert "world.whole_cells to 0" in refused.value.hint
    assert case(**settings, whole_cells="0").deeds
    assert case(**settings, whole_cells="6").deeds


@pytest.mark.parametrize(
    ("settings", "said"),
    [
        ({"whole_cells": "-1"}, "whole_cells must not be negative"),
        ({"level": "peers"}, "whole_cells needs the level fleet"),
        ({"nodes": "12"}, "no ordinary member"),
        ({"nodes": "2000", "cluster_skew": "3"}, "nodes, and hive allows 512"),
    ],
)
def test_a_world_without_a_shortcut_is_refused(settings, said):
    with pytest.raises(ConfigError, match=said):
        Trial(case(**settings))


def test_a_saved_case_returns_whole_and_is_refused_if_edited_to_need_an_absent_node():
    saved = case(shared_percent="100")
    assert parse_case(saved.to_json()) == saved
    with pytest.raises(ConfigError, match="it hits 11 of the 12 nodes"):
        parse_case(replace(saved, faults=saved.faults[:-1]).to_json())
    absent = min(set(range(72)) - {int(name[5:]) for name in names(Trial(saved).world.nodes)})
    with pytest.raises(ConfigError, match=f"revocation at node {absent}, which is not run"):
        Trial(replace(saved, deeds=(Revoke(at_us=0, node=0, of=absent),)))


def test_root_holders_default_to_one_and_an_older_case_keeps_all():
    assert case().scenario.world.root_holders == 1
    assert load("two-orgs").world.root_holders == 16
    data = json.loads(case().to_json())
    assert parse_case(json.dumps(data)).scenario.world.root_holders == 1
    del data["scenario"]["world"]["root_holders"]
    assert parse_case(json.dumps(data)).scenario.world.root_holders == 16


@pytest.mark.integration
@pytest.mark.skipif(not FIVE_REGIONS.exists(), reason="../shared is absent")
def test_ten_thousand_nodes_in_five_regions_need_about_six_hundred():
    sizes = sorted(map(len, cells_of(Trial(case_of(load(str(FIVE_REGIONS)), 0))).values()))
    assert len(sizes) == 80
    assert sizes[-2] > 120
    assert sizes[-3] <= 6 + 2  # a cell has up to two of the bootstrap nodes
