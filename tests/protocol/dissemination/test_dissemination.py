"""Broadcast trees: eager and lazy links, grafts, prunes, budgets and residency."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.protocol.dissemination.events import (
    Blamed,
    DeltasStored,
    InterestHeard,
    LevelsChanged,
    LinkClosed,
    Pushed,
)
from hive.protocol.dissemination.flow import BURST_SPACING_US
from hive.protocol.dissemination.messages import RING, Graft, IHave, Prune
from hive.protocol.machine import Received
from hive.protocol.messages import HOPS_MAX, Push
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId
from tests.protocol.dissemination.helpers import (
    ALICE,
    BOB,
    CAROL,
    NAME,
    OWN,
    Bench,
    at,
    delta,
    id_of,
    labels,
    pushed_ids,
    pushes,
    stored,
)


def test_a_stored_delta_is_pushed_to_all_neighbours_except_its_sender() -> None:
    bench = Bench(ALICE, BOB, CAROL)
    assert pushes(bench.arrive(1, ALICE)) == [BOB, CAROL]


def test_nothing_is_forwarded_before_ingress_accepts_it() -> None:
    bench = Bench(ALICE, BOB)
    assert not bench.tell(Pushed(ALICE, 1, False, b"", (bytes([1]) * 16,)))
    assert not bench.tick(SECOND_US)


def test_a_node_grafts_its_highest_neighbour_and_the_next_when_that_link_closes() -> None:
    bench = Bench(ALICE, BOB)
    bench.tell(LevelsChanged({}))
    assert ("graft", BOB) in labels(bench.tell(stored(1)))
    assert labels(bench.tell(LinkClosed(BOB))) == [("graft", ALICE)]


def test_a_duplicate_prunes_an_old_repair_edge_but_never_the_parent() -> None:
    bench = Bench(ALICE, BOB)
    bench.tell(LevelsChanged({OWN: 1, BOB: 2}))
    bench.hear(ALICE, IHave(NAME, id_of(1), bytes([1])))
    assert labels(bench.tick(SECOND_US)) == [("graft", ALICE)]
    bench.arrive(1, ALICE, now_us=SECOND_US)
    again = Pushed(BOB, 1, False, b"", (id_of(1),))
    assert not bench.tell(again, 2 * SECOND_US)
    assert labels(bench.tell(again, 10 * SECOND_US)) == [("prune", ALICE)]
    assert not bench.tell(again, 40 * SECOND_US)


def test_a_pruned_link_gets_digests_and_a_grafted_one_payloads() -> None:
    bench = Bench(ALICE, BOB)
    bench.hear(BOB, Prune(NAME))
    assert not pushes(bench.arrive(1, ALICE))
    assert labels(bench.tick(0)) == [("ihave", BOB)]
    (sent,) = bench.hear(BOB, Graft(NAME, bytes([1]) * 16))
    push = Push.from_body_untrusted(sent.payload)
    assert (sent.receiver, push.hops) == (BOB, 2)
    assert pushes(bench.arrive(2, ALICE)) == [BOB]


def test_a_peer_that_got_a_delta_outside_the_tree_still_gets_the_push() -> None:
    """Otherwise the peers below it in the tree would have to wait for a graft."""
    bench = Bench(ALICE, BOB, CAROL)
    bench.hear(BOB, IHave(NAME, bytes([1]) * 16, bytes([HOPS_MAX])))
    bench.hear(CAROL, IHave(NAME, bytes([1]) * 16, b"\x01"))
    assert pushes(bench.arrive(1, ALICE)) == [BOB]


def test_an_off_tree_push_is_forwarded_only_when_the_tree_delivers_it_too() -> None:
    bench = Bench(ALICE, BOB, CAROL)
    bench.tell(Pushed(ALICE, 1, True, b"", (id_of(1),)))
    assert not pushes(bench.tell(stored(1, source=ALICE)))
    assert CAROL in pushes(bench.tell(Pushed(BOB, 2, False, b"", (id_of(1),))))


def test_a_push_of_an_already_reconciled_delta_is_forwarded_and_causes_no_prune() -> None:
    bench = Bench(ALICE, BOB)
    bench.tell(stored(1, source=BOB))
    assert labels(bench.tell(Pushed(ALICE, 3, False, b"", (id_of(1),)))) == [("push", BOB)]
    assert pushes(bench.tell(stored(2))) == [ALICE, BOB]


def test_in_a_mesh_own_deltas_go_to_all_and_others_are_only_announced() -> None:
    bench = Bench(ALICE, BOB, CAROL, is_mesh=True)
    assert pushes(bench.tell(stored(1))) == [ALICE, BOB, CAROL]
    assert not pushes(bench.arrive(2, ALICE))
    told = [peer for label, peer in labels(bench.tick(SECOND_US)) if label == "ihave"]
    assert told == [BOB, CAROL]


def test_a_mesh_reaches_other_regions_in_one_hop() -> None:
    bench = Bench(ALICE, BOB, is_mesh=True, region="us")
    assert pushes(bench.tell(stored(1))) == [ALICE, BOB]


def test_a_delta_from_another_cell_is_pushed_to_the_whole_mesh() -> None:
    bench = Bench(ALICE, BOB, is_mesh=True)
    bench.link(CAROL, "us", RING)
    assert pushes(bench.arrive(1, CAROL)) == [ALICE, BOB]
    assert pushes(bench.arrive(2, ALICE)) == [CAROL]


def test_a_prefix_matches_whole_path_segments_only() -> None:
    bench = Bench(ALICE, BOB)
    bench.tell(InterestHeard(ALICE, ("org/eu",)))
    bench.tell(InterestHeard(BOB, ()))
    bench.hear(ALICE, Graft("org/eu", b""))
    assert not pushes(bench.tell(stored(1, namespace="org/europe")))
    assert pushes(bench.tell(stored(2, namespace="org/eu/de"))) == [ALICE]


def test_a_restricted_delta_never_reaches_a_peer_that_may_not_hold_it() -> None:
    def may(peer: PeerId, namespace: str, residency: tuple[str, ...]) -> bool:
        return peer != BOB or namespace != "acme/secret"

    bench = Bench(ALICE, BOB, may=may)
    assert pushes(bench.tell(stored(1, namespace="acme/secret"))) == [ALICE]
    assert not bench.hear(BOB, Graft("acme/secret", bytes([1]) * 16))
    assert not bench.tick(SECOND_US)


def test_a_peer_that_names_a_namespace_this_node_may_not_hold_is_blamed() -> None:
    def may(peer: PeerId, namespace: str, residency: tuple[str, ...]) -> bool:
        return peer != OWN or namespace != "acme/secret"

    bench = Bench(ALICE, may=may)
    digest = IHave("acme/secret", bytes([1]) * 16, b"\x01").to_body()
    effects = bench.machine.handle(Received(ALICE, digest), at())
    assert any(isinstance(effect, Blamed) for effect in effects)
    assert not bench.tick(SECOND_US)


def test_a_link_over_budget_queues_the_rest_and_pushes_it_as_the_budget_refills() -> None:
    tree = TreeConfig(message_bytes_max=200, link_burst_bytes=300, link_refill_bytes_per_s=1_000)
    bench = Bench(ALICE, tree=tree)
    assert pushed_ids(bench.tell(stored(1, 2, 3, 4, 5, 6))) == [id_of(1), id_of(2)]
    assert bench.machine.tree.counts.deferred == 4
    assert not bench.tick(0)
    assert pushed_ids(bench.tick(SECOND_US)) == [id_of(3), id_of(4)]
    assert pushed_ids(bench.tick(2 * SECOND_US)) == [id_of(5), id_of(6)]


def test_a_root_pushes_what_its_region_wrote_to_one_neighbour_in_each_other_region() -> None:
    bench = Bench(ALICE, BOB, region="us", layer=RING)
    bench.link(CAROL, "ap", RING)
    assert pushes(bench.tell(stored(1))) == [BOB, CAROL]
    assert not pushes(bench.arrive(2, CAROL))


def test_a_flood_leaves_other_organisations_their_share_of_a_link() -> None:
    tree = TreeConfig(link_burst_bytes=1_000, link_refill_bytes_per_s=1_000, message_bytes_max=100)
    bench = Bench(ALICE, tree=tree)
    flood = tuple(replace(delta(number), org=b"flooder") for number in range(2, 100))
    assert len(pushed_ids(bench.tell(DeltasStored(flood, None)))) == 10, "the link's whole burst"
    bench.tell(DeltasStored((replace(delta(1), org=b"honest"),), None))
    assert pushed_ids(bench.tick(BURST_SPACING_US)) == [id_of(1)]


def test_a_node_with_too_many_children_prunes_one_of_the_largest_organisation() -> None:
    bench = Bench(ALICE, BOB, tree=TreeConfig(children_max=2))
    colleague = PeerId(BOB[:1] + CAROL[1:])
    bench.link(colleague)
    assert pushes(bench.tell(stored(1))) == [ALICE, colleague]
    answer = labels(bench.hear(BOB, Graft(NAME, id_of(1))))
    assert answer[-2:] == [("prune", BOB), ("push", BOB)], "it still gets what it asks for"


def test_a_refused_child_grafts_another_parent_but_not_without_end() -> None:
    bench = Bench(ALICE, BOB)
    for peer in (ALICE, BOB):
        bench.hear(peer, Prune(NAME))
    bench.tell(LevelsChanged({}))
    assert pushes(bench.tell(stored(1))) == [BOB]
    assert labels(bench.hear(BOB, Prune(NAME), SECOND_US)) == [("graft", ALICE)]
    assert labels(bench.hear(ALICE, Prune(NAME), SECOND_US)) == [("graft", BOB)]
    assert not bench.hear(BOB, Prune(NAME), SECOND_US)


def test_records_precede_their_delta_and_go_only_where_it_may() -> None:
    bench = Bench(ALICE, BOB, may=lambda peer, namespace, residency: peer != BOB or not residency)
    restricted = replace(delta(1), residency=("eu",), records=(b"agent",))
    sent = bench.tell(DeltasStored((restricted,), None))
    assert labels(sent) == [("records", ALICE), ("push", ALICE)]
    assert not bench.hear(BOB, Graft(NAME, id_of(1)))


@pytest.mark.parametrize(("is_mesh", "digest_count"), [(False, 30), (True, 10)])
def test_steady_writes_are_announced_less_often_in_a_mesh(is_mesh, digest_count) -> None:
    bench = Bench(ALICE, BOB, is_mesh=is_mesh)
    bench.hear(BOB, Prune(NAME))
    sent = []
    for number in range(200):
        now_us = number * 250_000
        bench.arrive(number, ALICE, now_us=now_us)
        digests = labels(bench.tick(now_us)).count((IHave.LABEL, BOB))
        sent.append(digests)
    assert sum(sent[80:]) == digest_count


def test_a_digest_omits_a_namespace_that_the_neighbour_may_not_hold() -> None:
    bench = Bench(ALICE, BOB, CAROL, is_mesh=True, may=lambda peer, *_: peer != BOB)
    bench.arrive(1, ALICE)
    sent = labels(bench.tick(1_000_000))
    assert [peer for label, peer in sent if label == IHave.LABEL] == [CAROL]
