"""Drawn shapes, large federations, formats, and the checks after healing."""

import json
from collections import Counter

import pytest

from hive.errors import ConfigError
from hive.trust.envelope import parse_untrusted
from hive.trust.verdicts import Admitted
from hive.trust.verification.state import TrustConfig, TrustState
from simulations.peers.faults.swarm import LONG_US
from simulations.peers.world.federation import START_US
from simulations.peers.world.workload import Revoke
from simulations.sweeps.scenario import load, parse, require_effect
from simulations.sweeps.shapes import histograms, shape_of
from simulations.sweeps.trial import Trial, case_of, parse_case
from tests.support.simulations.tiny_world import TINY


def test_consecutive_seeds_draw_all_kinds_of_shape_and_long_outages():
    scenario = load("shapes")
    cases = [case_of(scenario, seed) for seed in range(200)]
    shapes = [shape_of(case.scenario) for case in cases]
    assert sum(shape["nodes"] >= 16 for shape in shapes) == 100
    bands = {name: len(counts) for name, counts in histograms(shapes).items()}
    assert bands == {"nodes": 5, "organisations": 4, "clusters": 3, "voters": 3}
    spans = [x.for_us for case in cases for x in case.faults if x.name.startswith("long")]
    assert min(spans) >= LONG_US
    assert all(parse_case(case.to_json()) == case for case in cases[:20])


def test_unequal_organisations_revoke_through_their_own_issuers():
    text = (
        '[world]\nnodes = 30\norgs = ["acme", "bell", "corp"]\norg_skew = 2\n[users]\nrevokes = 9'
    )
    case = case_of(parse(text, "skewed"), 0)
    world = Trial(case).world
    sizes = Counter(node.identity.org for node in world.nodes)
    assert sizes["acme"] > 2 * sizes["corp"] > 0
    revokes = [deed for deed in case.deeds if isinstance(deed, Revoke)]
    assert [deed.node for deed in revokes] == [world.issuer_of(x.of).number for x in revokes]


@pytest.mark.parametrize(("node_count", "org_count"), [(100, 100), (140, 2)])
def test_every_record_of_a_large_federation_is_valid(node_count, org_count):
    orgs = json.dumps([f"org-{number}" for number in range(org_count)])
    world = Trial(case_of(parse(f"[world]\nnodes = {node_count}\norgs = {orgs}", "large"), 0)).world
    trust = TrustState(world.federation.id, TrustConfig())
    for envelope in (*world.federation.records, *(node.records[0] for node in world.nodes)):
        assert isinstance(trust.judge(parse_untrusted(envelope), START_US // 1_000), Admitted)
    assert world.federation.orgs["org-0"].record.record.node_quota >= node_count // org_count


def test_a_stored_case_that_names_its_formats_opens():
    case = case_of(parse(TINY, "tiny"), 0)
    saved = json.loads(case.to_json())
    saved["scenario"]["world"]["upgraded_percent"] = 75
    saved["scenario"]["governance"] = {"pruned_percent": 75}
    saved["scenario"]["occurs"] = ["current formats"]
    assert parse_case(json.dumps(saved)) == case


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("[shape]\nnodes_max = 5\nnodes_min = 6", "line 3: nodes_min must be between 1 and 5"),
        ("[shape]\nnodes_max = 9\n[governance]\nvoters = 4", "at least the number of voters"),
        ('[shape]\nnodes_max = 9\n[residency]\ncommons = ["eu"]', "cannot be combined"),
        ("[world]\nroot_holders = 17", "line 2: root_holders must be between 1 and 16"),
        ("[governance]\ncommons_policy = 1", "line 2: commons_policy must be true or false"),
    ],
)
def test_an_impossible_shape_is_refused(text, said):
    with pytest.raises(ConfigError, match=said):
        parse(text, "wrong")


def test_a_setting_that_the_draw_overrides_is_reported():
    require_effect(["loss"], [load("shapes")])
    with pytest.raises(ConfigError, match="has no effect"):
        require_effect(["world.nodes"], [load("shapes")])
