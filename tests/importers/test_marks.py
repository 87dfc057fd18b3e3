"""The import history keeps no file name, and still tells files apart."""

import json
import os

import pytest
from click.testing import CliRunner

from cli.main import main
from hive import connect, initialise
from hive.errors import StateError
from hive.importers.earlier.marks import Manifest, Marks
from hive.importers.hashed_paths import PathFinder
from hive.store.import_digests import mark_of
from hive.store.import_history import HistoryFile, hash_path, marks_file
from tests.support.importers.marks import as_release_8, ask, record, rewrite_as_release_5, take


def run(home, *words):
    done = CliRunner().invoke(main, [*map(str, words), "--home", str(home), "--json"])
    assert done.exit_code == 0, (done.output, done.exception)
    return json.loads(done.stdout)


def files_with(folder, text):
    return [x.name for x in folder.rglob("*") if x.is_file() and text.encode() in x.read_bytes()]


@pytest.fixture
def home(tmp_path):
    initialise(home := tmp_path / "home")
    (folder := tmp_path / "ward of Schmidt").mkdir()
    (folder / "Anna Schmidt.md").write_text("Has diabetes.\n")
    (folder / "Bo.md").write_text("The gate closes at nine.\n")
    with as_release_8():
        run(home, "import", folder)
    return home


@pytest.mark.parametrize("is_old", [False, True])
def test_an_erased_name_is_in_no_file_and_edits_are_still_tracked(home, is_old):
    if is_old:
        rewrite_as_release_5(home)
    with connect(home) as client:
        case = client.call("subject_erase", term="Anna Schmidt")["case"]
        assert client.call("subject_certificate", case=case)["certificate"]["is_complete"]
        assert files_with(home, "Schmidt") == []
    (folder := home.parent / "ward of Schmidt").joinpath("Bo.md").write_text(
        "The gate closes at ten.\n"
    )
    done = run(home, "import", folder)
    assert (done["imported"], done["updated"], done["forgotten"]) == (1, 1, 1)
    assert files_with(home, "Schmidt") == []


def test_no_receipt_is_signed_while_an_old_history_cannot_be_converted(home):
    rewrite_as_release_5(home)
    running_import = HistoryFile(marks_file(home))
    with connect(home) as client:
        case = client.call("subject_erase", term="Anna Schmidt")["case"]
        client.call("compact")
        assert files_with(home, "Schmidt") == ["taken.marks"]
        assert not client.call("subject_certificate", case=case)["certificate"]["is_complete"]
        running_import.close()
        assert client.call("subject_certificate", case=case)["certificate"]["is_complete"]


def test_a_name_that_an_earlier_release_left_behind_goes_without_a_new_erasure(home):
    with connect(home) as client:
        client.call("subject_erase", term="Anna Schmidt")
    for command in (["compact"], ["list"], ["backup", home.parent / "backup"]):
        rewrite_as_release_5(home)
        run(home, *command)
        assert files_with(home.parent, "Schmidt") == []


def test_a_history_of_many_edits_shrinks_and_stays_locked(tmp_path):
    path, keys = tmp_path / "taken.marks", [mark_of(n) for n in range(1_000)]
    path.write_text('+ passage key\n* ["interrupted"]\n')
    with Marks(path) as marks:
        ask(marks, keys)
        take(marks, keys[1:])
        marks.rename([("old", "new")])
        for count in range(990, 1_001):
            record(marks, Manifest("old", "/a.md", ["a.md"], keys[:count]))
    before = path.stat().st_size
    with Marks(path), pytest.raises(StateError, match="another import"):
        Marks(path)
    assert path.stat().st_size < before / 4
    with Marks(path) as marks:
        assert (marks.taken, marks.in_doubt) == (set(keys[1:]), {keys[0]})
        assert marks.manifest_of(marks.name_of("new"), "/a.md").keys == keys
        assert marks.keys_with_passage("passage") == {"key"}
        assert list(marks.records) == ["interrupted", "old"]


def test_a_file_in_a_folder_that_cannot_be_listed_counts_as_present(tmp_path, monkeypatch):
    def refuse(folder):
        raise PermissionError(folder)

    (file := tmp_path / "Zoë.md").touch()
    gone = hash_path(f"{tmp_path}/gone/Zoë.md")
    assert PathFinder().find(hash_path(str(file))) == str(file)
    assert not PathFinder().may_exist(gone)
    monkeypatch.setattr(os, "listdir", refuse)
    assert PathFinder().may_exist(gone)


def test_a_destination_continues_its_record_after_several_moves(tmp_path):
    with Marks(tmp_path / "marks") as marks:
        marks.rename([("first", "second"), ("second", "third"), ("third", "first")])
    with Marks(tmp_path / "marks") as marks:
        assert marks.with_former_names(["third"]) == ["third", "second", "first"]
