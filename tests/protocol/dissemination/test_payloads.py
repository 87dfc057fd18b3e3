from __future__ import annotations

from hive.protocol.dissemination.messages import Graft
from hive.protocol.dissemination.payloads import ANNOUNCED, Payload, Payloads
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import MonotonicUs
from tests.protocol.dissemination.helpers import (
    ALICE,
    NAME,
    Bench,
    flood_then_honest,
    id_of,
    pushes,
)


def test_a_payload_cached_again_after_its_id_was_evicted_is_counted_once() -> None:
    """Otherwise the usable size of the cache would shrink permanently."""
    payloads = Payloads(TreeConfig(seen_max=1))
    one, other = (
        Payload(id, "commons", (), bytes(100), ANNOUNCED, MonotonicUs(0)) for id in (b"one", b"two")
    )
    for each in (one, other, one, other):
        payloads.put(each)
    assert payloads.bytes_kept == 200


def test_a_flood_evicts_only_its_own_payloads() -> None:
    bench = Bench(ALICE, tree=TreeConfig(cache_bytes_max=1_000))
    flood_then_honest(bench)
    assert pushes(bench.hear(ALICE, Graft(NAME, id_of(1)))) == [ALICE]
    assert bench.machine.tree.payloads.bytes_kept == 1_000
