"""Signed regions still apply after the settings change, and a restricted name never leaks.

The tests use full peers, and search all their traffic for texts, ids and names.
"""

from __future__ import annotations

import io

import pytest

from hive.node.reporting.logs import Log
from hive.node.trust.seals import heads_signed_by, seal_of
from hive.policy.rules import CapabilityRules
from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords, Authored, Recalled
from hive.protocol.config import PeerConfig
from hive.protocol.connections.providers import name_digest
from hive.protocol.discovery.records import provider_key
from hive.protocol.membership.ring_messages import InterestTold
from hive.protocol.messages import Deltas, Records
from hive.trust.envelope import Signed, sign_record
from hive.trust.records import AgentRecord
from hive.trust.revocation import RETIRED, make_revocation
from hive.wire.ids import DeltaId, Inception, RecordId
from simulations.peers.world.federation import START_US
from tests.protocol.peer_history import AT_MS, HOUR_MS, log, observer, pen, tell
from tests.support.protocol.peer_federation import US, found
from tests.support.protocol.peer_world import Node, World

SPACE, SECRET = "commons/patients", "bed seven has a fever"
BOUND = CapabilityRules({SPACE: ("eu",)})


def said_in(world: World, monkeypatch: pytest.MonkeyPatch) -> list[bytes]:
    """Records everything that the peers send from now on."""
    said: list[bytes] = []
    perform = world._perform_one

    def watch(node: Node, effect: ev.Effect) -> None:
        if isinstance(effect, ev.SendDatagram | ev.SendFrame):
            said.append(effect.payload)
        perform(node, effect)

    monkeypatch.setattr(world, "_perform_one", watch)
    return said


def written(world: World, node: Node, agent: Signed[AgentRecord], text: str) -> DeltaId:
    request = world.remember(node, agent, text, namespace=SPACE)
    world.run(1)
    answer = node.answers[request]
    assert isinstance(answer, Authored)
    return answer.ids[0]


def recalled(world: World, node: Node, agent: Signed[AgentRecord]) -> int:
    question = world.recall(node, agent, "fever")
    world.run(1)
    answer = node.answers[question]
    assert isinstance(answer, Recalled)
    return len(answer.hits)


def alone(law: CapabilityRules) -> tuple[World, Node, Signed[AgentRecord]]:
    federation = found("acme", "bell", threshold=1)
    world = World(federation)
    agent = federation.orgs["acme"].agent("ann")
    node = world.add("acme", "one", agents=(agent,), is_issuer=True, law=law)
    world.run(5)
    return world, node, agent


def test_signed_regions_still_apply_when_the_setting_is_removed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world, one, agent = alone(BOUND)
    id = written(world, one, agent, SECRET)
    world.stop(one)
    one = world.add("acme", "one", agents=(agent,), is_issuer=True, store=one.store, boot=2)
    two = world.add("bell", "two", region="us", is_issuer=True)
    said = said_in(world, monkeypatch)
    world.join_all(one, two)
    world.run(20)
    later = written(world, one, agent, "a later word, in a header that names the id before it")
    world.run(20)
    assert one.peer.core.own.peer in two.peer.core.connected
    for mark in (SECRET.encode(), id[:8], later[:8], SPACE.encode(), name_digest(SPACE)):
        assert not any(mark in payload for payload in said), mark
    assert recalled(world, one, agent) == 1, "this region may hold it"


def test_signed_regions_apply_although_the_namespace_was_unrestricted_before(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world, one, agent = alone(CapabilityRules())
    written(world, one, agent, "of this everybody may know")
    for boot, law in ((2, BOUND), (3, CapabilityRules())):
        world.stop(one)
        stores = {"store": one.store, "boot": boot, "law": law}
        one = world.add("acme", "one", agents=(agent,), is_issuer=True, **stores)  # type: ignore[arg-type]
        world.run(5)
        if law is BOUND:
            id = written(world, one, agent, SECRET)
    two = world.add("bell", "two", region="us", is_issuer=True)
    said = said_in(world, monkeypatch)
    world.join_all(one, two)
    world.run(20)
    assert one.peer.core.own.peer in two.peer.core.connected
    for mark in (SECRET.encode(), id[:8]):
        assert not any(mark in payload for payload in said), mark


def test_a_restricted_name_does_not_cause_its_parents_to_be_published(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world, one, agent = alone(BOUND)
    two = world.add("bell", "two", region="us", is_issuer=True, law=BOUND)
    said = said_in(world, monkeypatch)
    world.join_all(one, two)
    written(world, one, agent, SECRET)
    world.run(60)
    marks = [name_digest("commons"), provider_key(name_digest("commons"))]
    assert not any(mark in payload for payload in said for mark in marks)


@pytest.mark.parametrize("interest", [(SPACE,), ("acme/notes", SPACE)])
def test_a_restricted_interest_is_not_summarised_for_super_peers(interest: tuple[str, ...]) -> None:
    """Super-peers of other regions receive the union of such summaries."""
    world = World(found("acme", threshold=1))
    node = world.add("acme", "one", law=BOUND, config=PeerConfig(interest=interest))
    assert node.peer.hierarchy._interests == InterestTold(1, ()), (
        "an interest in everything reveals no name"
    )


def test_the_id_of_a_delta_refused_for_residency_is_not_logged() -> None:
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    agent = acme.agent("ann", not_before_ms=AT_MS - HOUR_MS)
    writer = acme.node("acme-1", US, AT_MS - HOUR_MS)
    (foreign,) = log(pen(federation, agent, writer), SECRET, residency=("us",))
    world, node = observer(federation)
    tell(world, node, [Records((signed.to_bytes(),)) for signed in (agent, writer)])
    tell(world, node, [Deltas((foreign.to_bytes(),))])
    lines = io.StringIO()
    for news in node.news:
        if isinstance(news, ev.RefusedNews):
            Log(lines).note(news)
    assert "outside_residency" in lines.getvalue()
    assert foreign.id.hex()[:16] not in lines.getvalue()


def test_a_later_setting_stops_recall_from_a_copy_outside_its_regions() -> None:
    world, one, agent = alone(CapabilityRules())
    written(world, one, agent, SECRET)
    assert recalled(world, one, agent) == 1
    world.stop(one)
    law = CapabilityRules({SPACE: ("us",)})
    one = world.add(
        "acme", "one", agents=(agent,), is_issuer=True, store=one.store, boot=2, law=law
    )
    world.run(5)
    assert recalled(world, one, agent) == 0


def test_a_node_that_moved_to_another_region_gets_nothing_whichever_record_is_shown() -> None:
    world, one, agent = alone(BOUND)
    two = world.add("bell", "two", is_issuer=True, law=BOUND)
    world.join_all(one, two)
    world.run(5)
    other = two.peer.core.own.peer
    assert two.store.has(written(world, one, agent, "while both are in one region"))
    moved = world.federation.orgs["bell"].node("two", US, START_US // 1_000)
    world.ask(one, AdmitRecords((moved.to_bytes(),)))
    world.run(1)
    assert not one.peer.core.access.may_hold(other, SPACE)
    greeted = ev.Greeted(bytes(16), two.endpoint, two.records[:1])
    one.peer.handle(greeted, world.now(one))
    assert not one.peer.core.access.may_hold(other, SPACE), "its former record is no secret"
    later = written(world, one, agent, SECRET)
    world.run(20)
    assert not two.store.has(later)


def test_the_seal_of_a_revoked_agent_reveals_no_restricted_id(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Its earlier deltas stay valid, also on a peer that learns of both later."""
    world, one, agent = alone(BOUND)
    two = world.add("bell", "two", region="us", is_issuer=True, law=BOUND)
    said = said_in(world, monkeypatch)
    world.join_all(one, two)
    id = written(world, one, agent, SECRET)
    acme = world.federation.orgs["acme"]
    end = make_revocation(
        federation=world.federation.id,
        org=Inception(acme.issuer.record.org),
        signer_record=acme.issuer.id,
        subject=Inception(agent.record.inception),
        generation=0,
        reason=RETIRED,
        at_ms=world.now(one).wall_us // 1_000,
        seal=seal_of(one.store, heads_signed_by(one.store, agent.record)),
    )
    world.ask(one, AdmitRecords((sign_record(end, acme.issuer_key).to_bytes(),)))
    world.run(10)
    assert two.peer.core.trust.revocation_index == 1
    assert not any(id in payload for payload in said)
    late = world.add("bell", "late", is_issuer=True, law=BOUND)
    world.join_all(one, late)
    world.run(20)
    held = late.store.delta(id)
    assert held is not None
    leaf = late.peer.core.trust.chain_of(RecordId(held.delta.header.leaf))
    assert leaf is not None
    standing = late.peer.core.trust.standing
    assert standing(leaf, held.delta.header.chain, 1, id).is_good
    assert not standing(leaf, held.delta.header.chain, 2, id).is_good
