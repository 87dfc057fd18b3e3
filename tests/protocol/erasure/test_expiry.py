"""Memories expire by signed time and retention. Replicas stay equal, even with a wrong clock.

The tests use full peers, some with a retention setting. Each rule has a control without it, which
erases too early, keeps too long or keeps asking for a body.
"""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.memory.deltas.log import State
from hive.policy.rules import CapabilityRules
from hive.protocol.commands import AdmitRecords, Authored, Recalled
from hive.protocol.config import PeerConfig
from hive.protocol.erasure.expiry import Expiry, ExpiryConfig
from hive.protocol.events import Admitted, StreamOpened
from hive.protocol.ingress.verdicts import IngressConfig
from hive.protocol.messages import Deltas, Records
from hive.protocol.ports import is_dropped
from hive.protocol.state.confirmed_clock import ConfirmedClock
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId
from tests.protocol.peer_history import PEERS, grafted, pen, tell
from tests.support.protocol.peer_federation import EU, found
from tests.support.protocol.peer_world import Node, World

SPACE = "commons/notes"
LIFE_S = 40
BRIEF = CapabilityRules(lives_ms={SPACE: LIFE_S * 1_000})
PROMPT = PeerConfig(expiry=ExpiryConfig(sweep_interval_us=SECOND_US, looked_at_max=4))


def pair(
    one_law: CapabilityRules, other_law: CapabilityRules, skew_us: int = 0
) -> tuple[World, Node, Node, Signed[AgentRecord]]:
    federation = found("acme", "bell", threshold=1)
    world = World(federation)
    agent = federation.orgs["acme"].agent("ann")
    one = world.add("acme", "one", agents=(agent,), is_issuer=True, config=PROMPT, law=one_law)
    two = world.add("bell", "two", is_issuer=True, config=PROMPT, law=other_law, skew_us=skew_us)
    world.join_all(one, two)
    world.run(5)
    return world, one, two, agent


def written(world: World, node: Node, agent: Signed[AgentRecord], count: int) -> list[DeltaId]:
    request = world.remember(node, agent, *(f"otter {number}" for number in range(count)))
    world.run(1)
    answer = node.answers[request]
    assert isinstance(answer, Authored)
    return list(answer.ids)


def bodies(node: Node, ids: list[DeltaId]) -> int:
    held = [node.store.delta(id) for id in ids]
    return sum(bool(each and each.delta.body) for each in held)


def recalled(world: World, node: Node, agent: Signed[AgentRecord]) -> int:
    question = world.recall(node, agent, "otter")
    world.run(0.1)
    answer = node.answers[question]
    assert isinstance(answer, Recalled)
    return len(answer.hits)


def test_bodies_expire_after_their_retention_and_digests_never_differ() -> None:
    world, one, two, agent = pair(BRIEF, BRIEF, skew_us=-3 * SECOND_US)
    ids = written(world, one, agent, 10)
    world.run(9)
    kept: list[tuple[int, int]] = []
    for _ in range(2 * LIFE_S):
        world.run(1)
        assert len(set(world.digests())) == 1, "with different clocks, only one peer has the bodies"
        kept.append((bodies(one, ids), bodies(two, ids)))
    assert kept[0] == (10, 10)
    assert kept == sorted(kept, reverse=True), "an expired body does not return"
    assert any(here != there for here, there in kept)
    assert bodies(one, ids) == bodies(two, ids) == 0
    for node in (one, two):
        assert node.store.missing_bodies(10) == ()
        assert all(is_dropped(node.store, node.store.delta(id)) for id in ids)  # type: ignore[arg-type]
        states = [line.state for line in node.store.summaries(SPACE, 0, 2**63, 99)]  # type: ignore[arg-type]
        assert states == [State.LIVE] * 10


def test_recall_omits_an_expired_memory_before_its_body_is_swept() -> None:
    late = PeerConfig(expiry=ExpiryConfig(sweep_interval_us=10**12))
    federation = found("acme", threshold=1)
    world = World(federation)
    agent = federation.orgs["acme"].agent("ann")
    node = world.add("acme", "one", agents=(agent,), is_issuer=True, config=late, law=BRIEF)
    world.run(5)
    ids = written(world, node, agent, 2)
    assert recalled(world, node, agent) == 2
    world.run(LIFE_S)
    assert bodies(node, ids) == 2
    assert recalled(world, node, agent) == 0


def test_expired_memories_do_not_displace_live_ones_from_a_recall() -> None:
    """A new retention setting expires many old memories at once, and the sweep takes a while."""
    late = PeerConfig(expiry=ExpiryConfig(sweep_interval_us=10**12))
    federation = found("acme", threshold=1)
    world = World(federation)
    agent = federation.orgs["acme"].agent("ann")
    node = world.add("acme", "one", agents=(agent,), is_issuer=True, config=late, law=BRIEF)
    world.run(5)
    written(world, node, agent, 60)
    world.run(LIFE_S)
    written(world, node, agent, 3)
    assert recalled(world, node, agent) == 3


def test_many_memories_with_one_timestamp_do_not_keep_another_from_expiring() -> None:
    """An organisation can date one memory per agent to the timestamp of somebody else's."""
    federation = found("acme", "bell", threshold=1)
    acme, world = federation.orgs["acme"], World(federation)
    agents = [acme.agent(f"agent-{number}") for number in range(30)]
    writer = acme.node("acme-1", EU)
    node = world.add("bell", "one", is_issuer=True, config=PROMPT, law=BRIEF)
    world.run(5)
    world._put(0, node.peer.core.own.peer, StreamOpened(PEERS[0]))
    at_ms = world.now(node).wall_us // 1_000
    deltas = [
        pen(federation, agent, writer).write("otter", admitted_at_ms=at_ms, namespace=SPACE)
        for agent in agents
    ]
    tell(world, node, [Records(tuple(each.to_bytes() for each in (writer, *agents)))])
    tell(world, node, [Deltas(tuple(delta.to_bytes() for delta in deltas))])
    ids = [delta.id for delta in deltas]
    assert bodies(node, ids) == len(ids)
    world.run(2 * LIFE_S)
    assert bodies(node, ids) == 0


@pytest.mark.parametrize("is_twin", [False, True], ids=["product", "twin"])
def test_a_body_that_arrives_after_its_expiry_is_not_stored(
    is_twin: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One peer has no retention. A late joiner verifies the log and stores no body."""
    if is_twin:
        monkeypatch.setattr(Expiry, "settle", lambda self, writes: writes)
        monkeypatch.setattr(Expiry, "sweep", lambda self, now: ())
    forever = CapabilityRules()
    world, one, two, agent = pair(forever, forever)
    ids = written(world, one, agent, 6)
    world.run(LIFE_S + 5)
    late = world.add("bell", "late", config=PROMPT, law=BRIEF)
    world.join_all(one, late)
    world.run(20)
    assert len(set(world.digests())) == 1
    assert bodies(one, ids) == bodies(two, ids) == 6, "peers with other settings keep the bodies"
    assert bodies(late, ids) == (6 if is_twin else 0)
    assert late.store.missing_bodies(10) == ()
    ((_, share),) = late.peer.core.quotas.totals()
    sizes = [len(d.body) for id in ids if (h := one.store.delta(id)) for d in (h.delta,)]
    ((_, full),) = one.peer.core.quotas.totals()
    assert share.bytes_count == full.bytes_count - (0 if is_twin else sum(sizes))


def test_a_body_that_no_peer_keeps_is_not_requested_for_ever() -> None:
    world, one, _, agent = pair(BRIEF, BRIEF)
    ids = written(world, one, agent, 3)
    world.run(LIFE_S + 10)
    late = world.add("bell", "late", config=PROMPT, law=BRIEF)
    patient = world.add("bell", "patient", config=PROMPT)
    world.join_all(one, late, patient)
    world.run(20)
    assert len(set(world.digests())) == 1
    assert late.store.missing_bodies(10) == ()
    assert sorted(patient.store.missing_bodies(10)) == sorted(ids), "it has no retention"


def test_forgets_never_expire_and_apply_on_late_joiners() -> None:
    world, one, _, agent = pair(BRIEF, BRIEF)
    (target, _) = written(world, one, agent, 2)
    world.forget(one, agent, target)
    world.run(LIFE_S + 10)
    late = world.add("bell", "late", config=PROMPT)
    world.join_all(one, late)
    world.run(20)
    held = late.store.delta(target)
    assert held is not None
    assert held.state is State.FORGOTTEN
    assert len(set(world.digests())) == 1


@pytest.mark.parametrize("is_twin", [False, True], ids=["product", "twin"])
def test_a_wrong_clock_expires_nothing(is_twin: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """The second peer's clock is a day ahead, and the issuers' statements show it.

    Threat (insider or accident): Wrong clock.
    Defence: Nothing is erased early after a jump, or while freshness statements contradict the
    clock.
    """
    if is_twin:
        monkeypatch.setattr(Expiry, "_is_clock_good", lambda self, now: True)
        monkeypatch.setattr(ConfirmedClock, "jump_us", lambda self, now: 0)
    world, one, two, agent = pair(BRIEF, BRIEF)
    ids = written(world, one, agent, 3)
    assert bodies(two, ids) == 3
    two.skew_us = 24 * 3_600 * SECOND_US
    world.run(15)
    assert bodies(one, ids) == 3
    assert bodies(two, ids) == (0 if is_twin else 3)


def test_a_body_stored_while_the_clock_was_wrong_expires_once_the_clock_is_corrected() -> None:
    """The sweep had already passed its timestamp, so it must start again."""
    world, one, two, agent = pair(CapabilityRules(), BRIEF)
    bob = world.federation.orgs["acme"].agent("bob")
    far = world.add("acme", "far", agents=(bob,), is_issuer=True)
    world.run(5)
    old = written(world, far, bob, 3)
    seen = written(world, one, agent, 3)
    world.run(LIFE_S + 5)
    assert (bodies(one, seen), bodies(two, seen)) == (3, 0)
    two.skew_us = 24 * 3_600 * SECOND_US
    world.ask(two, AdmitRecords((*far.records, bob.to_bytes())))
    kept = [held.delta.to_bytes() for id in old if (held := far.store.delta(id))]
    tell(world, two, [Deltas(tuple(kept))], sender=one.peer.core.own.peer)
    assert bodies(two, old) == 3
    two.skew_us = 0
    world.run(5)
    assert bodies(two, old) == 0


def test_quotas_refund_expired_bodies_and_agree_after_a_restart() -> None:
    world, one, _, agent = pair(BRIEF, BRIEF)
    written(world, one, agent, 8)
    ((org, before),) = one.peer.core.quotas.totals()
    full = before.bytes_count
    world.run(LIFE_S + 10)
    ((_, after),) = one.peer.core.quotas.totals()
    assert after.bytes_count < full
    kept = after.bytes_count
    one.peer.core.quotas.recover(one.store)
    assert dict(one.peer.core.quotas.totals())[org].bytes_count == kept


def test_a_sweep_that_the_disk_refused_is_repeated() -> None:
    world, one, _, agent = pair(BRIEF, BRIEF)
    ids = written(world, one, agent, 3)
    world.run(LIFE_S - 3)
    one.store_fails = True
    world.run(5)
    assert bodies(one, ids) == 3
    one.store_fails = False
    world.run(5)
    assert bodies(one, ids) == 0


def test_a_body_that_is_resent_after_its_expiry_is_not_forwarded() -> None:
    """Otherwise any peer could circulate old memories for ever, outside every quota."""
    world, one, _, agent = pair(CapabilityRules(), CapabilityRules())
    ids = written(world, one, agent, 3)
    forgetful = replace(PROMPT, ingress=IngressConfig(seen_count_max=1))
    brief = world.add("bell", "brief", config=forgetful, law=BRIEF)
    world.join_all(one, brief)
    world.run(LIFE_S + 20)
    assert (bodies(one, ids), bodies(brief, ids)) == (3, 0)
    before = brief.peer.core.quotas.totals()[0][1].bytes_count
    brief.news.clear()
    kept = [held.delta.to_bytes() for id in ids if (held := one.store.delta(id))]
    tell(world, brief, [Deltas(tuple(kept))] * 3, sender=one.peer.core.own.peer)
    assert not any(isinstance(each, Admitted) for each in brief.news)
    assert bodies(brief, ids) == 0
    assert brief.peer.core.quotas.totals()[0][1].bytes_count == before


def test_a_delta_that_arrives_expired_is_forwarded_without_its_body() -> None:
    """It can come from a node that was offline for months, or from an imported bundle."""
    world, one, _, agent = pair(CapabilityRules(), CapabilityRules())
    ids = written(world, one, agent, 3)
    world.run(LIFE_S)
    brief = world.add("bell", "brief", config=PROMPT, law=BRIEF)
    world.join_all(one, brief)
    world.run(10)
    assert (brief.store.has(ids[0]), bodies(brief, ids)) == (True, 0)
    names = [*ids, *brief.peer.replication.disseminator.tree.payloads._kept]
    told = grafted(world, brief, one.peer.core.own.peer, names)
    assert told, "its header is passed on"
    assert not any(b"otter" in payload for payload in told)


def test_a_sweep_is_bounded_and_reaches_every_namespace(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """After a restart every namespace is swept again. Thousands at once would block the peer."""
    life = CapabilityRules(lives_ms={"commons": LIFE_S * 1_000})
    patient = PeerConfig(expiry=ExpiryConfig(sweep_interval_us=10**12, looked_at_max=4))
    federation = found("acme", threshold=1)
    world = World(federation)
    agent = federation.orgs["acme"].agent("ann")
    node = world.add("acme", "one", agents=(agent,), is_issuer=True, config=patient, law=life)
    world.run(5)
    for number in range(12):
        world.remember(node, agent, "one", "two", "three", namespace=f"commons/n{number}")
    world.run(LIFE_S + 5)
    expiry, swept = node.peer.write_queue.expiry, list[int]()
    expiry._sweep_at = 0
    for _ in range(12):
        swept.append(len(expiry.sweep(world.now(node))))
        world.now_us += SECOND_US
    assert max(swept) <= 2 * 4
    assert sum(swept) == 36
