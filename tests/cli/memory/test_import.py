"""`hive import`: deduplication, resuming and error reports."""

from __future__ import annotations

import json
import os
import resource
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from cli.main import main
from hive.errors import ConfigError, StateError, StoreError
from hive.importers.earlier import Marks
from hive.importers.files import read, read_all
from hive.importers.model import destination
from tests.cli.memory.helpers import NOTES
from tests.support.importers.marks import ask, take


def test_import_history_survives_a_torn_line_and_allows_one_import_at_a_time(
    tmp_path: Path,
) -> None:
    path = tmp_path / "imports" / "taken.marks"
    with Marks(path) as marks:
        ask(marks, ["a" * 64, "b" * 64])
        take(marks, ["a" * 64])
        with pytest.raises(StateError, match="another import"):
            Marks(path)
    with path.open("ab") as file:
        file.write(b"= " + b"b" * 10)
    with Marks(path) as marks:
        assert marks.taken == {"a" * 64}
        assert marks.in_doubt == {"b" * 64}


def typed(home: Path, *words: str) -> Result:
    return CliRunner(env={"HIVE_HOME": str(home)}).invoke(main, list(words))


def asked(home: Path, *words: str) -> dict[str, Any]:
    done = typed(home, *words, "--json")
    assert done.exit_code == 0, done.output
    found: dict[str, Any] = json.loads(done.stdout)
    return found


@pytest.fixture
def home(tmp_path: Path) -> Path:
    assert typed(tmp_path / "home", "init").exit_code == 0
    return tmp_path / "home"


def test_a_repeated_import_adds_only_new_content(home: Path, tmp_path: Path) -> None:
    path = tmp_path / "notes.md"
    path.write_text(NOTES, encoding="utf-8")
    assert asked(home, "import", str(path))["imported"] == 3
    assert asked(home, "import", str(path))["imported"] == 0
    path.write_text(f"# New\n\nAn earlier line.\n\n{NOTES}", encoding="utf-8")
    again = asked(home, "import", str(path))
    assert (again["imported"], again["known"]) == (1, 3)
    assert len(asked(home, "log")["entries"]) == 4


def test_equivalent_destination_options_do_not_duplicate_an_import(
    home: Path, tmp_path: Path
) -> None:
    path = tmp_path / "notes.md"
    path.write_text(NOTES, encoding="utf-8")
    author = asked(home, "agent", "list")["agents"][0]["inception"]
    assert asked(home, "import", str(path))["imported"] == 3
    for words in (("-n", "home"), ("-a", "me"), ("-n", "home", "-a", author)):
        assert asked(home, "import", str(path), *words)["imported"] == 0
    assert asked(home, "import", str(path), "-n", "commons")["imported"] == 3


def test_after_a_restore_an_import_brings_what_the_backup_lacks(home: Path, tmp_path: Path) -> None:
    early, late = tmp_path / "early.txt", tmp_path / "late.txt"
    early.write_text("One.\n\nTwo.")
    late.write_text("Three.\n\nFour.")
    asked(home, "import", str(early))
    asked(home, "backup", str(tmp_path / "monday"))
    asked(home, "import", str(late))
    asked(home, "restore", str(tmp_path / "monday"))
    assert asked(home, "import", str(early))["imported"] == 0
    assert asked(home, "import", str(late))["imported"] == 2
    entries = asked(home, "log")["entries"]
    assert sorted(entry["text"] for entry in entries) == ["Four.", "One.", "Three.", "Two."]


@pytest.mark.parametrize("edit", [["Gate at noon."], ["Gate at nine."], []])
def test_after_a_restore_an_import_repeats_the_lost_edit(home, tmp_path, edit):
    def import_note(*paragraphs):
        (tmp_path / "gate.md").write_text("\n\n".join([*paragraphs, "Pump leaks."]))
        return asked(home, "import", str(tmp_path / "gate.md"))

    import_note("Gate at nine.")
    import_note("Gate at ten.")
    asked(home, "backup", str(tmp_path / "monday"))
    import_note(*edit)
    asked(home, "restore", str(tmp_path / "monday"))
    import_note(*edit)
    assert sorted(x["text"] for x in asked(home, "list")["memories"]) == [*edit, "Pump leaks."]
    assert import_note(*edit)["imported"] == 0
    with Marks(home / "imports" / "taken.marks") as marks:
        assert not marks.reverted_keys()


def forget(home: Path, *texts: str) -> None:
    ids = {entry["text"]: entry["id"] for entry in asked(home, "log")["entries"]}
    asked(home, "forget", *(ids[text] for text in texts))


def texts(home: Path) -> list[str]:
    return sorted(entry["text"] for entry in asked(home, "log")["entries"] if entry["text"])


def test_an_import_after_a_restore_does_not_revive_forgotten_memories(
    home: Path, tmp_path: Path
) -> None:
    """Covers forgets before the backup, after it (also of a later import) and after the restore."""
    notes = tmp_path / "notes.txt"
    notes.write_text("One.\n\nTwo.\n\nThree.\n\nFour.")
    asked(home, "import", str(notes))
    forget(home, "One.")
    asked(home, "backup", str(tmp_path / "monday"))
    notes.write_text(notes.read_text() + "\n\nFive.")
    asked(home, "import", str(notes))
    forget(home, "Two.", "Five.")
    notes.write_text(notes.read_text() + "\n\nSix.")
    asked(home, "import", str(notes))
    asked(home, "restore", str(tmp_path / "monday"))
    forget(home, "Three.")
    assert asked(home, "import", str(notes))["imported"] == 1
    assert texts(home) == ["Four.", "Six."]
    assert asked(home, "import", str(notes), "--again")["imported"] == 4
    assert asked(home, "import", str(notes), "--again")["imported"] == 0


def test_a_restore_into_an_empty_home_keeps_the_import_history(home: Path, tmp_path: Path) -> None:
    notes = tmp_path / "notes.txt"
    notes.write_text("One.\n\nTwo.")
    asked(home, "import", str(notes))
    forget(home, "One.")
    asked(home, "backup", str(tmp_path / "monday"))
    for lost in ("store", "imports", "recall"):
        shutil.rmtree(home / lost, ignore_errors=True)
    asked(home, "restore", str(tmp_path / "monday"))
    assert asked(home, "import", str(notes))["imported"] == 0
    assert texts(home) == ["Two."]


def test_a_non_utf_8_file_name_is_sanitised_on_import(home: Path, tmp_path: Path) -> None:
    folder = tmp_path / "folder"
    folder.mkdir()
    Path(os.fsdecode(os.fsencode(folder) + b"/caf\xe9.txt")).write_text("Open till nine.")
    assert asked(home, "import", str(folder))["imported"] == 1
    assert (
        asked(home, "recall", "open")["hits"][0]["source"] == "caf\N{REPLACEMENT CHARACTER}.txt:1"
    )


def test_one_bad_file_leaves_the_store_as_it_was(home: Path, tmp_path: Path) -> None:
    folder = tmp_path / "folder"
    folder.mkdir()
    (folder / "a.txt").write_text("A good paragraph.")
    (folder / "b.txt").write_bytes(b"\xff")
    done = typed(home, "import", str(folder))
    assert (done.exit_code, "b.txt:1 is not UTF-8" in done.stderr) == (2, True)
    assert asked(home, "log")["entries"] == []


def test_all_invalid_files_are_reported_together(tmp_path: Path) -> None:
    good, *bad = (tmp_path / f"{number}.txt" for number in range(54))
    good.write_text("Fine.")
    for path in bad:
        path.write_bytes(b"\xff")
    with pytest.raises(ConfigError) as caught:
        read_all({path: path.name for path in (good, *bad)}, returns_unknown=True)
    told = str(caught.value).splitlines()
    assert ("1.txt:1 is not UTF-8" in told[0], len(told)) == (True, 51)
    assert told[-1] == "and 3 more files"
    assert caught.value.hint.count("--encoding") == 1


def test_resuming_a_killed_import_creates_no_duplicates(home: Path, tmp_path: Path) -> None:
    path = tmp_path / "notes.md"
    path.write_text(NOTES, encoding="utf-8")
    assert asked(home, "import", str(path))["imported"] == 3
    history = home / "imports" / "history.log"
    history.write_text(history.read_text().partition('["ids"')[0])
    assert asked(home, "import", str(path))["imported"] == 0
    assert len(asked(home, "log")["entries"]) == 3


def test_memories_that_differ_in_a_tag_or_a_nul_alone_are_all_imported(
    home: Path, tmp_path: Path
) -> None:
    """This also holds when a killed import left it uncertain which of them were stored."""
    path, author = tmp_path / "notes.jsonl", asked(home, "agent", "list")["agents"][0]["inception"]
    path.write_text('{"text": "a"}\n{"text": "a", "tags": ["b"]}\n')
    assert asked(home, "import", str(path))["imported"] == 2
    with path.open("a") as file:
        file.write('{"text": "a\\u0000b"}\n{"text": "a", "tags": ["c"]}\n')
    with Marks(home / "imports" / "taken.marks") as marks:
        ask(
            marks,
            (item.digest(destination("home", author)) for item in read(path, path.name).items),
        )
    assert asked(home, "import", str(path))["imported"] == 2
    assert texts(home) == ["a", "a", "a", "a\0b"]


def test_an_import_that_is_killed_goes_on_where_it_stopped(home: Path, tmp_path: Path) -> None:
    path = tmp_path / "many.txt"
    path.write_text("\n\n".join(f"Fact number {number}." for number in range(1_500)))
    words = [sys.executable, "-m", "hive.cli", "import", str(path), "--home", str(home)]
    process = subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    history = home / "imports" / "history.log"
    while process.poll() is None and not (history.exists() and b'["ids"' in history.read_bytes()):
        os.sched_yield()
    process.send_signal(signal.SIGKILL)
    process.wait()
    asked(home, "import", str(path))
    entries = asked(home, "log", "--count", "10000")["entries"]
    assert len({entry["text"] for entry in entries}) == 1_500
    assert len(entries) == 1_500


def test_a_bundle_is_durable_when_its_import_returns(home: Path, tmp_path: Path) -> None:
    """No node is running, so deltas still being verified when the command exits would be lost."""
    other, bundle = tmp_path / "other", tmp_path / "otters.bundle"
    shutil.copytree(home, other)
    for number in range(5):
        asked(home, "remember", f"Otter {number}", "--namespace", "home")
    asked(home, "export", "--namespace", "home", "-o", str(bundle))
    done = asked(other, "import", str(bundle))
    assert (done["count"], done["admitted"]) == (5, 5)
    assert len(asked(other, "log")["entries"]) == 5


def test_importing_bundles_out_of_order_gives_a_hint(home: Path, tmp_path: Path) -> None:
    other, early, late = (tmp_path / name for name in ("other", "early.bundle", "late.bundle"))
    shutil.copytree(home, other)
    ids = [asked(home, "remember", f"Otter {number}")["id"] for number in range(4)]
    asked(home, "export", *ids[:2], "-o", str(early))
    asked(home, "export", *ids[2:], "-o", str(late))
    refused = typed(other, "import", str(late))
    assert (refused.exit_code, "import earlier bundles first" in refused.stderr) == (3, True)
    for bundle, told in ((early, 2), (late, 2), (late, 0)):
        done = typed(other, "import", str(bundle))
        assert (done.exit_code, f"Imported {told} of the bundle's 2" in done.stdout) == (0, True)
    assert "2 already known" in done.stdout


def test_the_log_can_be_filtered_by_an_author_of_another_node(home: Path, tmp_path: Path) -> None:
    other, bundle = tmp_path / "other", str(tmp_path / "ann.bundle")
    shutil.copytree(home, other)
    asked(home, "agent", "issue", "ann", "--allow", "home=remember")
    told = asked(home, "remember", "Otters hold hands", "--agent", "ann", "--namespace", "home")
    asked(home, "export", told["id"], "-o", bundle)
    asked(other, "import", bundle)
    asked(other, "remember", "Pumps hum")
    for author in ("ann", asked(other, "show", told["id"])["author"]):
        (entry,) = asked(other, "log", "--author", author)["entries"]
        assert entry["id"] == told["id"]
    nobody = typed(other, "log", "--author", "bob")
    assert (nobody.exit_code, "to see the authors" in nobody.stderr) == (1, True)


def test_a_bundle_import_passes_the_ingress_checks(home: Path, tmp_path: Path) -> None:
    told = asked(home, "remember", "Otters hold hands")
    bundle = tmp_path / "otters.bundle"
    assert typed(home, "export", told["id"], "-o", str(bundle)).exit_code == 0
    done = asked(home, "import", str(bundle))
    assert done["count"] == 1


def test_a_refused_bundle_is_not_reported_as_imported(home: Path, tmp_path: Path) -> None:
    asked(home, "remember", "Otters hold hands")
    stranger, bundle = tmp_path / "stranger", tmp_path / "otters.bundle"
    assert typed(home, "export", "--namespace", "home", "-o", str(bundle)).exit_code == 0
    assert typed(stranger, "init").exit_code == 0
    done = typed(stranger, "import", str(bundle))
    assert (done.exit_code, "foreign_federation" in done.stderr) == (3, True)


def test_a_full_disk_while_saving_import_history_gives_a_hint(tmp_path: Path) -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (0, hard))
    try:
        with pytest.raises(StoreError) as caught, Marks(tmp_path / "taken.marks") as marks:
            ask(marks, ["0" * 64])
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    assert "free disk space" in caught.value.hint
