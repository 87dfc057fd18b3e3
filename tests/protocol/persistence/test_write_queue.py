"""Peers whose disk or keys fail for a while acknowledge nothing that is not durable (P8)."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords, Authored, Declined, Recalled, RecordsTaken
from hive.trust.envelope import Signed
from hive.trust.identity.issuing import renew_issuer
from hive.trust.records import AgentRecord
from hive.wire.ids import DeltaId
from simulations.peers.world.federation import FOUNDED_MS
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import Node, World


class Watched(World):
    """Counts disk writes per event and issuer changes, and can make keys refuse to sign."""

    stores_max = issuers_changed = 0
    is_mute = False

    def _perform(self, node: Node, effects: Sequence[ev.Effect]) -> None:
        stores = sum(isinstance(effect, ev.Store) for effect in effects)
        self.stores_max = max(self.stores_max, stores)
        super()._perform(node, effects)

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        if isinstance(effect, ev.SignAs) and self.is_mute:
            own = node.peer.core.own.peer
            self._put(0, own, ev.SignatureMade(effect.token, b""))
            return
        self.issuers_changed += isinstance(effect, ev.IssuersChanged)
        super()._perform_one(node, effect)


def alone() -> tuple[Watched, Node, Signed[AgentRecord]]:
    federation = found("acme")
    agent = federation.orgs["acme"].agent("ann")
    world = Watched(federation)
    node = world.add("acme", "acme-1", agents=(agent,), is_issuer=True)
    world.run(1)
    return world, node, agent


def test_a_record_that_the_disk_refused_is_declined_and_stored_when_the_disk_is_back() -> None:
    world, node, _ = alone()
    other = world.federation.orgs["acme"].agent("bob")
    node.store_fails = True
    request = world.ask(node, AdmitRecords((other.to_bytes(),)))
    world.run(2)
    answer = node.answers[request]
    assert isinstance(answer, Declined)
    assert answer.refusal.reason.code == "store_failed"
    node.store_fails = False
    world.run(15)
    assert other.to_bytes() in list(node.store.records())
    again = world.ask(node, AdmitRecords((other.to_bytes(),)))
    world.run(1)
    assert node.answers[again] == RecordsTaken(("admitted",))


def test_a_new_issuer_is_trusted_even_while_the_disk_refuses_its_record() -> None:
    """The change is reported only once. If it were dropped, TLS would refuse the issuer's nodes."""
    world, node, _ = alone()
    acme = world.federation.orgs["acme"]
    signers = [acme.key_of("test/acme-org")]
    made = renew_issuer(acme.record, signers, acme.issuer, not_before_ms=FOUNDED_MS + 1)
    node.store_fails, world.issuers_changed = True, 0
    world.ask(node, AdmitRecords((made.to_bytes(),)))
    world.run(1)
    assert node.peer.core.trust.signed(made.id) is not None
    assert world.issuers_changed == 1


def test_a_failed_command_lists_only_its_durable_deltas_as_written() -> None:
    world, node, agent = alone()
    node.store_fails = True
    request = world.remember(node, agent, *(f"text {number}" for number in range(150)))
    world.run(2)
    answer = node.answers[request]
    assert isinstance(answer, Declined)
    assert answer.already == ()
    node.store_fails = False
    request = world.remember(node, agent, *(f"again {number}" for number in range(150)))
    world.run(2)
    answer = node.answers[request]
    assert isinstance(answer, Authored)
    held = [node.store.delta(id) for id in answer.ids]
    assert [each and each.delta.header.sequence for each in held] == list(range(1, 151))


def test_concurrent_writes_are_acknowledged_only_if_they_are_durable() -> None:
    federation = found("acme")
    agents = [federation.orgs["acme"].agent(f"agent-{number}") for number in range(8)]
    world = Watched(federation)
    node = world.add("acme", "acme-1", agents=tuple(agents), is_issuer=True)
    world.run(1)
    node.store_fails = True
    requests = [world.remember(node, agent, "lost") for agent in agents]
    world.run(2)
    assert all(isinstance(node.answers[request], Declined) for request in requests)
    node.store_fails = False
    requests = [world.remember(node, agent, "kept") for agent in agents]
    world.run(2)
    for agent, request in zip(agents, requests, strict=True):
        answer = node.answers[request]
        assert isinstance(answer, Authored)
        (held,) = [node.store.delta(id) for id in answer.ids]
        assert held is not None
        assert (held.delta.header.author, held.delta.header.sequence) == (
            agent.record.inception,
            1,
        )


def test_a_signing_failure_declines_the_write_and_blocks_nothing() -> None:
    world, node, agent = alone()
    world.is_mute = True
    request = world.remember(node, agent, "unsigned")
    world.run(1)
    world.is_mute = False
    assert isinstance(node.answers[request], Declined)
    request = world.remember(node, agent, "signed")
    world.run(1)
    assert isinstance(node.answers[request], Authored)


def test_one_event_causes_at_most_one_disk_write() -> None:
    federation = found("acme", "bell", threshold=1)
    world = Watched(federation)
    agents = [federation.orgs[name].agent(f"{name}-agent") for name in federation.orgs]
    nodes = [
        world.add(name, f"{name}-1", agents=(agent,), is_issuer=True)
        for name, agent in zip(federation.orgs, agents, strict=True)
    ]
    world.join_all(*nodes)
    world.run(5)
    for number in range(5):
        world.remember(nodes[0], agents[0], f"text {number}", f"more {number}")
        world.run(0.5)
    assert world.stores_max == 1


def test_a_corrupted_body_is_reported_and_not_recalled() -> None:
    world, node, agent = alone()
    request = world.remember(node, agent, "otters hold hands", "otters hold stones")
    world.run(2)
    written = node.answers[request]
    assert isinstance(written, Authored)
    node.news.clear()
    flip(node, written.ids[0])
    asked = world.recall(node, agent, "otters")
    world.run(1)
    answer = node.answers[asked]
    assert isinstance(answer, Recalled)
    assert [hit.held.delta.id for hit in answer.hits] == [written.ids[1]]
    told = [each for each in node.news if isinstance(each, ev.RefusedNews)]
    assert [(each.refusal.reason.code, each.delta) for each in told] == [
        ("body_mismatch", written.ids[0])
    ]


def flip(node: Node, id: DeltaId) -> None:
    """Flips one bit of a stored body's salt."""
    held = node.store.delta(id)
    assert held is not None
    body = bytearray(held.delta.body)
    body[body.index(b"otters")] ^= 1
    node.store._rows[held.row] = replace(held, delta=replace(held.delta, body=bytes(body)))


def test_a_corrupted_body_is_not_sent_and_its_log_still_replicates() -> None:
    """Peers would refuse that delta and its successors, and blame the sender."""
    world, node, agent = alone()
    request = world.remember(node, agent, "otters hold hands")
    world.run(2)
    first = node.answers[request]
    assert isinstance(first, Authored)
    flip(node, first.ids[0])
    later = world.remember(node, agent, "beavers build")
    world.run(2)
    other = world.add("acme", "acme-2")
    world.join_all(node, other)
    world.run(20)
    second = node.answers[later]
    assert isinstance(second, Authored)
    held = [other.store.delta(id) for id in (*first.ids, *second.ids)]
    assert [bool(each.delta.body) for each in held if each is not None] == [False, True]
    refused = [each for each in other.news if isinstance(each, ev.RefusedNews)]
    assert "body_mismatch" not in {each.refusal.reason.code for each in refused}


def test_a_command_that_fits_one_batch_is_signed_whole_behind_other_writes() -> None:
    """A crash between two batches would otherwise store only a part of it."""
    world, node, agent = alone()
    requests = [
        world.remember(node, agent, *(f"item {number} of list {count}" for number in range(count)))
        for count in (1, 60, 16)
    ]
    world.run(2)
    last = node.answers[requests[-1]]
    assert isinstance(last, Authored)
    assert len({node.store.delta(id).delta.proof.signature for id in last.ids}) == 1
