from __future__ import annotations

from hive.protocol.dissemination.events import Place, Say
from hive.protocol.dissemination.messages import CELL
from hive.protocol.dissemination.places import Places, Seat
from hive.protocol.settings.dissemination import ViewConfig
from tests.protocol.dissemination.helpers import NOW, crowded, later, peer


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


def test_neighbour_requests_respect_the_limit_for_other_regions() -> None:
    view, far = crowded(ViewConfig(mesh_max=0))
    asked = {said.receiver for said in later(view) if isinstance(said, Say)}
    assert len(asked) == ViewConfig().active_max - 1, "the first member got a Join instead"
    assert len(asked & far) <= ViewConfig().active_max // 2
