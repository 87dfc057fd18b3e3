"""Paged seals among full peers: pages spread, decide log by log, and are applied in slices."""

import hashlib
from dataclasses import replace

import pytest

from hive.memory.proofs.bundle import (
    cited_records,
    needed_pages,
    needed_records,
    verify_bundle,
    write_bundle,
)
from hive.protocol import events as ev
from hive.protocol.attestation import record_sync, revocation_paging
from hive.protocol.commands import AdmitRecords, Join
from hive.protocol.messages import Deltas, Records
from hive.protocol.persistence import truncation
from hive.protocol.persistence.damage import damaged_records
from hive.protocol.ports import PutRecord
from hive.protocol.seals import head_collection
from hive.protocol.seals.head_collection import CollectHeads
from hive.protocol.seals.head_pages import HeadPageBatch
from hive.trust.envelope import page_envelopes, sign_record
from hive.trust.records import SealEntry
from hive.trust.revocation import COMPROMISED, make_revocation
from hive.trust.seals.head_tree import build_tree
from hive.trust.seals.paged_seals import paged, root_of
from hive.wire.clock import SECOND_US
from hive.wire.version import NEW_FORMATS
from tests.protocol.peer_history import AT_MS, HOUR_MS, PEERS, log, observer, pen, tell
from tests.support.protocol.peer_federation import EU, found, key
from tests.support.protocol.peer_world import three

LOG_COUNT = 12


def others(count):
    """Entries of logs that no node of the test holds."""
    return [SealEntry(hashlib.sha256(b"%d" % n).digest(), 1, bytes(32)) for n in range(count)]


def draft(federation, subject, seal, at_ms=AT_MS):
    acme = federation.orgs["acme"].record
    return make_revocation(
        federation=federation.id,
        org=acme.record.inception,
        signer_record=acme.id,
        subject=subject,
        generation=0,
        reason=COMPROMISED,
        at_ms=at_ms,
        seal=seal,
    )


class Scene:
    """Logs of two deltas each, and a revocation that keeps the first delta of all but one log."""

    def __init__(self, kind="node", other_count=1_500):
        self.federation = federation = found("acme", "bell", threshold=1)
        acme = federation.orgs["acme"]
        agent = acme.agent("ann", not_before_ms=AT_MS - HOUR_MS)
        writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
        author = pen(federation, agent, writer)
        self.logs = [log(author, "a", "b", namespace=f"commons/{n}") for n in range(LOG_COUNT)]
        self.world, self.node = observer(federation)
        self.tell(Records((agent.to_bytes(), writer.to_bytes())))
        subject = {"agent": agent, "node": writer, "issuer": acme.issuer, "org": acme.record}[kind]
        kept = [SealEntry(first.header.chain, 1, first.id) for first, _ in self.logs[1:]]
        seal = [*kept, *others(other_count)]
        record, self.pages = paged(draft(federation, subject.record.inception, seal))
        self.revocation = sign_record(record, key("acme-org"))

    def tell(self, *messages):
        tell(self.world, self.node, messages)

    def send_deltas(self):
        self.tell(*(Deltas(tuple(each.to_bytes() for each in deltas)) for deltas in self.logs))

    def revoke(self, pages):
        batches = (HeadPageBatch((page,)) for page in pages)
        self.tell(Records((self.revocation.to_bytes(),)), *batches)

    def lengths(self):
        heads = (self.node.store.head(first.header.chain) for first, _ in self.logs)
        return [head.sequence if head else 0 for head in heads]

    def restart(self):
        self.world, self.node = observer(self.federation, store=self.node.store)


SEALED = [0] + [1] * (LOG_COUNT - 1)


@pytest.mark.parametrize("slice_count", [512, 2])
@pytest.mark.parametrize("kind", ["agent", "node", "issuer", "org"])
def test_a_paged_seal_keeps_exactly_what_it_lists(kind, slice_count, monkeypatch):
    monkeypatch.setattr(truncation, "SLICE_LOG_COUNT", slice_count)
    scene = Scene(kind)
    scene.send_deltas()
    scene.revoke(scene.pages)
    scene.world.run(1)
    assert scene.lengths() == SEALED
    assert not scene.node.store.meta(truncation.SCANS_META)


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


def test_a_scan_resumes_after_a_restart(monkeypatch):
    monkeypatch.setattr(truncation, "SLICE_LOG_COUNT", 2)
    scene = Scene()
    scene.send_deltas()
    scene.revoke(scene.pages)
    assert scene.lengths() != SEALED
    scene.restart()
    scene.world.run(1)
    assert scene.lengths() == SEALED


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


def test_a_bundle_needs_the_seal_page_that_covers_its_log():
    scene = Scene()
    scene.send_deltas()
    scene.revoke(scene.pages)
    trust, deltas = scene.node.peer.core.trust, scene.logs[1]
    records, pages = needed_records(trust, cited_records(deltas)), [*needed_pages(trust, deltas)]
    assert len(pages) == 1

    def reasons(envelopes):
        report = verify_bundle(
            write_bundle(envelopes, deltas), scene.federation.id, AT_MS + HOUR_MS
        )
        return [each.reason for each in report.deltas]

    assert reasons([*records, *pages]) == ["", "revoked"]
    assert reasons(records) == ["seal_unknown", "seal_unknown"]


def test_a_newcomer_gets_the_pages_after_the_revoker_has_gone():
    world, federation, (revoker, *rest), _ = three()
    at_ms = world.now(revoker).wall_us // 1_000
    record, pages = paged(draft(federation, bytes(32), others(3_000), at_ms))
    signed = sign_record(record, key("acme-org"))
    world.ask(revoker, AdmitRecords((signed.to_bytes(), *page_envelopes(signed.id, pages))))
    world.run_until(lambda: revoker.peer.seal_sync.is_copied(root_of(record)), 30)
    world.stop(revoker)
    newcomer = world.add("bell", "bell-2")
    world.ask(newcomer, Join(tuple((x.endpoint.host, x.endpoint.port) for x in rest)))
    world.run(40)
    assert len(newcomer.peer.core.trust.seal_pages.ranges(signed.id)) == len(pages)


def test_a_published_root_is_fetched_and_released():
    world, _, (one, other, _), _ = three()
    root, pages = build_tree(others(2_500))
    world._perform(one, one.peer.head_pages.publish(pages))
    other.peer.head_pages.want(root)
    world.run(10)
    assert other.peer.head_pages.heads(root).entries() == [x for p in pages for x in p.entries]
    world._perform(other, other.peer.head_pages.release(root))
    assert len(other.peer.head_pages.heads(root).missing()) == len(pages)


def test_heads_are_collected_range_by_range(monkeypatch):
    monkeypatch.setattr(head_collection, "SLICE_LOG_COUNT", 3)
    monkeypatch.setattr(head_collection, "PAGE_LOG_COUNT", 2)
    world, _, (asker, writer, holder), agents = three()
    for number in range(10):
        world.remember(writer, agents[1], "shared", namespace=f"commons/{number}")
    world.run(5)
    world.partition([asker], [writer, holder])
    for number in range(5, 20):
        world.remember(writer, agents[1], "missed", namespace=f"commons/{number}")
    world.run(1)
    world.stop(writer)
    world.heal()
    deliver = asker.peer.handle

    def without_replication(event, now):
        is_data = isinstance(event, ev.FrameReceived) and not any(
            label in event.untrusted_payload[:24] for label in (b"seal-range", b"records")
        )
        return [] if is_data else deliver(event, now)

    monkeypatch.setattr(asker.peer, "handle", without_replication)
    asker.peer.core.formats.raise_to(NEW_FORMATS)
    subject = writer.peer.core.own.inception
    request = world.ask(asker, CollectHeads(subject, False, 10 * SECOND_US))
    world.run_until(lambda: request in asker.answers, 60)
    collected = asker.answers[request]
    assert not collected.unanswered
    assert {head.namespace: head.sequence for head in collected.heads} == {
        f"commons/{number}": 2 if number < 10 else 1 for number in range(5, 20)
    }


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
