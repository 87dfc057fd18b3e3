"""Checks that simulated nodes use the production datagram transport under link faults.

Three nodes run, and their counts of dropped datagrams show what reached them.
"""

from __future__ import annotations

import pytest

from hive.protocol import events as ev
from hive.protocol.membership.messages import Standing
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId
from simulations.engine.link_faults import Corrupt, Cut, Disturbance, Duplicate
from simulations.peers.faults.catalogue import Crash, Leaving, NetworkFault
from simulations.peers.world.events import Frame
from simulations.peers.world.nodes import Node
from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import Case, Outcome, Trial, case_of

SMALL = """
[world]
nodes = 3
orgs = ["acme", "bell"]
root_holders = 16
[phases]
warm_s = 4
inject_s = 8
converge_s = 60
[users]
writes = 4
"""


def small() -> Case:
    return case_of(parse(SMALL, "small"), 1)


def under(disturbance: Disturbance) -> Outcome:
    case = small()
    fault = NetworkFault(name="weather", at_us=0, for_us=12 * SECOND_US, disturbance=disturbance)
    return Trial(Case(scenario=case.scenario, seed=1, faults=(fault,), deeds=case.deeds)).run()


def settled() -> tuple[Trial, list[Node]]:
    """Three nodes, each with a stream to both others."""
    trial = Trial(small())
    trial._start()
    trial.world.run(6 * SECOND_US)
    nodes = trial.world.nodes
    assert [sorted(node.streams) for node in nodes] == [[1, 2], [0, 2], [0, 1]]
    return trial, nodes


def test_a_corrupted_datagram_arrives_and_is_rejected() -> None:
    outcome = under(Corrupt(rate_ppm=300_000))
    assert outcome.violations == ()
    assert outcome.sometimes["datagram changed"] > 50
    assert outcome.sometimes["dropped: not_authentic"] > 10


def test_a_duplicated_datagram_arrives_and_is_dropped_as_a_replay() -> None:
    outcome = under(Duplicate(rate_ppm=1_000_000, delay_us=20_000))
    assert outcome.violations == ()
    assert outcome.sometimes["dropped: replayed"] > 50
    assert outcome.sometimes["datagram repeated"] > outcome.sometimes["dropped: replayed"]


def test_a_restarted_node_repeats_the_handshake() -> None:
    trial, nodes = settled()
    crash = Crash(name="crash", at_us=0, node=2)
    crash.begin(trial.world)
    trial.world.run(8 * SECOND_US)
    crash.end(trial.world)
    trial.world.run(14 * SECOND_US)
    assert nodes[2].boot == 2
    assert sorted(nodes[2].streams) == [0, 1]
    assert all(len(node.admitted) == 2 for node in nodes)
    assert trial.world.sometimes["restarted"] == 1


def test_a_node_that_leaves_says_so_and_is_gone_until_it_comes_back() -> None:
    trial, nodes = settled()
    leaving = Leaving(name="mass leave", at_us=0, node=2)
    leaving.begin(trial.world)
    trial.world.run(8 * SECOND_US)
    assert not nodes[2].is_up
    standings = {node.machine.hierarchy.standing(nodes[2].id) for node in nodes[:2]}
    assert standings == {Standing.LEFT}
    assert [sorted(node.streams) for node in nodes[:2]] == [[1], [0]]
    leaving.end(trial.world)
    trial.world.run(14 * SECOND_US)
    assert sorted(nodes[2].streams) == [0, 1]


@pytest.mark.parametrize("end", [ev.CloseStream, ev.RetireContact])
def test_a_stream_that_a_peer_ends_is_gone_on_both_sides(
    end: type[ev.CloseStream] | type[ev.RetireContact],
) -> None:
    trial, nodes = settled()
    stream = nodes[0].streams[2]
    assert trial.world.links.perform(nodes[0], end(nodes[2].id))
    trial.world.run(trial.world.now_us + 1)
    assert 2 not in nodes[0].streams
    assert (2 in nodes[0].admitted) == (end is ev.CloseStream)
    trial.world.run(trial.world.now_us + 2 * SECOND_US)
    assert nodes[2].streams.get(0) != stream
    assert trial.world.sometimes["stream closed"] == 1


class Ear:
    """Records which of the test's messages reach a peer."""

    def __init__(self, trial: Trial) -> None:
        self.heard: list[bytes] = []
        trial.world.listeners.append(self)

    def delivered(self, node: Node, sender: PeerId, payload: bytes) -> None:
        if payload in (b"one", b"two"):
            self.heard.append(payload)


def test_no_frame_arrives_on_a_stream_after_a_lost_one() -> None:
    trial, nodes = settled()
    ear, world = Ear(trial), trial.world
    world.network.begin("cut", Cut(sources=(0,), destinations=(1,)), 0)
    world.links.perform(nodes[0], ev.SendFrame(nodes[1].id, b"one"))
    world.network.end("cut")
    world.links.perform(nodes[0], ev.SendFrame(nodes[1].id, b"two"))
    world.run(world.now_us + SECOND_US)
    assert ear.heard == []


def test_a_busy_node_receives_a_stream_in_order() -> None:
    """The second frame arrives at the instant at which the CPU becomes free."""
    trial, nodes = settled()
    ear, world, stream = Ear(trial), trial.world, nodes[1].streams[0]
    nodes[1].free_us = world.now_us + 1_000
    world.put(500, 1, 0, Frame(stream, b"one"))
    world.put(1_000, 1, 0, Frame(stream, b"two"))
    world.run(world.now_us + SECOND_US)
    assert ear.heard == [b"one", b"two"]
