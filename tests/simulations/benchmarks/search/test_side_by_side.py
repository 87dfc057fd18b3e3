"""The table of everyday calls in `hive bench compare`, without the peers."""

import itertools

import pytest

from hive.errors import ConfigError, StateError
from simulations.benchmarks.fixtures import compared_systems, search_peers
from simulations.benchmarks.fixtures.compared_systems import System
from simulations.benchmarks.search.side_by_side import ROWS, Column
from simulations.benchmarks.search.workload import make_workload
from simulations.benchmarks.single_node import compare

PEERS = [search_peers.MEM0_QDRANT, search_peers.MEM0_POSTGRES]
PEERS += [search_peers.CHROMADB, search_peers.LANCEDB]


@pytest.fixture(autouse=True)
def no_waiting(monkeypatch):
    monkeypatch.setattr(compared_systems, "HIVE_DELAY_S", 0)
    monkeypatch.setattr(compared_systems, "POLL_S", 0.001)
    monkeypatch.setattr(compared_systems, "IDLE_CPU_SHARE", 1_000)


@pytest.mark.integration
def test_hive_has_three_columns_and_each_missing_peer_is_named(locomo, filler, monkeypatch):
    for peer in PEERS:
        monkeypatch.delenv(peer.variable, raising=False)
    report = compare.measure(200, 2, calls_only=1, locomo=locomo, filler=filler)
    python, http, mcp = report.as_dict()["search"]["systems"]
    assert list(python["cpu_ms"]) == list(http["cpu_ms"]) == list(ROWS)
    assert ["load", *mcp["cpu_ms"]] == list(ROWS)
    for system in (python, http, mcp):
        assert min(system["cpu_ms"].values()) > 0
        assert system["answered"] == {"recall": 1, "user_recall": 1}
    for peer in PEERS:
        assert f"Not measured: {peer.name}: set {peer.variable}" in report.text()


def test_work_after_the_last_call_is_counted():
    cpu_s = itertools.chain([0, 1, 3, 3, 7], itertools.repeat(7))
    system = System("lazy", "1", lambda method, calls: ["id"], lambda: next(cpu_s))
    assert system.timed("write", [()], changes=True) == (["id"], 7_000)


def test_a_system_that_loses_its_texts_gets_no_figure(locomo, filler):
    def call_each(method, calls):
        return [list(map(str, range(200))) if method == "load" else None for _ in calls]

    column = Column(System("lossy", "1", call_each, float), make_workload(200, 2, locomo, filler))
    column.load()
    with pytest.raises(StateError, match="lossy gave a wrong result for a read by id"):
        column.get()


def test_a_baseline_is_refused_where_it_would_not_be_measured(tmp_path):
    with pytest.raises(ConfigError, match="leaves out the table of --baseline"):
        compare.measure(calls_only=1, baseline=tmp_path / "hive")
