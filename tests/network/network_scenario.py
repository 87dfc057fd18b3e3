"""Runs a simulated case as real processes, with its latencies, links, partitions and writes.

A delivery lasts from the client's call until the write is durable on a holder; all nodes read one
clock. Bytes are whole IP packets. The simulator's own tracker turns the arrivals into figures.
"""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import permutations
from math import inf

from hive.node import clocks
from hive.wire.clock import SECOND_US
from simulations.engine.measurements import Measurements, Recovery
from simulations.engine.network import Paths
from simulations.engine.topology import ONE_WAY_US
from simulations.engine.write_tracker import FaultEnd, TrackedWrite, WriteTracker
from tests.network.network_federation import SETTLE_S
from tests.network.network_many import many_nodes

NAMESPACE = "commons/notes"


@contextmanager
def warm_nodes(scenario, folder, launcher):
    """The scenario's federation at the end of its warm phase."""
    world = scenario.world
    pairs = permutations(enumerate(world.regions), 2)
    with many_nodes(
        folder,
        launcher,
        org_count=len(world.orgs),
        node_count=world.nodes,
        has_log=False,
        regions=world.regions,
        preset=world.network,
        delay_us={f"{here}|{there}": ONE_WAY_US[a][b] for (a, here), (b, there) in pairs},
    ) as made:
        load_models(made, world.orgs)
        made.network.weather.kbit_per_s = {
            str(host.place.number): round(mbit_s * 1_000)
            for host in made.running
            if (mbit_s := scenario.link_mbit_s_in(host.place.region)) < inf
        }
        made.network.blow()
        made.let_pass(scenario.phases.warm_s)
        yield made


def load_models(made, orgs):
    """A node loads its embedding model for its first memory. All at once would fill the host."""
    for org in orgs:
        made[f"{org}-1"].call("remember", text="a private note", namespace=f"{org}/notes")
    made.everywhere(lambda host: host.call("recall", text="a private note")["hits"], "recalled")


def measure(made, case):
    """Runs the inject phase, and waits until every write has arrived."""
    phases, hosts = case.scenario.phases, made.running
    tracker = WriteTracker(lambda write: range(len(hosts)), lambda write, missing: "in_transit")
    before, began_us = made.network.counts(), now_us()

    def wait_until(virtual_us):
        made.let_pass(max(0, (began_us + virtual_us - now_us()) / SECOND_US - phases.warm_s))

    def write_as_planned(host):
        number = host.place.number
        for deed in case.deeds:
            if deed.node == number:
                wait_until(deed.at_us)
                write = TrackedWrite(now_us(), number, host.name.encode(), NAMESPACE)
                text = f"note {deed.number} ".ljust(deed.text_bytes, ".")
                id = host.call("remember", text=text, namespace=NAMESPACE)["id"]
                made.acknowledged.append(id)
                write.accept(bytes.fromhex(id))
                tracker.writes.append(write)

    with ThreadPoolExecutor(len(hosts)) as pool:
        writing = pool.map(write_as_planned, hosts)
        for fault in case.faults:
            wait_until(fault.at_us)
            sides = fault.disturbance.sources, fault.disturbance.destinations
            made.network.part(*([hosts[number].place for number in side] for side in sides))
            wait_until(fault.ends_us)
            made.network.heal()
            was_cut = Paths(fault.disturbance).covers
            tracker.fault_ends.append(FaultEnd(now_us(), was_cut, was_cut))
        list(writing)
    wait_until((phases.warm_s + phases.inject_s) * SECOND_US)
    after = made.network.counts()
    await_writes(made, hosts)
    for host in hosts:
        for id, at_us in arrivals(host).items():
            tracker.arrived(host.place.number, bytes.fromhex(id), at_us)
    counters = {host.name: f"bytes_from_{host.place.number}" for host in hosts}
    return Measurements(
        duration_us=phases.inject_s * SECOND_US,
        writes=tracker.results(began_us),
        catch_ups=tracker.catch_ups(began_us),
        recoveries=[
            Recovery(end.at_us - began_us, "partition", None) for end in tracker.fault_ends
        ],
        bytes_per_node={name: after[key] - before[key] for name, key in counters.items()},
    )


def now_us():
    return clocks.read().wall_us


def await_writes(made, hosts):
    written = set(made.acknowledged)

    def has_all(host):
        return written <= set(arrivals(host))

    made.everywhere(has_all, "every write has arrived", hosts, within_s=SETTLE_S)


def arrivals(host):
    return dict(host.call("arrivals")["arrivals"])
