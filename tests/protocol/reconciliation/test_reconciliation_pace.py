"""The request size follows a link's bandwidth, whatever its latency."""

import pytest

from hive.protocol.reconciliation.config import ReconciliationConfig
from hive.protocol.reconciliation.pace import Pace


@pytest.mark.parametrize(
    ("latency_ms", "delta_us", "least", "most"),
    [(450, 100, 512, 512), (450, 5_000, 8, 64), (1, 20_000, 8, 16), (1, 4_000_000, 1, 1)],
)
def test_requests_shrink_only_when_that_makes_them_faster(latency_ms, delta_us, least, most):
    pace, sizes = Pace(ReconciliationConfig()), []
    for _ in range(30):
        pace.begin(0)
        pace.end(latency_ms * 1_000 + pace.size * delta_us, is_in_vain=False)
        sizes.append(pace.size)
    assert least <= min(sizes[10:]) <= max(sizes[10:]) <= most
