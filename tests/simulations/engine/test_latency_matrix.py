"""Latency matrices: the forms of the file, and what its rows mean."""

import json

import pytest

from hive.errors import ConfigError
from simulations.engine.topology import matrix_of_round_trips
from simulations.sweeps.scenario import parse, with_settings
from simulations.sweeps.trial import case_of, parse_case, topology_of

BARE = "0 21 200\n21 0 100\n200 100 0\n"
NAMED = "from/to,eu,us,ap\neu,0,21,200\nus,21,0,100\nap,200,100,0\n"
ONE_WAY_US = [10_500, 100_000, 50_000]


def scenario_with(folder, content, world=""):
    (folder / "trips").write_bytes(content if isinstance(content, bytes) else content.encode())
    return parse(f'[world]\nmatrix = "trips"\n{world}', "test", folder)


def latencies(scenario, seed=0, pairs=((0, 1), (0, 2), (1, 2))):
    topology = topology_of(scenario, seed)
    topology.add_spread(scenario.world.clusters)
    return [topology.base_us(*pair) for pair in pairs]


@pytest.mark.parametrize(
    "content",
    [
        BARE,
        BARE.replace(" ", ", "),
        BARE.replace(" ", "\t\t"),
        "eu us ap\n" + BARE,
        NAMED,
        NAMED.upper().replace(",", "   "),
        NAMED.partition("\n")[2],
        NAMED.replace("\n", ",,\r\n").encode("utf-8-sig"),
        NAMED.replace(",", "\t").encode("utf-16"),
        NAMED.replace(",", ";").replace("21", "21,0"),
        NAMED.replace("21", '"21 ms"'),
        "Round trips,,,\n,,,\n# measured in May\n" + NAMED,
        ",ap,eu,us\nus,100,21,-\nap,-,200,100\neu,200,-,21\n",
        ",eu,us,ap\neu,,21,200\nus,,,100\nap,,,\n",
        ",eu,us,ap\neu,,,\nus,21,,\nap,200,100,\n",
        "sa eu us ap\n0 9 9 9\n9 0 21 200\n9 21 0 100\n9 200 100 0\n",
    ],
)
def test_every_form_gives_each_region_its_own_row_in_every_seed(tmp_path, content):
    scenario = scenario_with(tmp_path, content)
    assert [latencies(scenario, seed) for seed in range(4)] == [ONE_WAY_US] * 4


@pytest.mark.parametrize(
    ("content", "said"),
    [
        ("", "square table"),
        (BARE + "1 2 3\n", "line 1 has 3 cells, and there are 4 rows"),
        (BARE.replace("100 0", "slow 0"), r"slow \(its line 3\)"),
        (BARE.replace("200", "1,200"), "comma is ambiguous"),
        (BARE.replace("200", "1e9"), "out of range"),
        (NAMED.replace("ap", "sa"), "no region 'ap'"),
        (NAMED.replace("ap", "us"), "names 'us' twice"),
        (NAMED.replace("\nap", "\nsa"), "the rows are eu, us, sa"),
        (NAMED.replace("21", ""), "no round trip between eu and us"),
        (b"\xe9 1\n", "not UTF-8"),
    ],
)
def test_a_wrong_matrix_is_refused_with_its_cause(tmp_path, content, said):
    with pytest.raises(ConfigError, match=f"line 2: trips.*{said}"):
        scenario_with(tmp_path, content)


def test_the_clusters_of_a_region_share_its_row(tmp_path):
    scenario = scenario_with(tmp_path, NAMED.replace("eu,0", "eu,8"), "clusters = 6")
    assert latencies(scenario, pairs=((3, 4), (0, 3), (1, 4))) == [10_500, 4_000, 1_500]


def test_six_regions_need_neither_clusters_nor_a_matrix():
    scenario = parse(f"[world]\nregions = {list('abcdef')}", "test")
    assert latencies(scenario, pairs=((0, 3), (0, 4))) == [10_000, 42_000]


def test_an_inline_matrix_survives_settings_and_a_case_file():
    scenario = with_settings(parse(f'[world]\nmatrix = """\n{NAMED}"""', "test"), {"nodes": "4"})
    assert latencies(parse_case(case_of(scenario, 1).to_json()).scenario, 1) == ONE_WAY_US


def test_an_older_case_keeps_the_rows_that_its_seed_drew(tmp_path):
    text = BARE.replace("21", "2.01")
    for seed in range(6):
        saved = json.loads(case_of(scenario_with(tmp_path, text), seed).to_json())
        del saved["is_matrix_in_order"]
        rows = matrix_of_round_trips(text, 3, seed.to_bytes(8))
        found = latencies(parse_case(json.dumps(saved)).scenario)
        assert found == [rows[0][1], rows[0][2], rows[1][2]]
