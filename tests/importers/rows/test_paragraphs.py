"""Paragraphs and rows without an id: across agents, and after an erasure."""

from pathlib import Path

import pytest

from tests.support.importers.spaces import write

pytestmark = pytest.mark.integration
NAMED = ("--sync", "--yes", "--source", "s")
PEOPLE = "name,city,visits\nIda,Linz,1\nBo,Linz,7\nCy,Wien,8\nDi,Ulm,9\n"
both_modes = pytest.mark.parametrize("options", [(), NAMED], ids=["plain", "named"])


@pytest.fixture(scope="module")
def job(opened):
    grant = {"prefix": "home", "actions": ["recall", "remember", "supersede"]}
    opened[1].agent_issue(name="job", capabilities=[grant])
    return "-a", "job"


def erase(space, part="Ida"):
    space.client.forget([memory["id"] for memory in space.memories() if part in memory["text"]])


def test_two_agents_edit_a_named_note_in_turns(space, job):
    space.load("a.md", "Kept.\n\nThe gate closes at 9.\n\nDeleted.", "--source", "s")
    gate = space.id("The gate closes at 9.")
    for hour, agent in ((10, job), (9, ()), (11, job)):
        text = f"The gate closes at {hour}."
        space.load(f"{hour}.md", f"{text}\n\nKept.", "--source", "s", *agent)
        assert (space.texts(), space.client.get(gate)["text"]) == (["Kept.", text], text)


@both_modes
def test_an_erased_paragraph_stays_out_under_another_heading_and_agent(space, job, options):
    note = "# Allergies\n\n## Ida\n\nNuts\n\n## Bo\n\nNuts\n"
    space.load("a.md", note, *options)
    erase(space)
    space.load("a.md", note.replace("Allergies", "Food"), *options, *job)
    assert [text for text in space.texts() if "Food" in text] == ["Food > Bo\n\nNuts"]


def test_an_erased_paragraph_stays_out_of_another_file_of_a_named_folder(space):
    write("d/a.md", "# A\n\nIda is ill.\n\nKept.")
    space.load("d", None, *NAMED)
    erase(space)
    write("d/a.md", "# A\n\nKept.")
    write("d/b.md", "# B\n\nIda is ill.")
    space.load("d", None, *NAMED)
    assert space.texts() == ["A\n\nKept."]


def test_a_note_is_edited_and_named_at_once(space):
    space.is_named = False  # it is about sources that only their paths identify
    space.load("a.md", "# A\n\nThe gate closes at 9.\n\nIda is ill.")
    erase(space)
    done = space.load("a.md", "# A B\n\nThe gate closes at 10.\n\nIda is ill.", *NAMED)
    assert (done["updated"], space.texts()) == (1, ["A B\n\nThe gate closes at 10."])


def test_the_key_of_a_named_folder_does_not_apply_to_its_other_files(space):
    for name, content in {"a.md": "Note.", "b.csv": "sku,text\n1,row", "c.log": "Line."}.items():
        write(f"d/{name}", content)
    space.load("d", None, *NAMED, "--key", "sku")
    assert space.load("d", None, *NAMED)["known"] == 3


@both_modes
def test_an_erased_row_stays_out_while_most_of_its_cells_remain(space, options):
    options = options or ["--keep-old"]
    space.load("a.csv", PEOPLE, *options)
    erase(space)
    for name, cells in (("a", "Linz,2"), ("a", "Graz,1"), ("b", "Linz,3")):
        space.load(f"{name}.csv", PEOPLE.replace("Linz,1", cells), *options)
        assert "Ida" not in str(space.texts())
    assert space.load("b.csv", None, *options, "--again")["imported"] == 1
    assert space.load("b.csv", PEOPLE.replace("Linz,1", "Linz,4"), *options)["imported"] == 1


@pytest.mark.parametrize(
    "rows",
    ["Ida,Linz,1\nMax,Linz,1", "Bo,Linz,1", "Ida,Linz,2\nMax,Linz,1"],
    ids=["beside the erased row", "edit of a stored row", "beside a closer row"],
)
def test_an_erased_row_does_not_keep_out_a_similar_one(space, rows):
    space.load("a.csv", PEOPLE, *NAMED)
    erase(space)
    assert space.load("a.csv", f"name,city,visits\n{rows}", *NAMED)["imported"] == 1
    assert "Ida" not in str(space.texts())


def test_an_erased_text_stays_out_with_other_cells_and_its_labels_stay_usable(space):
    space.load("a.csv", "text,tags,kind\nIda is ill,hr,note", *NAMED)
    erase(space)
    assert space.load("a.csv", "text,tags,kind\nBo is back,hr,note", *NAMED)["imported"] == 1
    assert space.load("a.csv", "text,tags,kind\nIda is ill,x,y", *NAMED)["imported"] == 0


@pytest.mark.parametrize("gains_ids", [False, True])
def test_an_erased_row_stays_out_when_its_table_loses_or_gains_ids(space, gains_ids):
    tables = ["id,name,city\n1,Ida,Linz\n2,Bo,Ulm", "name,city\nIda,Linz\nBo,Ulm"]
    space.load("a.csv", tables[gains_ids])
    erase(space)
    assert space.load("a.csv", tables[not gains_ids], "--keep-old")["forgotten"] == 1
    assert "Ida" not in str(space.texts())


def test_an_erased_row_stays_out_when_its_ids_are_replaced_by_a_new_key(space):
    space.load("a.csv", "id,sku,text\n1,x,Ida 1\n2,y,b", *NAMED)
    erase(space)
    space.load("a.csv", "id,sku,text\n1,x,Ida 2\n2,y,b", *NAMED, "--key", "sku")
    assert space.texts() == ["b"]


def test_a_note_of_a_named_folder_does_not_replace_one_from_the_same_template(space):
    write("d/bo.md", "Customer\n\nPays on time\n\nBo lives in Ulm")
    space.load("d", None, *NAMED)
    Path("d/bo.md").unlink()
    write("d/cy.md", "Customer\n\nPays on time\n\nCy lives in Ulm")
    assert space.load("d", None, *NAMED)["updated"] == 0
    assert space.texts() == ["Customer", "Cy lives in Ulm", "Pays on time"]


def test_an_erased_row_stays_out_of_another_table_of_its_folder(space):
    write("d/open.csv", "id,text\n1,Ida\n2,b")
    write("d/closed.csv", "id,text\n3,c")
    space.load("d", None, *NAMED)
    erase(space)
    write("d/open.csv", "id,text\n2,b")
    write("d/closed.csv", "id,text\n3,c\n1,Ida")
    space.load("d", None, *NAMED)
    assert space.texts() == ["b", "c"]


def test_erased_front_matter_stays_out_of_a_named_note(space):
    note = "---\nstatus: draft\nauthor: Ida Berg\nround: 1\n---\nUse tabs"
    space.load("a.md", note, *NAMED)
    erase(space, "")
    space.load("a.md", note.replace("draft", "final"), *NAMED)
    assert space.texts() == []


def test_keep_old_only_adds_to_a_named_note(space):
    for hour in (9, 10):
        space.load("a.md", f"The gate closes at {hour}.", "--source", "s", "--keep-old")
    assert len(space.texts()) == 2


def test_a_dry_run_shows_the_edit_of_a_named_note(space):
    space.load("a.md", "Gate at 9.", *NAMED)
    done = space.load("b.md", "Gate at 10.", *NAMED, "--dry-run")
    assert done["examples"] == {"update": ["Gate at 9. -> Gate at 10."]}
