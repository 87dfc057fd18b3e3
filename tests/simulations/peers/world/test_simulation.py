"""Runs small worlds of whole peers, and checks their guarantees, determinism and case files."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import pytest

from hive.errors import ConfigError
from simulations.engine.randomness import Draws
from simulations.engine.scheduler import Item
from simulations.peers.faults.byzantine import LIES
from simulations.peers.faults.catalogue import parse as parse_fault
from simulations.peers.faults.catalogue import plain, replace_identity
from simulations.peers.faults.swarm import DRAWS
from simulations.peers.invariants.guarantees import NOT_BUILT, PROMISES
from simulations.sweeps.scenario import UNDRAWN, load, names, parse, to_plain, with_settings
from simulations.sweeps.trial import Case, Outcome, Trial, case_of, parse_case, run, standing
from tests.support.tiers import first_by_default

SMALL = """
[world]
nodes = 4
orgs = ["acme", "bell"]
[phases]
warm_s = 8
inject_s = 12
converge_s = 120
[users]
writes = 8
[faults]
all = 0.2
"""


def small(seed: int) -> Case:
    return case_of(parse(SMALL, "small"), seed)


@pytest.mark.parametrize("seed", first_by_default(1, range(4)))
def test_small_worlds_keep_every_guarantee(seed: int) -> None:
    outcome = run(small(seed))
    assert outcome.violations == ()
    assert outcome.converged_us is not None
    assert outcome.checked["P1"] > 0


def test_a_case_gives_the_same_history_when_loaded_from_its_file() -> None:
    case = small(5)
    again = parse_case(case.to_json())
    assert (again.faults, again.deeds, again.seed) == (case.faults, case.deeds, case.seed)
    seen: list[list[Item]] = [[], []]
    one, two = (
        Trial(each, journal=items.append).run()
        for each, items in zip((case, again), seen, strict=True)
    )
    assert [item[:5] for item in seen[0]] == [item[:5] for item in seen[1]]
    assert one.digest == two.digest
    assert one.digest != run(small(6)).digest


def test_leaving_one_fault_out_leaves_the_draws_of_the_others() -> None:
    scenario = parse(SMALL.replace("0.2", "1"), "small")
    without = with_settings(scenario, {"faults.loss": "0"})
    kept = [fault for fault in case_of(scenario, 1).faults if fault.name != "loss"]
    assert kept == list(case_of(without, 1).faults)
    assert len({fault.name for fault in kept}) >= 30


def test_every_fault_round_trips_through_a_case_file() -> None:
    undrawn = "".join(f'\n"{name}" = 1' for name in UNDRAWN)
    scenario = parse(SMALL.replace("0.2", f"1{undrawn}"), "small")
    faults = case_of(scenario, 5).faults
    again = [parse_fault(json.loads(json.dumps(plain(fault)))) for fault in faults]
    assert again == list(faults)
    assert {fault.name for fault in faults} == set(DRAWS)


@pytest.mark.parametrize("lie", LIES)
def test_a_liar_of_each_kind_lies_and_honest_nodes_keep_their_promises(lie: str) -> None:
    text = SMALL.replace("all = 0.2", "") + f'[liars]\ncount = 1\nkinds = ["{lie}"]\n'
    if lie == "revoked author":
        text = text.replace("[users]", "[users]\nrevokes = 4")
    outcome = run(case_of(parse(text, lie), 1))
    assert outcome.violations == ()
    assert outcome.sometimes[f"lie: {lie}"] > 0


def test_a_promise_that_is_not_built_never_counts_as_kept() -> None:
    outcome = run(small(0))
    for promise in PROMISES:
        said = standing(promise, outcome.checked[promise])
        assert (said == "not built yet") == (promise in NOT_BUILT)
    assert standing("P5", 0) == "never exercised"


def test_a_machine_that_raises_is_a_finding() -> None:
    trial = Trial(small(0))
    node = trial.world.nodes[0]
    trial.world.start(node)

    def fail(*_: object) -> object:
        raise KeyError("bug")

    node.peer.handle = fail  # type: ignore[method-assign, union-attr, assignment]
    trial.world.run(1_000)
    assert [(v.promise, "KeyError" in v.text) for v in trial.promises.violations] == [("P13", True)]
    assert not node.is_up


def test_the_built_in_scenarios_load_and_round_trip() -> None:
    assert {"laptop", "two-orgs", "one-cell", "global", "partition", "region-outage"} < set(names())
    assert {"churn", "byzantine-tenth", "residency", "flash-crowd"} < set(names())
    for name in names():
        scenario = load(name)
        case = case_of(scenario, 1)
        assert to_plain(parse_case(case.to_json()).scenario) == to_plain(case.scenario)
        assert set(scenario.exercises) <= set(PROMISES)
        assert scenario.occurs or name == "mutants"


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("[world]\nnodes = 5\nspeed = 3\n", "line 3: unknown key speed"),
        ("[wurld]\n", "line 1: unknown key wurld"),
        ("[faults]\ncrash = -0.1\n", "line 2: crash must be between 0 and 1"),
        ("[world]\nloss = -0.5\n", "line 2: loss must be"),
        ("[users]\nrecalls = 1\nwrites = -1\n", "line 3: writes must not be negative"),
        ("[users]\nwrite_count = -1\n", "line 2: writes must not be negative"),
        ("[users]\nbatch_count_max = 0\n", "line 2: batch_count_max must be at least 1"),
        ("[phases]\nwarm_s = 4\ninject_s = 0\n", "line 3: inject_s must be at least 1"),
        ("[liars]\ncount = -1\n", "line 2: count must not be negative"),
        ('[world]\norgs = ["acme", "acme"]\n', "line 2: orgs: duplicate name"),
        ("world = { nodes = 5, speed = 3 }\n", "line 1: unknown key speed"),
        ("about = ''\nworld.speed = 3\n", "line 2: unknown key speed"),
        ("about = ''\nworld = 3\n", "line 2: world must be a table"),
        ("about = 3\n", "line 1: about must be a string"),
        ("[faults]\ncrash = true\n", "line 2: crash must be between 0 and 1"),
        ("[faults]\nloss = nan\n", "line 2: loss must be between 0 and 1"),
        ('exercises = "P1"\n', "line 1: exercises must be a list"),
        ("exercises = [[1]]\n", "line 1: exercises has an unknown value"),
        ("residency = 3\n", "line 1: residency must be a table"),
        ("[residency]\n'commons/b' = [[1]]\n", "line 2: commons/b must be restricted"),
        ('[world]\nnodes = "many"\n', "line 2: nodes must be an integer"),
        (
            "[world]\nnodes = 3\n[liars]\ncount = 3\n",
            "line 4: count: more Byzantine nodes than eligible peers",
        ),
        (
            '[liars]\ncount = 1\nkinds = ["rude"]\n',
            "line 3: kinds: unknown Byzantine behaviour rude",
        ),
        ('[world]\nmatrix = "gone.tsv"\n', "line 2: no matrix file gone.tsv"),
        ("[world\n", "Expected"),
        (
            '[residency]\nx = 1\n"commons/b" = ["mars"]\n',
            "line 2: x must be restricted to one or more of",
        ),
        (
            '[residency]\n"commons/b" = ["mars"]\n',
            "line 2: commons/b must be restricted to one or more of",
        ),
        ('[residency]\n"Commons//b" = ["eu"]\n', "line 2: Commons//b is not a valid namespace"),
        ('exercises = ["P99"]\n', "line 1: exercises has an unknown value P99"),
        ('about = ""\noccurs = ["bad luck"]\n', "line 2: occurs has an unknown value bad luck"),
    ],
)
def test_a_wrong_scenario_is_refused_with_its_line(text: str, said: str, tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=said):
        parse(text, "wrong", tmp_path)


def test_an_invalid_matrix_is_refused_with_the_line_that_names_it(tmp_path: Path) -> None:
    (tmp_path / "round.tsv").write_text("0 1\n1 zero\n", encoding="utf-8")
    with pytest.raises(
        ConfigError, match=r"line 2: round\.tsv: not a round-trip time in milliseconds: zero"
    ):
        parse('[world]\nmatrix = "round.tsv"\n', "wrong", tmp_path)
    (tmp_path / "round.tsv").write_text("0 1\n1 0\n", encoding="utf-8")
    with pytest.raises(ConfigError, match=r"line 2: .* 2 sites for 3 clusters"):
        parse('[world]\nmatrix = "round.tsv"\n', "wrong", tmp_path)


def test_a_case_of_another_version_is_refused_with_its_line() -> None:
    text = small(1).to_json().replace('"version": 1', '"version": 9')
    with pytest.raises(ConfigError, match="line 2: the case has version 9"):
        parse_case(text)
    with pytest.raises(ConfigError, match="not a valid case"):
        parse_case("{")
    with pytest.raises(ConfigError, match="missing or invalid field"):
        parse_case('{"version": 1}')


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ('"nodes": 4', '"knots": 4', "small, line {}: unknown key knots"),
        ('"nodes": 4', '"nodes": 1', "small, line {}: nodes must be between"),
        ('"kind": "Remember"', '"kind": "Dream"', "line {}: deeds: unknown action Dream"),
        ('"kind": "Crash"', '"kind": "Comet"', "line {}: faults: unknown fault Comet"),
    ],
)
def test_a_damaged_case_is_refused_with_its_line(old: str, new: str, said: str) -> None:
    text = small(4).to_json()
    assert old in text
    damaged = text.replace(old, new, 1)
    named = {"Dream": ' "deeds": [', "Comet": ' "faults": ['}.get(new.split('"')[-2], new)
    lines = enumerate(damaged.splitlines(), 1)
    line = next(n for n, held in lines if held == named or (named == new and named in held))
    with pytest.raises(ConfigError, match=said.format(line)) as refused:
        parse_case(damaged)
    assert refused.value.hint


@pytest.mark.parametrize(
    ("section", "changed", "said"),
    [
        ("faults", {"node": 9}, "4 nodes, numbered from 0"),
        ("faults", {"node": "x"}, "node of Crash cannot be 'x'"),
        ("faults", {"survivors": "x"}, "survivors of Crash cannot be 'x'"),
        ("faults", {"survivors": -1}, "survivors of Crash must not be negative"),
        ("faults", {"survivors": True}, "survivors of Crash cannot be True"),
        ("faults", {"mood": 1}, "Crash has no mood"),
        ("faults", {}, "Crash is incomplete"),
        ("faults", {"node": 1, "at_us": 10**15}, "faults and actions must occur within"),
        ("faults", {"node": 1, "for_us": 10**15}, "faults and actions must occur within"),
        (
            "faults",
            {"kind": "ClockFault", "node": 1, "drift_ppm": -(10**6)},
            "clock drift must not",
        ),
        ("faults", {"kind": "OtherBuild", "node": 1, "floor": 3, "newest": 2}, "floor <= newest"),
        ("faults", {"kind": "Weather", "disturbance": {"kind": "Loss"}}, "Loss is incomplete"),
        ("faults", {"kind": "Weather", "disturbance": 3}, "disturbance of Weather cannot be 3"),
        (
            "faults",
            {"kind": "Weather", "disturbance": {"kind": "Cut", "sources": [4]}},
            "4 nodes, numbered",
        ),
        (
            "faults",
            {"kind": "Weather", "disturbance": {"kind": "Throttle", "bytes_per_second": 0}},
            "bytes_per_second must be at least 1",
        ),
        ("deeds", {"kind": "RecallText", "node": 4, "number": 1}, "4 nodes, numbered"),
        ("deeds", {"kind": "RecallText", "node": 1, "number": "x"}, "number of RecallText cannot"),
        ("seed", -1, "-1 is not a valid seed"),
        ("seed", 1 << 64, "is not a valid seed"),
        ("matrix", "0 x", "not a round-trip time in milliseconds"),
    ],
)
def test_a_case_that_cannot_be_run_is_refused_with_its_line(
    section: str, changed: Any, said: str
) -> None:
    data = json.loads(small(4).to_json())
    if section == "faults":
        changed = [{"kind": "Crash", "name": "it", "at_us": 1, **changed}]
    elif section == "deeds":
        changed = [{"at_us": 1, **changed}]
    text = json.dumps({**data, section: changed}, indent=1)
    line = next(n for n, held in enumerate(text.splitlines(), 1) if held.startswith(f' "{section}'))
    with pytest.raises(ConfigError, match=re.escape(said)) as refused:
        parse_case(text)
    assert str(refused.value).startswith(f"line {line}: ")
    assert refused.value.hint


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


def test_waiting_times_have_the_mean_that_was_asked() -> None:
    draws = Draws(b"seed", "waits")
    assert sum(draws.waits(1_000) for _ in range(50_000)) / 50_000 == pytest.approx(1_000, rel=0.03)


def rows(outcome: Outcome) -> str:
    return json.dumps(outcome.to_plain())


def test_an_outcome_is_one_row_of_json() -> None:
    assert json.loads(rows(run(small(2))))["violations"] == []
