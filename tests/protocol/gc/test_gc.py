"""Trust records that nothing cites are deleted 30 days after they expire."""

import json
from dataclasses import replace

import pytest

from hive.memory.deltas.log import State
from hive.memory.proofs.bundle import cited_records, needed_records, verify_bundle, write_bundle
from hive.memory.proofs.fork import fork_proof
from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords
from hive.protocol.gc import garbage
from hive.protocol.gc.collection import CollectRecords, RecordsCollected
from hive.protocol.messages import Deltas, Forks, Records
from hive.protocol.ports import DropRecords, PutCutOff, PutDelta, PutMeta, PutRecord, Row, Truncate
from hive.store.lmdb.consistency import check
from hive.store.lmdb.erasure.rewrite import rewrite
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig
from hive.trust.identity.issuing import issue_session, renew_issuer
from hive.trust.records import DAY_MS, NodeRecord
from hive.wire.codec import encode
from simulations.peers.world.disks import CorruptibleStore
from simulations.peers.world.federation import FOUNDED_MS
from tests.protocol.peer_history import PEERS, log, pen, revoked, tell
from tests.support.protocol.peer_federation import EU, found, key
from tests.support.protocol.peer_world import World

FEDERATION = found("acme", "bell", threshold=1)
TODAY = 80


def ms(day):
    return FOUNDED_MS + day * DAY_MS


def org_on(day, name="acme"):
    """The organisation with the issuer record of that day. It is renewed every 15 days."""
    org = FEDERATION.orgs[name]
    if day < 15:
        return org
    signers, start_ms = [key(f"{name}-org")], ms(day - day % 15)
    return replace(
        org, issuer=renew_issuer(org.record, signers, org.issuer, not_before_ms=start_ms)
    )


def agent(day, name="ann", org="acme"):
    return org_on(day, org).agent(name, ms(day))


def node(day, name="writer", org="acme"):
    return org_on(day, org).node(name, EU, ms(day))


def written(day, text="otter", org="acme", **changes):
    writer = pen(FEDERATION, agent(day, f"ann-{org}", org), node(day, f"writer-{org}", org))
    changes = {"namespace": f"commons/day-{day}", **changes}
    return log(writer, text, at_ms=ms(day) + 1_000, **changes)[0]


def records_of(day, org="acme"):
    return org_on(day, org).issuer, node(day, f"writer-{org}", org), agent(day, f"ann-{org}", org)


class Old(World):
    """A node of acme on day 80, whose agent and writer node were renewed every 5 days."""

    def __init__(self, store=None):
        super().__init__(FEDERATION)
        self.now_us = TODAY * DAY_MS * 1_000
        self.start(store)
        self.admit(*(each for day in range(0, TODAY + 1, 5) for each in records_of(day)))
        self.admit(node(TODAY, "acme-1"))
        self.run(35)

    def start(self, store, **options):
        self.node = self.add("acme", "acme-1", is_issuer=True, store=store, **options)
        self.store, self.trust = self.node.store, self.node.peer.core.trust
        self._put(0, self.node.peer.core.own.peer, ev.StreamOpened(PEERS[0]))

    def admit(self, *records):
        self.ask(self.node, AdmitRecords(tuple(each.to_bytes() for each in records)))
        self.run(0.01)

    def receive(self, delta, *records):
        envelopes = tuple(each.to_bytes() for each in records)
        tell(self, self.node, [Records(envelopes), Deltas((delta.to_bytes(),))])
        assert self.store.has(delta.id)

    def collect(self):
        request = self.ask(self.node, CollectRecords())
        self.run_until(lambda: request in self.node.answers, 10)
        return self.node.answers[request]

    def has(self, *records):
        return [self.store.record(each.id) is not None for each in records]

    def exported(self):
        """Exports everything with a trust state that has only the store, and verifies it."""
        self.start(self.store, is_recovered=True, boot=2)
        deltas = [held.delta for held in self.store.rows_after(Row(0), 100)]
        records = needed_records(self.trust, cited_records(deltas), self.store.record)
        report = verify_bundle(write_bundle(records, deltas), FEDERATION.id, ms(TODAY))
        assert not report.refused_records
        return report.totals


def test_only_uncited_records_that_expired_30_days_ago_are_deleted_and_exports_still_verify(
    tmp_path,
):
    with LmdbStore(tmp_path, LmdbStoreConfig(is_durable=False)) as store:
        world = Old(store)
        world.receive(written(5))
        world.receive(written(35, org="bell"), *records_of(35, "bell"))
        before = world.exported()
        world.run(35)
        assert world.collect() == RecordsCollected(17)
        kept = [day for day in range(0, TODAY + 1, 5) if all(world.has(*records_of(day)))]
        assert kept == [0, 5, *range(50, TODAY + 1, 5)]
        assert world.has(org_on(15).issuer, org_on(45).issuer) == [False, True]
        assert all(world.has(*records_of(35, "bell")))
        rewrite(store)
        assert not check(store)
        assert store.reindex(is_dry_run=True) == 0
        assert world.exported() == before
        assert list(before.values()) == [2]


def test_a_running_node_deletes_expired_records_and_frees_their_memory():
    world = Old()
    world.run(600)
    assert not any(world.has(*records_of(20)))
    assert not any(world.trust.signed(each.id) for each in records_of(20))


CITATIONS = {
    "governance entry": lambda id: PutMeta("governance/entry/7", encode((1, encode((id, 2))))),
    "erasure receipt": lambda id: PutMeta("x", json.dumps({"node_record": id.hex()}).encode()),
    "cut-off delta": lambda id: PutCutOff(written(20), ms(TODAY)),
    "session": lambda id: PutRecord(*session_of(node(20, "writer-acme"))),
}


def session_of(parent):
    made = issue_session(parent, key("writer-acme"), key=key("s").public, not_before_ms=ms(20))
    made = replace(made.record, not_after_ms=ms(TODAY))
    return made.id_of(made.to_body()), encode((made.to_body(), ()))


@pytest.mark.parametrize("citation", CITATIONS)
def test_a_cited_record_is_kept_with_its_issuer(citation):
    world = Old()
    issuer, writer, _ = records_of(20)
    world.store.apply([CITATIONS[citation](writer.id)])
    assert world.collect().count
    assert world.has(issuer, writer, records_of(25)[1]) == [True, True, False]


def test_fork_proofs_and_revocations_keep_their_records():
    world = Old()
    proof = fork_proof(written(20, "one"), written(20, "other"))
    tell(world, world.node, [Forks((proof.to_bytes(),))])
    world.admit(revoked(org_on(30), agent(30, "bob"), at_ms=ms(30)))
    assert world.collect().count
    assert world.has(records_of(20)[2], *records_of(30)) == [True, True, False, False]


def test_a_peer_cannot_bring_a_collected_record_back_except_with_a_delta_that_cites_it():
    world = Old()
    world.collect()
    tell(world, world.node, [Records(tuple(each.to_bytes() for each in records_of(20)))])
    assert not any(world.has(*records_of(20)))
    world.receive(written(20))
    assert all(world.has(*records_of(20)))


@pytest.mark.parametrize("steps", range(7))
def test_a_delta_that_arrives_at_any_step_of_garbage_collection_keeps_its_records(
    steps, monkeypatch
):
    monkeypatch.setattr("hive.protocol.gc.collection.STEP_COST", 40)
    monkeypatch.setattr("hive.protocol.gc.collection.DROP_COUNT_MAX", 6)
    world = Old()
    request = world.ask(world.node, CollectRecords())
    world.run(0.001 * steps)
    world.receive(written(20), *records_of(20))
    world.run_until(lambda: request in world.node.answers, 10)
    assert world.has(*records_of(20), records_of(25)[1]) == [True, True, True, False]


def test_a_write_queued_after_a_records_deletion_stores_the_record_again():
    world = Old()
    retention = world.node.peer.write_queue.leaves
    ids = [each.id for each in reversed(records_of(20)[1:])]
    assert retention.begin_drop(ids) == DropRecords(tuple(ids))

    assert [
        each.id for each in retention.dependencies_of([PutDelta(written(20), State.LIVE)])
    ] == ids


def test_no_record_is_deleted_while_an_entry_is_damaged_or_the_clock_is_unconfirmed():
    world = Old(CorruptibleStore())
    world.receive(written(20))
    world.store.tear(0)
    assert world.collect() == RecordsCollected(0, "the store has damaged entries")
    world.node.keys.by_digest.pop(FEDERATION.orgs["acme"].issuer_key.public.digest)
    world.run(300)
    assert "clock" in world.collect().obstacle
    assert all(world.has(*records_of(25)))


def test_a_large_store_is_collected_in_parts(monkeypatch):
    monkeypatch.setattr(garbage, "CANDIDATE_COUNT_MAX", 8)
    world = Old()
    assert 0 < world.collect().count <= 8
    stored = [world.has(*records_of(day)) for day in range(0, TODAY, 5)]
    assert all(issuer or not any(members) for issuer, *members in stored)


def test_departed_nodes_are_not_loaded_and_only_the_own_organisation_remembers_them():
    world = Old()
    ours, ended = [node(day, "ours") for day in (1, 2, 3)], node(1, "ended")
    world.admit(*ours, ended, revoked(org_on(TODAY), ended, at_ms=ms(TODAY)))
    delta = written(35, org="bell")
    world.receive(delta, *records_of(35, "bell"))
    world.start(world.store, is_recovered=True, boot=2)
    assert {each.record.name for each in world.trust.records_of(NodeRecord)} <= {
        "acme-1",
        "writer-acme",
    }
    world.store.apply([Truncate(delta.header.chain, 0)])
    world.run(35)
    world.collect()
    assert world.has(*ours, ended) == [True, False, True, False]
    assert world.has(*records_of(35, "bell")[1:]) == [False, False]
    assert world.trust.named("ours", ms(TODAY))[-1] == ours[-1]
