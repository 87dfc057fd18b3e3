"""Latency and accuracy of lookups in a network of 300 peers, with loss and handshakes."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from hive.protocol.discovery.events import (
    ContactDied,
    ContactMoved,
    ContactVerified,
    Introduce,
    LookupRequested,
    RefreshRequested,
)
from hive.protocol.discovery.records import provider_key
from hive.protocol.machine import Ticked, Token
from hive.protocol.peer_records import Address
from hive.protocol.settings.discovery import DATAGRAM_BYTES_MAX
from hive.transport.datagrams.packets import PAYLOAD_BYTES_MAX
from hive.wire.ids import digest
from hive.wire.randomness import Stream
from tests.protocol.discovery.discovery_world import (
    Resident,
    World,
    make_contact,
    peer_record,
    provider_record,
)

K = 20


@pytest.fixture(scope="module")
def crowd() -> tuple[World, list[Resident]]:
    world = World(1)
    return world, world.populate(300)


def measure(world: World, people: list[Resident], count: int) -> tuple[float, float, float, float]:
    """Returns p50 and p99 in ms, the recall of the true k nearest, and the share of
    exact results.
    """
    stream = Stream(b"measure", f"{world.loss_percent} {world.introduction_trips}")
    times, hits, exact = [], 0, 0
    for _ in range(count):
        asker = people[stream.below(len(people))]
        target = stream.bits(160).to_bytes(20, "big")
        finished, took_us = world.lookup(asker, target)
        truth = world.nearest(target, K, without=asker.peer)
        found = [contact.peer for contact in finished.contacts]
        times.append(took_us / 1_000)
        hits += sum(peer in truth for peer in found)
        exact += found == truth
    times.sort()
    return times[count // 2], times[count * 99 // 100], hits / (K * count), exact / count


@pytest.mark.slow
@pytest.mark.parametrize(
    ("loss", "p50_ms", "p99_ms"), [(0, 230, 320), (2, 270, 700), (5, 360, 2_400)]
)
def test_a_lookup_finds_the_true_k_nearest_within_its_latency_bound(
    crowd: tuple[World, list[Resident]], loss: int, p50_ms: int, p99_ms: int
) -> None:
    world, people = crowd
    world.loss_percent, world.introduction_trips = loss, 0
    # With only 100 lookups, the p99 would be the maximum.
    p50, p99, recall, exact = measure(world, people, 200)
    print(
        f"\nlookup N=300 loss {loss} %: p50 {p50:.0f} ms p99 {p99:.0f} ms "
        f"recall {recall:.4f} exact {exact:.3f}"
    )
    assert recall >= 0.999
    assert p50 <= p50_ms
    assert p99 <= p99_ms


@pytest.mark.slow
@pytest.mark.parametrize(("trips", "p50_ms"), [(1, 420), (2, 560)])
def test_handshake_delays_do_not_reduce_recall(trips: int, p50_ms: int) -> None:
    world = World(3, introduction_trips=trips)
    people = world.populate(120)
    world.loss_percent = 2
    assert sum(person.machine.counts.located for person in people) > len(people)
    p50, p99, recall, _ = measure(world, people, 60)
    print(
        f"\nlookup N=120 loss 2 %, introductions of {trips} trips: p50 {p50:.0f} p99 {p99:.0f} ms"
    )
    assert recall >= 0.999
    assert p50 <= p50_ms


def test_an_incoming_handshake_does_not_count_as_a_located_peer() -> None:
    world = World(3)
    one, other = world.populate(2)
    before = one.machine.counts.located
    one.machine.handle(ContactVerified(other.contact), world.clock())
    assert one.machine.counts.located == before


@pytest.mark.slow
def test_no_message_exceeds_a_datagram(crowd: tuple[World, list[Resident]]) -> None:
    world, people = crowd
    world.loss_percent = 0
    namespace = digest("test/namespace", b"crowded")
    for holder in people[:30]:
        world.publish(holder, provider_record(holder, namespace))
    found, _ = world.read(people[100], provider_key(namespace))
    assert len(found.records) == 30
    assert all(record.is_attested for record in found.records)
    assert world.sent_bytes_max <= DATAGRAM_BYTES_MAX <= PAYLOAD_BYTES_MAX


def test_every_read_finds_what_was_published_at_five_percent_loss(
    crowd: tuple[World, list[Resident]],
) -> None:
    world, people = crowd
    world.loss_percent, world.introduction_trips = 5, 0
    for index in range(0, 24, 2):
        author, reader = people[index], people[299 - index]
        assert world.publish(author, peer_record(author)).stored_count >= K - 1
        found, _ = world.read(reader, author.peer)
        assert [f.record for f in found.records] == [peer_record(author)]
    world.loss_percent = 0


def test_lookups_stay_accurate_when_a_third_of_the_peers_are_dead() -> None:
    world = World(5)
    people = world.populate(120)
    for resident in people[::3]:
        resident.is_up = False
    alive = [resident for resident in people if resident.is_up]
    p50, p99, recall, _ = measure(world, alive, 60)
    print(
        f"\nlookup N=120 with 40 silent dead: p50 {p50:.0f} ms p99 {p99:.0f} ms recall {recall:.4f}"
    )
    assert recall >= 0.999


def test_a_dead_contact_is_probed_and_evicted_without_swim() -> None:
    world = World(6)
    people = world.populate(30)
    people[7].is_up = False
    for resident in people[8:12]:
        world.lookup(resident, people[7].peer)
        world.run(until_us=world.now_us + 30_000_000)
        assert resident.machine.table.contact(people[7].peer) is None


def test_a_move_updates_a_contact_and_a_swim_death_removes_it() -> None:
    world = World(7)
    people = world.populate(10)
    observer, subject = people[0], people[1]
    world.tell(observer, ContactMoved(subject.peer, (Address("192.0.2.7", 7, 7),), 9))
    moved = observer.machine.table.contact(subject.peer)
    assert moved is not None
    assert moved.ip == "192.0.2.7"
    world.tell(observer, ContactDied(subject.peer))
    assert observer.machine.table.contact(subject.peer) is None


def test_a_death_during_a_lookup_ends_the_query_to_that_peer() -> None:
    world = World(8)
    people = world.populate(10)
    world.tell(people[0], LookupRequested(Token(900), people[1].peer))
    for other in people[1:]:
        other.is_up = False
        world.tell(people[0], ContactDied(other.peer))
    finished, at_us = world.finished[900]
    assert at_us == world.now_us
    assert finished.contacts == ()


def test_a_lookup_without_contacts_ends_immediately() -> None:
    world = World(9)
    only = world.add(0)
    finished, took_us = world.lookup(only, bytes(20))
    assert (finished.contacts, took_us) == ((), 0)


def test_concurrent_lookups_share_handshakes() -> None:
    world = World(10)
    people = world.populate(40)
    newcomer = world.add(500)
    world.acquaint(newcomer, people[0])
    asked: list[bytes] = []
    machine = newcomer.machine
    for token in (1, 2):
        for effect in machine.handle(LookupRequested(Token(token), people[9].peer), world.clock()):
            world._perform_one(newcomer, effect)
    plain = world._perform_one

    def watch(resident: Resident, effect: object) -> None:
        if resident is newcomer and isinstance(effect, Introduce):
            asked.append(effect.peer)
        plain(resident, effect)  # type: ignore[arg-type]

    world._perform_one = watch  # type: ignore[method-assign]
    world.run(until_us=world.now_us + 5_000_000)
    assert {1, 2} <= set(world.finished)
    assert len(asked) == len(set(asked)) > 10


def small_history(seed: int) -> str:
    world = World(seed, loss_percent=5, introduction_trips=2)
    people = world.populate(25)
    for author in people[:5]:
        world.publish(author, peer_record(author))
        world.read(people[-1], author.peer)
    return world.trace


def test_same_seed_gives_the_same_history() -> None:
    assert small_history(42) == small_history(42)
    assert small_history(42) != small_history(43)


def test_history_does_not_depend_on_the_hash_seed() -> None:
    script = f"from {__name__} import small_history; print(small_history(42))"
    root, traces = str(Path(__file__).parents[3]), []
    for hash_seed in ("1", "2"):
        environment = {**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": root}
        ran = subprocess.run(
            [sys.executable, "-c", script],
            cwd=Path(__file__).parent,
            env=environment,
            capture_output=True,
            text=True,
            check=True,
        )
        traces.append(ran.stdout)
    assert traces[0] == traces[1] == small_history(42) + "\n"


def test_a_contact_verified_twice_is_stored_once() -> None:
    world = World(12)
    one, other = world.add(0), world.add(1)
    world.acquaint(one, other)
    world.acquaint(one, other)
    assert len(one.machine.table) == 1
    assert one.machine.table.contact(make_contact(1).peer) is not None


def test_a_join_does_not_hedge_slow_queries() -> None:
    world = World(13)
    newcomer = world.add(0)
    for index in range(1, 30):
        world.introduce(newcomer, world.add(index))
    sent = newcomer.machine.handle(RefreshRequested(), world.clock())
    world.now_us += 2 * world.config.hedge_us
    sent += newcomer.machine.handle(Ticked(), world.clock())
    assert len({each.receiver for each in sent}) == 8
