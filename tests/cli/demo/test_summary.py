from __future__ import annotations

import pytest

from cli.demo.stage import Stage, require
from cli.demo.summary import as_data, as_text
from hive.testbed.member import DemoFailed


def test_missed_goal_is_shown_and_is_no_failure() -> None:
    stage = Stage(act_name="spreading")
    stage.figure("slow", 300.0, "ms", 200.0)
    stage.figure("samples", 240)
    verdict, row = as_text(stage, "").strip().splitlines()
    assert "slower than the goal: slow" in verdict
    assert row.split() == ["spreading", "slow", "300.00", "ms", "goal", "≤", "200", "✗"]
    data = as_data(stage, "")
    assert (data["is_good"], data["is_fast"]) == (True, False)


def test_a_failed_check_names_its_step_and_reason() -> None:
    with pytest.raises(DemoFailed, match="lost"):
        require(False, "two memories were lost")
    stage = Stage(act_name="crashing")
    assert "failed in crashing: two memories were lost" in as_text(stage, "two memories were lost")
