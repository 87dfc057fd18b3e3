from __future__ import annotations

from hive.protocol.reconciliation.offers import Offers
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import DeltaId, Digest
from tests.support.protocol.reconciliation_world import peer


def test_a_peer_with_many_offers_does_not_evict_another_peers_offer() -> None:
    config = ReconciliationConfig()
    shelves = Offers(config, bytes)
    id, now_us = DeltaId(Digest(b"i" * 32)), MonotonicUs(0)
    shelves.add(peer(1), b"s" * 8, "bell/notes", id, now_us)
    for number in range(2 * config.shelves_max):
        shelves.add(peer(9), b"t" * 8, f"acme/n{number}", id, now_us)
    assert shelves.page(peer(1), b"s" * 8, "bell/notes", 0, 1) == [id]
