"""Partial views: which peers become neighbours, and which streams are kept."""

from __future__ import annotations

import pytest

from hive.protocol.dissemination.config import ViewConfig
from hive.protocol.dissemination.events import (
    LinkOpened,
    LinkUnwanted,
    LinkWanted,
    MemberKnown,
    MemberLost,
    Place,
    Say,
    ViewEffect,
)
from hive.protocol.dissemination.messages import CELL, NeighbourReply
from hive.protocol.dissemination.places import Places, Seat
from hive.protocol.dissemination.views import PartialView
from hive.protocol.machine import Received, Ticked
from hive.wire.clock import SECOND_US, MonotonicUs, Now, WallUs
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream

NOW = Now(MonotonicUs(1), WallUs(1))
HERE = Place(b"acme", "eu", CELL)


def peer(number: int) -> PeerId:
    return PeerId(bytes([number]) * 20)


def mesh() -> PartialView:
    own = peer(0)
    view = PartialView(ViewConfig(), CELL, own, HERE, Stream(b"seed", "view", own))
    assert list(view.handle(MemberKnown(peer(1), HERE), NOW)) == [LinkWanted(peer(1))]
    assert list(view.handle(LinkOpened(peer(1), HERE), NOW)) == []
    return view


def test_the_stream_to_a_lost_member_is_closed() -> None:
    """The peer may be alive in another cell, for example after a small federation grows."""
    assert list(mesh().handle(MemberLost(peer(1)), NOW)) == [LinkUnwanted(peer(1))]


def test_a_mesh_keeps_at_most_guest_max_streams_to_non_members() -> None:
    view, room = mesh(), ViewConfig().guest_max
    for number in range(2, 2 + room):
        assert list(view.handle(LinkOpened(peer(number), HERE), NOW)) == []
    beyond = peer(2 + room)
    assert list(view.handle(LinkOpened(beyond, HERE), NOW)) == [LinkUnwanted(beyond)]


def test_other_regions_get_half_of_the_slots_plus_those_no_local_member_can_fill() -> None:
    config = ViewConfig()
    places, half = Places(config, "eu"), config.active_max // 2
    far = {peer(number): Place(bytes([number]), "us", CELL) for number in range(1, 10)}
    near = {peer(number): Place(bytes([number]), "eu", CELL) for number in range(10, 20)}
    places.active = {peer(number): Seat(NOW.monotonic_us, True, True) for number in range(1, half)}
    members = far | near
    assert places.has_room(peer(half), members, is_asked=True)
    places.active[peer(half)] = Seat(NOW.monotonic_us, False, True)
    assert not places.has_room(peer(half + 1), members, is_asked=True)
    assert places.evictable_for(peer(half + 1), members, is_asked=False, is_in_need=True) == [
        peer(half)
    ]
    assert places.has_room(peer(10), members, is_asked=True)
    assert places.has_room(peer(half + 1), far, is_asked=True)


def test_remote_peers_fill_the_slots_that_a_single_local_org_may_not() -> None:
    """With three organisations in three regions, none may hold more than a third of the slots."""
    places = Places(ViewConfig(), "eu")
    members = {
        peer(number): Place(bytes([number % 3]), ("eu", "us", "ap")[number % 3], CELL)
        for number in range(1, 31)
    }
    taken = (peer(3), peer(6), peer(1), peer(2))
    places.active = {each: Seat(NOW.monotonic_us, True, True) for each in taken}
    assert not places.has_room(peer(9), members, is_asked=True)
    assert places.has_room(peer(4), members, is_asked=True)


def crowded(config: ViewConfig, seed: bytes = b"seed") -> tuple[PartialView, set[PeerId]]:
    """Returns a view with four local and five remote members, and the set of the remote ones."""
    view = PartialView(config, CELL, peer(0), HERE, Stream(seed, "view", peer(0)))
    for number in range(1, 10):
        place = Place(bytes([number]), HERE.region if number < 5 else "far", CELL)
        view.handle(MemberKnown(peer(number), place), NOW)
        if config.mesh_max:
            view.handle(LinkOpened(peer(number), place), NOW)
    return view, {peer(number) for number in range(5, 10)}


def later(view: PartialView) -> list[ViewEffect]:
    return list(view.handle(Ticked(), Now(MonotonicUs(view.deadline or 0), NOW.wall_us)))


def test_a_former_mesh_neighbour_is_asked_to_stay_and_may_decline() -> None:
    """Its view may be full. Keeping it anyway would waste a slot on a one-sided link."""
    view, _ = crowded(ViewConfig())
    later(view)
    one, other = view.active[:2]
    for each, is_accepted in ((one, True), (other, False)):
        reply = NeighbourReply(CELL, int(is_accepted))
        view.handle(Received(each, reply.to_body()), NOW)
    assert one in view.active
    assert other not in view.active


def test_a_peer_that_does_not_answer_the_neighbour_request_is_dropped() -> None:
    """It may not know the requester yet, in which case the link would be one-sided."""
    view, _ = crowded(ViewConfig())
    silent = set(view.active)
    view.handle(Ticked(), Now(MonotonicUs(2 * SECOND_US), NOW.wall_us))
    assert not silent & set(view.active)


def test_a_peer_that_declines_is_dropped_even_if_its_stream_is_open() -> None:
    view, _ = crowded(ViewConfig(mesh_max=0))
    asked = next(said.receiver for said in later(view) if isinstance(said, Say))
    view.handle(LinkOpened(asked, HERE), NOW)
    assert asked in view.active
    view.handle(Received(asked, NeighbourReply(CELL, 0).to_body()), NOW)
    assert asked not in view.active


def test_neighbour_requests_respect_the_limit_for_other_regions() -> None:
    view, far = crowded(ViewConfig(mesh_max=0))
    asked = {said.receiver for said in later(view) if isinstance(said, Say)}
    assert len(asked) == ViewConfig().active_max - 1, "the first member got a Join instead"
    assert len(asked & far) <= ViewConfig().active_max // 2


@pytest.mark.parametrize("seed", [b"1", b"2", b"3", b"4"])
def test_a_mesh_that_becomes_a_partial_view_keeps_half_of_its_slots_local(seed: bytes) -> None:
    view, far = crowded(ViewConfig(), seed)
    assert not view.is_mesh
    later(view)
    assert len(view.active) == ViewConfig().active_max
    assert len(far.intersection(view.active)) <= ViewConfig().active_max // 2
