"""Broadcast trees: eager and lazy links, grafts, prunes, budgets and residency."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import pytest

from hive.errors import ConfigError
from hive.protocol.dissemination.config import DisseminationConfig, TreeConfig, ViewConfig
from hive.protocol.dissemination.disseminator import Disseminator, summed
from hive.protocol.dissemination.events import (
    Blamed,
    DeltasStored,
    Effect,
    Event,
    InterestHeard,
    LevelsChanged,
    LinkClosed,
    LinkOpened,
    MemberKnown,
    Place,
    Pushed,
    StoredDelta,
)
from hive.protocol.dissemination.messages import (
    CELL,
    HOPS_MAX,
    RING,
    Graft,
    IHave,
    Prune,
    Push,
    ids_in,
)
from hive.protocol.dissemination.payloads import ANNOUNCED, Payload, Payloads
from hive.protocol.machine import Received, Send, Ticked
from hive.protocol.messages import Interest
from hive.wire.clock import SECOND_US, MonotonicUs, Now, WallUs
from hive.wire.ids import PeerId
from hive.wire.schema import label_of_untrusted

OWN, ALICE, BOB, CAROL = (PeerId(bytes([number]) * 20) for number in range(4))
NAME = "acme/x"


def everywhere(peer: PeerId, namespace: str, residency: tuple[str, ...]) -> bool:
    return True


def at(now_us: int = 0) -> Now:
    return Now(MonotonicUs(now_us), WallUs(now_us))


def id_of(number: int) -> bytes:
    return bytes([number]) * 16


def delta(number: int, namespace: str = NAME, size: int = 100) -> StoredDelta:
    id = id_of(number)
    return StoredDelta(id, namespace, (), 0, id + bytes(size - 16))


def stored(*numbers: int, source: PeerId | None = None, namespace: str = NAME) -> DeltasStored:
    return DeltasStored(tuple(delta(number, namespace) for number in numbers), source)


class Bench:
    """A root that its near neighbours have grafted, by default in a partial view, not a mesh."""

    def __init__(
        self,
        *peers: PeerId,
        is_mesh: bool = False,
        tree: TreeConfig | None = None,
        may: object = everywhere,
        region: str = "eu",
        layer: int = CELL,
        seed: bytes = b"seed",
        legacy: Sequence[PeerId] = (),
        probe_interval_us: int = 3_600 * SECOND_US,
    ) -> None:
        tree = replace(tree or TreeConfig(), probe_interval_us=probe_interval_us)
        config = DisseminationConfig(cell=ViewConfig(mesh_max=8 if is_mesh else 0), tree=tree)
        place = Place(b"org", "eu", CELL)
        self.machine = Disseminator(
            config, OWN, place, ("",), may, seed, is_legacy=legacy.__contains__
        )
        self.machine.handle(LevelsChanged({OWN: 1}), at())
        for peer in peers:
            self.link(peer, region, layer)

    def link(self, peer: PeerId, region: str = "eu", layer: int = CELL) -> None:
        place = Place(bytes(peer[:1]), region, layer)
        self.machine.handle(MemberKnown(peer, place), at())
        view = self.machine.ring if layer == RING else self.machine.cell
        if not view.is_mesh:
            view._take(peer, 1, MonotonicUs(0))
        self.machine.handle(LinkOpened(peer, place), at())
        self.machine.handle(InterestHeard(peer, ("",)), at())
        if region == "eu" and not self.machine.is_legacy(peer):
            self.hear(peer, Graft(NAME, b""))

    def tell(self, event: Event, now_us: int = 0) -> list[Send]:
        effects: Sequence[Effect] = self.machine.handle(event, at(now_us))
        return [each for each in effects if isinstance(each, Send)]

    def arrive(self, number: int, sender: PeerId, hops: int = 1, now_us: int = 0) -> list[Send]:
        pushed = self.tell(Pushed(sender, hops, False, b"", (bytes([number]) * 16,)), now_us)
        return [*pushed, *self.tell(stored(number, source=sender), now_us)]

    def tick(self, now_us: int) -> list[Send]:
        return self.tell(Ticked(), now_us)

    def hear(self, sender: PeerId, message: IHave | Graft | Prune, now_us: int = 0) -> list[Send]:
        return self.tell(Received(sender, message.to_body()), now_us)


def pushes(sends: list[Send]) -> list[PeerId]:
    return [each.receiver for each in sends if label_of_untrusted(each.payload) == Push.LABEL]


def labels(sends: list[Send]) -> list[tuple[str, PeerId]]:
    return [(label_of_untrusted(each.payload), each.receiver) for each in sends]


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


def test_a_missing_id_is_grafted_from_each_announcer_in_turn() -> None:
    bench = Bench(ALICE, BOB)
    config = TreeConfig()
    digest = IHave(NAME, bytes([1]) * 16, b"\x01")
    bench.hear(ALICE, digest)
    bench.hear(BOB, digest)
    assert not bench.tick(config.graft_first_us - 1)
    assert labels(bench.tick(config.graft_first_us)) == [("graft", ALICE)]
    late = config.graft_first_us + config.graft_next_us
    assert labels(bench.tick(late)) == [("graft", BOB)]
    assert not bench.machine.tree.missing.to_reconcile
    assert not bench.tick(late + SECOND_US)
    assert list(bench.machine.tree.missing.to_reconcile) == [BOB]


def test_a_graft_that_arrives_before_the_commit_is_answered_after_it() -> None:
    bench = Bench(ALICE)
    tree = bench.machine.tree
    tree.is_durable = lambda payload: False
    bench.hear(ALICE, Prune(NAME))
    bench.tell(stored(1))
    assert labels(bench.tick(0)) == [("ihave", ALICE)]
    assert not bench.hear(ALICE, Graft(NAME, id_of(1)))
    assert not bench.tick(tree.deadline)
    tree.is_durable = lambda payload: True
    assert tree.deadline < 10_000
    assert pushes(bench.tick(tree.deadline)) == [ALICE]
    assert not pushes(bench.tick(SECOND_US))


def test_an_announced_id_that_arrives_is_not_grafted() -> None:
    bench = Bench(ALICE, BOB)
    bench.hear(ALICE, IHave(NAME, bytes([1]) * 16, b"\x01"))
    bench.arrive(1, BOB)
    assert all(label != "graft" for label, _ in labels(bench.tick(SECOND_US)))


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


def test_late_payloads_increase_the_graft_wait() -> None:
    bench, config = Bench(ALICE, BOB), TreeConfig()
    late_us = 3 * config.graft_first_us
    bench.hear(ALICE, IHave(NAME, bytes([1]) * 16, b"\x01"))
    bench.tick(config.graft_first_us)
    bench.arrive(1, BOB, now_us=late_us)
    bench.hear(ALICE, IHave(NAME, bytes([2]) * 16, b"\x01"), SECOND_US)
    early = bench.tick(SECOND_US + 2 * late_us - 1)
    assert all(label != "graft" for label, _ in labels(early))
    assert ("graft", ALICE) in labels(bench.tick(SECOND_US + 2 * late_us))


def test_a_graft_to_another_region_gets_a_longer_timeout_before_the_next_peer_is_asked() -> None:
    config = TreeConfig(crossing_wait_us=0)
    bench = Bench(ALICE, BOB, region="us", tree=config)
    for peer in (ALICE, BOB):
        bench.hear(peer, IHave(NAME, bytes([1]) * 16, b"\x01"))
    asked_us = config.graft_first_us
    assert labels(bench.tick(asked_us)) == [("graft", ALICE)]
    assert not bench.tick(asked_us + config.graft_far_us - 1)
    assert labels(bench.tick(asked_us + config.graft_far_us)) == [("graft", BOB)]


def test_a_late_reply_to_a_graft_does_not_increase_the_graft_wait() -> None:
    """Otherwise each reply would double the wait, which would delay the next reply further."""
    bench, config = Bench(ALICE, BOB), TreeConfig()
    for number in range(1, 9):
        began = number * SECOND_US
        for peer in (ALICE, BOB):
            bench.hear(peer, IHave(NAME, bytes([number]) * 16, b"\x01"), began)
        bench.tick(began + config.graft_first_us)
        bench.tick(began + config.graft_first_us + config.graft_next_us)
        bench.arrive(number, ALICE, now_us=began + config.graft_first_us + config.graft_next_us + 1)
    assert bench.machine.tree.missing.patience_us == 0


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


def test_a_link_over_budget_gets_digests_and_can_graft_later() -> None:
    tree = TreeConfig(message_bytes_max=200, link_burst_bytes=300, link_refill_bytes_per_s=1_000)
    bench = Bench(ALICE, tree=tree)
    assert len(pushes(bench.tell(stored(1, 2, 3, 4, 5, 6)))) == 1
    assert bench.machine.tree.counts.deferred == 4
    (digest,) = bench.tick(SECOND_US)
    graft = Graft(NAME, IHave.from_body_untrusted(digest.payload).ids)
    assert pushes(bench.hear(ALICE, graft, 2 * SECOND_US))


def test_a_root_pushes_what_its_region_wrote_to_one_neighbour_in_each_other_region() -> None:
    bench = Bench(ALICE, BOB, region="us", layer=RING)
    bench.link(CAROL, "ap", RING)
    assert pushes(bench.tell(stored(1))) == [BOB, CAROL]
    assert not pushes(bench.arrive(2, CAROL))


def test_the_cross_region_graft_wait_is_fixed_per_node() -> None:
    """Otherwise each node would fetch some deltas and keep its own cross-region link eager."""
    waits = []
    for seed in (b"one", b"other"):
        bench = Bench(ALICE, region="us", layer=RING, seed=seed)
        for number in range(1, 4):
            began_us = number * 10 * SECOND_US
            bench.hear(ALICE, IHave(NAME, bytes([number]) * 16, b"\x01"), began_us)
            asked_us = bench.machine.tree.missing.deadline
            assert asked_us is not None
            assert labels(bench.tick(asked_us)) == [("graft", ALICE)]
            bench.arrive(number, ALICE, now_us=asked_us)
            waits.append(asked_us - began_us)
    assert waits == [waits[0]] * 3 + [waits[3]] * 3
    assert waits[0] != waits[3]


def test_a_delta_is_not_pushed_to_a_peer_that_it_was_grafted_from() -> None:
    bench = Bench(ALICE, BOB)
    bench.hear(ALICE, IHave(NAME, bytes([1]) * 16, b"\x01"))
    assert labels(bench.tick(SECOND_US)) == [("graft", ALICE)]
    assert not pushes(bench.arrive(1, BOB, now_us=SECOND_US))


def test_a_late_cross_region_payload_increases_the_graft_wait_only_slightly() -> None:
    """Otherwise each wait would increase the next, up to `graft_longest_us`."""
    bench = Bench(ALICE, region="us", layer=RING)
    bench.link(BOB)
    bench.hear(ALICE, IHave(NAME, bytes([1]) * 16, b"\x01"))
    bench.arrive(1, BOB, now_us=4 * SECOND_US)
    assert 0 < bench.machine.tree.missing.patience_us <= TreeConfig().crossing_wait_us // 2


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


def test_a_neighbour_that_ignores_grafts_is_evicted() -> None:
    """Threat (malicious peer): Withholding deltas, bodies or freshness.
    Defence: Requests move to another peer; invalid duplicates do not count as seen.
    """
    bench = Bench(ALICE, BOB)
    for number in range(TreeConfig().failure_max):
        bench.hear(ALICE, IHave(NAME, bytes([number]) * 16, b"\x01"), number * SECOND_US)
        bench.tick(number * SECOND_US + SECOND_US // 2)
        bench.tick(number * SECOND_US + SECOND_US * 3 // 4)
    assert not bench.machine.is_wanted(ALICE)
    assert bench.machine.is_wanted(BOB)


def test_a_neighbour_is_not_evicted_while_its_deltas_are_in_ingress() -> None:
    bench = Bench(ALICE, BOB)
    ids = [bytes([number]) * 16 for number in range(2 * TreeConfig().failure_max)]
    digest = IHave(NAME, b"".join(ids), bytes(len(ids)))
    for announcer in (ALICE, BOB):
        bench.hear(announcer, digest)
    assert labels(bench.tick(SECOND_US // 2)) == [("graft", ALICE)]
    bench.tell(Pushed(ALICE, 1, False, b"", tuple(ids)), SECOND_US // 2)
    for late in range(1, 9):
        assert not bench.tick(SECOND_US // 2 + late * SECOND_US // 8)
    assert bench.machine.is_wanted(ALICE)
    assert bench.machine.is_wanted(BOB), "it was not even asked"


def test_an_unanswered_graft_counts_as_one_failure_whatever_its_size() -> None:
    bench = Bench(ALICE, BOB)
    count = 2 * TreeConfig().failure_max
    ids = b"".join(bytes([number]) * 16 for number in range(count))
    bench.hear(ALICE, IHave(NAME, ids, bytes(count)))
    bench.tick(SECOND_US // 2)
    bench.tick(SECOND_US)
    assert bench.machine.is_wanted(ALICE)


def test_malformed_messages_are_counted_and_blamed() -> None:
    bench = Bench(ALICE)
    effects = bench.machine.handle(Received(ALICE, b"\x91\xa5ihave"), at())
    assert [type(effect) for effect in effects] == [Blamed]
    assert bench.machine.malformed_count == 1


def test_inconsistent_limits_are_refused() -> None:
    with pytest.raises(ConfigError):
        TreeConfig(link_burst_bytes=10)
    with pytest.raises(ConfigError):
        ViewConfig(own_choice_min=6)
    with pytest.raises(ConfigError):
        TreeConfig(graft_far_us=1)


def test_a_payload_cached_again_after_its_id_was_evicted_is_counted_once() -> None:
    """Otherwise the usable size of the cache would shrink permanently."""
    payloads = Payloads(TreeConfig(seen_max=1))
    one, other = (
        Payload(id, "commons", (), bytes(100), ANNOUNCED, MonotonicUs(0)) for id in (b"one", b"two")
    )
    for each in (one, other, one, other):
        payloads.put(each)
    assert payloads.bytes_kept == 200


@pytest.mark.parametrize("is_mesh", [False, True])
def test_a_flood_of_announcements_does_not_displace_those_of_other_peers(is_mesh: bool) -> None:
    bench = Bench(ALICE, BOB, is_mesh=is_mesh, tree=TreeConfig(missing_max=64))
    invented = IHave(NAME, b"".join(bytes([number]) * 16 for number in range(100, 200)), bytes(100))
    bench.hear(ALICE, invented)
    bench.hear(BOB, IHave(NAME, bytes([1]) * 16, bytes(1)))
    bench.hear(ALICE, invented)
    assert len(bench.machine.tree.missing) == 64
    asked = {each.receiver: each.payload for each in bench.tick(SECOND_US)}
    assert ids_in(Graft.from_body_untrusted(asked[BOB]).ids) == [bytes([1]) * 16]
    for second in range(2, 9):
        bench.tick(second * SECOND_US)
    assert not bench.machine.tree.missing._told_by, "abandoned ids leave no state"


def flood_then_honest(tree: TreeConfig) -> tuple[Bench, list[Send]]:
    """One organisation writes before and after another's delta 1, in the same namespace."""
    bench = Bench(ALICE, tree=tree)
    flood = [replace(delta(number), org=b"flooder") for number in range(2, 100)]
    deltas = (*flood[:50], replace(delta(1), org=b"honest"), *flood[50:])
    return bench, [send for each in deltas for send in bench.tell(DeltasStored((each,), None))]


def test_a_flood_leaves_other_organisations_their_share_of_a_link() -> None:
    _, sends = flood_then_honest(TreeConfig(link_burst_bytes=1_000, message_bytes_max=100))
    assert len(sends) == 11
    assert delta(1).envelope in sends[-1].payload


def test_a_flood_leaves_other_organisations_room_in_digests() -> None:
    tree = TreeConfig(link_burst_bytes=1, message_bytes_max=1, digest_ids_max=8)
    bench, _ = flood_then_honest(tree)
    (digest,) = bench.tick(tree.digest_interval_us)
    assert list(ids_in(IHave.from_body_untrusted(digest.payload).ids))[8:] == [id_of(1)]


def test_a_flood_evicts_only_its_own_payloads() -> None:
    bench, _ = flood_then_honest(TreeConfig(cache_bytes_max=1_000))
    assert pushes(bench.hear(ALICE, Graft(NAME, id_of(1)))) == [ALICE]
    assert bench.machine.tree.payloads.bytes_kept == 1_000


def test_a_busy_namespace_gets_one_digest_a_second_until_its_tree_needs_repair() -> None:
    bench, step_us = Bench(ALICE), SECOND_US // 10
    bench.hear(ALICE, Prune(NAME))

    def announced(number, namespace=NAME):
        bench.tell(stored(number, namespace=namespace), number * step_us)
        sends = bench.tick(number * step_us + TreeConfig().digest_interval_us)
        return [id for x in sends for id in ids_in(IHave.from_body_untrusted(x.payload).ids)]

    sizes = [len(announced(number)) for number in range(61)]
    assert sizes[:9] == [1] * 9
    assert list(filter(None, sizes[21:])) == [10] * 4
    assert announced(61, "acme/quiet")[-1] == id_of(61)
    assert announced(62) == []
    bench.hear(ALICE, Graft(NAME, id_of(60)), 63 * step_us)
    bench.hear(ALICE, Prune(NAME), 63 * step_us)
    assert announced(63) == [id_of(63)]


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


def test_a_link_to_an_older_release_starts_eager_and_is_pruned_by_namespace() -> None:
    bench = Bench(ALICE, legacy=[ALICE], probe_interval_us=SECOND_US)
    bench.tell(LevelsChanged({}))
    assert labels(bench.tell(stored(1))) == [("push", ALICE)], "it is not grafted as a parent"
    assert not bench.tick(SECOND_US), "nor probed"
    bench.hear(ALICE, Prune("acme/other"))
    assert not pushes(bench.tell(stored(2, namespace="acme/other")))
    assert pushes(bench.tell(stored(3))) == [ALICE]


def test_records_precede_their_delta_and_go_only_where_it_may() -> None:
    bench = Bench(ALICE, BOB, may=lambda peer, namespace, residency: peer != BOB or not residency)
    restricted = replace(delta(1), residency=("eu",), records=(b"agent",))
    sent = bench.tell(DeltasStored((restricted,), None))
    assert labels(sent) == [("records", ALICE), ("push", ALICE)]
    assert not bench.hear(BOB, Graft(NAME, id_of(1)))
