"""An erased text stays out of a repeated import, and takes no other text with it."""

from pathlib import Path

import pytest

from hive.importers.earlier import marks_file
from tests.support.importers.spaces import write
from tests.support.tiers import first_by_default

SECRET = "Call Anna Schmidt"
NOTE = f"# Notes\n\nUse tabs\n\n## People\n\n{SECRET}\n"


def entity(name, kind):
    return {
        "entities": [{"name": name, "entityType": kind, "observations": ["Use tabs", SECRET]}],
        "relations": [],
    }


def chat(title):
    messages = [
        {"uuid": text[:3], "sender": "human", "text": text} for text in ("Use tabs", SECRET)
    ]
    return [{"uuid": "1", "name": title, "chat_messages": messages}]


EDITS = {
    "heading": ("md", NOTE, NOTE.replace("Notes", "My notes")),
    "nothing": ("md", NOTE, NOTE),
    "no heading": ("md", NOTE, f"{SECRET}\n\nUse tabs"),
    "first heading": ("md", f"Use tabs\n\n{SECRET}", NOTE),
    "tags": ("md", f"---\ntags: [a]\n---\n{NOTE}", f"---\ntags: [b]\ntitle: T\n---\n{NOTE}"),
    "empty section": ("md", f"# A\n\nUse tabs\n\n## {SECRET}", f"# B\n\nUse tabs\n\n## {SECRET}"),
    "order and wrapping": ("txt", f"Use tabs\n\n{SECRET}", "Call Anna\n  Schmidt\n\nUse tabs"),
    "record": ("json", ["Use tabs", SECRET], [{"text": SECRET, "tags": ["a"]}, "Use tabs"]),
    "entity": ("json", entity("Shop", "project"), entity("Web shop", "product")),
    "chat": ("json", chat("Monday"), chat("Plans")),
}


def erase(space, part="Anna"):
    space.client.forget([memory["id"] for memory in space.memories() if part in memory["text"]])


def check_stays_out(space, name):
    report = space.load(name, None, "--sync", "--yes")
    assert report["forgotten"] == 1
    space.end_missing(report)
    assert [text.rpartition("\n")[2] for text in space.texts()] == ["Use tabs"]
    assert space.load(name)["imported"] == 0
    assert b"Anna" not in marks_file(space.home).read_bytes()


@pytest.mark.parametrize("stem", ["notes", "folder/rules"])
@pytest.mark.parametrize("edit", first_by_default(2, EDITS))
def test_an_erased_text_stays_out_of_an_edited_or_moved_file(space, edit, stem):
    suffix, before, after = EDITS[edit]
    space.load(f"notes.{suffix}", before, "--sync")
    erase(space)
    Path(f"notes.{suffix}").unlink()
    write(f"{stem}.{suffix}", after)
    check_stays_out(space, f"{stem}.{suffix}")
    assert space.load(f"{stem}.{suffix}", None, "--again")["imported"] == 1


@pytest.mark.parametrize("name", ["notes.md", "rules.md"])
@pytest.mark.parametrize("edit", first_by_default(1, ["heading", "first heading", "tags"]))
def test_a_history_without_passages_is_searched_by_former_headings(space, edit, name):
    _, before, after = EDITS[edit]
    space.load_earlier("notes.md", before)
    erase(space)
    Path("notes.md").rename(name).write_text(after)
    check_stays_out(space, name)


def test_an_erased_row_stays_out_under_other_column_names(space):
    space.load("a.csv", "name,town\nAnna,Kiel\nBo,Ulm\n")
    erase(space)
    assert space.load("a.csv", "city,person\nUlm,Bo\nKiel,Anna\n", "--keep-old")["forgotten"] == 1
    assert "Anna" not in str(space.texts())


def test_erased_front_matter_stays_out_when_another_property_changes(space):
    note = "---\nauthor: Anna Schmidt\nstatus: draft\n---\nUse tabs"
    space.load("a.md", note)
    erase(space, "")
    space.load("a.md", note.replace("draft", "final"))
    space.load("copy.md", note)
    assert space.texts() == []


def test_the_same_words_about_somebody_else_are_kept(space):
    note = "# Allergies\n\n## Anna\n\nNone\n\n## Bo\n\nNone\n"
    space.load("a.md", note)
    erase(space)
    space.load("a.md", note := f"{note}\n## Cy\n\nNone\n")
    space.load("a.md", note.replace("Allergies", "Food"))
    space.load("b.md", "# Di\n\nNone")
    assert space.texts() == ["Di\n\nNone", "Food > Bo\n\nNone", "Food > Cy\n\nNone"]


def test_a_text_that_was_imported_again_survives_edits_of_its_heading(space):
    space.load("a.md", f"# A\n\n{SECRET}")
    erase(space)
    space.load("a.md", f"# B\n\n{SECRET}", "--again")
    for heading in "CD":
        space.load("a.md", f"# {heading}\n\n{SECRET}")
        assert space.texts() == [f"{heading}\n\n{SECRET}"]
    assert space.load("a.md", f"# A\n\n{SECRET}")["withheld"] == ["a.md:3"]


def test_a_note_from_the_same_template_does_not_replace_a_deleted_one(space):
    space.is_named = False  # it is about sources that only their paths identify
    space.load("bo.md", "# Bo\n\nCustomer\n\nPays on time\n\nLives in Ulm")
    Path("bo.md").unlink()
    space.load("cy.md", "# Cy\n\nCustomer\n\nPays on time\n\nLives in Kiel")
    assert len(space.texts()) == 6


@pytest.mark.parametrize("id", [1, 7])
def test_an_edit_does_not_bring_back_a_text_that_was_erased_in_another_source(space, id):
    space.load("old/tickets.csv", f"id,text\n1,{SECRET}\n2,Use tabs\n")
    space.load("tasks.csv", f"id,text\n{id},Call nobody\n8,Water the plants\n")
    erase(space)
    edited = f"id,text\n{id},{SECRET}\n8,Water the roses\n"
    for _ in range(2):
        report = space.load("tasks.csv", edited, "--sync", "--yes")
        assert report["withheld"] == ["tasks.csv:2"]
        assert space.texts() == ["Call nobody", "Use tabs", "Water the roses"]
    space.load("tasks.csv", None, "--sync", "--yes", "--again", "tasks.csv:2")
    assert space.texts() == [SECRET, "Use tabs", "Water the roses"]


def test_an_edit_may_not_give_a_row_the_erased_text_of_another_row_of_its_table(space):
    space.load("tickets.csv", f"id,text\n1,{SECRET}\n2,Use tabs\n")
    erase(space)
    report = space.load("tickets.csv", f"id,text\n2,{SECRET}\n", "--sync", "--yes")
    assert report["withheld"] == ["tickets.csv:2"]


def test_an_admission_covers_only_the_erasures_before_it(space):
    first, second = "Ann Weller works in the north hall on Mondays.", "She must rest at noon daily."
    without = "The gate closes at nine.\n\nPrices are in cents.\n"
    with_entry = f"{without}\n{first} {second}\n"

    def forget(text):
        space.client.forget([space.client.remember(text, namespace=space.name)["id"]])

    def is_stored_after(note, *options):
        space.load("notes.md", note, *options)
        return any("Weller" in text for text in space.texts())

    def returns_after_a_switch():
        assert not is_stored_after(without)
        return is_stored_after(with_entry)

    forget(first)
    assert not is_stored_after(with_entry)
    assert is_stored_after(with_entry, "--again")
    assert returns_after_a_switch()
    assert not is_stored_after(without)
    forget(second)
    assert not is_stored_after(with_entry)
    assert is_stored_after(with_entry, "--again")
    assert returns_after_a_switch()
