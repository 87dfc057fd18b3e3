"""The rules that assign tests to tiers by their cost."""

from tests.support import tiers
from tests.support.assign_tiers import MAIN_SCENARIOS, entries, too_costly


def test_only_costly_tests_leave_the_default_tier():
    assert too_costly({"cheap": 0.01, "costly": 0.5}) == {"costly"}
    assert too_costly({}) == set()


def test_a_file_keeps_its_cheapest_test_unless_that_takes_seconds():
    assert too_costly({"first": 0.9, "second": 0.5}) == {"first"}
    assert too_costly({"first": 3, "second": 2}) == {"first", "second"}


def test_a_main_scenario_stays_at_any_cost():
    assert too_costly({MAIN_SCENARIOS[0]: 30, "other": 0.5}) == {"other"}


def test_the_list_selects_exactly_the_costly_cases(monkeypatch):
    costly = {"every[1]", "every[2]", "some[1]", "plain"}
    names = [*costly, "some[12]", "plain_too"]
    listed = entries(costly, names)
    assert listed == ["every", "plain", "some[1]"]
    monkeypatch.setattr(tiers, "COSTLY", {"file.py": listed})
    assert {name for name in names if tiers.is_costly(f"file.py::{name}")} == costly
    assert not tiers.is_costly("other.py::plain")
