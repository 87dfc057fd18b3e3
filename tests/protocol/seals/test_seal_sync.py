"""Paged seals among full peers: pages spread, decide log by log, and are applied in slices."""

from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords, Join
from hive.protocol.persistence import truncation
from hive.protocol.seals import head_collection
from hive.protocol.seals.head_collection import CollectHeads
from hive.trust.envelope import page_envelopes, sign_record
from hive.trust.seals.paged_seals import paged, root_of
from hive.wire.clock import SECOND_US
from tests.protocol.seals.helpers import SEALED, Scene, draft, others
from tests.support.protocol.peer_federation import key
from tests.support.protocol.peer_world import three


def test_a_scan_resumes_after_a_restart(monkeypatch):
    monkeypatch.setattr(truncation, "SLICE_LOG_COUNT", 2)
    scene = Scene()
    scene.send_deltas()
    scene.revoke(scene.pages)
    assert scene.lengths() != SEALED
    scene.restart()
    scene.world.run(1)
    assert scene.lengths() == SEALED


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
    subject = writer.peer.core.own.inception
    request = world.ask(asker, CollectHeads(subject, False, 10 * SECOND_US))
    world.run_until(lambda: request in asker.answers, 60)
    collected = asker.answers[request]
    assert not collected.unanswered
    assert {head.namespace: head.sequence for head in collected.heads} == {
        f"commons/{number}": 2 if number < 10 else 1 for number in range(5, 20)
    }
