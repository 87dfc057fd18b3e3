"""Every entry is stored or named, and admitting one clears no erasure."""

import time
from pathlib import Path

import pytest

from hive.errors import StateError
from hive.importers.earlier import Marks
from hive.importers.files import read
from hive.importers.rows.planning import Reason
from hive.importers.rows.storing.writing import RowWriter
from hive.importers.writing import Importer
from tests.support.importers.spaces import write

pytestmark = pytest.mark.integration
SYNC = ("--sync", "--yes")
TICKETS = "id,text\n1,The fan is loud\n2,The pump leaks\n"
WELLER = f"{TICKETS}3,Ann Weller wants a refund"
BOILER = f"{TICKETS}3,The boiler in hall B is cold"
GUESTS = "- Ann Weller: peanuts\n- Bob Tanaka: shellfish"


@pytest.fixture
def is_named():
    return False


def erase(space, part):
    space.client.forget([memory["id"] for memory in space.memories() if part in memory["text"]])


def withheld(report):
    return dict(zip(report["withheld"], report["withheld_reasons"], strict=True))


def test_a_reused_id_is_named_and_not_counted_as_known(space):
    space.load("a.csv", WELLER, *SYNC)
    erase(space, "Weller")
    space.load("a.csv", TICKETS, *SYNC)
    write("a.csv", BOILER)
    said = space.said("import", "a.csv", "--sync")
    assert "Imported 0 memories from 1 file; 2 already known, 1 withheld." in said
    assert f"a.csv:4: {Reason.SAME_ID}" in said


def test_admitting_a_row_does_not_lift_the_erasure_of_its_id(space):
    space.load("a.csv", WELLER, *SYNC)
    erase(space, "Weller")
    assert space.load("a.csv", BOILER, *SYNC, "--again", "a.csv:4")["imported"] == 1
    assert space.load("a.csv", warm := BOILER.replace("cold", "warm"), *SYNC)["updated"] == 1
    for table in (WELLER, WELLER.replace("wants", "got")):
        assert space.load("a.csv", table, *SYNC)["withheld"] == ["a.csv:4"]
        assert len(space.texts()) == 2
        assert space.load("a.csv", warm, *SYNC)["imported"] == 1


def test_an_admitted_row_is_no_version_of_the_row_that_has_its_id(space):
    space.load("a.csv", WELLER)
    erase(space, "Weller")
    for table in (BOILER, WELLER):
        space.load("a.csv", table, "--again", "a.csv:4")
    assert len(space.texts()) == 3
    assert "boiler" not in str(space.client.history(space.id("Ann Weller wants a refund")))


def test_a_source_that_was_imported_again_follows_any_edit(space):
    space.load("a.csv", WELLER)
    erase(space, "")
    assert space.load("a.csv", None, "--again")["imported"] == 3
    assert space.load("a.csv", BOILER)["updated"] == 1


def test_an_admitted_text_stays_out_of_other_files(space):
    space.load("a.md", "Ann is ill.")
    erase(space, "Ann")
    space.load("a.md", None, "--again", "a.md:1")
    assert space.load("b.md", "Ann is ill.\n\nOther.")["withheld"] == ["b.md:1"]


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ("none", None),
        ("moved folder", None),
        ("other file", Reason.WHOLE_TEXT),
        ("other text", Reason.WHOLE_TEXT),
        ("forgotten", Reason.ERASED),
    ],
)
def test_an_admitted_entry_that_left_its_file_returns_only_as_it_was(space, change, reason):
    gate = "The gate closes at nine.\n\n"
    longer = f"- Cy Vogel: milk\n{GUESTS}"
    write("d/a.md", gate + GUESTS)
    space.load("d")
    erase(space, "Weller")
    write("d/a.md", gate + longer)
    space.load("d", None, "--again", "a.md:3")
    admitted = space.id(longer)
    write("d/a.md", gate)
    assert space.load("d", None, *SYNC)["removed"] == 1

    folder = Path("d").rename("e") if change == "moved folder" else Path("d")
    name = "b.md" if change == "other file" else "a.md"
    text = longer.replace("milk", "eggs") if change == "other text" else longer
    if change == "forgotten":
        space.client.forget([admitted])
    write(folder / name, gate + text)
    answer = ["--moved"] if change == "moved folder" else []  # no unedited file proves the move
    report = space.load(folder, None, *SYNC, *answer)

    if reason:
        assert withheld(report) == {f"{name}:3": reason}
        assert "Weller" not in str(space.texts())
    else:
        versions = space.client.history(space.id(longer))["memories"]
        assert admitted in [version["id"] for version in versions]


def test_a_later_period_of_an_erased_link_is_named_and_admitted_alone(space):
    space.load_links("a.csv", [erased := "Ann,works_at,Acme,2019,2020"])
    space.client.forget([space.links()[0]["id"]])
    rows = [erased, "Ann,works_at,Acme,2024,"]
    report = space.load_links("a.csv", rows)
    assert withheld(report) == {"a.csv:2": Reason.ERASED, "a.csv:3": Reason.SAME_TRIPLE}
    assert space.load_links("a.csv", rows, "--again", "a.csv:3")["written"] == 1
    assert space.load_links("b.csv", [erased])["withheld"] == ["b.csv:2"]
    assert space.load_links("a.csv", [erased, "Ann,works_at,Acme,2024,2025"])["updated"] == 1
    assert [link["valid_from"][:4] for link in space.links()] == ["2024"]


def test_a_link_that_was_erased_with_another_source_is_named(space):
    for name in ("hr", "it"):
        space.load_links(f"{name}.csv", ["Dev,in,Ops", f"{name},in,Ops"], "--source", name)
    space.client.forget_matching(prefix=space.name, source="hr", links=True)
    assert space.load_links("it.csv", None, "--source", "it")["withheld"] == ["it:2"]
    assert "it.csv:2: erased" in space.said("kg", "import", "it.csv", "--source", "it")
    assert space.load_links("it.csv", None, "--source", "it", "--again", "it.csv:2")["written"] == 1


@pytest.mark.parametrize(
    "edited",
    [f"{GUESTS}\n- Cleo: milk", "1. [x] Bob Tanaka:\n   shellfish\n2. Cy\n3. Ann Weller: peanuts"],
    ids=["longer", "reordered"],
)
def test_a_list_with_all_items_of_an_erased_one_stays_out(space, edited):
    space.load("a.md", f"# Allergies\n\n{GUESTS}")
    erase(space, "peanuts")
    for name in ("a.md", "b.md"):
        assert withheld(space.load(name, edited)) == {f"{name}:1": Reason.WHOLE_TEXT}
    assert space.load("a.md", "- Cleo: milk")["imported"] == 1


def test_the_rows_of_an_erased_markdown_table_stay_out(space):
    head = "| Who | What |\n|---|---|\n"
    space.load("a.md", f"{head}| Ann Weller | nuts |\n| Bob Tanaka | fish |")
    erase(space, "Ann")
    longer = f"{head}| Bob Tanaka | fish |\n| Cleo | milk |\n| Ann Weller | nuts |"
    assert space.load("a.md", longer)["forgotten"] == 1
    assert space.load("a.md", f"{head}| Cleo | milk |")["imported"] == 1


def test_an_expiry_keeps_out_only_the_identical_row(space):
    space.load("a.csv", WELLER, *SYNC)
    space.client.update(space.id("Ann Weller wants a refund"), ttl_s=1)
    while len(space.texts()) == 3:
        time.sleep(0.1)
    for name in ("a.csv", "copy.csv"):
        assert withheld(space.load(name, WELLER, *SYNC)) == {f"{name}:4": Reason.EXPIRED}
        assert space.load(name, BOILER, *SYNC)["imported"] == 1


def test_what_was_changed_in_hive_is_not_counted_as_known(space):
    space.load("a.csv", WELLER)
    space.load_links("l.csv", ["a,r,b", "a,r,c"])
    space.client.update(space.id("The fan is loud"), text="The fan is quiet")
    for id in (space.id("The pump leaks"), space.links()[0]["id"]):
        space.client.call("kg_invalidate", id=id)
    for options in ((), SYNC):  # the first import skips the unchanged file
        report = space.load("a.csv", None, *options)
        assert (report["known"], report["changed_in_hive"]) == (1, 2)
    assert space.load_links("l.csv")["changed_in_hive"] == 1


def test_the_entries_of_a_one_line_export_are_named_and_admitted_one_by_one(space):
    entity = {"name": "Ada", "entityType": "person", "observations": ["Bees", "Tea"]}
    relation = {"from": "Ada", "to": "Mill", "relationType": "owns"}
    space.load("a.json", {"entities": [entity], "relations": [relation]})
    space.client.call("subject_erase", term="Ada", prefix=space.name, allow_broad=True)
    places = {"a.json:1#1", "a.json:1#2", "a.json:1#entity1", "a.json:1#link2"}
    assert set(space.load("a.json")["withheld"]) == places
    admitted = {"a.json:1#2", "a.json:1#entity1"}
    assert space.load("a.json", None, "--again", *admitted)["entities"] == 1
    assert set(space.load("a.json")["withheld"]) == places - admitted


def test_json_names_every_invalid_or_empty_record(space):
    assert len(space.load("a.json", ["a", *[""] * 120])["left_out"]) == 120
    assert (
        len(space.load_links("l.csv", ["a,r,b", *["a,r,c,soon"] * 30], "--skip-invalid")["faults"])
        == 30
    )


def test_a_long_report_shows_the_first_lines_and_json_has_them_all(space):
    space.load("a.txt", "\n\n".join(f"Fact {number % 25}" for number in range(30)))
    erase(space, "Fact")
    assert "a.txt:39 and 10 more: erased" in space.said("import", "a.txt")
    assert len(space.load("a.txt")["withheld"]) == 30


def test_an_import_that_loses_a_row_fails(space, monkeypatch):
    write("a.csv", TICKETS)
    importer = Importer(
        space.client, Marks(None), [read(Path("a.csv"), "a.csv")], namespace=space.name
    )
    monkeypatch.setattr(RowWriter, "_add_texts", lambda self, added: None)
    with pytest.raises(StateError, match=r"2 entries were neither .* at a\.csv:2"):
        importer.run()
