"""In any order of arrival, replicas store the same deltas in the same states (P9)."""

from __future__ import annotations

from dataclasses import replace
from functools import cache

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from hive.memory.deltas.log import State
from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords
from hive.protocol.config import PeerConfig
from hive.protocol.messages import Deltas, Forks, Records
from hive.trust.records import SealEntry
from hive.trust.verification.state import TrustConfig
from hive.wire.clock import MILLISECOND_US
from hive.wire.ids import Digest
from hive.wire.schema import Record
from simulations.peers.world.federation import START_US
from tests.protocol.peer_history import (
    AT_MS,
    HOUR_MS,
    PEERS,
    History,
    digest_of,
    history,
    log,
    observer,
    pen,
    revoked,
    tell,
)
from tests.support.protocol.peer_federation import EU, found, key
from tests.support.protocol.peer_world import World
from tests.support.trust.rotations import rotate_agent

orders = settings(max_examples=60, deadline=None, suppress_health_check=list(HealthCheck))


@cache
def the() -> tuple[History, Digest]:
    """The history, and the state of an observer that received it in order."""
    told = history()
    world, node = observer(told.federation)
    tell(world, node, told.messages)
    return told, digest_of(node)


def heal(world, node, told: History) -> None:  # type: ignore[no-untyped-def]
    """Offers everything again, as reconciliation eventually does."""
    for _ in range(3):
        tell(world, node, told.messages, PEERS[1])


def test_the_history_in_order_gives_the_expected_replica() -> None:
    told, _ = the()
    world, node = observer(told.federation)
    tell(world, node, told.messages)
    held = {
        state: sum(
            line.state is state
            for name in node.store.namespaces()
            for line in node.store.summaries(name, 0, 2**64 - 1, 1_000)  # type: ignore[arg-type]
        )
        for state in State
    }
    # Live: a2, a3, ann's forget, 2 from her other machine, 2 under expired records, b1, c2, e1-e4,
    # v1, l1, l2. Forgotten: a1, c1. Void: v2, because of its epoch.
    assert held == {State.LIVE: 16, State.FORGOTTEN: 2, State.VOID: 1}
    assert len(node.store.forks()) == 1
    assert not node.store.missing_bodies(10)


def test_one_agent_on_two_machines_never_forks() -> None:
    told, _ = the()
    world, node = observer(told.federation)
    tell(world, node, told.messages)
    ann = next(h.author for h in node.store.heads("acme/notes") if len(_logs(node, h.author)) == 2)
    assert {head.sequence for head in _logs(node, ann)} == {4, 2}
    assert not node.peer.core.quarantine.has_author(ann, 0)


def _logs(node, author):  # type: ignore[no-untyped-def]
    return node.store.heads_of(author)


@st.composite
def arrivals(draw: st.DrawFn) -> list[Record]:
    """The history in any order, with repetitions, some of it gathered into batches."""
    told, _ = the()
    messages = list(draw(st.permutations(told.messages)))
    again = draw(st.lists(st.sampled_from(told.messages), max_size=12))
    for message in again:
        messages.insert(draw(st.integers(0, len(messages))), message)
    return _gathered(draw, messages)


def _gathered(draw: st.DrawFn, messages: list[Record]) -> list[Record]:
    gathered: list[Record] = []
    for message in messages:
        last = gathered[-1] if gathered else None
        if isinstance(message, Deltas) and isinstance(last, Deltas) and draw(st.booleans()):
            gathered[-1] = Deltas((*last.envelopes, *message.envelopes))
        else:
            gathered.append(message)
    return gathered


@pytest.mark.slow
@orders
@given(messages=arrivals(), keep=st.integers(0, 100))
def test_any_order_of_arrival_ends_in_the_same_replica(messages: list[Record], keep: int) -> None:
    told, digest = the()
    world, node = observer(told.federation)
    tell(world, node, messages[: len(messages) * keep // 100 or None])
    heal(world, node, told)
    assert digest_of(node) == digest
    assert not node.store.missing_bodies(10)


@pytest.mark.parametrize("kind", [Records, Deltas, Forks])
def test_the_replica_is_the_same_whichever_message_type_arrives_last(kind: type[Record]) -> None:
    told, digest = the()
    world, node = observer(told.federation)
    tell(world, node, [m for m in told.messages if not isinstance(m, kind)])
    tell(world, node, [m for m in told.messages if isinstance(m, kind)][::-1])
    heal(world, node, told)
    assert digest_of(node) == digest


def test_a_restart_in_the_middle_ends_in_the_same_replica() -> None:
    told, digest = the()
    world, node = observer(told.federation)
    tell(world, node, told.messages[::-1][: len(told.messages) // 2])
    other, again = observer(told.federation)
    again.store = node.store
    restarted = other.add_observer(store=node.store, boot=2)
    other.run(0.001)
    for peer in PEERS:
        other._put(0, restarted.peer.core.own.peer, ev.StreamOpened(peer))
    heal(other, restarted, told)
    assert digest_of(restarted) == digest


def test_a_seal_on_an_old_key_also_cuts_off_the_deltas_that_its_successor_appended() -> None:
    """The result is the same whether the revocation arrives before or after the deltas."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    agent, writer = acme.agent("erin", not_before_ms=AT_MS - 1_000), acme.node("acme-1", EU, AT_MS)
    old = log(pen(federation, agent, writer), "e1", "e2")
    rotation = rotate_agent(
        acme.issuer,
        acme.issuer_key,
        agent,
        revealed=key("erin-next"),
        next_digest=key("erin-3").public.digest,
        seal=[SealEntry(old[1].header.chain, 2, old[1].id)],
        now_ms=AT_MS,
    )
    new_pen = replace(pen(federation, rotation.record, writer), agent_key=key("erin-next"))
    new = log(new_pen, "e3", "e4", after=old[1])
    records = [agent, writer, rotation.record, rotation.revocation]
    told = [Records((signed.to_bytes(),)) for signed in records]
    deltas = [Deltas((delta.to_bytes(),)) for delta in (*old, *new)]
    deeper = Records((revoked(acme, agent, old[0]).to_bytes(),))
    early_world, early = observer(federation)
    tell(early_world, early, [*told, *deltas])
    assert early.store.head(old[0].header.chain).sequence == 4  # type: ignore[union-attr]
    tell(early_world, early, [deeper])
    late_world, late = observer(federation)
    tell(late_world, late, [*told, deeper, *deltas])
    assert early.store.head(old[0].header.chain).sequence == 1  # type: ignore[union-attr]
    assert digest_of(early) == digest_of(late)


def test_a_clock_that_is_behind_at_a_restart_loses_no_revocation() -> None:
    """The clock was right when the records arrived, so the stored ones are readmitted."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    agent, writer = acme.agent("erin", not_before_ms=AT_MS - 1_000), acme.node("acme-1", EU, AT_MS)
    deltas = log(pen(federation, agent, writer), "e1", "e2")
    told = [Records((signed.to_bytes(),)) for signed in (agent, writer)]
    told += [Deltas((delta.to_bytes(),)) for delta in deltas]
    world, node = observer(federation)
    tell(world, node, told)
    other, _ = observer(federation)
    behind = -2 * HOUR_MS * MILLISECOND_US
    restarted = other.add_observer(store=node.store, boot=2, skew_us=behind)
    restarted.skew_us = 0
    for peer in PEERS:
        other._put(0, restarted.peer.core.own.peer, ev.StreamOpened(peer))
    tell(other, restarted, [Records((revoked(acme, agent, deltas[0]).to_bytes(),))])
    assert restarted.store.head(deltas[0].header.chain).sequence == 1  # type: ignore[union-attr]


def test_a_late_joiner_gets_old_records_that_were_evicted_from_memory() -> None:
    """Agent and node records last a day. Memory holds only some of them; the store has all."""
    few = PeerConfig(trust=TrustConfig(leaf_count_max=6))
    federation = found("acme", "bell", threshold=1)
    acme, world = federation.orgs["acme"], World(federation)
    began_ms = START_US // MILLISECOND_US - 1_000
    agent = acme.agent("ann", began_ms, 60_000)
    one = world.add("acme", "one", agents=(agent,), is_issuer=True, config=few)
    world.run(5)
    world.remember(one, agent, "otter")
    world.run(120)
    for number in range(8):
        world.ask(one, AdmitRecords((acme.agent(f"agent-{number}", began_ms).to_bytes(),)))
    world.run(1)
    assert one.peer.core.trust.signed(agent.id) is None
    late = world.add("bell", "late", is_issuer=True)
    world.join_all(one, late)
    world.run(40)
    assert late.store.namespaces() == ("commons/notes",)
    assert len(set(world.digests())) == 1
