"""Full peers of three organisations in a virtual world."""

from __future__ import annotations

import pytest

from hive.memory.deltas.log import State
from hive.protocol import events as ev
from hive.protocol.commands import Authored, Declined, Join, Recalled
from hive.protocol.directory import Directory
from simulations.peers.world.federation import Federation
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import Node, World


def three_orgs() -> tuple[World, list, list]:
    federation = found("acme", "bell", "corp")
    world = World(federation)
    agents = [federation.orgs[name].agent(f"{name}-agent") for name in federation.orgs]
    nodes = [
        world.add(name, f"{name}-1", agents=(agent,), is_issuer=True)
        for name, agent in zip(federation.orgs, agents, strict=True)
    ]
    world.join_all(*nodes)
    world.run(20)
    return world, nodes, agents


def test_a_memory_reaches_every_org_and_is_recalled_there_with_its_provenance():
    world, nodes, agents = three_orgs()
    request = world.remember(nodes[0], agents[0], "the aurora is green", "otters hold hands")
    world.run(1)
    answer = nodes[0].answers[request]
    assert isinstance(answer, Authored), answer
    assert len(set(world.digests())) == 1
    question = world.recall(nodes[2], agents[2], "aurora")
    world.run(1)
    recalled = nodes[2].answers[question]
    assert isinstance(recalled, Recalled)
    assert [hit.held.delta.id for hit in recalled.hits] == [answer.ids[0]]


def test_a_forget_takes_effect_on_every_node():
    world, nodes, agents = three_orgs()
    request = world.remember(nodes[0], agents[0], "a secret")
    world.run(1)
    target = nodes[0].answers[request].ids[0]
    world.forget(nodes[0], agents[0], target)
    world.run(1)
    for node in nodes:
        held = node.store.delta(target)
        assert held is not None
        assert held.state is State.FORGOTTEN
        assert held.delta.body == b""
    assert len(set(world.digests())) == 1


def test_a_partition_heals_to_identical_digests():
    world, nodes, agents = three_orgs()
    world.partition(nodes[:2], nodes[2:])
    world.run(5)
    for node, agent in zip(nodes, agents, strict=True):
        world.remember(node, agent, f"said in the dark by {node.name}")
    world.run(3)
    assert len(set(world.digests())) == 2
    world.heal()
    world.run(60)
    assert len(set(world.digests())) == 1
    assert all(
        node.store.heads("commons/notes") == nodes[0].store.heads("commons/notes") for node in nodes
    )


def test_an_isolated_node_stops_writing_when_its_freshness_statements_expire():
    """Threat (network attacker): Blocking revocations.
    Defence: A stale node stops writing.
    """
    world, nodes, agents = three_orgs()
    world.partition(nodes[:1], nodes[1:])
    world.run(25)
    early = world.remember(nodes[0], agents[0], "in time")
    world.run(35)
    assert isinstance(nodes[0].answers[early], Authored)
    request = world.remember(nodes[0], agents[0], "too late")
    other = world.remember(nodes[1], agents[1], "still fresh")
    world.run(1)
    declined = nodes[0].answers[request]
    assert isinstance(declined, Declined)
    assert declined.refusal.reason.code == "not_fresh"
    assert isinstance(nodes[1].answers[other], Authored)


def test_a_failed_disk_write_is_refused_and_nothing_is_replicated():
    world, nodes, agents = three_orgs()
    nodes[0].store_fails = True
    request = world.remember(nodes[0], agents[0], "lost")
    world.run(1)
    assert isinstance(nodes[0].answers[request], Declined)
    assert all(not node.store.heads("commons/notes") for node in nodes)
    nodes[0].store_fails = False
    again = world.remember(nodes[0], agents[0], "kept")
    world.run(1)
    assert isinstance(nodes[0].answers[again], Authored)
    assert len(set(world.digests())) == 1


def test_a_relay_forwards_a_write_without_waiting_for_its_own_disk():
    federation = found("acme")
    world = World(federation)
    agent = federation.orgs["acme"].agent("agent")
    writer = world.add("acme", "writer", agents=(agent,), is_issuer=True)
    relays = [world.add("acme", f"relay-{number}") for number in range(11)]
    world.join_all(writer, *relays)
    world.run(20)
    world.remember(writer, agent, "this write builds the tree")
    world.run(2)
    trees = [node.peer.replication.disseminator.tree for node in relays]
    before = [tree.fresh_count for tree in trees]
    for node in relays:
        node.store_fails = True
    world.remember(writer, agent, "no relay can store this")
    world.run(0.07)  # too short for a graft
    assert [tree.fresh_count - 1 for tree in trees] == before


def test_a_stopped_member_is_declared_dead():
    world, nodes, _ = three_orgs()
    world.stop(nodes[2])
    world.run(15)
    gone = nodes[2].peer.core.own.peer
    for node in nodes[:2]:
        deaths = [n for n in node.news if isinstance(n, ev.MemberNews) and n.state == "dead"]
        assert [death.peer for death in deaths] == [gone]


def test_partitions_without_common_contacts_rejoin_through_the_bootstrap_addresses():
    """Both sides of a partition restarted, so neither remembers a contact on the other."""
    federation = found("acme", "bell", "corp")
    world = World(federation)
    one, two = world.add("acme", "acme-1"), world.add("bell", "bell-1")
    three, four = world.add("corp", "corp-1"), world.add("acme", "acme-2")
    world.partition([one, two], [three, four])
    world.join_all(one, two)
    addresses = ((one.endpoint.host, 7000), (four.endpoint.host, 7000))
    world.ask(three, Join(addresses))
    world.run(30)
    assert one.peer.core.own.peer not in three.peer.handshakes.known
    world.heal()
    world.run(40)
    for node in world.nodes.values():
        assert len(node.peer.handshakes.known) == 3


class DialsCounted(World):
    """Counts greetings by sender."""

    def __init__(self, federation: Federation) -> None:
        super().__init__(federation)
        self.dials: dict[str, int] = {}

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        if isinstance(effect, ev.Dial):
            self.dials[node.name] = self.dials.get(node.name, 0) + 1
        super()._perform_one(node, effect)


def test_a_node_whose_clock_rejects_every_record_backs_off_its_bootstrap_greetings():
    """No record is valid for it yet. Each greeting costs the receiver a handshake, so the interval
    grows from one second with the time since the first.
    """
    world = DialsCounted(found("acme", "bell", "corp"))
    one, two = world.add("acme", "acme-1"), world.add("bell", "bell-1")
    late = world.add("corp", "corp-1", skew_us=-72_000_000)
    world.join_all(one, two)
    world.ask(late, Join(((one.endpoint.host, 7000), (two.endpoint.host, 7000))))
    world.run(20)
    assert not len(late.peer.handshakes.known)
    assert 2 * 8 <= world.dials["corp-1"] <= 2 * 14
    late.skew_us = 0
    world.run(5)
    assert len(late.peer.handshakes.known) == 2


MINUTES_TO_A_REFRESH = 12


class Deaf(World):
    """Drops discovery's answers until the test allows them."""

    is_deaf = True

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        is_lost = isinstance(effect, ev.SendDatagram) and effect.kind == ev.DISCOVERY
        if not (self.is_deaf and is_lost):
            super()._perform_one(node, effect)


@pytest.mark.slow
@pytest.mark.parametrize("is_twin", [False, True], ids=["product", "twin"])
def test_a_node_whose_routing_table_timed_out_finds_peers_again(
    is_twin: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_twin:
        monkeypatch.setattr(Directory, "rejoin", lambda self, now: [])
    world = Deaf(found("acme", "bell", "corp"))
    world.is_deaf = False
    nodes = [world.add("acme", f"acme-{number}") for number in range(4)]
    world.join_all(*nodes)
    world.run(20)
    tables = [node.peer.discovery.table for node in nodes]
    assert all(map(len, tables))
    world.is_deaf = True
    world.run(MINUTES_TO_A_REFRESH * 60)
    world.is_deaf = False
    world.run(60)
    assert any(map(len, tables)) is not is_twin


def test_rounds_are_skipped_under_steady_writes_but_not_after_them(monkeypatch):
    world, nodes, agents = three_orgs()
    reconciler, sessions = nodes[1].peer.replication.reconciler, []
    sample = reconciler._sample
    monkeypatch.setattr(reconciler, "_sample", lambda: sessions.append(None) or sample())
    config = reconciler._config
    round_s = (config.round_interval_us + config.round_jitter_us) / 1e6
    for number in range(int(16 * round_s)):
        world.remember(nodes[0], agents[0], f"note {number}")
        world.run(0.5)
    assert 2 <= len(sessions) <= 4  # of at least eight rounds
    sessions.clear()
    world.run(1 + round_s)
    assert sessions


def test_no_round_is_skipped_while_rounds_find_writes_to_fetch(monkeypatch):
    world, nodes, agents = three_orgs()
    reconciler, sessions = nodes[1].peer.replication.reconciler, []
    sample = reconciler._sample
    monkeypatch.setattr(reconciler, "_sample", lambda: sessions.append(None) or sample())
    for node in nodes:  # nothing is pushed
        monkeypatch.setattr(node.peer.replication.disseminator.tree, "stored", lambda *_: None)
    config = reconciler._config
    round_s = (config.round_interval_us + config.round_jitter_us) / 1e6
    for number in range(int(10 * round_s)):
        for node, agent in zip(nodes[:2], agents, strict=False):
            world.remember(node, agent, f"note {number}")
        world.run(0.5)
    assert len(sessions) >= 4  # of at least five rounds
