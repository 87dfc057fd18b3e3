"""`--source` takes what the user gave to `hive import`, in a forget and in a read."""

import os
import shutil
from pathlib import Path

import pytest

from tests.support.importers.spaces import run, write


@pytest.fixture
def is_named():
    return False


@pytest.fixture
def notes(space):
    write("notes/team.md", "Ann is ill.\n\nDogs are welcome.")
    Path("notes/hr").mkdir()
    write("notes/hr/people.csv", "id,text,source\n1,Bob is away,phone\n2,Eve is new,")
    write("notes-old/plan.md", "Kept.")
    space.load("notes")
    space.load("notes-old")
    return space


@pytest.mark.parametrize("source", ["notes", "./notes/", "{}/notes", "~/notes", "link"])
def test_a_folder_is_forgotten_however_its_path_is_typed(notes, source, monkeypatch):
    monkeypatch.setenv("HOME", os.getcwd())
    Path("link").symlink_to("notes")
    notes.client.remember("By hand.", source="notes", namespace=notes.name)
    before = notes.texts()
    wanted = ("-n", notes.name, "--source", source.format(os.getcwd()))
    listed = run(notes.home, "list", *wanted)["memories"]
    run(notes.home, "forget", "--yes", *wanted)
    assert notes.texts() == ["By hand."] * (source != "notes") + ["Kept."]
    assert {memory["text"] for memory in listed} == set(before) - set(notes.texts())


@pytest.mark.parametrize("command", ["recall", "search"])
def test_a_search_finds_an_imported_memory_by_its_folder_also_after_an_update(notes, command):
    def found(source):
        hits = run(notes.home, command, "Bob", "-n", notes.name, "--source", source)["hits"]
        return [hit["text"] for hit in hits if "Bob" in hit["text"]]

    assert found("./notes/hr") == ["Bob is away"]
    notes.client.update(notes.id("Bob is away"), text="Bob is back", source="chat")
    assert found("./notes/hr") == ["Bob is back"]
    assert found("notes-old") == []


def test_a_list_by_source_follows_writes_without_reading_the_history_again(space, monkeypatch):
    def listed(**options):
        return {m["text"] for m in space.client.memories(source="parts", **options)}

    space.load("a.csv", "id,text\n1,Fan\n2,Pump\n3,Valve", "--source", "parts")
    assert listed() == {"Fan", "Pump", "Valve"}
    with monkeypatch.context() as patch:
        patch.setattr("hive.api.memories.imported.SourceHistory", None)
        note = space.client.remember("By hand", namespace=space.name)["id"]
        space.client.remember("Elsewhere", namespace=f"{space.name}/new")
        space.client.update(note, text="Edited by hand")
        space.client.update(space.id("Fan"), text="Large fan", source="chat")
        assert listed() == {"Large fan", "Pump", "Valve"}
        space.client.forget([note])
        space.client.update(space.id("Large fan"), text="Larger fan")
        assert listed() == {"Larger fan", "Pump", "Valve"}
    space.client.forget([space.id("Pump")])
    assert listed() == {"Larger fan", "Valve"}
    assert listed(prefix=f"{space.name}/new") == set()


def test_a_list_by_source_has_pages_and_follows_a_later_import(space):
    def listed():
        return len(list(space.client.memories(prefix=space.name, source="parts", count=1)))

    assert listed() == 0
    space.load("a.csv", "id,text\n1,Fan\n2,Pump", "--source", "parts")
    assert listed() == 2
    space.load("b.csv", "id,text\n3,Valve", "--source", "parts")
    assert listed() == 3


@pytest.mark.parametrize("source", ["hr/people.csv", "notes/hr/people.csv", "notes/hr"])
def test_a_table_with_a_source_column_is_forgotten(notes, source):
    plan = run(notes.home, "forget", "--dry-run", "-n", notes.name, "--source", source)
    assert len(plan["targets"]) == 2
    notes.said("forget", "--yes", "--source", source)
    assert notes.texts() == ["Ann is ill.", "Dogs are welcome.", "Kept."]


def test_a_deleted_folder_is_forgotten_with_its_ended_rows_and_a_repeat_succeeds(notes):
    notes.load("notes/team.md", "Dogs are welcome.", "--sync")
    shutil.rmtree("notes")
    notes.said("forget", "--yes", "--source", "notes")
    left = notes.client.memories(prefix=notes.name, include_superseded=True)
    assert [memory["text"] for memory in left] == ["Kept."]
    assert "No stored entry matches" in notes.said("forget", "--yes", "--source", "notes")


def test_a_named_source_and_its_links_are_forgotten_by_path(space):
    write("graph/a.csv", "subject,relation,object\nAnn,knows,Bob")
    space.load_links("graph", None, "--source", "contacts")
    space.said("forget", "--yes", "--links", "--source", "graph")
    assert space.objects() == []


@pytest.mark.parametrize("source", ["note", "Notes", "elsewhere/notes"])
def test_a_near_source_is_named_and_nothing_is_erased(notes, source):
    assert str(Path("notes").absolute()) in notes.fail("forget", "--yes", "--source", source)
    assert len(notes.texts()) == 5


def test_a_source_with_another_number_or_only_a_near_label_is_no_error(space):
    space.load("day-17.md", "Rain.")
    space.client.remember("A call.", source="customer-anna", namespace=space.name)
    assert "Did you mean" not in space.said("forget", "--yes", "--source", "day-18.md")
    assert "customer-anna?" in space.said("forget", "--yes", "--source", "customer-ann")


def test_the_root_folder_is_no_source(notes):
    notes.said("forget", "--yes", "--source", "/")
    assert len(notes.texts()) == 5


@pytest.mark.parametrize("file", ["first.csv", "second.csv", "third.csv"])
def test_a_named_source_is_forgotten_by_any_of_its_files(space, file):
    for name in ("first", "second", "third"):
        space.load(f"{name}.csv", f"id,text\n1,Fan\n2,The {name} pump", "--source", "parts")
    space.said("forget", "--yes", "--source", file)
    assert space.texts() == []
