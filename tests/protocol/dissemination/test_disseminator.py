from __future__ import annotations

from hive.protocol.dissemination.disseminator import summed
from hive.protocol.dissemination.events import Blamed, InterestHeard
from hive.protocol.dissemination.messages import RING
from hive.protocol.machine import Received
from hive.protocol.messages import Interest
from tests.protocol.dissemination.helpers import ALICE, BOB, Bench, at


def test_a_super_peer_sends_its_ring_the_union_of_its_cells_interests() -> None:
    bench = Bench(ALICE, region="us", layer=RING)
    bench.machine.interest = ("acme",)
    bench.link(BOB)
    told = bench.tell(InterestHeard(BOB, ("globex/a",)))
    (sent,) = [each for each in told if each.receiver == ALICE]
    assert Interest.from_body_untrusted(sent.payload).prefixes == ("acme", "globex/a")


def test_prefixes_are_merged_to_fit_the_limit() -> None:
    assert summed(("a", "a/b", "c")) == ("a", "c")
    assert summed(tuple(f"top/{number}" for number in range(100))) == ("top",)
    assert summed(tuple(f"top{number}" for number in range(100))) == ("",)


def test_malformed_messages_are_counted_and_blamed() -> None:
    bench = Bench(ALICE)
    effects = bench.machine.handle(Received(ALICE, b"\x91\xa5ihave"), at())
    assert [type(effect) for effect in effects] == [Blamed]
    assert bench.machine.malformed_count == 1
