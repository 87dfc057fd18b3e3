"""The request size follows a link's bandwidth, whatever its latency."""

import pytest

from hive.protocol.reconciliation.pace import Pace
from hive.protocol.settings.reconciliation import ReconciliationConfig


def sizes_on(latency_ms, delta_us):
    """The request sizes once they have settled."""
    pace, sizes = Pace(ReconciliationConfig()), []
    for _ in range(30):
        pace.begin(0)
        pace.heard(latency_ms * 1_000 + delta_us, 0)
        ended_us = latency_ms * 1_000 + pace.size * delta_us
        pace.end(pace.size, ended_us, ended_us, is_in_vain=False)
        assert pace.rests_until == ended_us
        sizes.append(pace.size)
    return sizes[10:]


@pytest.mark.parametrize(
    ("latency_ms", "delta_us"), [(150, 300), (150, 1_200), (150, 20_000), (450, 5_000)]
)
def test_the_round_trip_takes_little_of_a_request(latency_ms, delta_us):
    work_us = min(sizes_on(latency_ms, delta_us)) * delta_us
    assert work_us >= 8 * latency_ms * 1_000


@pytest.mark.parametrize(("delta_us", "most"), [(1_000, 250), (8_000_000, 2)])
def test_a_request_to_a_nearby_peer_stays_short(delta_us, most):
    assert 1 <= max(sizes_on(1, delta_us)) <= most
