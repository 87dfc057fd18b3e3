from __future__ import annotations

from simulations.sweeps.by_setting import SettingSummary


def test_a_setting_counts_each_failed_seed_once_and_no_repeat_in_its_figures() -> None:
    good = {"digest": "a", "violations": [], "cpu_s": 1, "virtual_us": 2e6, "converged_us": 3e6}
    group = SettingSummary({})
    for row in (
        {**good, "seed": 0, "traffic": {"eu>us": 600}},
        {**good, "seed": 0, "turn": 1, "cpu_s": 50, "converged_us": 9e6},
        {**good, "seed": 1, "violations": ["P9"], "converged_us": None},
        {**good, "seed": 1, "violations": ["P9"], "turn": 1},
        {**good, "seed": 2, "converged_us": 1e6},
        {**good, "seed": 2, "turn": 1, "digest": "b"},
        {"seed": 3, "died": -9},
    ):
        group.add(row)
    assert group.cells() == ["4", "3", "1", "3", "0.3", "1"]
    assert SettingSummary({}).cells() == ["0", "0", "–", "–", "–", "–"]
