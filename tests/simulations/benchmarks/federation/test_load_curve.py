import pytest

from hive.errors import ConfigError
from simulations.benchmarks.federation import replication


@pytest.mark.slow
@pytest.mark.release
def test_the_load_curve_follows_writes_of_known_and_new_agents_to_every_node():
    report = replication.measure(org_count=1, rate_min=10, rate_max=10, step_s=2)
    assert [series.name for series in report.series] == ["known agents", "new agents"]
    for series in report.series:
        (point,) = series.points
        assert 0 < point.accepted_per_s <= point.offered_per_s
        assert point.delay_p99_ms > 0
    assert report.goal_met
    assert "new agents" in report.text()


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"rate_min": 0}, "rate_min"),
        ({"rate_max": 5}, "rate_min"),
        ({"step_s": 60}, "8,192"),
        ({"baseline": "old/bin/hive"}, "cannot take turns"),
    ],
)
def test_a_load_curve_that_cannot_be_measured_is_refused(settings, message):
    with pytest.raises(ConfigError, match=message):
        replication.measure(org_count=2, **settings)
