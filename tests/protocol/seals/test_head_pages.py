from dataclasses import replace

import pytest

from hive.protocol.messages import Records
from hive.protocol.persistence.damage import damaged_records
from hive.protocol.ports import PutRecord
from hive.protocol.seals.head_pages import HeadPageBatch
from hive.trust.envelope import page_envelopes
from hive.trust.seals.head_tree import build_tree
from tests.protocol.peer_history import PEERS
from tests.protocol.seals.helpers import LOG_COUNT, SEALED, Scene, others
from tests.support.protocol.peer_world import three


@pytest.mark.parametrize("deltas_first", [True, False])
def test_a_withheld_page_defers_its_logs_and_truncates_none(deltas_first):
    scene = Scene()
    withheld, *given = scene.pages
    is_open = [first.header.chain < withheld.chain_range()[1] for first, _ in scene.logs]
    assert any(is_open)
    assert not all(is_open)
    if deltas_first:
        scene.send_deltas()
    scene.revoke(given)
    scene.send_deltas()
    scene.world.run(5)
    unchanged = 2 if deltas_first else 0
    assert scene.lengths() == [unchanged if x else n for x, n in zip(is_open, SEALED, strict=True)]
    assert scene.node.peer.seal_sync.missing_counts() == {scene.revocation.id: 1}
    scene.tell(HeadPageBatch((withheld,)))
    assert scene.lengths() == SEALED


def test_a_forged_page_is_refused_and_blamed():
    scene = Scene()
    scene.send_deltas()
    emptied = [
        replace(page, entries=tuple(replace(x, last_sequence=0) for x in page.entries))
        for page in scene.pages
    ]
    scene.revoke(emptied)
    scene.tell(Records(tuple(page_envelopes(scene.revocation.id, emptied))))
    assert scene.lengths() == [2] * LOG_COUNT
    assert scene.node.peer.core.budgets.health(PEERS[0]) < 1_000


def test_a_damaged_page_is_reported_and_replaced():
    scene = Scene()
    scene.send_deltas()
    scene.revoke(scene.pages)
    store, id = scene.node.store, scene.revocation.id
    page = scene.node.peer.core.trust.seal_pages.ranges(id)[0].id
    store.apply([PutRecord(page, b"damaged", is_repair=True)])
    assert list(damaged_records(store, scene.federation.id)) == [page]
    scene.restart()
    scene.send_deltas()
    assert scene.node.peer.seal_sync.missing_counts() == {id: 1}
    scene.tell(HeadPageBatch(scene.pages[:1]))
    assert scene.lengths() == SEALED
    assert not damaged_records(store, scene.federation.id)


def test_a_published_root_is_fetched_and_released():
    world, _, (one, other, _), _ = three()
    root, pages = build_tree(others(2_500))
    world._perform(one, one.peer.head_pages.publish(pages))
    other.peer.head_pages.want(root)
    world.run(10)
    assert other.peer.head_pages.heads(root).entries() == [x for p in pages for x in p.entries]
    world._perform(other, other.peer.head_pages.release(root))
    assert len(other.peer.head_pages.heads(root).missing()) == len(pages)
