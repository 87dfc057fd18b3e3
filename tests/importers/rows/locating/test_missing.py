"""A source is what the user typed, and only the user ends one that is missing."""

import fcntl
import os
import shutil
from pathlib import Path

import pytest

from tests.support.importers.spaces import write

pytestmark = pytest.mark.integration
SYNC = ("--sync", "--yes")


@pytest.fixture
def is_named():
    return False


def test_a_folder_that_cannot_be_followed_is_reported_with_a_command_that_ends_it(space):
    write("old/office.md", "Dogs are welcome.")
    write("old/pay.md", "Pay day is the 25th.\n\nIn euros.\n\nBy transfer.")
    write("old/travel.md", "Fly business class.")
    space.load("old", None, *SYNC)
    shutil.copytree("old", "new")
    shutil.rmtree("old")
    write("new/pay.md", "Pay day is the 28th.\n\nIn euros.\n\nBy transfer.")
    Path("new/travel.md").unlink()
    assert "If it was moved or deleted, end them with `hive import" in space.said(
        "import", "new", "--sync"
    )
    assert "Pay day is the 25th." in space.texts()
    space.end_missing(report := space.load("new", None, *SYNC))
    assert space.texts() == [
        "By transfer.",
        "Dogs are welcome.",
        "In euros.",
        "Pay day is the 28th.",
    ]
    again = space.load("new", None, *SYNC)
    assert (again["missing_sources"], again["known"]) == ([], 4)
    name = report["missing_sources"][0]["source"]
    assert "no missing source" in space.fail("import", "/dev/null", "--source", name, *SYNC)


def test_a_similar_folder_does_not_end_an_unmounted_one(space):
    for folder, last in (("disk", "Ulm"), ("local", "Linz")):
        write(f"{folder}/a.csv", f"id,text\n1,Fan\n2,Pump\n3,{last}")
    space.load("disk", None, *SYNC)
    Path("disk").rename("unmounted")
    (missing,) = space.load("local", None, *SYNC)["missing_sources"]
    assert (missing["count"], missing["example"]) == (3, "a.csv")
    Path("unmounted").rename("disk")
    assert space.load("disk", None, *SYNC)["known"] == 3


def test_the_links_of_a_missing_file_are_reported_and_ended(space):
    space.load_links("a.csv", ["s,r,kept", "s,r,old"], *SYNC)
    Path("a.csv").unlink()
    space.end_missing(space.load_links("b.csv", ["s,r,kept", "s,r,new"], *SYNC))
    assert space.objects() == ["kept", "new"]


@pytest.mark.parametrize("first", ["current", "one"], ids=["link", "real path"])
@pytest.mark.parametrize("is_entered", [False, True])
def test_a_repointed_link_continues_its_source(space, monkeypatch, first, is_entered):
    def sync():
        with monkeypatch.context() as shell:
            if is_entered:
                shell.setenv("PWD", str(link.absolute()))
                shell.chdir(link)
            return space.load("." if is_entered else link, None, *SYNC)

    write("one/gate.md", "The gate closes at nine.")
    write("one/gone.md", "Deleted.")
    write("two/gate.md", "The gate closes at ten.")
    (link := Path("current")).symlink_to("one")
    space.load(first, None, *SYNC)
    assert sync()["imported"] == space.load("one", None, *SYNC)["imported"] == 0
    link.unlink()
    link.symlink_to("two")
    assert (sync()["updated"], space.texts()) == (1, ["The gate closes at ten."])


def test_a_folder_that_was_imported_through_a_link_is_synced_by_its_real_path(space):
    for name in "ab":
        write(f"real/{name}.md", name)
    Path("link").symlink_to("real")
    space.load("link")
    Path("real/a.md").unlink()
    assert space.load("real", None, *SYNC)["removed"] == 1
    Path("link").unlink()
    space.load("real", None, *SYNC)
    assert space.load("other.md", "c", *SYNC)["missing_sources"] == []


def test_an_import_without_sync_reports_only_a_source_that_it_resembles(space):
    write("old/a.md", "One.\n\nTwo.\n\nThree.")
    space.load("old")
    shutil.rmtree("old")
    assert space.load("other.md", "Other.")["missing_sources"] == []
    assert space.load("b.md", "One.\n\nTwo.\n\nFour.")["missing_sources"]


def test_a_pipe_is_no_missing_source(space):
    for *command, content in (("kg", "import", "subject,relation,object\na,r,b"), ("import", "A")):
        reading, writing = os.pipe()
        high = fcntl.fcntl(reading, fcntl.F_DUPFD, 200)  # no later file gets this number
        os.write(writing, content.encode())
        os.close(writing)
        space.said(*command, f"/dev/fd/{high}")
        os.close(high)
        os.close(reading)
    assert space.load_links("l.csv", ["c,r,d"], *SYNC)["missing_sources"] == []
    assert space.load("a.md", "B", *SYNC)["missing_sources"] == []


def test_a_file_that_was_never_synced_is_not_missing_and_does_not_end_with_a_synced_one(space):
    space.load("downloads/once.csv", "id,text\n1,Ann runs the depot")
    space.load("downloads/daily.csv", "id,text\n1,Fan", *SYNC)
    space.load("downloads/daily.csv", "id,text\n1,Fan\n2,Pump")
    shutil.rmtree("downloads")
    report = space.load("office.md", "Dogs are welcome.", *SYNC)
    assert [missing["count"] for missing in report["missing_sources"]] == [2]
    space.end_missing(report)
    assert space.texts() == ["Ann runs the depot", "Dogs are welcome."]
    assert space.load("office.md", None, *SYNC)["missing_sources"] == []


def test_a_folder_of_another_machine_is_not_missing(space, monkeypatch):
    write("theirs/a.md", "One.\n\nTwo.\n\nThree.")
    with monkeypatch.context() as elsewhere:
        elsewhere.setattr(os, "uname", lambda: os.uname_result(("Linux", "standby", "", "", "")))
        space.load("theirs", None, *SYNC)
    shutil.rmtree("theirs")
    assert space.load("b.md", "One.\n\nTwo.\n\nFour.", *SYNC)["missing_sources"] == []
