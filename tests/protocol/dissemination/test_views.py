"""Partial views: which peers become neighbours, and which streams are kept."""

from __future__ import annotations

import pytest

from hive.protocol.dissemination.events import (
    LinkOpened,
    LinkUnwanted,
    LinkWanted,
    MemberKnown,
    MemberLost,
    Say,
)
from hive.protocol.dissemination.messages import CELL, NeighbourReply
from hive.protocol.dissemination.views import PartialView
from hive.protocol.machine import Received, Ticked
from hive.protocol.settings.dissemination import ViewConfig
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.randomness import Stream
from tests.protocol.dissemination.helpers import HERE, NOW, crowded, later, peer
from tests.support.protocol.builders import make_partial_view


def mesh() -> PartialView:
    own = peer(0)
    view = make_partial_view(ViewConfig(), CELL, own, HERE, Stream(b"seed", "view", own))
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


@pytest.mark.parametrize("seed", [b"1", b"2", b"3", b"4"])
def test_a_mesh_that_becomes_a_partial_view_keeps_half_of_its_slots_local(seed: bytes) -> None:
    view, far = crowded(ViewConfig(), seed)
    assert not view.is_mesh
    later(view)
    assert len(view.active) == ViewConfig().active_max
    assert len(far.intersection(view.active)) <= ViewConfig().active_max // 2
