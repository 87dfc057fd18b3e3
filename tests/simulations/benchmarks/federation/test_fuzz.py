"""A live node under fuzzed datagrams and frames, in short; `hive bench fuzz` throws a million."""

from __future__ import annotations

import json

import pytest

from hive.protocol.messages import Push
from hive.protocol.refusals import REASONS
from simulations.benchmarks.federation import fuzz

pytestmark = pytest.mark.slow


@pytest.mark.release
def test_a_fuzzed_node_answers_raises_nothing_and_stays_in_its_bounds() -> None:
    report = fuzz.measure(datagrams_count=4_000, frames_count=6_000, seed=7)
    assert report.frames_sent == 6_000
    assert report.datagrams_sent + report.datagrams_unread == 4_000
    assert report.escapes == 0
    assert report.answers
    assert report.goal_met
    assert sum(report.drops.values()) > 500
    assert Push.LABEL in report.recorded
    assert max(REASONS[code].step for code in report.refused) >= 5, "deltas passed the codec"
    assert "over_budget" not in report.refused
    assert json.loads(json.dumps(report.as_dict()))["goal_met"]
    assert "uncaught" in report.text()
