"""A source whose folder is gone continues where its files now are."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.common.session import Session
from cli.main import main
from tests.support.cli.shell import Laptop
from tests.support.importers.spaces import write

pytestmark = pytest.mark.integration
NOTES = {
    "gate.md": "The gate closes at nine.",
    "pump.md": "Pump seven was replaced in May.",
    "fan.md": "The fan in hall two rattles.",
}


@pytest.fixture
def is_named():
    return False


def fill(folder, origin=None):
    Path(folder).mkdir(parents=True)
    for name, text in NOTES.items():
        write(f"{folder}/{name}", text)
    if origin:
        root = Path(folder).parts[0]
        subprocess.check_call(["git", "init", "--quiet", root])
        url = f"https://git.example/{origin}"
        subprocess.check_call(["git", "-C", root, "remote", "add", "origin", url])


def copy_and_delete(old, new):
    shutil.copytree(old, new)
    shutil.rmtree(old)


@pytest.mark.parametrize(
    ("move", "new", "imported"),
    [
        (shutil.move, "new/safe", "new/safe"),
        (shutil.move, "new/vault", "new"),
        (copy_and_delete, "new/vault", "new/vault"),
    ],
)
def test_an_edited_passage_of_a_moved_folder_gets_a_new_version(space, move, new, imported):
    fill("old/vault")
    space.load("old/vault", None, "--sync")
    Path("new").mkdir()
    move("old/vault", new)
    write(f"{new}/gate.md", "The gate closes at ten.")
    done = space.load(imported, None, "--sync", *["--moved"] * (move is copy_and_delete))
    assert (done["imported"], done["updated"], done["missing_sources"]) == (1, 1, [])
    assert len(space.texts()) == space.load(imported, None, "--sync")["known"] == 3


@pytest.mark.parametrize("imported", ["", "/gate.md"])
def test_a_moved_folder_continues_even_if_every_file_has_changed(space, imported):
    fill("old/vault")
    space.load(f"old/vault{imported}")
    count = len(space.texts())
    copy_and_delete("old", "new")
    for name, text in NOTES.items():
        write(f"new/vault/{name}", text.replace(".", " again."))
    assert (
        space.load(f"new/vault{imported}", None, "--moved")["updated"]
        == len(space.texts())
        == count
    )


@pytest.mark.parametrize("other", ["Patient: Bert\n\nNo allergies.\n\nCall first.", "Unrelated"])
def test_another_folder_of_the_same_name_continues_nothing(space, other):
    Path("anna").mkdir()
    Path("bert").mkdir()
    space.load("anna/forms/a.md", "Patient: Anna\n\nNo allergies.\n\nCall first.")
    shutil.rmtree("anna")
    write("bert/forms/a.md", other)
    done = space.load("bert/forms", None, "--sync", "--yes")
    assert (done["updated"], done["removed"]) == (0, 0)


@pytest.mark.parametrize("options", [(), ("--sync",)])
def test_ending_a_paragraph_after_a_move_needs_yes(space, options):
    fill("old")
    space.load("old/fan.md", "The fan rattles.\n\nAsk the porter.")
    space.load("old")
    Path("old").rename("new")
    write("new/fan.md", "The fan rattles.")
    assert "--yes" in space.fail("import", "new", *options)
    assert len(space.texts()) == 4
    assert space.load("new", None, "--yes", *options)["removed"] == 1
    Path("new/pump.md").unlink()
    assert space.load("new", None, "--sync")["removed"] == 1


def test_ending_a_deleted_file_needs_yes_also_in_a_later_sync(space):
    fill("old")
    space.load("old")
    Path("old").rename("new")
    Path("new/fan.md").unlink()
    assert space.load("new")["outdated"] == 1
    assert "--yes" in space.fail("import", "new", "--sync")
    assert space.load("new", None, "--sync", "--yes")["removed"] == 1


@pytest.mark.parametrize("imported", ["", "/docs", "/docs/gate.md"])
def test_a_new_clone_continues_a_deleted_one_even_if_every_file_has_changed(space, imported):
    fill("one/docs", "shop")
    space.load(f"one{imported}")
    count = len(space.texts())
    copy_and_delete("one", "two")
    for name, text in NOTES.items():
        write(f"two/docs/{name}", f"{text} Really.")
    assert space.load(f"two{imported}")["updated"] == len(space.texts()) == count


def test_two_checkouts_stay_two_sources_also_after_one_is_deleted(space):
    fill("one/docs", "shop")
    space.load("one/docs", None, "--sync")
    fill("two/docs", "shop")
    shutil.rmtree("one/docs")  # as on another branch
    write("two/docs/gate.md", "The gate closes at ten.")
    assert space.load("two/docs", None, "--sync", "--yes")["updated"] == 0
    shutil.rmtree("one")
    write("two/docs/new.md", "New")
    space.load("two/docs", None, "--sync", "--yes")
    assert {"The gate closes at nine.", "The gate closes at ten."} <= set(space.texts())


@pytest.mark.parametrize(
    ("old", "new", "origins"),
    [("anna", "bert", (None, None)), ("one/docs", "two/docs", ("shop", "blog"))],
)
def test_a_folder_from_the_same_template_replaces_nothing(space, old, new, origins):
    fill(old, origins[0])
    space.load(old)
    fill(new, origins[1])
    shutil.rmtree(Path(old).parts[0])
    write(f"{new}/gate.md", "The gate closes at ten.")
    done = space.load(new, None, "--sync", "--yes")
    assert (done["updated"], done["removed"]) == (0, 0)


def test_a_source_that_receives_one_file_of_a_deleted_folder_ends_no_other(space):
    fill("inbox")
    space.load("inbox")
    space.load("kept/a.md", "Dogs are welcome.")
    Path("inbox/gate.md").rename("kept/gate.md")
    shutil.rmtree("inbox")
    assert space.load("kept", None, "--sync", "--yes")["removed"] == 0


def test_a_moved_table_keeps_its_options_and_its_erased_rows_stay_out(space):
    fill("old")
    write("old/a.csv", "part,note\nfan,Rattles\npump,Leaks\nhose,Torn")
    space.load("old", None, "--key", "part", "--text", "note")
    space.client.forget([space.id("Torn")])
    Path("old").rename("new")
    write("new/a.csv", "part,note\nfan,Quiet\npump,Dry\nhose,Mended")
    done = space.load("new", None, "--sync")
    assert (done["updated"], done["withheld"]) == (2, ["a.csv:4"])
    assert "Quiet" in space.texts()


@pytest.mark.parametrize("move", [shutil.move, copy_and_delete])
def test_a_moved_folder_of_links_continues(space, move):
    Path("old/links").mkdir(parents=True)
    for name in "abc":
        write(f"old/links/{name}.csv", f"subject,relation,object\ns,r,{name}")
    space.load_links("old/links")
    move("old", "new")
    write("new/links/c.csv", "subject,relation,object\ns,r,d")
    answer = "--moved" if move is copy_and_delete else "--yes"
    assert answer in space.fail("kg", "import", "new/links", "--sync")
    space.load_links("new/links", None, "--sync", answer)
    assert space.objects() == ["a", "b", "d"]


@pytest.mark.parametrize("answer", ["--moved", "--not-moved", "y", "n"])
def test_a_folder_that_resembles_a_missing_one_needs_an_answer(space, answer, monkeypatch):
    fill("linz/handbook")
    space.load("linz/handbook")
    copy_and_delete("linz", "graz")
    write("graz/handbook/gate.md", "The gate closes at ten.")
    said = space.fail("import", "graz/handbook", "--sync", "--yes")
    assert "`--moved`" in said
    assert "`--not-moved`" in said
    assert space.texts() == sorted(NOTES.values())
    if answer in "yn":
        monkeypatch.setattr(Session, "can_ask", True)
        words = ["import", "graz/handbook", "-n", space.name, "--home", str(space.home)]
        assert CliRunner().invoke(main, words, input=answer).exit_code == 0
    else:
        space.load("graz/handbook", None, answer)
    assert space.load("graz/handbook", None, "--sync")["known"] == 3
    space.client.forget_matching(prefix=space.name, source=str(Path("graz").absolute()))
    assert space.texts() == ([] if answer in ("--moved", "y") else sorted(NOTES.values()))


@pytest.mark.parametrize("new", ["graz/handbook", "graz/rules"])
def test_a_clone_only_resembles_a_missing_folder_that_had_no_origin(space, new):
    fill("linz/handbook")
    space.load("linz/handbook")
    fill(new, "graz")
    shutil.rmtree("linz")
    write(f"{new}/gate.md", "The gate closes at ten.")
    assert "`--not-moved`" in space.fail("import", new)
    assert space.texts() == sorted(NOTES.values())
    assert space.load(new, None, "--moved")["updated"] == 1


def test_two_existing_folders_share_no_memory(space):
    for town in ("linz", "graz"):
        fill(f"{town}/handbook")
        assert space.load(f"{town}/handbook")["imported"] == 3
    space.client.forget_matching(prefix=space.name, source=str(Path("graz").absolute()))
    assert space.texts() == sorted(NOTES.values())


@pytest.mark.parametrize("is_restored", [True, False])
def test_a_clone_continues_the_checkout_of_another_machine_unasked_only_after_a_restore(
    tmp_path, monkeypatch, is_restored
):
    monkeypatch.chdir(tmp_path)
    laptop = Laptop(tmp_path / "home")
    laptop.ask("init")
    fill("one/docs", "shop")
    laptop.ask("import", "one")
    if is_restored:
        laptop.ask("backup", "monday")
        for folder in ("store", "imports"):
            shutil.rmtree(laptop.home / folder)
        laptop.ask("restore", "monday")
    copy_and_delete("one", "two")
    write("two/docs/gate.md", "The gate closes at ten.")
    system, _, *rest = os.uname()
    monkeypatch.setattr(os, "uname", lambda: os.uname_result((system, "new-laptop", *rest)))
    if not is_restored:
        assert "--not-moved" in laptop.type("import", "two", "--yes").stderr
    assert laptop.ask("import", "two", *["--moved"] * (not is_restored))["updated"] == 1


@pytest.mark.parametrize(("answer", "count"), [("--moved", 2), ("--not-moved", 4)])
def test_a_copy_of_another_machines_folder_needs_an_answer(space, monkeypatch, answer, count):
    os.mkdir("old")
    write("old/notes/gate.md", "The gate closes at nine.\n\nVisitors sign in at the desk.\n")
    space.load("old/notes")
    copy_and_delete("old", "new")
    system, _, *rest = os.uname()
    monkeypatch.setattr(os, "uname", lambda: os.uname_result((system, "new-laptop", *rest)))
    said = space.fail("import", "new/notes", "--yes")
    assert "`--moved`" in said
    assert "`--not-moved`" in said
    assert len(space.texts()) == 2
    space.load("new/notes", None, answer)
    assert len(space.texts()) == count
    assert space.load("new/notes", None, "--sync")["known"] == 2


def test_a_renamed_folder_continues_although_the_machine_has_a_new_name(space, monkeypatch):
    write("old/gate.md", "The gate closes at nine.")
    space.load("old")
    os.rename("old", "new")
    system, _, *rest = os.uname()
    monkeypatch.setattr(os, "uname", lambda: os.uname_result((system, "new-laptop", *rest)))
    assert space.load("new")["known"] == 1


@pytest.mark.parametrize(("answer", "is_kept"), [("--moved", False), ("--not-moved", True)])
def test_a_file_with_all_entries_of_a_missing_folders_needs_an_answer(space, answer, is_kept):
    rules = "The gate closes at nine every evening.\n\nVisitors sign in at the front desk.\n"
    write("linz/rules.md", rules)
    space.load("linz")
    write("graz/rules.md", f"{rules}\nGraz has a canteen.\n")
    shutil.rmtree("linz")
    assert "--not-moved" in space.fail("import", "graz", "--yes")
    assert len(space.texts()) == 2
    space.load("graz", None, answer)
    write("graz/rules.md", f"{rules.replace('nine', 'ten')}\nGraz has a canteen.\n")
    space.load("graz")
    assert ("The gate closes at nine every evening." in space.texts()) == is_kept
