"""Runs twenty.toml as real processes, as peers and as a fleet, and compares their traffic.

The processes get the scenario's layout, latencies and writes. A delivery lasts from the client's
call until the write is durable on the last node; all nodes read one clock. Bytes are whole IP
packets. Afterwards one more node joins, and the time until it has caught up is measured.

Times depend on the host, so they are only saved, in `levels.json` under pytest's `--basetemp`.
"""

import json
from concurrent.futures import ThreadPoolExecutor
from itertools import permutations
from pathlib import Path

import pytest

from hive.node import clocks
from hive.wire.clock import SECOND_US
from simulations.engine.measurements import Measurements, WriteResult
from simulations.engine.runs.provenance import origin
from simulations.engine.topology import ONE_WAY_US
from simulations.sweeps import trial
from simulations.sweeps.scenario import LEVELS, load, with_settings
from tests.network.network_twenty import NODE_COUNT, twenty
from tests.support.node.node_world import seconds

SEED = 0


@pytest.mark.release
def test_simulated_traffic_is_within_a_factor_of_two_of_real_traffic(
    namespaces, launcher, tmp_path
):
    scenario = load(str(Path(__file__).with_name("twenty.toml")))
    results = {**origin(), "real": run_processes(trial.case_of(scenario, SEED), tmp_path, launcher)}
    for level in LEVELS:
        outcome = trial.run(trial.case_of(with_settings(scenario, {"level": level}), SEED))
        results[level] = {**summary(outcome.measurements), "cpu_s": outcome.cpu_s}
    (tmp_path.parent / "levels.json").write_text(json.dumps(results, indent=2) + "\n")

    real = results["real"]
    for simulated in map(results.get, LEVELS):
        assert simulated["writes"] == real["writes"]
        assert simulated["delivery"]["never_delivered"] == 0
        ratio = simulated["bytes_per_node"]["mean_per_s"] / real["bytes_per_node"]["mean_per_s"]
        assert 0.5 < ratio < 2


def summary(measurements):
    return {key: value for key, value in measurements.to_plain().items() if key != "timeline"}


def run_processes(case, folder, launcher):
    world = case.scenario.world
    pairs = permutations(enumerate(world.regions), 2)
    with twenty(
        folder,
        launcher,
        org_count=len(world.orgs),
        has_log=False,
        regions=world.regions,
        preset=world.network,
        delay_us={f"{here}|{there}": ONE_WAY_US[a][b] for (a, here), (b, there) in pairs},
    ) as made:
        load_models(made, world.orgs)
        made.let_pass(case.scenario.phases.warm_s)
        return {**summary(measure(made, case)), "newcomer_s": time_newcomer(made)}


def load_models(made, orgs):
    """A node loads its embedding model for its first memory. Twenty at once would fill the host."""
    for org in orgs:
        made[f"{org}-1"].call("remember", text="a private note", namespace=f"{org}/notes")
    made.everywhere(lambda host: host.call("recall", text="a private note")["hits"], "recalled")


def measure(made, case):
    phases, hosts = case.scenario.phases, made.running
    before, began_s = made.network.counts(), seconds()

    def wait_until(at_s):
        made.let_pass(max(0, began_s + at_s - seconds()))

    def write_as_planned(host):
        sent_us = {}
        for deed in case.deeds:
            if deed.node == host.place.number:
                wait_until(deed.at_us / SECOND_US - phases.warm_s)
                now_us = clocks.read().wall_us
                sent_us[made.write(host)[0]] = now_us
        return sent_us

    began_us = clocks.read().wall_us
    with ThreadPoolExecutor(NODE_COUNT) as pool:
        by_author = list(pool.map(write_as_planned, hosts))
    wait_until(phases.inject_s)
    after = made.network.counts()
    await_writes(made, hosts)
    stored_us = [arrivals(host) for host in hosts]
    counters = {host.name: f"bytes_from_{host.place.number}" for host in hosts}
    return Measurements(
        duration_us=phases.inject_s * SECOND_US,
        writes=[
            WriteResult(
                at_us - began_us,
                delivery_us=max(each[id] for each in stored_us) - at_us,
                is_first=turn == 0,
            )
            for sent_us in by_author
            for turn, (id, at_us) in enumerate(sent_us.items())
        ],
        bytes_per_node={name: after[key] - before[key] for name, key in counters.items()},
    )


def time_newcomer(made):
    """Seconds from its invite until a new node holds every write and may write itself."""
    began_s = seconds()
    made.start(host := made.invited("acme", "newcomer", writer=True))
    await_writes(made, [host])
    made.everywhere(lambda each: each.call("capabilities")["can_write"], "can write", [host])
    return seconds() - began_s


def await_writes(made, hosts):
    written = set(made.acknowledged)
    made.everywhere(lambda host: written <= set(arrivals(host)), "every write has arrived", hosts)


def arrivals(host):
    return dict(host.call("arrivals")["arrivals"])
