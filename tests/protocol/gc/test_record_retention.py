"""Other organisations' records are stored only together with the deltas that need them."""

from __future__ import annotations

import pytest

from hive.memory.deltas.run import alone as run_alone
from hive.memory.proofs.fork import fork_proof
from hive.protocol.config import PeerConfig
from hive.protocol.gc.record_retention import RecordRetention
from hive.protocol.ingress.outcomes import RecordsMissing
from hive.protocol.messages import Deltas, Forks, Records, WantRecords
from hive.protocol.ports import Usage
from hive.trust.identity.issuing import issue_session
from hive.trust.verification.state import TrustConfig
from hive.wire.clock import Now
from hive.wire.ids import Inception, RecordId
from simulations.peers.world.federation import Federation
from tests.protocol.peer_history import (
    AT_MS,
    HOUR_MS,
    LATER_MS,
    PEERS,
    log,
    observer,
    pen,
    revoked,
    tell,
)
from tests.support.protocol.ingress_gate import Pen
from tests.support.protocol.peer_federation import EU, found, key
from tests.support.protocol.peer_world import Node, World
from tests.support.trust.rotations import rotate_agent


def restarted(federation: Federation, node: Node) -> Node:
    """Another process on the same store."""
    world = World(federation)
    world.now_us = LATER_MS * 1_000
    again = world.add_observer(store=node.store)
    world.run(0.001)
    return again


def knows(node: Node, *records: RecordId) -> list[bool]:
    """Which of these records the trust state holds, or can verify from the store."""
    return [node.peer.core.trust.load(record, AT_MS) is not None for record in records]


@pytest.mark.parametrize("is_twin", [False, True], ids=["product", "twin"])
def test_signing_many_records_does_not_fill_a_store(
    is_twin: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each is valid and small, and quotas count only what comes with a delta."""
    if is_twin:
        monkeypatch.setattr(RecordRetention, "_is_kept_at_once", lambda self, signed: True)
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    world, node = observer(federation)
    before = len(list(node.store.records()))
    agents = [acme.agent(f"agent-{number}", AT_MS - HOUR_MS) for number in range(50)]
    tell(world, node, [Records((agent.to_bytes(),)) for agent in agents])
    assert all(knows(node, *(agent.id for agent in agents)))
    assert len(list(node.store.records())) == before + (50 if is_twin else 0)


def test_a_delta_is_stored_with_its_whole_chain() -> None:
    """A session of an agent's second generation needs its signers and the previous key."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    erin, writer = acme.agent("erin", AT_MS - HOUR_MS), acme.node("acme-1", EU, AT_MS - HOUR_MS)
    rotation = rotate_agent(
        acme.issuer,
        acme.issuer_key,
        erin,
        revealed=key("erin-next"),
        next_digest=key("erin-3").public.digest,
        seal=[],
        now_ms=AT_MS,
    )
    session = issue_session(
        rotation.record, key("erin-next"), key=key("stand-in").public, not_before_ms=AT_MS
    )
    new = Pen(federation, rotation.record, writer, key("erin-next"), key("acme-1"))
    said = log(new, "e1", at_ms=AT_MS + 1, leaf=session.id, author_key=key("stand-in"))
    used = (erin, writer, rotation.record, session)
    unused = acme.agent("unused", AT_MS - HOUR_MS)
    world, node = observer(federation)
    told = [Records((each.to_bytes(),)) for each in (*used, unused, rotation.revocation)]
    tell(world, node, [*told, *(Deltas((each.to_bytes(),)) for each in said)])
    assert node.store.delta(said[0].id) is not None
    again = restarted(federation, node)
    assert knows(again, *(each.id for each in used), unused.id) == [True] * 4 + [False]


def test_a_fork_proof_is_stored_with_the_record_that_it_names() -> None:
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    ann, writer = acme.agent("ann", AT_MS - HOUR_MS), acme.node("acme-1", EU, AT_MS - HOUR_MS)
    one, other = (log(pen(federation, ann, writer), text)[0] for text in ("yes", "no"))
    world, node = observer(federation)
    accusation = Forks((fork_proof(one, other).to_bytes(),))
    tell(world, node, [Records((ann.to_bytes(),)), accusation])
    assert len(list(node.store.forks())) == 1
    assert knows(restarted(federation, node), ann.id) == [True]


def test_records_count_against_their_signers_quota_after_a_restart_too() -> None:
    """Otherwise a new record with each delta would take many times the counted space."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    writer, org = acme.node("acme-1", EU, AT_MS - HOUR_MS), Inception(acme.record.record.inception)
    world, node = observer(federation)
    for number in range(20):
        agent = acme.agent(f"agent-{number}", AT_MS - HOUR_MS)
        (said,) = log(pen(federation, agent, writer), "x")
        records = [Records((each.to_bytes(),)) for each in (agent, writer)]
        tell(world, node, [*records, Deltas((said.to_bytes(),))])
    for each in (node, restarted(federation, node)):
        shares = each.peer.core.quotas
        share = dict(shares.totals())[org].bytes_count + 5_000
        store = 16 * share  # two organisations share a quarter, and half of that is for forgets
        shares.observe(Usage(store, store + 1), 2)
        assert shares.guaranteed_bytes == share
        assert "per organisation" in shares.exceeded_limit(org, run_alone(said))


def test_a_record_that_the_disk_refused_is_stored_with_the_next_delta_that_needs_it() -> None:
    """Otherwise a node killed just then would hold a delta with an unknown author."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    ann, writer = acme.agent("ann", AT_MS - HOUR_MS), acme.node("acme-1", EU, AT_MS - HOUR_MS)
    (said,) = log(pen(federation, ann, writer), "said twice")
    world, node = observer(federation)
    tell(world, node, [Records((each.to_bytes(),)) for each in (ann, writer)])
    node.store_fails = True
    for _ in range(20):
        tell(world, node, [Deltas((said.to_bytes(),))])
    assert not node.peer.write_queue._retries, (
        "they are not retried, because a resent delta adds them again"
    )
    node.store_fails = False
    tell(world, node, [Deltas((said.to_bytes(),))])
    assert node.store.delta(said.id) is not None
    assert knows(restarted(federation, node), ann.id, writer.id) == [True, True]


def test_more_live_agents_than_fit_in_memory_write_and_can_be_revoked() -> None:
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    config = PeerConfig(trust=TrustConfig(leaf_count_max=8, leaf_cache_count=3))
    world, node = observer(federation, config=config)
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    agents = [acme.agent(f"agent-{number}", AT_MS - HOUR_MS) for number in range(20)]
    deltas = [log(pen(federation, agent, writer), "note")[0] for agent in agents]
    for agent, delta in zip(agents, deltas, strict=True):
        records = Records((writer.to_bytes(), agent.to_bytes()))
        tell(world, node, [records, Deltas((delta.to_bytes(),))])
    assert node.peer.core.trust.signed(agents[0].id) is None
    assert node.peer.core.trust.signed(writer.id) is not None
    tell(world, node, [Records((revoked(acme, agents[0]).to_bytes(),))])
    assert [node.store.has(delta.id) for delta in deltas] == [False] + [True] * 19


def test_the_chain_above_many_agents_is_sent_to_a_peer_once() -> None:
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    world, node = observer(federation)
    ann, bob = acme.agent("ann"), acme.agent("bob")
    tell(world, node, [Records((ann.to_bytes(), bob.to_bytes()))])
    asked = ((ann, PEERS[0]), (bob, PEERS[0]), (bob, PEERS[1]), (acme.issuer, PEERS[0]))
    sent = [node.peer.record_sync.wanted(WantRecords((s.id,)), peer)[0] for s, peer in asked]
    assert [len(Records.from_body_untrusted(f.payload).envelopes) for f in sent] == [4, 1, 4, 3]


def test_the_records_of_many_unknown_authors_are_requested_together() -> None:
    world, node = observer(found("acme", "bell", threshold=1))
    ids = [RecordId(bytes([number]) * 32) for number in range(100)]
    now = Now(monotonic_us=0, wall_us=world.now_us)
    frames = node.peer.dispatcher.dispatch([RecordsMissing(PEERS[0], (id,)) for id in ids], now)
    asked = [list(WantRecords.from_body_untrusted(each.payload).ids) for each in frames]
    assert asked == [ids[:64], ids[64:]]
