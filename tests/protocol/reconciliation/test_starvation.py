"""Permanent differences and hostile peers do not starve the reconciliation of other data."""

from __future__ import annotations

import pytest

from hive.protocol.machine import Received
from hive.protocol.reconciliation.config import ReconciliationConfig
from hive.protocol.reconciliation.digests import TOP
from hive.protocol.reconciliation.events import PeerConnected
from hive.protocol.reconciliation.messages import (
    HeadEntry,
    Heads,
    Ids,
    Probe,
    Served,
    WantChains,
    parse_untrusted,
)
from hive.protocol.reconciliation.offers import Offers
from hive.protocol.reconciliation.replica import ALL_SLOTS
from hive.protocol.reconciliation.turns import Turn
from hive.wire.clock import SECOND_US, MonotonicUs
from hive.wire.ids import DeltaId, Digest
from tests.support.protocol.reconciliation_world import (
    START_US,
    Replica,
    World,
    chain_of,
    memory,
    peer,
    pen_of,
)

HELD = ReconciliationConfig().session_namespaces_max


def beyond_quota(names: int, logs: int) -> tuple[World, Replica, Replica]:
    """Two replicas. The first refuses everything under `acme/n…`, which the second holds."""
    full = Replica(peer(1), refuses=lambda delta: delta.header.namespace.startswith("acme/n"))
    other = Replica(peer(2))
    world = World(full, other)
    for number in range(names * logs):
        pen = pen_of(number, f"acme/n{number // logs:03}")
        world.give(other, chain_of(pen, [memory("too much")]))
    world.connect()
    world.run(60 * SECOND_US)
    return world, full, other


@pytest.mark.slow
@pytest.mark.parametrize("name", ["bell/notes", "acme/z"], ids=["another's", "its own"])
def test_permanently_different_namespaces_do_not_starve_others(name: str) -> None:
    world, full, other = beyond_quota(names=3 * HELD, logs=1)
    for writer, reader in ((other, full), (full, other)):
        (late,) = chain_of(pen_of(1_000 + writer.id[0], name), [memory("let in")])
        world.give(writer, [late])
        world.run(120 * SECOND_US)
        assert reader.store.has(late.id)


@pytest.mark.parametrize(("names", "logs", "late"), [(3, 60, 1), (5, 70, 70)], ids=["heads", "ids"])
def test_an_organisation_over_its_quota_does_not_delay_the_repair_of_another(
    names: int, logs: int, late: int
) -> None:
    world, full, other = beyond_quota(names, logs)
    lost = [chain_of(pen_of(1_000 + each, "bell/notes"), [memory("lost")]) for each in range(late)]
    for chain in lost:
        world.give(other, chain)
    world.run(40 * SECOND_US)
    assert all(full.store.has(delta.id) for (delta,) in lost)


@pytest.mark.parametrize("common", [0, 200], ids=["heads", "ids"])
def test_refused_logs_do_not_delay_another_log_in_their_namespace(common: int) -> None:
    """With many common logs, ids are compared instead of heads."""
    refused = [pen_of(number) for number in range(100)]
    authors = [pen.author for pen in refused]
    full = Replica(peer(1), refuses=lambda delta: delta.header.author in authors)
    other = Replica(peer(2))
    world = World(full, other)
    for pen in refused:
        world.give(other, chain_of(pen, [memory("too much")] * 64))
    for number in range(common):
        for replica in (full, other):
            world.give(replica, chain_of(pen_of(1_000 + number), [memory("held by both")]))
    world.connect()
    world.run(60 * SECOND_US)
    (lost,) = chain_of(pen_of(2_000), [memory("lost")], wall_us=START_US + 3_600 * SECOND_US)
    world.give(other, [lost])
    world.run(90 * SECOND_US)
    assert full.store.has(lost.id)


def test_every_namespace_is_compared_and_no_organisation_waits_for_another() -> None:
    names = sorted(f"{org}/n{number:02}" for org in ("acme", "bell", "corp") for number in range(9))
    names[-8:] = []  # corp keeps one namespace
    turn, compared = Turn(), list[list[str]]()
    for _ in range(9):
        turn, held = _session(turn, names, room=4, page=5)
        compared.append(held)
    assert dict.fromkeys(sorted(name for held in compared for name in held)) == dict.fromkeys(names)
    assert max(at for at, held in enumerate(compared[:3]) if "corp/n00" in held) == 2


def _session(turn: Turn, names: list[str], room: int, page: int) -> tuple[Turn, list[str]]:
    """Simulates a session in which all names differ. Returns the next turn and those compared."""
    held: list[str] = []
    after: str | None = ""
    while after is not None:
        behind = [name for name in names if name > after]
        until = behind[page - 1] if len(behind) > page else None
        first, last = turn.span(after, until)
        for name in names:
            if name > first and (last is None or name <= last) and name not in held:
                held.append(name)
                if len(held) == room:
                    return turn.left_off(after, name), held
        after = turn.next_page(after, until)
    return Turn(), held


def test_a_peer_that_claims_every_log_and_delivers_nothing_cannot_block_them() -> None:
    """It answers each request just before the timeout, and then claims the logs again."""
    lacking, other, liar = Replica(peer(1)), Replica(peer(2)), peer(9)
    world = World(lacking, other)
    logs = [chain_of(pen_of(number), [memory("quiet")] * 3) for number in range(60)]
    for log in logs:
        world.give(other, log)
    world.feed(lacking, PeerConnected(liar))
    for second in range(120):
        if second == 1:
            world.connect()
        if second % 10 == 0:
            session = second.to_bytes(8, "big")
            heads = tuple(
                HeadEntry(log[0].header.chain, 10_000 + second, b"x" * 32) for log in logs
            )
            claim = Heads(session, "acme/notes", ALL_SLOTS, True, True, False, False, heads)
            for said in (Probe(session, b"r" * 32), claim):
                world.feed(lacking, Received(liar, said.to_body()))
        if second % 15 == 14:
            asked = [
                parse_untrusted(send.payload) for _, send in world.sent if send.receiver == liar
            ]
            asks = [each for each in asked if isinstance(each, WantChains)]
            world.feed(lacking, Received(liar, Served(asks[-1].ask, 1, 0).to_body()))
        world.run(SECOND_US)
    assert lacking.digest() == other.digest()


def test_an_organisation_that_never_finishes_its_comparisons_cannot_occupy_all_slots() -> None:
    lacking, other = Replica(peer(1)), Replica(peer(2))
    liars = [peer(number) for number in range(11, 11 + lacking.config.windows_max)]
    lacking.machine.org_of = lambda each: b"evil" if each in liars else bytes(each)
    world = World(lacking, other)
    for number in range(200):
        log = chain_of(pen_of(number), [memory("too many heads to list")])
        world.give((lacking, other)[number % 2], log)
    for liar in liars:
        world.feed(lacking, PeerConnected(liar))
    for second in range(40):
        if second == 1:
            world.connect()
        for liar in liars:
            session = bytes((liar[0], second)) * 4
            page = Ids(session, "acme/notes", TOP, (1,), False, b"")
            for said in (Probe(session, b"r" * 32), page):
                world.feed(lacking, Received(liar, said.to_body()))
        world.run(SECOND_US)
    assert lacking.digest() == other.digest()


def test_a_peer_with_many_offers_does_not_evict_another_peers_offer() -> None:
    config = ReconciliationConfig()
    shelves = Offers(config, bytes)
    id, now_us = DeltaId(Digest(b"i" * 32)), MonotonicUs(0)
    shelves.add(peer(1), b"s" * 8, "bell/notes", id, now_us)
    for number in range(2 * config.shelves_max):
        shelves.add(peer(9), b"t" * 8, f"acme/n{number}", id, now_us)
    assert shelves.page(peer(1), b"s" * 8, "bell/notes", 0, 1) == [id]


def test_permanently_missing_bodies_do_not_starve_other_missing_bodies() -> None:
    config = ReconciliationConfig(missing_bodies_max=4)
    lacking, other = Replica(peer(1), config=config), Replica(peer(2), config=config)
    world = World(lacking, other)
    hollow = chain_of(pen_of(1), [memory(f"kept back {number}") for number in range(200)])
    lost = chain_of(pen_of(2), [memory("lost")] * 3)
    for replica in (lacking, other):
        world.give(replica, hollow, body=False)
    world.give(other, lost)
    world.give(lacking, lost, body=False)
    world.connect()
    world.run(300 * SECOND_US)
    assert lacking.store.missing_bodies(999) == tuple(delta.id for delta in hollow)
