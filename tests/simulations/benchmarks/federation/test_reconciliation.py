from __future__ import annotations

import pytest

from simulations.benchmarks.federation import network
from simulations.benchmarks.federation.reconciliation import Outcome, ReconciliationReport

pytestmark = pytest.mark.slow


@pytest.mark.release
def test_a_thousand_differences_among_a_million_cost_no_more_bytes_than_their_goals() -> None:
    """Runs at full size, because sparser differences cost more bytes each."""
    found = {each.name: each for each in network.reconciliation.measure().outcomes}
    for name, bytes_max in (("spread", 55), ("newest", 14), ("heads", 14), ("nothing", 100)):
        assert found[name].found == found[name].differences
        assert found[name].bytes_each <= bytes_max


def test_requesting_deltas_that_do_not_differ_misses_the_goal(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    vain = Outcome("nothing", 0, 50, 90, 90.0, 0.1, 2, 353.0, 100.0, False)
    report = ReconciliationReport(1_000, 10, 0.1, (vain,))
    monkeypatch.setattr(network.reconciliation, "measure", lambda *_: report)
    rows = network._reconciliation({"reconciled": 1_000, "differences": 10}, 1)
    assert [row.value for row in rows if not row.goal_met] == [50]
