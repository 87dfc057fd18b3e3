from hive.protocol.attestation import record_sync, revocation_paging
from hive.protocol.commands import AdmitRecords
from hive.trust.envelope import sign_record
from tests.protocol.seals.helpers import draft, others
from tests.support.protocol.peer_federation import key
from tests.support.protocol.peer_world import three


def test_a_newcomer_learns_more_revocations_than_one_list_holds(monkeypatch):
    monkeypatch.setattr(record_sync, "REVOCATION_COUNT_MAX", 8)
    monkeypatch.setattr(revocation_paging, "ID_COUNT_MAX", 4)
    world, federation, nodes, _ = three()
    at_ms = world.now(nodes[0]).wall_us // 1_000
    drafts = (draft(federation, entry.chain, (), at_ms) for entry in others(21))
    revocations = tuple(sign_record(each, key("acme-org")).to_bytes() for each in drafts)
    world.ask(nodes[0], AdmitRecords(revocations))
    world.run(15)
    newcomer = world.add("bell", "bell-2")
    world.join_all(nodes[0], newcomer)
    world.run(40)
    assert newcomer.peer.core.trust.revocation_index == len(revocations)
    assert newcomer.peer.core.freshness.is_fresh(world.now(newcomer))
