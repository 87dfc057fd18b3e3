"""A scenario describes a planned federation, and its run is measured."""

import json
from collections import Counter
from dataclasses import replace

import pytest
import trio

from hive.errors import ConfigError, HiveError
from hive.wire.clock import SECOND_US
from simulations.engine.measurements import Measurements, WriteResult, text_rows
from simulations.nodes.runner import run_checked
from simulations.peers.world.workload import Remember
from simulations.sweeps import capacity
from simulations.sweeps.plausibility import warnings_of
from simulations.sweeps.scenario import load, names, parse, with_settings
from simulations.sweeps.shapes import first_nodes, org_numbers
from simulations.sweeps.trial import Trial, case_of, parse_case, run
from tests.support.simulations.tiny_world import simulate

THREE = """
[world]
org_sizes = [3]
[phases]
warm_s = 6
inject_s = 6
[users]
write_rate = 1
"""


def event(**keys):
    return "[[events]]\n" + "".join(f"{key} = {json.dumps(x)}\n" for key, x in keys.items())


def case_with(events, *writes):
    """Each write is a second of the inject phase and a node. Node 2 is alone in `ap`."""
    deeds = tuple(
        Remember(at_us=(6 + second) * SECOND_US, node=node, number=number)
        for number, (second, node) in enumerate(writes)
    )
    return replace(case_of(parse(THREE + events, "test"), 0), deeds=deeds)


def measured(case):
    outcome = run(case)
    assert not outcome.violations
    return outcome.to_plain()["measurements"]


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


def test_a_timed_event_hits_its_region_at_its_time():
    case = case_of(with_settings(load("region-lost"), {"events.1.for_s": "90"}), 5)
    assert [(x.node, x.at_us, x.for_us) for x in case.faults] == [
        (0, 135e6, 90e6),
        (3, 135e6, 90e6),
    ]
    assert parse_case(case.to_json()) == case
    assert not case_of(with_settings(case.scenario, {"events.1.share": "0"}), 5).faults
    with pytest.raises(ConfigError, match="no such event"):
        with_settings(case.scenario, {"events.2.for_s": "1"})


def test_every_seed_has_the_stated_rate_of_faults():
    scenario = with_settings(load("consortium"), {"inject_s": "7200", "write_rate": "0"})
    drawn = {case_of(scenario, seed).faults for seed in range(3)}
    assert [len(faults) for faults in drawn] == [8, 8, 8]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("[world]\nnodes = 9\norg_sizes = [1, 2]", "line 3: org_sizes add up to 3"),
        ("[world]\norgs = ['a']\norg_sizes = [1, 2]", "line 3: org_sizes has 2 sizes for 1"),
        ("[world]\norg_sizes = [2, 0]", "line 2: org_sizes must each be"),
        ("[world]\norg_sizes = [true]", "line 2: org_sizes must be a list of integers"),
        ("[world]\nregions = ['']", "line 2: regions: a name must"),
        ("[world]\nlevel = 'kernel'", "line 2: level must be peers or fleet"),
        ("[users]\nwrite_rate = nan", "line 2: write_rate must be"),
        ("[protocol]\nfanout = 1", "line 2: fanout must be between"),
        ("[events]\nfault = 'outage'", "line 1: events must be a list"),
        (event(fault="outage") + event(fault="outage", region="x"), "line 5: unknown region 'x'"),
        (event(fault="flood"), "line 2: fault must be one of"),
        (event(fault="outage", at_s=40, for_s=9), "line 3: the outage does not end within"),
        (event(fault="outage", share=5), "line 3: share must be between 0 and 1"),
        (event(fault="outage", loss=0.1), "line 3: loss applies only"),
        (event(fault="delay"), "line 2: .* needs delay_ms"),
        (event(fault="replacement"), "line 2: .* needs a region"),
        (event(fault="outage", region="ap", org="bell"), "matches no node"),
        (THREE + event(fault="partition", org="org-1"), "both sides"),
    ],
)
def test_a_wrong_plan_is_refused_before_it_runs(text, said):
    with pytest.raises(ConfigError, match=said):
        case_of(parse(text, "test"), 0)


@pytest.mark.parametrize("keys", [{"fault": "outage", "for_s": 5}, {"fault": "replacement"}])
def test_setting_a_rate_to_zero_turns_the_event_off(keys):
    scenario = parse(event(per_hour=60, **keys), "test")
    assert case_of(scenario, 0).faults
    assert not case_of(with_settings(scenario, {"events.1.per_hour": "0"}), 0).faults


@pytest.mark.parametrize(
    ("text", "said", "remedy"),
    [
        ("[world]\nnodes = 400", "warm_s to at least 55", {"warm_s": "55"}),
        ("[world]\nnodes = 400", "take 40 s to start", {"level": "fleet"}),
        ('[world]\nmatrix = "0 .1 .2\\n.1 0 .3\\n.2 .3 0"', "is 0.3 ms", {"matrix": ""}),
        (event(fault="replacement", per_hour=0.05), "1 of 320 seeds", {"inject_s": "14400"}),
        (event(fault="outage", per_hour=8, region="ap"), "1 of 10 seeds", {"events.1.share": "0"}),
    ],
)
def test_a_misleading_plan_gets_a_warning(text, said, remedy):
    scenario = parse(text, "test")
    (warning,) = warnings_of(scenario)
    assert said in warning
    assert not list(warnings_of(with_settings(scenario, remedy)))


def test_no_built_in_scenario_gets_a_warning():
    assert not [warning for name in names() for warning in warnings_of(load(name))]


def test_a_warning_does_not_stop_a_run_or_enter_its_json(tmp_path):
    (tmp_path / "rare.toml").write_text(THREE + event(fault="replacement", per_hour=0.05))
    result = simulate("run", tmp_path / "rare.toml", "--set", "nodes=1", "--json")
    assert "event 1 (replacement) happens in only" in result.stderr
    assert json.loads(result.stdout)["faults"] == {}


def test_whole_nodes_name_what_they_cannot_model():
    with pytest.raises(ConfigError, match=r"cannot model users\.write_rate, protocol\.fanout$"):
        with_settings(load("life-cycle"), {"fanout": "3", "write_rate": "1"})


@pytest.mark.parametrize(
    ("settings", "run_count", "hint"),
    [
        ({"nodes": "1200", "cells": "10"}, 1, "--set level=fleet"),
        ({"nodes": "900", "cells": "10"}, 1, "--set level=fleet"),
        ({"nodes": "90000"}, 1, "hive simulate kernel"),
        ({"nodes": "90000", "level": "fleet"}, 1, "use fewer nodes"),
        ({"writes": "1000000000"}, 1, "fewer writes"),
        ({}, 100, "--workers"),
    ],
)
def test_a_scenario_that_does_not_fit_is_refused(monkeypatch, settings, run_count, hint):
    monkeypatch.setattr(capacity, "memory_bytes", lambda: 2_000_000_000)
    scenario = with_settings(parse("", "test"), settings)
    with pytest.raises(ConfigError) as refused:
        capacity.require_room(case_of(scenario, 0).scenario, run_count)
    assert hint in refused.value.hint


def test_protocol_settings_reach_the_peers():
    text = "[protocol]\nfanout=2\ngraft_wait_ms=7\nprobe_interval_ms=100\nreconcile_interval_s=900"
    config = Trial(case_of(parse(text, "test"), 0)).world._config
    gossip = config.dissemination
    assert (gossip.cell.active_max, gossip.ring.active_max) == (2, 2)
    assert gossip.tree.graft_first_us == 7_000
    assert config.hierarchy.region.probe_interval_us == config.membership.probe_interval_us == 1e5
    assert config.reconciliation.round_interval_us == 900e6


def test_what_was_not_measured_is_absent():
    data = Measurements(duration_us=SECOND_US, writes=[WriteResult(0, "no_lease")]).to_plain()
    assert set(data) == {"duration_s", "writes", "timeline"}
    assert dict(text_rows(data)) == {"writes": "0 of 1 accepted", "refused": "1 no_lease"}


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


def test_a_replacement_is_a_new_node_and_loses_what_only_the_old_one_had():
    events = event(fault="partition", region="ap", at_s=2, for_s=2)
    trial = Trial(
        case_with(events + event(fault="replacement", region="ap", at_s=3), (0, 0), (2, 2))
    )
    node = trial.world.nodes[2]
    old_id, old_endpoint = node.id, node.identity.endpoint
    outcome = trial.run()
    assert not outcome.violations
    assert node.id != old_id
    assert node.identity.endpoint != old_endpoint
    assert len(node.store.rows_after(0, 9)) == 1
    assert outcome.to_plain()["measurements"]["delivery"]["never_delivered"] == 1


def test_each_node_counts_its_own_signature_checks_whatever_the_process_has_cached():
    case = case_with("[governance]\nvoters = 1\noperations = 4")
    first, second = run(case).measurements, run(case).measurements
    assert first == second
    assert min(first.signatures_verified_per_node.values()) >= 4


def test_a_run_prints_its_figures_and_reports_each_second(tmp_path):
    (tmp_path / "three.toml").write_text(THREE)
    ticks = []
    outcome = run(case_of(parse(THREE, "three"), 0), on_progress=lambda: ticks.append(1))
    assert len(ticks) == 12
    assert 0 < sum(outcome.measurements.bytes_per_node.values()) < sum(outcome.traffic.values())
    figures = dict(text_rows(outcome.to_plain()["measurements"]))
    assert {"delivery to all holders", "bytes sent", "signatures made"} < set(figures)
    printed = simulate("run", tmp_path / "three.toml").stdout
    assert all(text in printed for text in figures.values())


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
    assert 200 < data["delivery"]["p50_ms"] <= 220
    assert 0 < data["converged_s"] * 1_000 <= elapsed_ms
    assert data["bytes_per_node"]["mean_per_s"] > 0
    assert not any("signatures" in key for key in data)
