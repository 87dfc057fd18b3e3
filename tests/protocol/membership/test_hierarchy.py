"""Cells, rings and elections, on a small network of `Hierarchy` machines."""

from __future__ import annotations

from dataclasses import replace

import pytest
from nacl.signing import SigningKey

from hive.protocol.machine import Send, Verified, Verify
from hive.protocol.membership.events import Joined, LeaveRequested
from hive.protocol.membership.messages import Gossip, Standing
from hive.protocol.membership.ring_messages import (
    TOKENS_MAX,
    InterestTold,
    Outline,
    Speakers,
    SpeakersWanted,
    ring_message_from_untrusted,
)
from hive.protocol.state.place import Level, Place
from hive.wire.ids import Digest, PeerId
from tests.protocol.membership.helpers import CELLS, MEMBERS, speakers, world
from tests.protocol.membership.hierarchy_network import HierarchyNetwork
from tests.protocol.membership.membership_network import SECOND, now_at
from tests.support.protocol.inspection import cluster_peers


@pytest.fixture(scope="module")
def settled() -> HierarchyNetwork:
    return world()


def test_a_cell_contains_exactly_the_nodes_whose_records_name_it(settled: HierarchyNetwork) -> None:
    for name, node in settled.nodes.items():
        mates = {other for other in settled.nodes if other[0] == name[0]}
        live = tuple(member.peer for member in node.hierarchy.cell.view.live())
        assert settled.named(live) == mates


def test_all_members_of_a_cell_elect_the_same_super_peers(settled: HierarchyNetwork) -> None:
    for cell in range(len(CELLS)):
        seen = {
            settled.nodes[f"{cell}.{number}"].hierarchy.super_peers() for number in range(MEMBERS)
        }
        assert len(seen) == 1
        assert len(seen.pop()) == 3


def test_exactly_the_super_peers_of_a_cluster_form_its_ring(settled: HierarchyNetwork) -> None:
    ring = speakers(settled, 0) | speakers(settled, 1)
    for name, node in settled.nodes.items():
        assert node.hierarchy.is_in_ring(Level.CLUSTER) == (name in ring)
    for name in ring:
        assert settled.named(cluster_peers(settled.nodes[name].hierarchy)) == ring


def test_the_region_ring_has_three_representatives_per_cluster(settled: HierarchyNetwork) -> None:
    ring = {name for name, n in settled.nodes.items() if n.hierarchy.is_in_ring(Level.REGION)}
    assert len(ring) == 6
    assert {name[0] for name in ring} >= {"2"}
    for name in ring:
        assert settled.named(settled.nodes[name].hierarchy.region_peers()) == ring


def test_representatives_receive_summaries_of_other_cells_and_clusters(
    settled: HierarchyNetwork,
) -> None:
    for name in speakers(settled, 0):
        outlines = settled.nodes[name].hierarchy.outlines
        told = outlines.of(Level.CLUSTER, CELLS[1])
        assert told is not None
        assert told.outline.live_count == MEMBERS
        other = settled.nodes["1.0"].hierarchy.cell.view.root()
        assert told.outline.root == other
    american = min(speakers(settled, 2))
    whole = settled.nodes[american].hierarchy.outlines.of(Level.REGION, CELLS[0])
    assert whole is not None
    assert (whole.outline.live_count, whole.outline.cell_count) == (2 * MEMBERS, 2)


def test_an_ordinary_member_sends_no_ring_traffic(settled: HierarchyNetwork) -> None:
    for node in settled.nodes.values():
        node.bytes_sent.clear()
    settled.run(30 * SECOND)
    for name, node in settled.nodes.items():
        if not node.hierarchy.is_super_peer:
            assert not {Level.CLUSTER, Level.REGION} & {*node.bytes_sent}, name


def test_a_new_super_peer_joins_the_region_ring_only_if_elected() -> None:
    network = world(b"new cells")
    passed_over = []
    for number in range(8):
        name = f"{3 + number}.0"
        node = network.add(name, Place("eu", "c1", name), f"org{number % 4}")
        network.introduce(name, "0.0")
        network.introduce(name, "2.0")
        network.run(10 * SECOND)
        assert node.hierarchy.is_in_ring(Level.CLUSTER)
        assert (Level.REGION in node.bytes_sent) == node.hierarchy.is_region_peer, name
        passed_over.append(not node.hierarchy.is_region_peer)
    assert any(passed_over)


def test_a_dead_super_peer_is_replaced_in_its_ring() -> None:
    network = world(b"fail-over")
    gone = sorted(speakers(network, 0))[0]
    before = speakers(network, 0)
    network.kill(gone)
    network.run(60 * SECOND)
    alive = next(name for name in network.nodes if name[0] == "0" and name != gone)
    after = network.named(network.nodes[alive].hierarchy.super_peers())
    (fresh,) = after - before
    assert network.nodes[fresh].hierarchy.is_in_ring(Level.CLUSTER)
    for name in speakers(network, 1):
        seen = network.nodes[name].hierarchy
        assert network.named(seen.super_peers(CELLS[0])) == after
        assert seen.standing(network.nodes[gone].identity.peer) == Standing.DEAD


def test_rings_form_and_no_node_is_declared_dead_under_packet_loss() -> None:
    network = world(b"loss", loss_per_mille=50)
    network.run(60 * SECOND)
    assert all(node.deaths == [] for node in network.nodes.values())
    ring = speakers(network, 0) | speakers(network, 1)
    for name in ring:
        assert network.named(cluster_peers(network.nodes[name].hierarchy)) == ring


def test_a_graceful_leave_is_seen_as_left_in_the_cell_and_the_ring() -> None:
    network = world(b"leave")
    name = sorted(speakers(network, 1))[0]
    peer = network.nodes[name].identity.peer
    network.tell(name, LeaveRequested())
    network.run(5 * SECOND)
    network.kill(name)
    network.run(30 * SECOND)
    assert all(peer not in [dead for _, dead in n.deaths] for n in network.nodes.values())
    mate = next(other for other in network.nodes if other[0] == "1" and other != name)
    assert network.nodes[mate].hierarchy.standing(peer) == Standing.LEFT
    for speaker in speakers(network, 0):
        assert network.nodes[speaker].hierarchy.standing(peer) == Standing.LEFT
    assert name not in network.named(network.nodes[mate].hierarchy.super_peers())


def test_a_node_that_left_a_ring_under_flap_damping_counts_as_untracked() -> None:
    network = world(b"leave")
    name = sorted(speakers(network, 1))[0]
    peer = network.nodes[name].identity.peer
    damped, other, _ = (network.nodes[node].hierarchy for node in sorted(speakers(network, 0)))
    ring = damped.group(Level.CLUSTER)._cell
    for _ in range(4):
        ring.damping.flapped(peer, ring.now_us)
    network.tell(name, LeaveRequested())
    network.run(5 * SECOND)
    assert damped.member(peer).standing == other.standing(peer) == Standing.LEFT
    assert damped.standing(peer) is None


@pytest.mark.parametrize("is_contact_later", [True, False])
def test_of_a_contact_and_a_departure_at_the_same_time_the_later_counts(is_contact_later) -> None:
    network = world(b"leave")
    leaver = network.nodes[sorted(speakers(network, 1))[0]]
    observer = network.nodes[sorted(speakers(network, 0))[0]].hierarchy
    peer = leaver.identity.peer
    ring = leaver.hierarchy.group(Level.CLUSTER)
    network.tell(leaver.identity.name, LeaveRequested())
    while ring.view.get(peer).standing != Standing.LEFT:
        network.run(100)
    now = now_at(network.now_us)
    left = Gossip((ring.view.get(peer).proof,)).to_body()
    effects = observer.received(Level.CLUSTER, peer, left, now)
    (check,) = [effect for _, effect in effects if isinstance(effect, Verify)]
    events = [Verified(check.token, (True,)), Joined(leaver.identity.introduction)]
    for event in events if is_contact_later else reversed(events):
        observer.tell(event, now)
    assert observer.standing(peer) == (None if is_contact_later else Standing.LEFT)


def test_a_cluster_ring_does_not_admit_a_peer_of_another_cluster(settled: HierarchyNetwork) -> None:
    name = sorted(speakers(settled, 0))[0]
    stranger = settled.nodes["2.1"].identity
    ring = settled.nodes[name].hierarchy
    said = SpeakersWanted(int(Level.CLUSTER)).to_body()
    ring.received(Level.CLUSTER, stranger.peer, said, now_at(settled.now_us))
    seen = ring._rings.swims[Level.CLUSTER].view
    assert stranger.peer not in seen


def test_replies_about_representatives_are_rate_limited_per_peer() -> None:
    network = world(b"budget")
    asker = network.nodes["1.0"].identity.peer
    asked = SpeakersWanted(int(Level.CLUSTER)).to_body()
    hierarchy = network.nodes["0.0"].hierarchy
    answers = [
        hierarchy.received_ring_message(asker, asked, now_at(network.now_us)) for _ in range(100)
    ]
    sent = [effect for found in answers for _, effect in found if isinstance(effect, Send)]
    assert 1 <= len(sent) <= 8
    assert len(sent[0].payload) <= 3 * 134


def test_malformed_ring_messages_are_counted_and_ignored(settled: HierarchyNetwork) -> None:
    hierarchy = settled.nodes["0.0"].hierarchy
    before = hierarchy.malformed_count
    for junk in (b"", b"\x93", b"junk" * 99, SpeakersWanted(1).to_body()[:-1]):
        assert (
            hierarchy.received_ring_message(
                settled.nodes["0.1"].identity.peer, junk, now_at(settled.now_us)
            )
            == []
        )
    assert hierarchy.malformed_count == before + 4


def test_the_largest_ring_message_fits_a_datagram() -> None:
    tokens = (b"t" * 16,) * TOKENS_MAX
    for message in (
        Speakers(2, (PeerId(b"p" * 20),) * 3),
        Outline(2, 2**64 - 1, 2**64 - 1, Digest(b"d" * 32), 0, tokens),
        InterestTold(0, tokens),
    ):
        assert ring_message_from_untrusted(message.to_body()) == message


def test_a_super_peer_that_restarts_with_a_new_key_keeps_its_seat() -> None:
    network = world(b"rotated")
    first = min(speakers(network, 1))
    identity = network.nodes[first].identity
    network.kill(first)
    network.run(2 * SECOND)
    network.revive(first)
    renewed = network.nodes[first].identity
    renewed.key = SigningKey(b"next".ljust(32))
    public = bytes(renewed.key.verify_key)
    renewed.introduction = replace(identity.introduction, public_key=public)
    network.introduce(first, first)
    for other in network.nodes:
        if other != first:
            network.introduce(first, other)
    network.run(60 * SECOND)
    assert first in speakers(network, 1)
    for name in speakers(network, 0):
        seen = network.nodes[name].hierarchy
        assert network.named(seen.super_peers(CELLS[1])) == speakers(network, 1)


def test_a_node_that_moves_to_another_cell_loses_its_old_seat() -> None:
    network = world(b"moved")
    first = min(speakers(network, 1))
    network.kill(first)
    network.nodes[first].identity.introduction = replace(
        network.nodes[first].identity.introduction, place=CELLS[0]
    )
    network.revive(first, *(name for name in network.nodes if name != first))
    network.run(60 * SECOND)
    peer = network.nodes[first].identity.peer
    for name, node in network.nodes.items():
        if name != first:
            assert (peer in node.hierarchy.cell_peers(node.hierarchy.place)) == (name[0] == "0"), (
                name
            )
            assert peer not in node.hierarchy.super_peers(CELLS[1]), name
            assert node.hierarchy.place_of(peer) == CELLS[0], name
    mates = [node.hierarchy for name, node in network.nodes.items() if name[0] == "0"]
    assert len({mate.super_peers() for mate in mates}) == 1
