"""An import never takes one record for another, and a source is one thing."""

import subprocess
from pathlib import Path

import pytest

from hive.importers.earlier import marks_file
from tests.support.importers.spaces import run, write

pytestmark = pytest.mark.integration
SYNC = ("--sync", "--yes")
FORM = "Has the standard plan.\n\nPays by invoice.\n\nAgrees to marketing mail.\n\n"


def find(space, part):
    return [memory for memory in space.memories() if part in memory["text"]]


def erase(space, part):
    space.client.forget([memory["id"] for memory in find(space, part)])


def past(space, part):
    (memory,) = find(space, part)
    return str(space.client.history(memory["id"])["memories"])


def test_a_pinned_paragraph_is_replaced_by_its_edit_without_marks(space):
    space.load("a.md", "The gate closes at nine.")
    space.client.update(space.memories()[0]["id"], priority=9)
    assert space.load("a.md", "The gate closes at ten.", "--sync")["updated"] == 1
    assert space.texts() == ["The gate closes at ten."]
    assert marks_file(space.home).read_bytes() == b""


def test_a_stranger_on_the_line_of_an_erased_person_stays(space):
    space.load("team.md", "## Ann Weller\n\nOn leave until March.")
    space.load("team.md", "## Bob Tanaka\n\nApproves every large purchase.")
    run(space.home, "subject", "erase", "Ann Weller", "--yes")
    space.load("team.md")
    assert space.texts() == ["Bob Tanaka\n\nApproves every large purchase."]


@pytest.mark.parametrize("head", ["# {}", "---\ntitle: {}\n---", "---\nclient: {}\n---"])
def test_a_form_that_is_filled_in_for_another_person_gets_new_memories(space, head):
    for name in ("Ann", "Bob"):
        space.load("a.md", f"{head.format(name)}\n\n{FORM}")
    assert "Ann" not in past(space, "marketing")


@pytest.mark.parametrize("between", ["nobody", "Ann and Bob"])
def test_a_name_that_is_replaced_in_two_edits_starts_a_new_memory(space, between):
    for name in ("Ann", between, "Bob"):
        space.load("a.md", f"The desk by the window is assigned to {name}.")
    assert "Ann" not in past(space, "desk")


def test_a_table_from_the_same_template_does_not_continue_another_persons_row(space):
    tasks = "id,text\n1,Sign\n2,Get a laptop\n3,{} needs a visa"
    write("d/ann.csv", tasks.format("Ann"))
    space.load("d")
    id = space.id("Ann needs a visa")
    Path("d/ann.csv").unlink()
    write("d/bob.csv", tasks.format("Bob"))
    assert space.load("d", None, *SYNC)["removed"] == 3
    space.client.forget([id])
    write("d/bob.csv", tasks.format("Bob still"))
    assert space.load("d")["updated"] == 1


@pytest.mark.parametrize(
    ("suffix", "form"), [("md", FORM), ("csv", "id,text\n1,marketing")], ids=["note", "table"]
)
def test_a_sync_between_two_equal_forms_keeps_them_apart(space, suffix, form):
    write("d/office.md", "Lunch is at noon.")
    write(f"d/Ann.{suffix}", form)
    space.load("d")
    Path(f"d/Ann.{suffix}").unlink()
    space.load("d", None, *SYNC)
    write(f"d/Bob.{suffix}", form)
    space.load("d")
    assert "Ann" not in past(space, "marketing")


def test_an_earlier_version_of_an_erased_paragraph_stays_out_under_a_new_heading(space):
    for hour in ("nine", "ten"):
        space.load("a.md", f"The gate closes at {hour}.")
    erase(space, "gate")
    assert space.load("a.md", "# Gate\n\nThe gate closes at nine.")["withheld"] == ["a.md:3"]
    assert space.texts() == []


def test_a_note_of_a_named_folder_can_be_imported_alone(space):
    write("d/a.md", "The gate closes at nine.")
    space.load("d", None, "--source", "s")
    write("d/a.md", "The gate closes at ten.")
    assert run(space.home, "import", "d/a.md", "-n", space.name)["updated"] == 1
    space.load("d", None, "--source", "s")
    assert space.texts() == ["The gate closes at ten."]


def test_a_table_that_is_imported_alone_stays_part_of_its_folder(space):
    write("d/open.csv", "id,text\n1,Ann waits")
    write("d/done.csv", "id,text\n2,Bob paid")
    space.load("d")
    erase(space, "Ann")
    write("d/done.csv", "id,text\n2,Bob left\n1,Ann paid")
    assert run(space.home, "import", "d/done.csv", "-n", space.name)["withheld"] == ["done.csv:3"]
    space.load("d", None, *SYNC)
    assert space.texts() == ["Bob left"]


def test_a_withheld_paragraph_returns_with_its_disputes(space):
    bob = "## Bob\n\nOn leave."
    space.load("a.md", f"## Ann\n\nOn leave.\n\n{bob}")
    space.client.call("dispute", id=find(space, "Bob")[0]["id"], because="He is back")
    erase(space, "Ann")
    space.load("a.md", "Empty.")
    for _ in range(2):
        assert space.load("a.md", bob)["withheld"] == ["a.md:3"]
    space.load("a.md", None, "--again", "a.md:3")
    assert find(space, "Bob")[0]["disputed_by"]


def test_a_memory_names_the_file_that_has_it(space):
    write("d/Untitled.md", "Calls after four.\n\nAllergic to peanuts.")
    write("d/Ann.md", f"{FORM}Lives in Linz.")
    space.load("d")
    space.client.update(id := space.id("Allergic to peanuts."), priority=9)
    Path("d/Untitled.md").rename("d/Marta.md")
    Path("d/Ann.md").unlink()
    write("d/Bob.md", f"{FORM}Lives in Graz.")
    assert space.load("d", None, "--sync")["refreshed"] == 2
    renamed = space.client.get(id)
    assert (renamed["source"].endswith("Marta.md:3"), renamed["priority"]) == (True, 9)
    assert "Bob.md" in past(space, "marketing")
    assert "Ann" not in past(space, "marketing")
    assert space.load("d", None, "--sync")["refreshed"] == 0


def test_a_new_id_is_imported_with_the_text_of_an_erased_row(space):
    space.load("a.csv", "id,guest,text\n1,Cleo,Vegan\n3,Ann,Peanuts")
    erase(space, "Peanuts")
    for text in ("Peanuts", "Peanuts and fish"):
        space.load("a.csv", f"id,guest,text\n1,Cleo,Vegan\n4,Bob,{text}", *SYNC)
        assert space.texts() == [text, "Vegan"]


def test_an_erased_id_stays_out_when_respelt_or_moved_but_only_of_its_own_tables(space):
    write("d/open.csv", "id,name,status\n0970,Ann,open\n2000,Bob,open\n07,Cy,open\n7,Di,open")
    write("d/closed.csv", "id,name,status\n1,Ed,closed")
    space.load("d")
    for name in ("Ann", "Bob", "Cy"):
        erase(space, name)
    write("d/open.csv", "id,name,status\n970,Ann,late\n7,Di,late")
    write("d/closed.csv", "id,name,status\n1,Ed,closed\n2000,Bob,closed")
    write("d/parts.csv", "id,name,price\n2000,Fan,5")
    space.load("d", None, *SYNC)
    assert sorted(memory["metadata"]["name"] for memory in space.memories()) == ["Di", "Ed", "Fan"]
    assert "late" in find(space, "Di")[0]["text"]


def test_a_resembling_row_is_named_and_admitted_alone(space):
    space.load("a.csv", "name,city,visits\nIda,Linz,1\nIda Two,Ulm,5\nBo,Wien,7")
    erase(space, "Ida")
    write("a.csv", "name,city,visits\nIda Two,Ulm,5\nBo,Wien,7\nMax,Linz,1")
    for _ in range(2):
        assert space.load("a.csv")["withheld"] == ["a.csv:2", "a.csv:4"]
    assert "no row starts at a.csv:9" in space.fail("import", "a.csv", "--again", "a.csv:9")
    assert space.load("a.csv", None, "--again", "a.csv:4")["imported"] == 1
    space.load("a.csv", "name,city,visits\nIda,Linz,2\nBo,Wien,7\nMax,Linz,1")
    assert (len(find(space, "Max")), find(space, "Ida")) == (1, [])


def test_naming_a_folder_takes_over_its_deleted_files(space):
    for name in "ab":
        write(f"d/{name}.md", f"Note {name}")
    run(space.home, "import", "d", "-n", space.name)
    Path("d/a.md").unlink()
    assert space.load("d", None, "--source", "s")["outdated"] == 1
    Path("d").rename("e")
    space.load("e", None, "--source", "s", *SYNC)
    assert space.texts() == ["Note b"]


def test_a_forget_by_source_takes_all_of_it_and_no_other(space):
    write("d/a.md", "Dogs are welcome.\n\nLunch is at noon.")
    write("d/b.csv", "id,text\n1,Fan")
    run(space.home, "import", "d", "-n", space.name)
    ids = [memory["id"] for memory in space.memories()]
    space.client.update(space.id("Fan"), priority=9)
    write("d/a.md", "Dogs are welcome.\n\nNew.")
    space.load("d", None, "--source", "wiki")
    space.load("c.md", "Of another source.", "--source", "wiki/eu")
    space.load_links("l.csv", ["a,r,b"], "--source", "wiki/eu")
    write("wiki/e.md", "Of a folder.")
    space.load("wiki", None, "--source", "wiki2")
    space.client.forget_matching(prefix=space.name, source="wiki", contains="Dogs")
    assert len(space.texts()) == 4
    space.client.forget_matching(prefix=space.name, source="wiki", links=True)
    assert (space.texts(), space.objects()) == (["Of a folder.", "Of another source."], ["b"])
    assert {space.client.call("show", id=id)["state"] for id in ids} == {"forgotten"}


def test_an_undone_sync_restores_the_stances_on_links(space):
    space.load_links("a.csv", rows := ["a,r,b", "a,r,c", "a,r,d"])
    ids = {link["object"]: link["id"] for link in space.links()}
    space.client.call("dispute", id=ids["b"], because="It burst")
    space.client.call("confirm", id=ids["c"])
    for state in ([], rows, [], rows):
        space.load_links("a.csv", state, *SYNC)
    links = space.client.call("kg_query", entity="a", prefix=space.name)["links"]
    assert [link["object"] for link in links if link.get("disputed_by")] == ["b"]
    assert [link["object"] for link in links if link.get("confirmed_by")] == ["c"]


def test_syncing_earlier_files_ends_the_links_that_release_0_8_left(space):
    links = [{"subject": "s", "relation": "r", "object": name} for name in ("14", "16", "go")]
    space.client.link_many(links, namespace=space.name)
    for version in (16, 14, 16):
        space.load_links("a.csv", [f"s,r,{version}", "s,r,go"], "--sync")
    assert space.objects() == ["16", "go"]


def test_two_exports_in_one_folder_share_their_messages(space):
    def chat(*texts):
        messages = [{"uuid": text, "sender": "human", "text": text} for text in texts]
        return [{"uuid": "1", "name": "Plans", "chat_messages": messages}]

    write("d/1.json", chat("a", "b"))
    write("d/2.json", chat("a", "c"))
    assert space.load("d")["imported"] == 3
    Path("d/1.json").unlink()
    space.load("d", None, *SYNC)
    assert space.texts() == ["a", "c"]


def test_a_dry_run_shows_what_differs(space):
    table = "id,text,status\n1," + "word " * 60 + "{},x\n2,Fan,{}"
    space.load("a.csv", table.format("nine", "open"))
    long, cell = space.load("a.csv", table.format("ten", "shut"), "--dry-run")["examples"]["update"]
    assert ("nine -> " in long, long.endswith("ten")) == (True, True)
    assert cell == "Fan; status: open -> shut"


def test_where_finds_the_cells_of_a_table_without_text_and_totals_are_named(space):
    done = space.load("a.csv", "id,city,kg\n01,Linz,2\n02,Ulm,3\nTotal,,5")
    assert "a.csv:4 looks like a row of totals" in done["warnings"][0]
    for where in ({"city": "Linz"}, {"id": "01"}, {"kg": 2}):
        (found,) = space.client.memories(prefix=space.name, where=where)
        assert "Linz" in found["text"]


@pytest.mark.parametrize("is_repository", [True, False])
def test_ignored_files_are_named_and_ended_on_request(space, is_repository):
    write("d/.gitignore", "node_modules/\n*.local.md")
    for name in ("a.md", "my.local.md", "node_modules/b.md"):
        write(f"d/{name}", name)
    if is_repository:
        subprocess.check_call(["git", "init", "--quiet"])
    assert "git ignores: my.local.md, node_modules/b.md" in space.said("import", "d")
    space.load("d", None, "--no-gitignore")
    assert len(space.texts()) == 3
    space.load("d", None, "--gitignore", *SYNC)
    assert space.texts() == ["a.md"]


@pytest.mark.parametrize("source", [(), ("--source", "mine")])
def test_an_ignored_file_is_left_out_also_if_it_is_imported_alone(space, source):
    subprocess.check_call(["git", "init", "--quiet"])
    write(".gitignore", "*.local.md")
    space.load("d/a.md", "Public", "--gitignore")
    space.load("d/my.local.md", "Private", *source)
    space.load("d/my.local.md", "Private\n\nNew", "--gitignore", *source)
    assert "New" not in space.texts()
    space.load("d/my.local.md", None, "--gitignore", *source, *SYNC)
    assert space.texts() == ["Public"]
