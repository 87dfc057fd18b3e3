import pytest

from simulations.benchmarks.single_node import scale

pytestmark = pytest.mark.slow


@pytest.mark.release
def test_the_scale_benchmark_measures_each_call_on_both_nodes():
    report = scale.measure(namespace_count=20, agent_count=200, call_count=50, round_count=1)
    assert report.agent_count == 200
    assert all(min(pair) > 0 for pair in report.call_cpu_ms.values())
    assert "start with 200 agents" in report.text()
