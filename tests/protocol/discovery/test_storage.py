from __future__ import annotations

import pytest

from hive.protocol.discovery.records import ProviderRecord, open_untrusted
from hive.protocol.discovery.storage import RecordStore, StoredRecord, StoreVerdict
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.clock import HOUR_US, MonotonicUs, Now, WallUs
from hive.wire.ids import digest
from tests.protocol.discovery.discovery_world import (
    WALL_START_US,
    World,
    identity,
    peer_record,
    signed,
)
from tests.protocol.discovery.test_kademlia import small, store_at


def test_only_a_peer_itself_extends_the_lifetime_of_its_record() -> None:
    world = World(32)
    holder, author, other = world.add(0), world.add(1), world.add(2)
    record = signed(peer_record(author))
    store_at(world, holder, author, record)
    (first,) = holder.machine._service.store[author.peer]
    world.now_us += HOUR_US
    assert store_at(world, holder, other, record) is StoreVerdict.STORED
    assert holder.machine._service.store[author.peer] == (first,)
    store_at(world, holder, author, record)
    assert holder.machine._service.store[author.peer][0].kept_at == world.now_us


def test_copies_expire_with_jitter() -> None:
    world, people = small(30)
    author = people[1]
    world.publish(author, peer_record(author))
    ends = [
        kept.expires_at for r in people for kept in r.machine._service.store.get(author.peer) or ()
    ]
    assert len(set(ends)) > 15
    config = world.config
    spread = max(ends) - min(ends)
    assert 0 < spread <= config.record_lifetime_jitter_us + 1_000_000


def kept(number: int, org: int = 0, key_of: bytes | None = None) -> StoredRecord:
    inception, org_inception, _ = identity(f"s{number}", f"o{org}")
    namespace = digest("test/ns", key_of if key_of is not None else b"%d" % number)
    record = ProviderRecord(namespace, inception, org_inception, 1, WALL_START_US * 2)
    return StoredRecord(open_untrusted(signed(record)), org_inception, 0, 10**12)


def fill(store: RecordStore, items: list[StoredRecord]) -> None:
    for item in items:
        store[item.opened.key] = item


def test_the_store_is_bounded_per_key_per_org_and_in_total() -> None:
    own = identity("own", "own")[2]
    config = DiscoveryConfig(records_max=50, records_per_key_max=5, records_per_org_max=10)
    crowded = RecordStore(own, config)
    fill(crowded, [kept(n, org=n, key_of=b"one") for n in range(20)])
    assert len(crowded) == 5
    of_one_org = RecordStore(own, config)
    fill(of_one_org, [kept(n, org=1) for n in range(40)])
    assert len(of_one_org) == 10
    whole = RecordStore(own, config)
    items = [kept(n, org=n) for n in range(300)]
    fill(whole, items)
    assert len(whole) == 50
    position = int.from_bytes(own, "big")
    items.sort(key=lambda item: int.from_bytes(item.opened.key, "big") ^ position)
    assert sorted(key for key, _ in whole) == sorted(item.opened.key for item in items[:50])


def test_a_full_store_is_not_scanned_for_each_request(monkeypatch: pytest.MonkeyPatch) -> None:
    """The capacity check precedes the signature check, so it must be cheap."""
    store = RecordStore(identity("own", "own")[2], DiscoveryConfig(records_max=50))
    fill(store, [kept(n, org=n) for n in range(90)])
    items, looked_at = [kept(n, org=n) for n in range(100, 140)], list[bytes]()
    seen = RecordStore._distance
    monkeypatch.setattr(
        RecordStore, "_distance", lambda self, key: (looked_at.append(key), seen(self, key))[1]
    )
    for item in items:
        store.verdict_on(item.opened, item.org)
    assert len(looked_at) <= 50 + 2 * len(items)


def test_expired_records_are_dropped_and_no_longer_counted() -> None:
    store = RecordStore(identity("own", "own")[2], DiscoveryConfig())
    fill(store, [kept(n) for n in range(10)])
    assert store.get(b"nothing here") is None
    assert len(store.iter_older_than(0)) == 10
    store.advance(Now(MonotonicUs(10**12), WallUs(WALL_START_US)))
    assert len(store) == 0
    assert list(store) == []
    assert store._of_org == {}
