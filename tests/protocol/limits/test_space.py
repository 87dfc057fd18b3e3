from __future__ import annotations

from hive.memory.deltas.delta import Kind
from hive.memory.deltas.run import alone as run_alone
from hive.protocol.limits.quota import QuotaConfig, StorageQuotas
from hive.protocol.limits.space import IndexUsage, Resource, Space
from hive.protocol.ports import Usage
from hive.wire.ids import Inception
from tests.protocol.limits.helpers import alone, written
from tests.support.protocol.builders import make_storage_quotas


def test_a_filling_store_refuses_only_the_organisation_above_its_share() -> None:
    """Threat (hostile organisation): Filling the store.
    Defence: Quotas cover deltas, forgets and records; each organisation has a reserved share.
    """
    shares = make_storage_quotas(QuotaConfig(reserved_permille=250), lambda leaf: None)
    world, node, agent = alone(QuotaConfig())
    written(world, node, agent, 1)
    (head,) = node.store.heads("commons/notes")
    held = node.store.delta(head.delta)
    assert held is not None
    acme, bell = Inception(b"a" * 32), Inception(b"b" * 32)
    run = run_alone(held.delta)
    shares.observe(Usage(0, 100_000), 2)
    while not shares.exceeded_limit(acme, run):
        shares.charge(acme, run)
    assert 75_000 <= shares.totals()[0][1].bytes_count <= 77_000
    while not shares.exceeded_limit(bell, run):
        shares.charge(bell, run)
    assert shares.totals()[1][1].bytes_count >= shares.guaranteed_bytes - 1_000
    assert shares.guaranteed_bytes == 6_250, "forgets have a share of the same size"


def test_the_own_organisation_may_use_what_the_others_are_not_guaranteed() -> None:
    own = Inception(b"a" * 32)
    partner = Inception(b"b" * 32)
    quotas = StorageQuotas(QuotaConfig(), lambda leaf: None, own)
    quotas.observe(Usage(76_000, 100_000), 2)
    assert quotas.short_resource(partner, [Kind.MEMORY], 10_000) is Resource.STORE
    assert quotas.short_resource(own, [Kind.MEMORY], 10_000) is None
    assert quotas.short_resource(own, [Kind.MEMORY], 12_000) is Resource.STORE
    quotas.observe(Usage(76_000, 10**9), 2, Space(disk_capacity_bytes=100_000))
    assert quotas.short_resource(partner, [Kind.MEMORY], 10_000) is Resource.DISK
    assert quotas.short_resource(own, [Kind.MEMORY], 50_000) is None


def test_a_full_search_index_still_admits_forgets() -> None:
    partner = Inception(b"b" * 32)
    quotas = StorageQuotas(QuotaConfig(), lambda leaf: None, b"a" * 32)
    quotas.observe(Usage(0, 10**9), 2, Space(index=IndexUsage(100_000, {partner: 100_000}, 0)))
    assert quotas.short_resource(partner, [Kind.MEMORY], 1_000) is Resource.INDEX
    assert quotas.short_resource(partner, [Kind.FORGET, Kind.MEMORY], 1_000) is Resource.INDEX
    assert quotas.short_resource(partner, [Kind.FORGET], 1_000) is None


def test_an_organisation_alone_has_the_whole_store() -> None:
    shares = make_storage_quotas(QuotaConfig(), lambda leaf: None)
    shares.observe(Usage(90_000, 100_000), 1)
    assert shares.guaranteed_bytes == 100_000
