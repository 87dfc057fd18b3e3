"""The token bucket that every rate limit uses."""

from __future__ import annotations

from hive.protocol.limits.token_bucket import Rate, TokenBucket, TokenBuckets
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId
from tests.protocol.membership.helpers import PEERS


def test_frequent_refills_lose_no_fraction_of_a_token():
    bucket = TokenBucket(Rate.of(3, burst=2))
    assert sum(bucket.take(now_us) for now_us in range(0, 10 * SECOND_US + 1, 1_000)) == 2 + 30


def test_a_refused_take_spends_nothing_and_succeeds_at_the_predicted_time():
    bucket = TokenBucket(Rate.of(3, burst=5))
    assert bucket.take(0, 4)
    at = bucket.ready_at(2)
    assert (bucket.take(at - 1, 2), bucket.take(at, 2)) == (False, True)


def test_debt_is_repaid_before_the_next_token():
    bucket = TokenBucket(Rate.of(1, burst=1))
    bucket.spend(3)
    assert (bucket.tokens, bucket.has(0), bucket.ready_at()) == (-2, False, 3 * SECOND_US)


def test_new_names_evict_the_fullest_bucket():
    buckets = TokenBuckets(burst=2, refill_us=10, names_max=2)
    assert buckets.take("heavy", 0, 2)
    assert all(buckets.take(name, 0) for name in "abc")
    assert (buckets.take("heavy", 0), buckets.ready_at("heavy")) == (False, 10)


def test_a_token_bucket_allows_its_burst_and_then_its_refill_rate() -> None:
    budget: TokenBuckets[PeerId] = TokenBuckets(burst=3, refill_us=10, names_max=2)
    assert [budget.take(PEERS[1], 0) for _ in range(4)] == [True, True, True, False]
    assert [budget.take(PEERS[1], 10) for _ in range(2)] == [True, False]
    assert budget.take(PEERS[2], 10)
    assert budget.take(PEERS[3], 10), "a third peer makes room, it is not refused"
