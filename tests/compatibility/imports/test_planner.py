from importlib import import_module

import pytest
from hive.importers.marks import Marks

from hive.importers.files import read

pytestmark = pytest.mark.integration


def test_the_released_planner_still_plans(tmp_path):
    released = import_module("hive.importers.planning")
    (tmp_path / "a.md").write_text("One.\n\nTwo.")
    document = read(tmp_path / "a.md", "a.md")
    stored = released.Stored("id", document.items[0], None)
    planner = released.Planner("home", Marks(None), [stored], [document])
    plan = planner.plan(document, again=False, keep_old=False)
    assert (plan.known, plan.added) == ({stored.item: stored}, document.items[1:])
