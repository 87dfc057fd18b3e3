from __future__ import annotations

from dataclasses import replace

import pytest

from hive.protocol import events as ev
from hive.protocol.commands import Announce, Join, Leave
from hive.protocol.peer_records import Address, PeerRecord
from hive.trust.envelope import parse_untrusted
from hive.trust.records import NodeRecord
from hive.wire.ids import PeerId
from tests.protocol.state.helpers import Counted, id_of, knows, two_cells
from tests.support.protocol.peer_federation import found, key
from tests.support.protocol.peer_world import Node, World


def quiet(cell: list[Node]) -> Node:
    (one,) = [node for node in cell if not node.peer.hierarchy.is_super_peer]
    return one


def restarted(world: World, node: Node) -> Node:
    own, org = node.peer.core.own, node.name.partition("-")[0]
    world.stop(node)
    return world.add(org, own.name, own.region, is_issuer=True, store=node.store, boot=2)


def announce(world: World, node: Node, *endpoints: ev.Endpoint) -> None:
    """The node announces this as its new address."""
    own = node.peer.core.own
    addresses = tuple(Address(at.host, at.port, at.port) for at in endpoints)
    listing = PeerRecord(own.inception, own.org, own.record, addresses, own.boot + 1)
    body = listing.to_body()
    signature = key(own.name).sign(PeerRecord.LABEL, listing.id_of(body))
    world.ask(node, Announce(body, signature))


@pytest.mark.slow
def test_a_restarted_node_is_greeted_by_a_contact_of_another_cell_that_it_missed() -> None:
    """The contact was unreachable during the node's join. It still counted the node as known, and
    reopening the stream alone would not tell the node its address.
    """
    world, here, there = two_cells()
    one, other = quiet(here), quiet(there)
    assert knows(one, other)
    assert knows(other, one)
    again = restarted(world, one)
    world.partition([again], [other])
    world.ask(again, Join(tuple((n.endpoint.host, n.endpoint.port) for n in here)))
    world.run(30)
    assert not knows(again, other)
    world.heal()
    world.run(15)
    assert id_of(again) in other.peer.core.connected
    assert knows(again, other)


def test_a_peer_that_answered_a_greeting_while_it_left_is_greeted_again() -> None:
    """A node that is restored from a backup has a new id at the old address, and no contacts."""
    world = Counted(found("acme", "bell"))
    one, other = (world.add(org, f"{org}-1", "eu") for org in ("acme", "bell"))
    world.join_all(one, other)
    world.run(20)
    contact = one.peer.handshakes.known.get(id_of(other))
    world.ask(other, Leave())
    world.run_until(lambda: contact.is_dead, 5)
    world.run_until(lambda: not contact.is_dead, 5)
    world.stop(other)
    world.greetings.clear()
    world.run(10)
    assert contact.is_dead
    assert (id_of(one), other.endpoint) in world.greetings


def test_a_located_peer_is_greeted_at_more_than_its_first_address() -> None:
    """An IPv6-only node needs this if the record lists an IPv4 address first."""
    world = World(found("acme", "bell", "corp"))
    seeker, middle, sought = (world.add(org, f"{org}-1", org) for org in ("acme", "bell", "corp"))
    world.partition([seeker], [sought])
    world.join_all(middle, seeker, sought)
    world.run(10)
    announce(world, sought, ev.Endpoint("192.0.2.7", 7_000), sought.endpoint)
    world.run(10)
    assert not knows(seeker, sought)
    world.heal()
    now = world.now(seeker)
    world._perform(seeker, seeker.peer.directories.main.locate(id_of(sought), now))
    world.run(2)
    assert knows(seeker, sought)


@pytest.mark.slow
def test_greetings_to_an_absent_peer_back_off_but_find_it_when_it_returns() -> None:
    world = Counted(found("acme", "bell"))
    one, other = (world.add(org, f"{org}-1", org) for org in ("acme", "bell"))
    world.join_all(one, other)
    world.run(20)
    world.partition([one], [other])
    world.greetings.clear()
    world.run(200)
    asked = world.greetings.count((id_of(one), other.endpoint))
    assert 5 <= asked <= 7  # at 0, 5, 15, 35, 75, 135 and 195 s at the earliest
    world.heal()
    world.run(61)
    assert id_of(one) in other.peer.core.connected


def test_an_absent_peer_is_greeted_at_each_of_its_addresses_in_turn() -> None:
    """One of the peer's two interfaces may be down."""
    world = Counted(found("acme", "bell"))
    one, other = (world.add(org, f"{org}-1", org) for org in ("acme", "bell"))
    world.join_all(one, other)
    world.run(10)
    second = ev.Endpoint("second", 7_000)
    announce(world, other, other.endpoint, second)
    world.run(10)
    world.partition([one], [other])
    world.greetings.clear()
    world.run(60)
    greeted = [at for caller, at in world.greetings if caller == id_of(one)]
    assert greeted == [other.endpoint, second] * 2


class Placed(World):
    """A stream opens only if its receiver is at the dialled address."""

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        if isinstance(effect, ev.OpenStream) and effect.host != self.nodes[effect.peer].name:
            self._put(0, id_of(node), ev.StreamClosed(effect.peer))
        else:
            super()._perform_one(node, effect)


def test_presenting_a_contacts_record_without_its_key_neither_moves_nor_revives_it() -> None:
    """Node records are not secret: anybody whom a node has greeted can replay its record."""
    world = Placed(found("acme", "bell", "corp"))
    seed, one, other = (world.add(f, f"{f}-1", is_issuer=True) for f in ("corp", "acme", "bell"))
    world.join_all(seed, one, other)
    world.run(20)
    world.stop(seed)
    world.partition([one], [other])
    world.run(60)
    for node, shown in ((one, other), (other, one)):
        greeted = ev.Greeted(bytes(16), ev.Endpoint("198.51.100.7", 9), shown.records[:1])
        node.peer.handle(greeted, world.now(node))  # no confirmation follows
    world.heal()
    world.run(61)
    assert id_of(one) in other.peer.core.connected


class Dialled(World):
    """Counts the connection attempts to an unused address."""

    calls = 0

    def _dial(self, own: PeerId, endpoint: ev.Endpoint) -> None:
        self.calls += endpoint == SILENT
        super()._dial(own, endpoint)


SILENT = ev.Endpoint("198.51.100.7", 9)


@pytest.mark.slow
def test_an_address_that_never_answers_is_not_dialled_for_ever() -> None:
    """An attacker could show every record of a federation, then hand its address to a victim."""
    world = Dialled(found("acme", "bell", "corp"))
    one, other, absent = (world.add(f, f"{f}-1", is_issuer=True) for f in ("acme", "bell", "corp"))
    world.join_all(one, other)
    world.run(20)
    one.peer.handle(ev.Greeted(bytes(16), SILENT, absent.records), world.now(one))
    assert knows(one, absent)
    world.run(20 * 60)
    assert 0 < world.calls < 8
    assert not knows(one, absent)


class Firewalled(World):
    """Datagrams pass and streams do not."""

    tries = 0

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        if isinstance(effect, ev.OpenStream):
            self.tries += 1
            self._put(0, id_of(node), ev.StreamClosed(effect.peer))
        else:
            super()._perform_one(node, effect)


@pytest.mark.slow
def test_attempts_to_open_a_stream_back_off() -> None:
    """Each attempt may cost the other side a handshake, and it may be refusing many callers."""
    world = Firewalled(found("acme", "bell"))
    one, other = (world.add(f, f"{f}-1", is_issuer=True) for f in ("acme", "bell"))
    world.join_all(one, other)
    world.run(10)
    assert world.tries >= 5
    world.run(10 * 60)
    assert 20 < world.tries < 80


def test_a_strangers_records_after_the_first_invalid_one_are_not_checked() -> None:
    """Anybody may send 64 at once, at about 0.1 ms each, fifty times a second on a LAN."""
    world = World(found("acme", "bell"))
    one, other = (world.add(f, f"{f}-1", is_issuer=True) for f in ("acme", "bell"))
    world.join_all(one, other)
    world.run(5)
    leaf = parse_untrusted(other.records[0])
    assert isinstance(leaf.record, NodeRecord)
    forged = []
    for number in range(64):
        record = replace(leaf.record, inception=bytes((number,)) * 32)
        forged.append(replace(leaf, record=record, body=record.to_body()).to_bytes())
    effects = one.peer.handle(ev.Greeted(bytes(16), SILENT, tuple(forged)), world.now(one))
    assert sum(isinstance(each, ev.TrustNews) for each in effects) == 1
