"""A scenario describes a planned federation, and its run is measured."""

from collections import Counter

import pytest
import trio

from hive.errors import ConfigError, HiveError
from simulations.nodes.runner import run_checked
from simulations.peers.world.workload import Remember
from simulations.sweeps.scenario import load, parse, with_settings
from simulations.sweeps.shapes import first_nodes, org_numbers
from simulations.sweeps.trial import Trial, case_of


def test_a_hundred_organisations_have_their_own_sizes():
    sizes = [7, 1, 3, *[1] * 97]
    scenario = parse(f"[world]\norg_sizes = {sizes}", "test")
    nodes = Trial(case_of(scenario, 0)).world.nodes
    assert list(Counter(node.identity.org for node in nodes).values()) == sizes
    assert with_settings(scenario, {"nodes": "216"}).world.org_sizes[:4] == (14, 2, 6, 2)
    shrunk = first_nodes(scenario.world, 103)
    assert org_numbers(shrunk, b"") == org_numbers(scenario.world, b"")[:103]


def test_writes_follow_the_rate_the_share_and_the_authors():
    text = "[phases]\ninject_s = 100\n[users]\nwrite_rate = 2.5\nshared_percent = 90\nauthors = 2"
    writes = [x for x in case_of(parse(text, "test"), 0).deeds if isinstance(x, Remember)]
    assert list(Counter(write.node for write in writes).values()) == [125, 125]
    assert 210 < sum(write.is_common for write in writes) < 240


def test_whole_nodes_name_what_they_cannot_model():
    with pytest.raises(ConfigError, match=r"(?m)cannot model users\.write_rate, protocol\.fanout$"):
        with_settings(load("life-cycle"), {"fanout": "3", "write_rate": "1"})


def test_whole_nodes_measure_everything_but_signatures():
    times_ms = []

    async def script(session):
        session.world.set_line("bell-1", delay_ms=200)
        await trio.sleep(5)  # until the streams are open
        times_ms.append(session.world.now_ms)
        await session.call("acme-1", "remember", text="Pump seven leaks", namespace="commons")
        with pytest.raises(HiveError):
            await session.call("acme-1", "remember", text="Not ours", namespace="bell")
        await session.world.settle()
        times_ms.append(session.world.now_ms)

    report = run_checked(0, script, None)
    assert not report.violations
    data = report.measurements.to_plain()
    assert (data["writes"]["accepted"], data["writes"]["refused"]) == (1, 1)
    elapsed_ms = times_ms[1] - times_ms[0] + 1
    assert 200 < data["delivery"]["max_ms"] <= 220
    assert 0 < data["converged_s"] * 1_000 <= elapsed_ms
    assert data["bytes_per_node"]["mean_per_s"] > 0
    assert not any("signatures" in key for key in data)
