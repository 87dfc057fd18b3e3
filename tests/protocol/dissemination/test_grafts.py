from __future__ import annotations

from hive.protocol.dissemination.events import Pushed
from hive.protocol.dissemination.messages import RING, Graft, IHave, Prune
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import SECOND_US
from tests.protocol.dissemination.helpers import (
    ALICE,
    BOB,
    NAME,
    Bench,
    id_of,
    labels,
    pushes,
    stored,
)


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
