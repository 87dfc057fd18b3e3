"""Goal: memories end by signed time and law, replicas stay equal, and no wrong clock ends anything.

Method: whole peers, some under a law that gives a namespace a life. What ends is compared with what
stays; each rule has its twin, which loses a memory too soon, keeps one too long, or asks for ever.
"""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.errors import ConfigError
from hive.memory.log import State
from hive.policy.rules import CapabilityRules
from hive.protocol.commands import AdmitRecords, Authored, Recalled
from hive.protocol.config import PeerConfig
from hive.protocol.events import Admitted, StreamOpened
from hive.protocol.ingress.verdicts import IngressConfig
from hive.protocol.messages import Deltas, Records
from hive.protocol.persistence.expiry import Expiry, ExpiryConfig
from hive.protocol.ports import is_dropped
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId
from tests.protocol.peer.peer_federation import EU, found
from tests.protocol.peer.peer_history import PEERS, grafted, pen, tell
from tests.protocol.peer.peer_world import Node, World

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


def test_bodies_end_at_their_signed_time_and_life_and_digests_never_differ() -> None:
    world, one, two, agent = pair(BRIEF, BRIEF, skew_us=-3 * SECOND_US)
    ids = written(world, one, agent, 10)
    world.run(9)
    kept: list[tuple[int, int]] = []
    for _ in range(2 * LIFE_S):
        world.run(1)
        assert len(set(world.digests())) == 1, "clocks apart, bodies here and not there"
        kept.append((bodies(one, ids), bodies(two, ids)))
    assert kept[0] == (10, 10)
    assert kept == sorted(kept, reverse=True), "what left does not come back"
    assert any(here != there for here, there in kept)
    assert bodies(one, ids) == bodies(two, ids) == 0
    for node in (one, two):
        assert node.store.missing_bodies(10) == ()
        assert all(is_dropped(node.store, node.store.delta(id)) for id in ids)  # type: ignore[arg-type]
        states = [line.state for line in node.store.summaries(SPACE, 0, 2**63, 99)]  # type: ignore[arg-type]
        assert states == [State.LIVE] * 10


def test_recall_leaves_out_what_ended_before_its_body_is_swept() -> None:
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


def test_what_ended_takes_no_place_of_what_lives() -> None:
    """A law that gives many old memories an end leaves a sweep much to do."""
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


def test_many_memories_of_one_moment_keep_no_other_of_it_behind_its_end() -> None:
    """An organisation dates as many as it has agents to the moment of somebody else's."""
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
def test_what_a_peer_brings_after_its_end_is_not_kept(
    is_twin: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One peer keeps for ever; who joins after the end verifies the log and takes no body."""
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
    assert bodies(one, ids) == bodies(two, ids) == 6, "others keep what their law keeps"
    assert bodies(late, ids) == (6 if is_twin else 0)
    assert late.store.missing_bodies(10) == ()
    ((_, share),) = late.peer.core.quotas.totals()
    sizes = [len(d.body) for id in ids if (h := one.store.delta(id)) for d in (h.delta,)]
    ((_, full),) = one.peer.core.quotas.totals()
    assert share.bytes_count == full.bytes_count - (0 if is_twin else sum(sizes))


def test_a_header_whose_body_nobody_keeps_is_expired_and_not_asked_for_for_ever() -> None:
    world, one, _, agent = pair(BRIEF, BRIEF)
    ids = written(world, one, agent, 3)
    world.run(LIFE_S + 10)
    late = world.add("bell", "late", config=PROMPT, law=BRIEF)
    patient = world.add("bell", "patient", config=PROMPT)
    world.join_all(one, late, patient)
    world.run(20)
    assert len(set(world.digests())) == 1
    assert late.store.missing_bodies(10) == ()
    assert sorted(patient.store.missing_bodies(10)) == sorted(ids), "by its law they do not end"


def test_forgets_have_no_end_and_bind_whoever_joins_later() -> None:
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
def test_a_clock_that_is_wrong_ends_nothing(is_twin: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """The second peer's clock is a day ahead, and the issuers' statements show it."""
    if is_twin:
        monkeypatch.setattr(Expiry, "_is_clock_good", lambda self, now: True)
    world, one, two, agent = pair(BRIEF, BRIEF)
    ids = written(world, one, agent, 3)
    assert bodies(two, ids) == 3
    two.skew_us = 24 * 3_600 * SECOND_US
    world.run(15)
    assert bodies(one, ids) == 3
    assert bodies(two, ids) == (0 if is_twin else 3)


def test_what_came_after_its_end_while_the_clock_was_in_doubt_leaves_once_it_is_not() -> None:
    """Sweeps had passed its time on the axis already, and never looked there again."""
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


def test_quotas_give_back_what_ended_and_count_the_same_after_a_restart() -> None:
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


def test_what_a_failing_disk_did_not_let_go_leaves_once_it_works_again() -> None:
    world, one, _, agent = pair(BRIEF, BRIEF)
    ids = written(world, one, agent, 3)
    world.run(LIFE_S - 3)
    one.store_fails = True
    world.run(5)
    assert bodies(one, ids) == 3
    one.store_fails = False
    world.run(5)
    assert bodies(one, ids) == 0


def test_of_nested_prefixes_the_shortest_life_counts_and_other_names_have_none() -> None:
    law = CapabilityRules(lives_ms={"acme": 50, "acme/chat": 20, "acme/chat/kept": 90})
    assert law.life_ms("acme/notes") == 50
    assert law.life_ms("acme/chat") == law.life_ms("acme/chat/kept") == 20
    assert law.life_ms("acmex") == law.life_ms("bell") == 0


@pytest.mark.parametrize(
    ("residency", "lives_ms"),
    [({"acme": ("eu",), "acme/x": ("us",)}, {}), ({"acme": ()}, {}), ({}, {"acme": 0})],
)
def test_rules_that_say_nothing_or_leave_nobody_are_refused(
    residency: dict[str, tuple[str, ...]], lives_ms: dict[str, int]
) -> None:
    """Regions that contradict each other would otherwise read as "everybody may hold it"."""
    with pytest.raises(ConfigError) as caught:
        CapabilityRules(residency, lives_ms)
    assert caught.value.hint


def test_a_body_that_is_brought_again_after_its_end_is_passed_on_to_nobody() -> None:
    """Else any peer could have old memories sent round for ever, and no quota would count them."""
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


def test_what_had_ended_before_it_came_is_passed_on_without_its_text() -> None:
    """Who was away for months brings it, or a bundle that is imported."""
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


def test_a_sweep_looks_at_so_many_in_all_and_comes_to_every_namespace(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """After a restart it begins anew everywhere: with thousands of names at once it would hold up
    everything else."""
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
