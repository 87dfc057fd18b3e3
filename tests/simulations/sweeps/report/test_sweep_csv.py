import pytest

from simulations.sweeps.by_setting import SettingSummary
from tests.simulations.sweeps.report.sweeps_helpers import (
    delivered,
    lines_of,
    refused,
    reported,
    row,
)


def test_the_csv_has_intervals_over_seeds_without_repeats(tmp_path):
    dead = {"scenario": "mine", "settings": {}, "seed": 3, "turn": 0, "died": -9}
    rows = [row(0, delivered(10), refused()), row(1, delivered(11)), row(2, delivered(12))]
    made = reported(tmp_path, *rows, row(0, delivered(99), turn=1), dead)
    figures = {each["figure"]: each for each in lines_of(tmp_path / "report.csv")}
    slowest = figures["delivery_max_ms"]
    bounds = [float(slowest[key]) for key in ("low", "mean", "high")]
    assert bounds == pytest.approx([8.516, 11, 13.484], abs=0.001)
    assert (slowest["seeds"], slowest["failed_seeds"]) == ("3", "1")
    assert float(figures["refused_stale"]["mean"]) == pytest.approx(1 / 3)
    assert "11 [8.52, 13.5] (3 of 4 seeds)" in made.markdown
    runs = lines_of(tmp_path / "report-runs.csv")
    assert [each["refused_stale"] for each in runs] == ["1", "0", "0", ""]


def test_what_was_not_measured_is_absent_and_one_seed_has_no_interval():
    group = SettingSummary({})
    group.add(row(0, refused()))
    assert group.to_plain()["bytes_per_s"] is None
    assert group.to_plain()["measurements"] == {
        "writes_accepted": {"mean": 0, "seeds": 1},
        "writes_refused": {"mean": 1, "seeds": 1},
        "refused_stale": {"mean": 1, "seeds": 1},
    }
