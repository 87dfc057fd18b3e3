"""Receipts and failover between real peers in virtual time."""

from dataclasses import replace

from hive.memory.proofs.storage_receipts import SignedReceipt, StorageReceipt
from hive.protocol.commands import Done
from hive.protocol.durability.collecting import RETRY_US, RETRY_US_MAX
from hive.protocol.durability.commands import (
    AwaitDurable,
    BackendCommitted,
    CheckWrite,
    Durable,
    NotDurable,
)
from hive.protocol.durability.lag import LogHeads, WantLogHeads
from hive.protocol.durability.signing import WATCH_US, WantReceipt
from hive.protocol.events import FrameReceived
from tests.protocol.durability.helpers import APPROVAL, PRIVATE, SHARED, approved_write
from tests.support.policy.policy_world import holds
from tests.support.protocol.peer_federation import key
from tests.support.protocol.peer_world import LATENCY_US


def test_a_quorum_write_takes_one_round_trip(world):
    world.wait(world.store(), "quorum:2")  # the holder fetches the agent's record once
    request = world.remember(world.eu, world.agents["acme-eu"], "otter", namespace=PRIVATE)
    world.run(LATENCY_US / 2e6)
    ids = world.eu.answers[request].ids
    request = world.ask(world.eu, AwaitDurable(PRIVATE, ids, "quorum:2", 10**6))
    world.run(2.5 * LATENCY_US / 1e6)
    assert isinstance(world.eu.answers[request], Durable)


def test_a_batch_gets_receipts_for_every_page(world):
    ids = world.write(world.eu, PRIVATE, *map(str, range(300))).ids
    receipts = world.wait(ids, "regions:2").receipts
    assert sorted(len(each.receipt.ids) for each in receipts) == [44, 44, 256, 256]
    assert holds(world.us, ids)


def test_an_unattainable_class_is_refused_but_an_outage_is_not(world):
    world.isolate(world.us)
    world.eu = world.restart(world.eu)
    assert world.do(CheckWrite(SHARED, "quorum:3")) == Done()
    for command in CheckWrite(PRIVATE, "quorum:3"), CheckWrite(SHARED, "regions:3"):
        assert world.do(command).refusal.reason.code == "durability_not_met"


def test_the_policy_cannot_be_weakened_and_a_wait_survives_a_restart(world):
    world.enact(PRIVATE, 'durability = "regions:2"')
    world.isolate(world.us)
    ids = world.store()
    assert world.wait(ids, "local") == NotDurable("1 of 2 regions for regions:2")
    world.eu = world.restart(world.eu)
    world.heal()
    world.until(lambda: isinstance(world.wait(ids), Durable))
    assert holds(world.us, ids)
    assert not holds(world.bell, ids)


def test_failover_stays_inside_the_residency_set(world):
    north, south = world.start("acme-north", "eu-north"), world.start("acme-south", "eu-south")
    world.run(5)
    world.enact(PRIVATE, 'durability = "regions:2"\nregions = ["eu-*"]')
    world.stop(north)
    assert isinstance(world.wait(world.store()), Durable)
    world.stop(south)
    assert isinstance(world.wait(world.store()), NotDurable)
    assert PRIVATE not in world.us.store.namespaces()


def test_a_write_is_not_acknowledged_under_a_policy_that_never_judged_it(world):
    ids = world.store()
    world.enact(PRIVATE, 'durability = "quorum:2"')
    assert "policy changed" in world.wait(ids).reason
    assert isinstance(world.do(AwaitDurable(PRIVATE, ids, "", 10**6, is_new=False)), Durable)


def test_a_second_backend_counts_once_it_has_committed_the_row(world):
    world.do(BackendCommitted("postgres", "zone-b", 0), world.us)
    assert world.do(CheckWrite(PRIVATE, "quorum:3")) == Done()
    ids = world.store()
    world.until(lambda: holds(world.us, ids))
    row = world.us.store.delta(ids[0]).row
    world.do(BackendCommitted("postgres", "zone-b", row - 1), world.us)
    assert isinstance(world.wait(ids, "quorum:3"), NotDurable)
    world.do(BackendCommitted("postgres", "zone-b", row), world.us)
    assert "postgres" in [each.receipt.backend for each in world.wait(ids, "quorum:3").receipts]


def test_only_a_valid_receipt_from_a_holder_counts(world):
    """Threat (malicious peer): Forging storage receipts.
    Defence: The signer must be a verified holder.
    """
    world.isolate(world.us)
    ids, at_ms = world.store(), world.now(world.eu).wall_us // 1000
    request = world.ask(world.eu, AwaitDurable(PRIVATE, ids, "quorum:2", 10**7))

    def counts(node, signer="", **changes):
        own = node.peer.core.own
        made = replace(StorageReceipt(own.record, "lmdb", "zone-a", PRIVATE, ids, at_ms), **changes)
        signed = SignedReceipt(made, key(signer or node.name).sign(made.LABEL, made.subject))
        world._put(1000, world.eu.peer.core.own.peer, FrameReceived(own.peer, signed.to_body()))
        world.run(0.05)
        return request in world.eu.answers

    assert not counts(world.bell)
    assert not counts(world.us, signer="bell-eu")
    assert not counts(world.us, zone="zone-b")
    assert not counts(world.us, signed_at_ms=1)
    assert not counts(world.us, ids=(bytes(32),))
    assert counts(world.us)


def test_retries_come_later_while_receipts_are_slow(world):
    ids, writer, holder = world.store(), world.eu.peer, world.us.peer.core.own
    world.isolate(world.us)

    def first_pause_us(delay_s):
        request = world.ask(world.eu, AwaitDurable(PRIVATE, ids, "quorum:2", 10**7))
        world.run(0.01)
        now = world.now(world.eu)
        pause_us = writer.receipts.deadline - now.monotonic_us
        made = StorageReceipt(holder.record, "lmdb", "zone-a", PRIVATE, ids, now.wall_us // 1000)
        signed = SignedReceipt(made, key(world.us.name).sign(made.LABEL, made.subject))
        world.run(delay_s)
        world._put(1000, writer.core.own.peer, FrameReceived(holder.peer, signed.to_body()))
        world.run(0.01)
        assert isinstance(world.eu.answers[request], Durable)
        return pause_us

    slow = [first_pause_us(1.5) for _ in range(5)]
    assert slow[1] <= RETRY_US < slow[-1] <= RETRY_US_MAX
    assert RETRY_US_MAX < [first_pause_us(2.5) for _ in range(8)][-1] < WATCH_US
    assert [first_pause_us(0.01) for _ in range(20)][-1] <= RETRY_US


def test_a_node_that_is_no_holder_learns_nothing(world):
    ids, peer, bell = world.store(), world.eu.peer, world.bell.peer.core.own.peer
    now, chain = world.now(world.eu), world.eu.store.heads(PRIVATE)[0].chain
    for namespace in PRIVATE, SHARED:
        assert peer.receipts.signer.received(WantReceipt(namespace, ids), bell, now) == []
    (frame,) = peer.lag.received(WantLogHeads((chain,)), bell, now)
    assert frame.payload == LogHeads(()).to_body()


def test_an_unsubscribed_node_signs_nothing(world):
    world.us.peer.receipts.signer._wants = lambda namespace: False
    assert isinstance(world.wait(world.store(), "quorum:2"), NotDurable)
    assert world.do(CheckWrite(PRIVATE, "quorum:2")).refusal.reason.code == "durability_not_met"


def test_an_approved_write_is_done_only_with_receipts(world):
    world.enact(PRIVATE, f'durability = "regions:2"{APPROVAL}')
    world.isolate(world.us)
    id = approved_write(world)
    (head,) = world.eu.store.heads(PRIVATE)
    assert b"otter" not in world.eu.store.meta("held-write/0")
    world.eu = world.restart(world.eu)
    world.run(65)  # the first wait times out
    assert world.state(id) == "approved"
    world.heal()
    world.until(lambda: world.state(id) == "done")
    assert holds(world.us, [head.delta])
    assert list(world.eu.store.heads(PRIVATE)) == [head]
