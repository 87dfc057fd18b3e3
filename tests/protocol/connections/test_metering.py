"""Rate limits on encrypted datagrams: forgeries cost their sender a lot, honest traffic little."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest

from hive.protocol import events as ev
from hive.protocol.config import PeerConfig
from hive.protocol.discovery.messages import Find, Store, encode_message
from hive.protocol.limits.rate_limits import FULL_HEALTH, BudgetConfig
from hive.protocol.machine import Verify
from hive.protocol.membership.messages import (
    SIGNED_LABEL,
    Gossip,
    Ping,
    Signed,
    Standing,
    Statement,
)
from hive.protocol.peer_records import Address, PeerRecord, SignedRecord
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire import merkle
from hive.wire.clock import MILLISECOND_US
from hive.wire.ids import PeerId
from simulations.peers.world.federation import Federation
from tests.support.protocol.builders import make_budgets
from tests.support.protocol.peer_federation import found, key
from tests.support.protocol.peer_world import Node, World

NAMES = ("acme", "bell", "corp")
FORGED = bytes(64)


class CountingWorld(World):
    """Counts the signatures that each node checks, and records the lowest level of any account."""

    def __init__(self, federation: Federation) -> None:
        super().__init__(federation)
        self.checks: Counter[str] = Counter()
        self.scarcest = FULL_HEALTH

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        if isinstance(effect, Verify):
            self.checks[node.name] += len(effect.checks)
            now_us, budgets = self.now(node).monotonic_us, node.peer.core.budgets
            left = [budgets.left_permille(peer, now_us) for peer in self.nodes]
            self.scarcest = min(self.scarcest, *left)
        super()._perform_one(node, effect)

    def health(self) -> set[int]:
        """The health that each peer has in the accounts of the others."""
        return {
            node.peer.core.budgets.health(peer)
            for node in self.nodes.values()
            for peer in self.nodes
        }


def met(config: PeerConfig | None = None, each: int = 1) -> tuple[CountingWorld, list[Node]]:
    world = CountingWorld(found(*NAMES))
    nodes = [
        world.add(org, f"{org}-{number}", config=config, is_issuer=True)
        for number in range(each)
        for org in NAMES
    ]
    world.join_all(*nodes)
    world.run(20)
    return world, nodes


def id_of(node: Node) -> PeerId:
    return node.peer.core.own.peer


def standing(node: Node, other: Node) -> Standing:
    member = node.peer.hierarchy.cell.view.get(id_of(other))
    assert member is not None
    return member.standing


def deliver(
    world: World, sender: Node, to: Node, kind: int, payload: bytes, at_us: int = 0
) -> None:
    world._put(at_us, id_of(to), ev.DatagramOpened(id_of(sender), kind, payload))


def test_forged_statements_cost_their_sender_and_honest_probes_are_still_answered() -> None:
    world, (victim, liar, other) = met()
    before = world.checks["acme-0"]
    for number in range(2_000):
        said = tuple(
            Signed(id_of(other), id_of(other), 0, 2**60 + 7 * number + nth, FORGED)
            for nth in range(7)
        )
        body = Gossip(said).to_body()
        deliver(world, liar, victim, ev.MEMBERSHIP, body, number * MILLISECOND_US // 10)
    world.run(1)
    budgets = victim.peer.core.budgets
    assert world.checks["acme-0"] - before < 1_000, "of 14,000"
    assert budgets.is_shunned(id_of(liar), world.now(victim).monotonic_us)
    assert budgets.health(id_of(other)) == FULL_HEALTH
    ping = ev.DatagramOpened(id_of(liar), ev.MEMBERSHIP, Ping(7, 0, ()).to_body())
    answers = victim.peer.handle(ping, world.now(victim))
    assert any(isinstance(each, ev.SendDatagram) for each in answers)
    world.run(60)
    assert {standing(victim, liar), standing(victim, other)} == {Standing.ALIVE}


def test_repeatedly_waking_an_idle_link_causes_one_handshake_a_second() -> None:
    world, (victim, waker, _) = met()
    asked = ev.DatagramOpened(id_of(waker), ev.STREAM_WANTED, b"")
    opened = 0
    for _ in range(500):
        for event in (asked, ev.StreamMissed(id_of(waker), True)):
            effects = victim.peer.handle(event, world.now(victim))
            opened += sum(isinstance(each, ev.OpenStream) for each in effects)
        world.run(0.01)
    assert 4 <= opened <= 6


def test_forged_dht_stores_cost_their_sender() -> None:
    world, (victim, liar, other) = met()
    before, own = world.checks["acme-0"], other.peer.core.own
    for number in range(2_000):
        address = (Address("10.0.0.9", 7_000, 7_000),)
        listing = PeerRecord(own.inception, own.org, own.record, address, 2**40 + number)
        store = Store(number, SignedRecord(listing.to_body(), FORGED))
        deliver(world, liar, victim, ev.DISCOVERY, encode_message(store), number * MILLISECOND_US)
    world.run(3)
    assert world.checks["acme-0"] - before < 1_500
    assert victim.peer.core.budgets.is_shunned(id_of(liar), world.now(victim).monotonic_us)
    assert victim.peer.core.budgets.health(id_of(other)) == FULL_HEALTH


def test_dht_finds_are_answered_within_a_budget_of_requests_and_of_served_bytes() -> None:
    world, (victim, liar, _) = met()
    now = world.now(victim)
    answered = 0
    for number in range(20_000):
        find = encode_message(Find(number, id_of(liar), 0))
        effects = victim.peer.handle(ev.DatagramOpened(id_of(liar), ev.DISCOVERY, find), now)
        answered += any(isinstance(each, ev.SendDatagram) for each in effects)
    config = BudgetConfig()
    assert answered <= config.requests_per_second * config.burst_seconds
    thrifty = PeerConfig(budget=BudgetConfig(served_bytes_per_second=500, burst_seconds=1))
    world, (victim, liar, _) = met(thrifty)
    finds = [encode_message(Find(number, id_of(liar), 0)) for number in range(100)]
    sent = 0
    for find in finds:
        event = ev.DatagramOpened(id_of(liar), ev.DISCOVERY, find)
        effects = victim.peer.handle(event, world.now(victim))
        sent += sum(len(each.payload) for each in effects if isinstance(each, ev.SendDatagram))
    assert 0 < sent < 1_000


def test_a_frame_by_datagram_without_a_link_is_charged() -> None:
    world, (victim, liar, _) = met()
    victim.peer.handle(ev.StreamClosed(id_of(liar)), world.now(victim))
    talk = ev.DatagramOpened(id_of(liar), ev.SMALL_TALK, bytes(1_000))
    for _ in range(20_000):
        victim.peer.handle(talk, world.now(victim))
    assert victim.peer.core.budgets.is_shunned(id_of(liar), world.now(victim).monotonic_us)


def accused(world: World, accuser: Node, subject: Node) -> bytes:
    """A correctly signed suspicion of a live member."""
    scope = subject.peer.hierarchy.cell._cell.scope
    incarnation = subject.peer.hierarchy.cell.incarnation
    said = Statement.of(scope, id_of(accuser), id_of(subject), Standing.SUSPECT, incarnation)
    signature = key(accuser.name).sign(SIGNED_LABEL, merkle.root([said.to_body()]))
    return Gossip((Signed.of(said, signature),)).to_body()


def test_a_refutation_is_accepted_from_a_peer_without_budget() -> None:
    world, nodes = met()
    for node in nodes:
        node.peer.core.budgets = make_budgets(
            BudgetConfig(verifications_per_second=1, burst_seconds=1)
        )
    accuser, subject, other = nodes
    for _ in range(3):
        for node in (subject, other):
            deliver(world, accuser, node, ev.MEMBERSHIP, accused(world, accuser, subject))
        world.run(30)
    assert subject.peer.hierarchy.cell.incarnation % (1 << 20) >= 3, "it had to refute"
    assert {standing(one, each) for one in nodes for each in nodes} == {Standing.ALIVE}
    news = [each for node in nodes for each in node.news if isinstance(each, ev.MemberNews)]
    assert not [each for each in news if each.state == "dead"]


def test_forwarding_a_statement_under_a_rotated_key_is_no_fault() -> None:
    world, nodes = met(each=3)
    behind, rotated, accuser, *_ = nodes
    view = behind.peer.hierarchy.cell.view
    member = view.get(id_of(rotated))
    assert member is not None
    outdated = replace(member.introduction, public_key=key("before").public.octets)
    view.put(replace(member, introduction=outdated))
    failed = behind.peer.hierarchy.cell.tally.bad_signatures
    for node in (rotated, accuser):
        deliver(world, accuser, node, ev.MEMBERSHIP, accused(world, accuser, rotated))
    world.run(5)
    assert behind.peer.hierarchy.cell.tally.bad_signatures > failed, "others did pass it on"
    assert world.health() == {FULL_HEALTH}


@pytest.mark.slow
@pytest.mark.release
def test_an_honest_cell_idle_or_busy_stays_far_within_its_budgets() -> None:
    world, nodes = met(each=4)
    world.partition(nodes[:4], nodes[4:])
    world.run(40)
    world.heal()
    world.stop(nodes[-1])
    world.run(60)
    assert world.scarcest > 900
    assert world.health() == {FULL_HEALTH}


def test_gossip_about_fake_members_does_not_use_up_the_lookups_of_other_peers() -> None:
    world, (victim, liar, other) = met()
    discovery, config = victim.peer.directories.main.discovery, DiscoveryConfig.for_lan()
    for number in range(300):
        ids = [PeerId((1 + 7 * number + nth).to_bytes(20, "big")) for nth in range(7)]
        said = tuple(Signed(each, each, 0, 1, FORGED) for each in ids)
        event = ev.DatagramOpened(id_of(liar), ev.MEMBERSHIP, Gossip(said).to_body())
        victim.peer.handle(event, world.now(victim))
    assert len(discovery._queries._searches) < config.lookups_waiting_max
    said = (Signed(PeerId(bytes(20)), PeerId(bytes(20)), 0, 1, FORGED),)
    event = ev.DatagramOpened(id_of(other), ev.MEMBERSHIP, Gossip(said).to_body())
    effects = victim.peer.handle(event, world.now(victim))
    asked = [each for each in effects if isinstance(each, ev.SendDatagram)]
    assert [(each.receiver, each.kind) for each in asked] == [(id_of(other), ev.DISCOVERY)]


def test_hints_about_a_peer_that_was_not_found_are_ignored_for_five_minutes_plus_jitter() -> None:
    _, (victim, *_) = met(each=1)
    searches, peer = victim.peer.directories._handshakes.searches, PeerId(bytes(20))
    for _ in range(10):  # the delay doubles up to its maximum
        searches.begin(peer, 0)
    assert not searches.is_over(peer, 299_000_000)
    assert searches.is_over(peer, 376_000_000)
