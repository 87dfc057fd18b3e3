"""The `PushBatcher` of an early release still merges bursts, and loses or reorders no delta."""

import pytest
from hive.node.network.push_batcher import BURST_COUNT, HELD_BYTES_MAX, WINDOW_US, PushBatcher

from hive.protocol.messages import DELTA_COUNT_MAX, Push
from hive.wire.randomness import Stream

ANN, BOB = b"a" * 20, b"b" * 20


def push(*envelopes, hops=1, is_aside=0):
    return Push(hops, is_aside, b"", envelopes).to_body()


def recording():
    sent = []
    return PushBatcher(lambda *frame: sent.append(frame)), sent


def bursting():
    batcher, sent = recording()
    for _ in range(BURST_COUNT):
        batcher.send(ANN, push(b"early"), 0)
    assert len(sent) == BURST_COUNT
    sent.clear()
    return batcher, sent


def deltas(frames, receiver):
    pushes = [Push.from_body_untrusted(body) for peer, body in frames if peer == receiver]
    return [(each.hops, each.is_aside, delta) for each in pushes for delta in each.envelopes]


def test_one_write_to_many_peers_is_not_batched():
    batcher, sent = recording()
    for number in range(50):
        batcher.send(number.to_bytes(20), push(b"1"), 0)
    assert (len(sent), batcher.deadline) == (50, None)


def test_a_burst_is_merged_until_the_writes_pause():
    batcher, sent = bursting()
    batcher.send(ANN, push(b"1"), 1)
    batcher.send(ANN, push(b"2"), 2)
    assert (sent, batcher.deadline) == ([], WINDOW_US)
    batcher.send(ANN, push(b"3"), WINDOW_US)
    assert sent == [(ANN, push(b"1", b"2"))]
    batcher.send(ANN, push(b"4"), 2 * WINDOW_US)
    assert sent[1:] == [(ANN, push(b"3")), (ANN, push(b"4"))]


@pytest.mark.parametrize(
    "frame",
    [b"request", push(b"x", hops=2), push(bytes(HELD_BYTES_MAX))],
    ids=["other", "forwarded", "large"],
)
def test_other_frames_are_sent_at_once_but_after_the_pending_pushes(frame):
    batcher, sent = bursting()
    batcher.send(ANN, push(b"1"), 1)
    batcher.send(BOB, frame, 2)
    assert sent == [(ANN, push(b"1")), (BOB, frame)]


def test_the_largest_merged_frame_is_valid():
    batcher, sent = bursting()
    for _ in range(DELTA_COUNT_MAX + 1):
        batcher.send(ANN, push(bytes(HELD_BYTES_MAX - 20)), 1)
    assert (len(sent), len(deltas(sent, ANN))) == (1, DELTA_COUNT_MAX)


def test_each_peer_gets_the_same_deltas_in_the_same_order():
    random, (batcher, sent), given, now_us = Stream(bytes(32), "pushes", ANN), recording(), [], 0
    for number in range(2_000):
        now_us += random.below(WINDOW_US // 4)
        hops, is_aside = {0: (1, 1), 1: (2, 0)}.get(random.below(20), (1, 0))
        frame = push(number.to_bytes(2), hops=hops, is_aside=is_aside)
        given.append(((ANN, BOB)[random.below(2)], frame))
        batcher.send(*given[-1], now_us)
        assert batcher.deadline is None or now_us < batcher.deadline <= now_us + WINDOW_US
    batcher.flush()
    assert len(sent) < len(given)
    for peer in (ANN, BOB):
        assert deltas(sent, peer) == deltas(given, peer)
