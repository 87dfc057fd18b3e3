from __future__ import annotations

from hive.protocol.commands import Authored
from hive.protocol.recovery.catch_up import STALL_US_MAX


def test_a_write_waits_for_a_connected_peer_that_holds_more_of_the_log(cluster):
    snapshot = cluster.snapshot()
    cluster.remember("before")
    cluster.revert(snapshot)
    cluster.connect(0)
    cluster.world.run_until(lambda: cluster.a.peer.core.connected, 5)
    cluster.remember("after")
    cluster.world.run(2)
    cluster.assert_everywhere("before", "after")
    assert not cluster.b.store.forks()


def test_a_write_after_an_ordinary_restart_waits_for_no_absent_peer(cluster):
    cluster.remember("before")
    cluster.revert(cluster.snapshot())
    request = cluster.world.remember(cluster.a, cluster.ann, "alone")
    cluster.world.run(0)
    assert isinstance(cluster.a.answers[request], Authored)


def test_a_peer_that_claims_to_have_more_of_a_log_delays_its_writer_only_once(cluster):
    cluster.a.peer.replication.reconciler.is_fetching = lambda chain: True
    began_us = cluster.world.now_us
    for text in ("one", "two", "three"):
        cluster.remember(text)
    assert STALL_US_MAX <= cluster.world.now_us - began_us < 2 * STALL_US_MAX
