from __future__ import annotations

from dataclasses import replace

from hive.protocol.membership.messages import Signed, Standing
from hive.protocol.membership.view import Member, View, bucket_of, bucket_range
from hive.wire.clock import MonotonicUs
from hive.wire.randomness import Stream
from tests.protocol.membership.helpers import PEERS
from tests.protocol.membership.membership_network import Identity


def member(identity: Identity, standing: Standing = Standing.ALIVE, incarnation: int = 1) -> Member:
    proof = Signed(identity.peer, identity.peer, 0, incarnation, b"s" * 64)
    return Member(identity.introduction, standing, incarnation, proof, (), MonotonicUs(0))


def test_the_view_digest_does_not_depend_on_insertion_order() -> None:
    identities = [Identity.named(f"p{number}") for number in range(40)]
    one, other = View(identities[0].peer), View(identities[1].peer)
    for identity in identities:
        one.put(member(identity))
    for identity in reversed(identities):
        other.put(member(identity, incarnation=9))
        other.put(member(identity))
    assert one.root() == other.root()
    other.put(member(identities[5], Standing.SUSPECT))
    assert one.root() == other.root(), "a suspicion does not change the digest"
    other.put(member(identities[5], Standing.DEAD))
    assert one.root() != other.root()
    one.remove(identities[5].peer)
    assert one.root() == other.root(), "the dead and the reaped are equally absent"


def test_every_peer_is_within_the_range_of_its_bucket() -> None:
    for peer in PEERS:
        low, high = bucket_range(bucket_of(peer), bucket_of(peer))
        assert low <= peer <= high


def test_pick_live_returns_distinct_live_members_other_than_self() -> None:
    identities = [Identity.named(f"p{number}") for number in range(30)]
    view = View(identities[0].peer)
    for number, identity in enumerate(identities):
        view.put(member(identity, Standing.DEAD if number % 3 == 2 else Standing.ALIVE))
    stream = Stream(b"seed", "pick")
    for count in (1, 3, 15, 40):
        picked = view.pick_live(stream, count, (identities[1].peer,))
        assert len(dict.fromkeys(picked)) == len(picked) == min(count, 18)
        assert not {identities[0].peer, identities[1].peer, identities[2].peer} & {*picked}


def test_a_copied_view_is_shared_until_its_first_real_change() -> None:
    one, other = Identity.named("one"), Identity.named("other")
    alive, now = member(one), MonotonicUs(0)
    base = View.of([alive])
    copy, third = base.copy_for(other.peer), base.copy_for(other.peer)
    copy.put(replace(alive, changed_at=MonotonicUs(9)))
    assert copy.get(one.peer) is alive, "only changed_at differs"
    copy.put(replace(alive, standing=Standing.DEAD))
    copy.put(Member.introduced(other.introduction, now))
    assert (copy.live_count, len(copy)) == (0, 2)
    assert (base.live_count, len(base), third.live_count, len(third)) == (1, 1, 1, 1)
    assert base.root() == third.root() != copy.root()
    third.remove(one.peer)
    assert one.peer in base
