from dataclasses import replace

import pytest
import trio
import trio.testing

from hive.errors import ConfigError
from simulations.benchmarks.federation import replication
from simulations.benchmarks.federation.sustained_rate import Run
from simulations.benchmarks.fixtures.single_writes import CLIENT_COUNT, offer


@pytest.mark.slow
@pytest.mark.release
def test_a_writer_and_a_receiver_are_measured_apart():
    report = replication.measure(sustain_s=2, agent_count=8, writer_rate=10)
    assert report.writer.offered_per_s in (10, 7)
    for run in (report.writer, report.receiver):
        assert 0 < run.accepted_per_s <= run.offered_per_s
        assert 0 < run.delay_p50_ms <= run.delay_p99_ms
        assert run.core_count > 0
    assert "receiver" in report.text()


def test_a_rate_is_not_sustained_with_missing_writes_a_long_delay_or_a_lagging_index():
    delays = {"delay_p50_ms": 50, "delay_p99_ms": 200}
    run = Run(offered_per_s=500, accepted_per_s=500, index_lag_s=1, core_count=0.9, **delays)
    assert run.is_sustained
    for fault in ({"accepted_per_s": 490}, {"delay_p99_ms": 1_001}, {"index_lag_s": 6}):
        assert not replace(run, **fault).is_sustained


@pytest.mark.parametrize(("answer_s", "count"), [(0.01, 200), (1.5, 2 * CLIENT_COUNT - 14)])
def test_slow_answers_lower_the_accepted_rate(answer_s, count):
    ids = map(str, range(1_000))

    async def write():
        await trio.sleep(answer_s)
        return next(ids)

    async def run():
        return await offer(write, rate=100, seconds=2)

    assert len(trio.run(run, clock=trio.testing.MockClock(autojump_threshold=0))) == count


def test_sustained_rates_are_not_combined_with_a_load_curve():
    with pytest.raises(ConfigError, match="sustain_s"):
        replication.measure(sustain_s=60, org_count=2)
