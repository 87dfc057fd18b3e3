from tests.compatibility.release import LAST_RELEASE
from tests.support import tiers
from tests.support.assign_release import too_costly


def test_a_costly_test_leaves_unless_it_is_the_cheapest_of_its_file():
    assert too_costly({"cheap": 4, "costly": 6}) == {"costly"}
    assert too_costly({"costly": 6, "costlier": 7}) == {"costlier"}


def test_a_test_keeps_its_cheapest_cases_and_the_last_release():
    assert too_costly({"t[a]": 0.5, "t[b]": 1, "t[c]": 1.5}) == {"t[c]"}
    assert too_costly({"t[a]": 3, "t[b]": 4, f"t[{LAST_RELEASE}]": 9}) == {"t[b]"}


def test_the_list_selects_only_its_cases(monkeypatch):
    monkeypatch.setattr(tiers, "RELEASE", {"file.py": ["t[1]"]})
    assert tiers.is_release_test("file.py::t[1]")
    assert not tiers.is_release_test("file.py::t[12]")
    assert not tiers.is_release_test("other.py::t[1]")
