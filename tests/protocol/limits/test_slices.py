"""Work is sliced, unchanged buckets are not rehashed, and restricted namespaces stay hidden."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.memory.deltas.delta import Delta
from hive.protocol.limits.slices import GIVE_WAY_MULTIPLE, Jobs, Slice, Work
from hive.protocol.machine import Received, Send, Ticked
from hive.protocol.reconcile_events import Changed, ReconcileRequested
from hive.protocol.reconciliation.events import PeerConnected
from hive.protocol.reconciliation.messages import (
    Buckets,
    CodedSymbols,
    Ids,
    Message,
    Probe,
    Pull,
    WantIds,
    parse_untrusted,
)
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.protocol.state.digests import PAGE, TOP, TimeTree, bucket_of
from hive.wire.clock import HOUR_US, SECOND_US, MonotonicUs
from tests.support.protocol.reconciliation_world import (
    START_US,
    Replica,
    World,
    chain_of,
    memory,
    peer,
    pen_of,
)

NOTES, SECRET = "acme/notes", "acme/secret"
SMALL = ReconciliationConfig(slots_from_heads=2, heads_listed_max=1, slice_lines=64)


def hours(number: int, count: int, namespace: str = NOTES) -> list[Delta]:
    """A short log that starts `number` hours after the start time."""
    drafts = [memory(f"{number}/{place}") for place in range(count)]
    return chain_of(pen_of(number, namespace), drafts, None, START_US + number * HOUR_US)


def lines_read(replica: Replica) -> int:
    return replica.machine.counters["lines_read"]


def test_the_first_scan_of_a_replica_is_split_into_slices() -> None:
    replica = Replica(peer(1), config=SMALL)
    world = World(replica)
    for number in range(40):
        world.give(replica, hours(number, 30))
    before, most, calls = lines_read(replica), 0, 0
    world.feed(replica, PeerConnected(peer(2)))
    world.feed(replica, ReconcileRequested(peer(2)))
    while not world.sent:
        world.now_us += SMALL.slice_pause_us
        reached = lines_read(replica)
        world.feed(replica, Ticked())
        most, calls = max(most, lines_read(replica) - reached), calls + 1
    assert lines_read(replica) - before >= 1_200
    assert most <= PAGE + SMALL.slice_lines
    assert parse_untrusted(world.sent[0][1].payload)


@pytest.mark.parametrize(("gives_way", "pause_us"), [(False, 10), (True, 10 * GIVE_WAY_MULTIPLE)])
def test_a_long_job_slows_down_for_the_host_but_still_ends(gives_way: bool, pause_us: int) -> None:
    slice, times = Slice(), [MonotonicUs(0)]
    jobs = Jobs(slice, 1, 10, lambda: gives_way)

    def job() -> Work[None]:
        for _ in range(2):
            slice.spend(1)
            yield

    jobs.add(job())
    while jobs:
        jobs.run(times[-1])
        times += filter(None, [jobs.deadline])
    assert times == [0, pause_us, 2 * pause_us]


def test_events_between_slices_trigger_no_extra_work() -> None:
    """Slices are scheduled by time, so a peer cannot trigger them by sending messages."""
    config = replace(SMALL, slice_lines=8)
    replica = Replica(peer(1), config=config)
    world = World(replica)
    for number in range(12):
        world.give(replica, hours(number, 30))
    world.feed(replica, PeerConnected(peer(2)))
    world.feed(replica, ReconcileRequested(peer(2)))
    reached = lines_read(replica)
    for _ in range(100):
        world.feed(replica, Received(peer(3), b"x"))
    assert lines_read(replica) == reached


def test_an_unchanged_bucket_is_not_rehashed() -> None:
    one, two = Replica(peer(1)), Replica(peer(2))
    world = World(one, two)
    for number in range(40):
        deltas = hours(number, 30)
        world.give(one, deltas)
        world.give(two, deltas)
    world.connect()
    world.run(10 * SECOND_US)
    before = lines_read(one), lines_read(two)
    for _ in range(5):
        world.run(20 * SECOND_US)
        world.reconcile(one, two)
    assert (lines_read(one), lines_read(two)) == before
    stamp = hours(7, 30)[0].header.stamp
    world.feed(one, Changed(NOTES, stamp))
    world.reconcile(one, two)
    heads, leaf, overhead = 40, 30, 8
    assert 0 < lines_read(one) - before[0] <= heads + leaf + overhead


@pytest.mark.parametrize("lines", [4, 1 << 14])
def test_the_result_does_not_depend_on_the_slice_size(lines: int) -> None:
    config = replace(SMALL, slice_lines=lines, window_elements=100, descend_from=8)
    one, two = Replica(peer(1), config=config), Replica(peer(2), config=config)
    world = World(one, two)
    for number in range(30):
        deltas = hours(number, 12)
        world.give(one, deltas[: 12 - number % 5])
        world.give(two, deltas[: 12 - number % 3])
    world.connect()
    world.run(60 * SECOND_US)
    assert one.digest() == two.digest()
    assert sum(head.sequence for head in one.store.heads(NOTES)) == sum(
        12 - min(number % 5, number % 3) for number in range(30)
    )


def test_no_step_names_or_serves_a_restricted_namespace() -> None:
    """A peer that may not hold it learns nothing from bucket or id comparisons either (P7)."""
    replica = Replica(peer(1), admissible=lambda other, namespace: namespace != SECRET)
    world = World(replica)
    secret = hours(1, 20, SECRET)
    world.give(replica, secret)
    world.give(replica, hours(2, 20))
    stranger, session = peer(9), b"s" * 8
    world.feed(replica, PeerConnected(stranger))
    top = bucket_of(secret[0].header.hlc, TOP)
    asks: tuple[Message, ...] = (
        Probe(session, b"r" * 32),
        Buckets(session, SECRET, TOP, (), (top,), (1,), b"dddd"),
        WantIds(session, SECRET, TOP, (top,)),
        Ids(session, SECRET, TOP, (top,), True, b""),
        CodedSymbols(session, SECRET, TOP, (top,), 0, bytes(12 * 64)),
        Pull(1, session, SECRET, 0, 20),
    )
    said = b""
    for ask in asks:
        effects = replica.machine.handle(Received(stranger, ask.to_body()), world.now())
        said += b"".join(each.payload for each in effects if isinstance(each, Send))
    assert SECRET.encode() not in said
    assert not any(delta.id in said or delta.header.chain in said for delta in secret)


def test_scanning_many_tiny_namespaces_is_sliced_too(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    replica = Replica(peer(1), config=replace(SMALL, slice_lines=640))
    world = World(replica)
    for number in range(200):
        world.give(replica, hours(1, 1, f"acme/n{number}"))
    asked, leaf_count = list[int](), TimeTree.leaf_count.fget
    assert leaf_count is not None
    counting = property(lambda self: (asked.append(1), leaf_count(self))[1])
    monkeypatch.setattr(TimeTree, "leaf_count", counting)
    world.feed(replica, PeerConnected(peer(2)))
    world.feed(replica, ReconcileRequested(peer(2)))
    calls = 0
    while not world.sent:
        world.now_us += SMALL.slice_pause_us
        world.feed(replica, Ticked())
        calls += 1
    assert calls >= 10
    assert len(asked) <= 4 * 200
