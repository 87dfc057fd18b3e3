from __future__ import annotations

from itertools import pairwise

from hive.transport.datagrams.config import DatagramConfig
from hive.transport.datagrams.events import Drop, Greeted
from hive.wire.clock import SECOND_US
from tests.support.transport.inspection import state_count
from tests.transport.datagram_world import World
from tests.transport.datagrams.helpers import can_talk, pair


def test_unknown_issuers_are_fetched_page_by_page() -> None:
    chain = (b"i" * 3_000, b"o" * 5_000, b"r" * 8_000)
    world, alice, bob = pair(chain=chain, knows_chains=False)
    alice.dial(bob)
    world.run(10 * SECOND_US)
    assert can_talk(world, alice, bob)
    last = [news for news in bob.news if isinstance(news, Greeted)][-1]
    assert last.untrusted_records[1:] == chain
    assert max(len(sent.datagram) for _, sent in world.recorded) <= 1_200


def test_a_record_too_long_for_one_datagram_travels_in_pages() -> None:
    world, alice, bob = pair(record_bytes=2_500)
    alice.dial(bob)
    world.run(10 * SECOND_US)
    assert can_talk(world, alice, bob)


def test_chain_fetches_are_limited_to_one_per_subnet_per_second() -> None:
    world = World()
    bob = world.host("bob", knows_chains=False, config=DatagramConfig.for_internet())
    guests = [world.host(f"guest{number}") for number in range(4)]
    for number, guest in enumerate(guests):
        guest.address = ("10.7.7.7", 7_000 + number)
        guest.dial(bob)
    starts = []
    for _ in range(5):
        starts.append(len(bob.reached))
        world.run(SECOND_US)
    assert starts[0] == 0
    assert all(after - before <= 2 for before, after in pairwise(starts))
    world.run(10 * SECOND_US)
    assert len(bob.reached) == 4


def test_an_oversized_record_chain_is_refused() -> None:
    world, alice, bob = pair(chain=(b"x" * 16_000,) * 5, knows_chains=False)
    alice.dial(bob)
    world.run(20 * SECOND_US)
    assert bob.reached == []
    assert bob.machine.drops[Drop.MALFORMED] >= 1
    assert state_count(bob.machine) == 0
