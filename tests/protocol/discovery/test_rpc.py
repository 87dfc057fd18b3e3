"""Exchanges: request ids bound to peers, retransmission and adaptive timeouts."""

from __future__ import annotations

import pytest

from hive.protocol.discovery.messages import Ping, decode_message_untrusted
from hive.protocol.discovery.rpc import Rpc
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream

CONFIG = DiscoveryConfig()
PEER, OTHER = PeerId(b"p" * 20), PeerId(b"o" * 20)


def begin(now_us: int = 0) -> tuple[Rpc[str], int]:
    rpc: Rpc[str] = Rpc(CONFIG, Stream(b"s", "rpc"))
    send = rpc.ask(PEER, Ping, "why", now_us)
    assert send is not None
    message = decode_message_untrusted(send.payload)
    return rpc, message.request


def test_a_reply_is_accepted_only_from_the_queried_peer() -> None:
    rpc, request = begin()
    assert rpc.answered(OTHER, request, 1) is None
    assert rpc.answered(PEER, request + 1, 1) is None
    exchange = rpc.answered(PEER, request, 1)
    assert exchange is not None
    assert exchange.purpose == "why"


def test_a_duplicate_reply_is_ignored() -> None:
    rpc, request = begin()
    assert rpc.answered(PEER, request, 50_000) is not None
    estimate = rpc.timeout_us(PEER)
    assert rpc.answered(PEER, request, 90_000) is None
    assert rpc.timeout_us(PEER) == estimate
    assert rpc.deadline is None


def test_the_timeout_doubles_from_the_third_try_and_the_last_try_fails() -> None:
    rpc, _ = begin()
    times, failed = [], []
    while rpc.deadline is not None:
        times.append(rpc.deadline)
        sends, failed = rpc.expire(rpc.deadline)
        assert len(sends) == (1 if len(times) < 5 else 0)
    assert times == [150_000, 300_000, 600_000, 1_200_000, 2_400_000]
    assert [exchange.peer for exchange in failed] == [PEER]


def test_a_timeout_handled_late_is_extended_once() -> None:
    rpc, request = begin()
    assert rpc.expire(150_000 + 90_000) == ([], [])
    assert rpc.deadline == 240_000 + 90_000
    assert len(rpc.expire(330_000 + 90_000)[0]) == 1  # not extended a second time
    assert rpc.answered(PEER, request, 500_000) is not None


def test_an_early_tick_does_nothing() -> None:
    rpc, _ = begin()
    assert rpc.expire(149_999) == ([], [])
    assert rpc.deadline == 150_000


def test_timeout_follows_rfc_6298() -> None:
    rpc, request = begin()
    rpc.answered(PEER, request, 40_000)
    assert rpc.round_trip_us(PEER) == 40_000
    assert rpc.timeout_us(PEER) == 40_000 + 4 * 20_000
    for _ in range(300):
        send = rpc.ask(PEER, Ping, "again", 0)
        assert send is not None
        rpc.answered(PEER, decode_message_untrusted(send.payload).request, 40_000)
    assert rpc.timeout_us(PEER) <= 42_000


@pytest.mark.parametrize(("number", "round_trip_us"), [(0, 160_000), (1, 10_000)])
def test_the_round_trip_is_measured_from_the_try_that_was_answered(
    number: int, round_trip_us: int
) -> None:
    rpc, request = begin()
    (again,), _ = rpc.expire(150_000)
    ids = request, decode_message_untrusted(again.payload).request
    assert rpc.answered(PEER, ids[number], 160_000) is not None
    assert rpc.round_trip_us(PEER) == round_trip_us


def test_a_reply_to_a_try_that_was_never_sent_is_ignored() -> None:
    rpc, request = begin()
    rpc.expire(150_000)
    assert rpc.answered(PEER, request + 2, 160_000) is None
    assert len(rpc) == 1


def test_the_timeout_adapts_to_a_peer_that_became_slow() -> None:
    rpc, request = begin()
    rpc.answered(PEER, request, 1_000)
    tries = []
    for turn in range(1, 20):
        now_us = turn * 10_000_000
        first = rpc.ask(PEER, Ping, "why", now_us)
        assert first is not None
        sent = [first]
        while rpc.deadline is not None and rpc.deadline < now_us + 300_000:
            sent += rpc.expire(rpc.deadline)[0]
        tries.append(len(sent))
        rpc.answered(PEER, decode_message_untrusted(first.payload).request, now_us + 300_000)
    assert tries[0] > 2
    assert tries[1:] == [1] * 18


def test_a_new_peer_gets_a_clamped_timeout_estimated_from_all_peers() -> None:
    rpc, request = begin()
    rpc.answered(PEER, request, 100_000)
    assert rpc.timeout_us(OTHER) == 100_000 + 4 * 50_000
    rpc, request = begin()
    rpc.answered(PEER, request, 10_000_000)
    assert rpc.timeout_us(PEER) == CONFIG.rto_max_us
    assert rpc.timeout_us(OTHER) == CONFIG.hedge_us
    rpc, request = begin()
    rpc.answered(PEER, request, 1_000)
    assert rpc.timeout_us(OTHER) == CONFIG.rto_initial_us


def test_timeout_never_leaves_its_bounds() -> None:
    for sample_us in (1, 10**9):
        rpc, request = begin()
        rpc.answered(PEER, request, sample_us)
        assert CONFIG.rto_min_us <= rpc.timeout_us(PEER) <= CONFIG.rto_max_us


def test_exchanges_and_estimates_are_bounded() -> None:
    config = DiscoveryConfig(exchanges_max=256, lookups_max=2, estimates_max=8)
    rpc: Rpc[str] = Rpc(config, Stream(b"s", "rpc"))
    asked = 0
    for index in range(300):
        asked += rpc.ask(PeerId(index.to_bytes(20, "big")), Ping, "", 0) is not None
    assert asked == len(rpc) == 256


def test_abandoning_a_peer_ends_its_exchanges() -> None:
    rpc, _ = begin()
    assert [exchange.purpose for exchange in rpc.abandon(PEER)] == ["why"]
    assert rpc.deadline is None


def test_after_a_failed_exchange_the_next_one_starts_with_a_long_timeout() -> None:
    rpc, _ = begin()
    while rpc.deadline is not None:
        rpc.expire(rpc.deadline)
    asked = rpc.ask(PEER, Ping, "again", 10_000_000)
    assert asked is not None
    try_count = 1
    while rpc.deadline is not None and rpc.deadline < 15_000_000:
        try_count += len(rpc.expire(rpc.deadline)[0])
    assert rpc.answered(PEER, decode_message_untrusted(asked.payload).request, 15_000_000)
    assert try_count <= 4
    assert rpc.timeout_us(PEER) == CONFIG.rto_max_us
