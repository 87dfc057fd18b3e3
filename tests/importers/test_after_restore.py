"""An import does not silently return what was erased after the backup that its node came from."""

import shutil

import pytest

from tests.support.cli.shell import Laptop


@pytest.mark.parametrize("has_forget", [True, False])
def test_new_entries_need_a_decision_if_a_forget_has_lost_its_digests(tmp_path, has_forget):
    laptop, notes = Laptop(tmp_path / "home"), tmp_path / "notes.md"
    laptop.ask("init")
    sync = ("import", str(notes), "--source", "notes", "--sync", "--yes")
    laptop.ask("backup", str(tmp_path / "monday"))
    notes.write_text("Dora Vogel is treated for diabetes.\n\nDogs are welcome.\n")
    laptop.ask(*sync)
    if has_forget:
        laptop.ask("forget", laptop.ask("recall", "Dora Vogel")["hits"][0]["id"])
    laptop.ask("export", "--namespace", "home", "-o", str(tmp_path / "partner.bundle"))
    for folder in ("store", "imports"):
        shutil.rmtree(laptop.home / folder)
    laptop.ask("restore", str(tmp_path / "monday"))
    laptop.ask("import", str(tmp_path / "partner.bundle"))  # what a partner would send back

    done = laptop.type(*sync)
    assert (done.exit_code != 0) == has_forget, done.output
    if has_forget:
        assert "Dora Vogel is treated" in done.stderr
        assert "Dora" not in str(laptop.ask("list"))
        notes.write_text("Dogs are welcome.\n\nCats too.\n")
        assert laptop.type(*sync).exit_code != 0
        assert laptop.ask(*sync, "--accept-new")["imported"] == 1
    notes.write_text(notes.read_text() + "\nParking is free.\n")
    assert laptop.ask(*sync)["imported"] == 1
