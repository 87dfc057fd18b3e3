"""The benchmarks can measure the last release, whose nodes refuse today's clients."""

import pytest

from hive import connect
from hive.node.outdated import OutdatedNode
from hive.testbed.member import Member
from simulations.benchmarks.federation import flood, write_cost
from simulations.benchmarks.search import graph
from simulations.benchmarks.single_node import agents, compare
from tests.compatibility.release import LAST_RELEASE
from tests.simulations.benchmarks.helpers import program_in
from tests.support.forking import forking_hive

pytestmark = pytest.mark.slow


@pytest.fixture
def release(build_of):
    """Unlike the shared fixture, this one leaves the clients' requests as they ship."""
    return build_of(LAST_RELEASE)


@pytest.fixture
def baseline(release, tmp_path):
    return program_in(release.path, tmp_path / "old-hive")


def test_a_benchmark_measures_the_last_release_beside_this_one(release):
    report = graph.measure(link_count=10, query_count=2, baseline=forking_hive(release.path))
    assert report.baseline_import_cpu_s > 0
    assert report.latencies[0].cpu_p50_ms["baseline"] > 0
    assert report.python_calls["query of depth 3"]["hive"] > 0


@pytest.mark.release
def test_a_benchmarks_agents_write_to_the_last_release(release):
    costs = write_cost.measure_writes({"baseline": [forking_hive(release.path)]}, 4, 2)
    assert costs[write_cost.FIRST]["baseline"].commits > 0


@pytest.mark.release
def test_starts_among_agents_take_turns_and_count_their_calls(baseline):
    report = agents.measure(agent_count=20, day_count=1, baseline=baseline)
    assert [start.wall_s for start in report.starts.values()] == [None, None]
    assert min(report.python_calls["start"].values()) > 0


@pytest.mark.release
def test_a_flood_compares_only_the_calls_on_an_idle_node(baseline):
    report = flood.measure(20, 1, memories_count=100, phase_s=1, baseline=baseline)
    assert list(report.service) == ["hive"]
    assert report.idle_cost_ratio > 0
    assert min(report.python_calls["recall"].values()) > 0


@pytest.mark.release
def test_a_large_store_compares_only_the_calls(baseline, tmp_path):
    texts = tmp_path / "texts"
    texts.write_text("".join(f"Pump {number} was checked at night\n" for number in range(100)))
    report = compare.measure(60, 6, texts=texts, baseline=baseline)
    assert "recall_cpu_ms" in report.systems["baseline"]
    assert {"restart_cpu_s", "bulk_count"} <= report.systems["hive"].keys()
    assert not {"restart_cpu_s", "bulk_count"} & report.systems["baseline"].keys()
    assert min(report.python_calls["recall"].values()) > 0


def test_the_testbed_calls_a_released_node_that_refuses_an_ordinary_client(release, tmp_path):
    node = Member("home", "old", "", tmp_path / "old")
    release.hive(f"init --home {node.home} --listen 127.0.0.1:0")
    node.start([forking_hive(release.path)])
    try:
        node.await_ready()
        id = node.call("remember", text="The ferry leaves at nine")["id"]
        assert [hit["id"] for hit in node.call("recall", text="ferry")["hits"]] == [id]
        with pytest.raises(OutdatedNode), connect(node.home) as client:
            client.status()
    finally:
        node.stop()
