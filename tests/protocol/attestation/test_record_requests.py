"""The requests that a peer sends while deltas and revocations wait for records."""

from __future__ import annotations

from collections.abc import Sequence

from hive.protocol import events as ev
from hive.protocol.messages import Deltas, Records, RevocationList, WantRecords
from hive.trust.envelope import parse_untrusted
from hive.wire.schema import label_of_untrusted
from simulations.peers.years.renewals import renewed
from simulations.peers.years.settings import STEPS_PER_YEAR
from tests.protocol.peer_history import PEERS, log, observer, pen, revoked
from tests.protocol.test_protocol import AT_MS, SPACE
from tests.support.protocol.peer_federation import EU, found
from tests.support.protocol.peer_world import World

COUNT = 40


def _questions(effects: Sequence[ev.Effect]) -> int:
    """How often a missing record is asked for."""
    frames = [effect.payload for effect in effects if isinstance(effect, ev.SendFrame)]
    return sum(label_of_untrusted(payload) == WantRecords.LABEL for payload in frames)


def test_a_missing_record_is_requested_once_and_not_once_per_delta() -> None:
    federation = found("acme", "bell")
    world = World(federation)
    nodes = [world.add(org, f"{org}-1", is_issuer=True) for org in ("acme", "bell")]
    world.join_all(*nodes)
    world.run(5)
    stranger = federation.orgs["bell"].agent("stranger")
    hand = pen(federation, stranger, federation.orgs["bell"].node("bell-1", EU))
    texts = [f"text {number}" for number in range(COUNT)]
    deltas = log(hand, *texts, at_ms=AT_MS, namespace=SPACE)
    acme, sender = nodes[0], nodes[1].peer.core.own.peer
    asked = 0
    for delta in deltas:
        frame = ev.FrameReceived(sender, Deltas((delta.to_bytes(),)).to_body())
        asked += _questions(acme.peer.handle(frame, world.now(acme)))
    assert len(acme.peer.ingress.waiting) == COUNT
    assert asked == 1

    world.run(1)
    frame = ev.FrameReceived(sender, Deltas((deltas[0].to_bytes(),)).to_body())
    assert _questions(acme.peer.handle(frame, world.now(acme))) == 1


def test_many_revocations_are_requested_from_each_peer_once_until_a_retry_is_due() -> None:
    world, node = observer(found("acme", "bell", threshold=1))
    listed = RevocationList(tuple(bytes([number]) * 32 for number in range(COUNT))).to_body()

    def asked(peer: int) -> int:
        return _questions(node.peer.handle(ev.FrameReceived(PEERS[peer], listed), world.now(node)))

    assert [asked(0), asked(0), asked(1)] == [1, 0, 1]
    world.run(node.peer.core.freshness.config.interval_us / 2e6)
    assert asked(0) == 1


def test_the_signers_of_revocations_are_requested_together() -> None:
    federation = found("acme", "bell", threshold=1)
    world, node = observer(federation)
    orgs = [renewed(federation, step).orgs["acme"] for step in (1, 2)]
    revocations = [revoked(org, org.agent(name)) for org in orgs for name in ("ann", "bob")]
    frame = ev.FrameReceived(PEERS[0], Records(tuple(x.to_bytes() for x in revocations)).to_body())
    effects = node.peer.handle(frame, world.now(node))
    assert _questions(effects) == 1
    assert (
        ev.SendFrame(PEERS[0], WantRecords(tuple(x.issuer.id for x in orgs)).to_body()) in effects
    )


def test_a_superseded_root_is_sent_only_when_it_is_requested() -> None:
    federation = found("acme", "bell", threshold=1)
    _, node = observer(federation)
    acme, root = federation.orgs["acme"], renewed(federation, STEPS_PER_YEAR).root

    def sent(id: bytes) -> list[bytes]:
        (frame,) = node.peer.record_sync.wanted(WantRecords((id,)), PEERS[0])
        return [parse_untrusted(x).id for x in Records.from_body_untrusted(frame.payload).envelopes]

    assert sent(acme.issuer.id) == [federation.root.id, acme.record.id, acme.issuer.id]
    node.peer.core.trust.readmit(root.to_bytes(), 0)
    assert sent(acme.issuer.id) == [acme.record.id, acme.issuer.id]
    assert sent(federation.root.id) == [federation.root.id]
