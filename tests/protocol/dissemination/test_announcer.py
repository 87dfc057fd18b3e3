from __future__ import annotations

from hive.protocol.dissemination.messages import Graft, IHave, Prune, ids_in
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import SECOND_US
from tests.protocol.dissemination.helpers import (
    ALICE,
    NAME,
    Bench,
    flood_then_honest,
    id_of,
    stored,
)


def test_a_flood_leaves_other_organisations_room_in_digests() -> None:
    tree = TreeConfig(digest_ids_max=8)
    bench = Bench(ALICE, tree=tree)
    bench.hear(ALICE, Prune(NAME))
    flood_then_honest(bench)
    (digest,) = bench.tick(tree.digest_interval_us)
    assert list(ids_in(IHave.from_body_untrusted(digest.payload).ids))[8:] == [id_of(1)]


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
