"""An idle federation sends little, and becomes active again as soon as something happens."""

from __future__ import annotations

import pytest

from hive.protocol import events as ev
from hive.protocol.messages import Records, WantRecords
from hive.protocol.reconciliation.messages import Probe
from hive.wire.schema import label_of_untrusted
from tests.protocol.helpers import is_frame, mesh


@pytest.mark.slow
def test_comparisons_of_equal_replicas_back_off_until_something_changes() -> None:
    world, nodes = mesh(3, "scribe")
    world.run(300)
    world.heard.clear()
    world.run(120)
    at_rest = world.count(Probe.LABEL)
    assert 0 < at_rest <= 3 * 2 * 5, "three nodes, two neighbours, a round in some 40 s"
    world.remember(nodes[0], world.federation.orgs["acme"].agent("scribe"), "something new")
    world.heard.clear()
    world.run(15)
    assert world.count(Probe.LABEL) >= 3 * 2


@pytest.mark.slow
def test_an_idle_federation_needs_no_streams_and_stays_fresh() -> None:
    world, nodes = mesh(7)
    world.run(120)
    world.frame_count = 0
    world.heard.clear()
    for _ in range(30):
        world.run(10)
        assert all(node.peer.core.freshness.is_fresh(world.now(node)) for node in nodes)
    assert world.frame_count == 0
    assert world.count(Records.LABEL)
    assert world.count(Probe.LABEL)


def test_a_replica_check_by_datagram_is_answered_without_a_stream() -> None:
    """Even by a busy node, because each answer on a stream would cost a handshake."""
    world, (one, other) = mesh(2)
    probes: list[ev.SendDatagram] = []

    def keep(effect: ev.Effect) -> bool:
        if is_frame(effect) and label_of_untrusted(effect.payload) == Probe.LABEL:
            probes.append(effect)
        return False

    world.loses = keep
    world.run(120)
    now, reconciler = world.now(one), one.peer.replication.reconciler
    reconciler._reset_interval(now.monotonic_us)
    assert not reconciler.is_at_rest
    asked = ev.DatagramOpened(other.peer.core.own.peer, ev.SMALL_TALK, probes[-1].payload)
    assert [type(each) for each in one.peer.handle(asked, now) if is_frame(each)] == [
        ev.SendDatagram
    ]


def test_a_new_authors_record_is_sent_once_and_ahead_of_its_deltas() -> None:
    world, nodes = mesh(3, "scribe")
    world.loses = lambda effect: is_frame(effect) and not isinstance(effect, ev.SendFrame)
    for namespace in ("commons/a", "commons/b"):
        scribe = world.federation.orgs["acme"].agent("scribe")
        world.remember(nodes[0], scribe, "something new", namespace=namespace)
        world.run(0.2)
    assert len(set(world.digests())) == 1
    assert (world.count(Records.LABEL), world.count(WantRecords.LABEL)) == (2, 0)
