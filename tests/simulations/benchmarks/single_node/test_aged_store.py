"""The benchmark of an aged store runs, and its aged home really has a past."""

import sys

import pytest

from simulations.benchmarks.single_node import aged_store

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")]


def test_it_reports_every_call_the_kept_bytes_and_the_memory(monkeypatch):
    monkeypatch.setattr(aged_store, "ROUND_COUNT", 1)
    monkeypatch.setattr(aged_store, "is_idle", lambda pid: True)
    report = aged_store.measure_aged(ended_count=300, call_count=70)
    assert (report.live_count, report.ended_count, len(report.heap_bytes)) == (30, 300, 2)
    assert 100 < report.kept_bytes["store"] < 500
    assert all(call.new_ms > 0 and call.name in report.text() for call in report.calls)
