"""Equal content alone does not make a new file the renamed version of a missing one."""

import shutil
from pathlib import Path

import pytest

from hive.importers.rows.renames import keeps_words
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


def test_only_a_table_may_change_the_numbers_in_its_name():
    assert keeps_words("Ann Lee.txt", "/old/lee_ann.md", is_table=False)
    assert keeps_words("stock-monday-17.csv", "stock-tuesday-18.csv", is_table=True)
    assert not keeps_words("patient-17.md", "patient-18.md", is_table=False)
