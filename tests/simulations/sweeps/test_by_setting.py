from __future__ import annotations

from simulations.sweeps.by_setting import SettingSummary, link_notes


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


def speed(mbit_s, *, is_too_slow=False, violations=(), shape=None):
    group = SettingSummary({"link_mbit_s": mbit_s})
    measurements = {"congestion": {"is_too_slow": is_too_slow}}
    row = {"seed": 0, "digest": "a", "violations": violations, "cpu_s": 1}
    group.add(row | {"measurements": measurements, "shape": shape or {}})
    return group


def test_a_speed_passes_only_if_no_link_was_saturated_and_no_seed_failed():
    failing = [speed("1", is_too_slow=True), speed("2", violations=["P9"])]
    too_slow = "The links were too slow for the load in 1 of 1 seeds with link_mbit_s=1."
    assert link_notes(failing) == [too_slow]
    assert link_notes([*failing, speed("8")])[:2] == [
        too_slow,
        "The links carried the load in 1 of 1 seeds with link_mbit_s=8.",
    ]


def test_a_sample_never_says_that_a_speed_is_enough():
    sample = speed("8", shape={"nodes": 1_000, "nodes_run": 156, "cells": 20, "whole_cells": 2})
    (note,) = link_notes([sample])
    assert "only a whole run shows that a speed is enough" in note
