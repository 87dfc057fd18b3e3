"""Membership among nodes that are slow, restart together, or lose their seats in a ring."""

from types import SimpleNamespace

from hive.node.facades.network import Network
from hive.node.monitoring.topology import state_of
from hive.protocol.membership.messages import Standing
from hive.protocol.state.place import Level
from hive.wire.clock import SECOND_US
from simulations.peers.faults.catalogue import Crash, Leaving, Processor
from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import Trial, case_of


def started(settings):
    trial = Trial(case_of(parse(f"[world]\nroot_holders = 16\n{settings}", "overload"), 1))
    trial._start()
    advance(trial.world, 12)
    return trial.world


def advance(world, seconds):
    world.run(world.now_us + int(seconds * SECOND_US))


def slow_down(world, nodes, cost_us):
    faults = [Processor(name="slow", at_us=0, node=node.number, cost_us=cost_us) for node in nodes]
    for fault in faults:
        fault.begin(world)
    return faults


def shown_state(observer, subject):
    return state_of(SimpleNamespace(network=Network(observer.unwrapped)), subject.id)


def test_overloaded_nodes_declare_nobody_dead_and_then_detect_a_crash_as_usual():
    world = started("nodes = 6")
    faults = slow_down(world, world.nodes, 200_000)
    advance(world, 60)
    for fault in faults:
        fault.end(world)
    advance(world, 20)
    assert "member dead" not in world.sometimes
    Crash(name="crash", at_us=0, node=5).begin(world)
    advance(world, 12)
    assert {shown_state(node, world.nodes[5]) for node in world.nodes[:5]} == {"dead"}


def test_a_node_with_stretched_timeouts_announces_its_departure_in_time():
    world = started("nodes = 3")
    observer, _, leaver = world.nodes
    (fault,) = slow_down(world, [leaver], 400_000)
    advance(world, 60)
    fault.end(world)
    advance(world, 1)
    assert shown_state(observer, leaver) == "alive"
    assert leaver.machine.core.timeout_clock.stretch > 4
    Leaving(name="leave", at_us=0, node=2).begin(world)
    advance(world, 2)
    # It flapped while it was overloaded, so damping may keep `peers` from showing the departure.
    assert observer.machine.hierarchy.member(leaver.id).standing == Standing.LEFT


def test_a_node_that_loses_its_seat_is_shown_as_left_only_if_it_stopped():
    world = started('nodes = 8\nregions = ["eu-west"]\nclusters = 2\ncells = 2')
    elected = next(node for node in world.nodes if node.machine.hierarchy.is_in_ring(Level.REGION))
    leaving = Leaving(name="leave", at_us=0, node=elected.number)
    others = [node for node in world.nodes if node is not elected]
    watchers = [node for node in others if shown_state(node, elected) == "alive"]
    leaving.begin(world)
    advance(world, 25)
    assert {shown_state(node, elected) for node in watchers} == {"left"}

    leaving.end(world)  # it takes its seat back
    pairs = [(observer, subject) for observer in others for subject in others]
    standings = set()
    for _ in range(30):
        advance(world, 0.5)
        for observer, subject in pairs:
            standing = observer.machine.hierarchy.standing(subject.id)
            standings.add(standing)
            assert shown_state(observer, subject) != "left"
            if standing == Standing.ALIVE and observer is not subject:
                assert observer.unwrapped.handshakes.known.get(subject.id).is_reached
    assert Standing.LEFT in standings


def test_a_full_restart_stops_every_node_and_the_network_heals():
    text = '[world]\nnodes = 4\n[phases]\ninject_s = 20\n[faults]\n"full restart" = 1.0'
    case = case_of(parse(text, "restart"), 1)
    crashes = [fault for fault in case.faults if isinstance(fault, Crash)]
    assert len({crash.at_us for crash in crashes}) == 1
    assert max(crashes, key=lambda crash: crash.ends_us).node == 0
    outcome = Trial(case).run()
    assert outcome.violations == ()
    assert outcome.sometimes["restarted"] == 4
