"""Equal content alone does not make a new file the renamed version of a missing one."""

import shutil
from pathlib import Path

import pytest

from hive.importers.rows.locating.renames import keeps_words
from tests.support.importers.spaces import write

pytestmark = pytest.mark.integration
NOTE = "Pays cash\n\nWants mail"
FORMS = pytest.mark.parametrize(
    ("name", "form"),
    [("d/{}.md", NOTE), ("d/{}/a.md", NOTE), ("d/{}.csv", "id,text\n1,Pays cash\n2,Wants mail")],
    ids=["note", "folder", "table"],
)


def load_anna(space, name, form):
    Path("d").mkdir()
    write(name.format("anna"), form)
    space.load("d")


def replace_by_bert(space, name):
    new = Path(name.format("bert"))
    new.parent.mkdir(exist_ok=True)
    shutil.copy2(name.format("anna"), new)
    Path(name.format("anna")).unlink()
    return space.load("d", None, "--sync", "--yes")


@FORMS
def test_erasing_a_person_leaves_the_equal_file_that_replaced_theirs(space, name, form):
    load_anna(space, name, form)
    assert replace_by_bert(space, name)["removed"] == 2
    assert space.client.call("subject_erase", term="anna", prefix=space.name)["entries"]
    space.load("d")
    assert space.texts() == ["Pays cash", "Wants mail"]


@FORMS
def test_erased_text_stays_out_of_a_file_that_may_be_renamed(space, name, form):
    load_anna(space, name, form)
    space.client.forget([space.id("Pays cash")])
    assert len(replace_by_bert(space, name)["withheld"]) == 1
    space.load("d", None, "--sync")
    assert space.texts() == ["Wants mail"]


def test_erasing_a_former_name_reaches_the_renamed_file(space):
    load_anna(space, "d/{}.md", NOTE)
    Path("d/anna.md").rename("d/client.md")
    assert space.load("d")["refreshed"] == 2
    space.client.call("subject_erase", term="anna", prefix=space.name)
    space.load("d")
    assert space.texts() == []


@pytest.mark.parametrize(
    ("old", "new", "is_rename"),
    [
        ("Ann Lee.txt", "/old/lee_ann.md", True),
        ("stock-monday.csv", "stock-tuesday.csv", True),
        ("stock_2026-01-17.csv", "stock_2026-01-18.csv", True),
        ("stock-20260117-0930.csv", "stock-20260118-0931.csv", True),
        ("patient-17.csv", "2026/patient-17 (left).csv", True),
        ("visit-2026-01-17.md", "visit-2026-01-18.md", False),
        ("patient-17.md", "patient-18.md", False),
        ("patient-17.csv", "patient-18.csv", False),
        ("patient-2017.csv", "patient-2018.csv", False),
        ("patient-17.csv", "2026-01-17/patient-18.csv", False),
        ("ward-1-bed-2.csv", "ward-2-bed-1.csv", False),
    ],
)
def test_a_name_keeps_its_numbers_and_only_a_table_may_change_its_date(old, new, is_rename):
    assert keeps_words(old, [new], is_table=old.endswith(".csv")) == is_rename


def test_erasing_a_numbered_table_leaves_the_next_one(space):
    space.is_named = False
    form = "id,text\n1,Pays cash\n2,Wants mail"
    space.load("d/patient-17.csv", form)
    shutil.copy("d/patient-17.csv", "d/patient-18.csv")
    Path("d/patient-17.csv").unlink()
    assert space.load("d", None, "--sync", "--yes")["refreshed"] == 0
    space.client.call("subject_erase", term="patient-17", prefix=space.name)
    assert [each["source"] for each in space.memories()] == ["patient-18.csv:2", "patient-18.csv:3"]
