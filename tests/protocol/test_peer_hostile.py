"""A peer survives any input within its bounds (P13), and its runs are deterministic (P14)."""

from __future__ import annotations

import hashlib
import os
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import get_args

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from hive.errors import MalformedFrame
from hive.protocol import events as ev
from hive.protocol.config import PeerConfig
from hive.protocol.dissemination.messages import FLOW_MESSAGES, Graft, IHave, Prune
from hive.protocol.limits.rate_limits import BudgetConfig
from hive.protocol.messages import MESSAGES, Deltas, Forks, Interest, Push, Records
from hive.protocol.reconciliation import messages as reconciliation
from hive.trust.envelope import sign_record
from hive.trust.identity.issuing import make_issuer
from hive.trust.records import TRUST_RECORDS, SealEntry
from hive.trust.revocation import COMPROMISED, make_revocation
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import FederationId, Inception
from hive.wire.schema import Record
from tests.protocol.peer_history import (
    AT_MS,
    HOUR_MS,
    PEERS,
    history,
    log,
    observer,
    pen,
    tell,
)
from tests.support.protocol.inspection import account_count
from tests.support.protocol.peer_federation import EU, found, key
from tests.support.protocol.peer_world import Node, World
from tests.support.strategies import of_record

FRAMED = (*MESSAGES, Push, IHave, Graft, Prune, *FLOW_MESSAGES, *get_args(reconciliation.Message))
hostile = settings(max_examples=150, deadline=None, suppress_health_check=list(HealthCheck))


@cache
def observed() -> tuple[World, Node]:
    """One peer that receives all of a test's examples, and shuns nobody."""
    told = history()
    patient = PeerConfig(budget=BudgetConfig(health_permille_min=1_000))
    world, node = observer(told.federation, config=patient)
    tell(world, node, told.messages)
    return world, node


@cache
def real_frames() -> tuple[bytes, ...]:
    told = history().messages
    pushes = [Push(1, 0, b"", each.envelopes) for each in told if isinstance(each, Deltas)]
    return tuple(message.to_body() for message in (*told, *pushes))


@st.composite
def mutated(draw: st.DrawFn) -> bytes:
    frame = bytearray(draw(st.sampled_from(real_frames())))
    for _ in range(draw(st.integers(1, 3))):
        frame[draw(st.integers(0, len(frame) - 1))] ^= 1 << draw(st.integers(0, 7))
    return bytes(frame)


def encodable(cls: type[Record]) -> st.SearchStrategy[bytes]:
    return of_record(cls).map(_body_or_nothing)


def _body_or_nothing(record: Record) -> bytes:
    try:
        return record.to_body()
    except MalformedFrame:
        return b""


frames = st.one_of(
    st.binary(max_size=300),
    mutated(),
    st.sampled_from(FRAMED).flatmap(encodable),
    st.sampled_from(TRUST_RECORDS)
    .flatmap(encodable)
    .map(lambda b: Records((b or b"-",)).to_body()),
)


@hostile
@given(frame=frames, kind=st.integers(0, 255), is_known=st.booleans())
def test_no_frame_datagram_or_greeting_raises(frame: bytes, kind: int, is_known: bool) -> None:
    world, node = observed()
    peer = PEERS[0] if is_known else bytes(20)
    own = node.peer.core.own.peer
    for event in (
        ev.FrameReceived(peer, frame),  # type: ignore[arg-type]
        ev.DatagramOpened(peer, kind, frame),  # type: ignore[arg-type]
        ev.DatagramOpened(peer, 16 + kind % 4, frame),  # type: ignore[arg-type]
        ev.Greeted(frame[:16], ev.Endpoint("10.0.0.9", 7000), (frame, frame)),
        ev.Greeted(frame[:16], ev.Endpoint("10.0.0.9", 7000), ()),
    ):
        world._put(0, own, event)
    world.run(0.001)


@pytest.mark.parametrize("cls", FRAMED, ids=lambda cls: cls.LABEL)
@settings(hostile, max_examples=8)
@given(data=st.data())
def test_no_well_formed_frame_of_any_type_raises(cls: type[Record], data: st.DataObject) -> None:
    world, node = observed()
    world._put(0, node.peer.core.own.peer, ev.FrameReceived(PEERS[0], data.draw(encodable(cls))))
    world.run(0.001)


def test_a_flood_of_junk_leaves_a_peer_within_its_bounds() -> None:
    world, node = observed()
    peer = node.peer
    for number in range(3_000):
        junk = hashlib.sha256(number.to_bytes(4, "big")).digest() * 8
        world._put(0, peer.core.own.peer, ev.FrameReceived(PEERS[1], junk))
        world._put(0, peer.core.own.peer, ev.DatagramOpened(PEERS[1], 16 + number % 4, junk))
    world.run(0.1)
    assert len(peer.ingress.waiting) <= 4_096
    assert account_count(peer.core.budgets) < 50


def test_large_revocations_that_arrive_before_their_issuer_do_not_overflow_a_frame() -> None:
    """They are accepted together once the issuer is known, and forwarded in several frames."""
    federation = found("acme", "bell", threshold=1)
    world, node = observer(found("acme", "bell", threshold=1))
    bell = federation.orgs["bell"]
    stranger = make_issuer(
        bell.record,
        [key("bell-org")],
        key=key("stranger").public,
        next_key_digest=key("stranger-next").public.digest,
        capabilities=bell.issuer.record.capabilities,
        not_before_ms=bell.issuer.record.not_before_ms,
    )
    fat = [_fat_revocation(federation, stranger, number) for number in range(12)]
    assert sum(map(len, fat)) > FRAME_BYTES_MAX // 2
    tell(world, node, [Records((envelope,)) for envelope in fat])
    assert node.peer.core.trust.revocation_index == 0
    tell(world, node, [Records((stranger.to_bytes(),))])
    assert node.peer.core.trust.revocation_index == len(fat)


def _fat_revocation(federation, signer, number: int) -> bytes:  # type: ignore[no-untyped-def]
    seal = [
        SealEntry(hashlib.sha256(f"{number}/{entry}".encode()).digest(), 1, bytes(32))
        for entry in range(4_000)
    ]
    revocation = make_revocation(
        federation=FederationId(federation.id),
        org=Inception(signer.record.org),
        signer_record=signer.id,
        subject=Inception(hashlib.sha256(bytes([number])).digest()),
        generation=0,
        reason=COMPROMISED,
        at_ms=signer.record.not_before_ms + 1,
        seal=seal,
    )
    return sign_record(revocation, key("stranger")).to_bytes()


def test_frames_of_records_and_proofs_are_charged_like_deltas() -> None:
    world, node = observer(found("acme", "bell", threshold=1))
    payload = Forks(tuple(bytes([n, n]) for n in range(16))).to_body()
    for _ in range(200):
        world._put(0, node.peer.core.own.peer, ev.FrameReceived(PEERS[0], payload))
    world.run(0.01)
    assert node.peer.core.budgets.health(PEERS[0]) < 500
    assert node.peer.core.budgets.health(PEERS[1]) == 1_000


def test_an_interest_frame_does_not_lower_its_senders_health() -> None:
    world, node = observer(found("acme", "bell", threshold=1))
    tell(world, node, [Interest(("acme",))])
    assert node.peer.core.budgets.health(PEERS[0]) == 1_000


def test_a_forged_record_is_cached_as_refused_only_for_its_sender() -> None:
    """An id does not cover signatures, so a forger could otherwise block the real record."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    agent = acme.agent("ann", not_before_ms=AT_MS - HOUR_MS)
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    forged = sign_record(agent.record, key("bell-issuer"))
    (delta,) = log(pen(federation, agent, writer), "true")
    world, node = observer(federation)
    tell(world, node, [Records((writer.to_bytes(), forged.to_bytes()))])
    for sender, code, waiting in ((PEERS[0], "chain_refused", 0), (PEERS[1], "chain_unknown", 1)):
        node.news.clear()
        tell(world, node, [Deltas((delta.to_bytes(),))], sender)
        told = [each.refusal.reason.code for each in node.news if isinstance(each, ev.RefusedNews)]
        assert (told, len(node.peer.ingress.waiting)) == ([code], waiting)
    tell(world, node, [Records((agent.to_bytes(),))], PEERS[1])
    assert node.store.delta(delta.id) is not None


# Determinism.

TRACE = """
import hashlib
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World

federation = found("acme", "bell", "corp")
world = World(federation)
trace = hashlib.sha256()
perform = world._perform
def traced(node, effects):
    trace.update(repr(effects).encode())
    perform(node, effects)


world._perform = traced
agents = [federation.orgs[name].agent(f"{name}-agent") for name in federation.orgs]
nodes = [
    world.add(name, f"{name}-1", agents=(agent,), is_issuer=True)
    for name, agent in zip(federation.orgs, agents)
]
world.join_all(*nodes)
world.run(8)
world.remember(nodes[0], agents[0], "one", "two")
world.partition(nodes[:1], nodes[1:])
world.run(8)
world.remember(nodes[1], agents[1], "three")
world.heal()
world.run(15)
print(trace.hexdigest())
"""


def _trace(hash_seed: str) -> str:
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed}
    root = Path(__file__).parents[2]
    ran = subprocess.run(
        [sys.executable, "-c", TRACE], cwd=root, env=environment, capture_output=True, text=True
    )
    assert ran.returncode == 0, ran.stderr
    return ran.stdout.strip()


def test_one_seed_gives_one_trace_of_effects_under_two_hash_seeds() -> None:
    assert _trace("1") == _trace("4242")
