"""A file that cannot be read is an error, and never a missing one."""

from pathlib import Path

import pytest

from tests.support.cli.shell import Laptop
from tests.support.importers.spaces import write
from tests.support.permissions import unreadable

pytestmark = pytest.mark.integration


@pytest.fixture
def is_named():
    return False


def test_a_link_to_an_unreadable_note_fails_its_sync_and_is_missing_in_no_other(space):
    write("closed/gate.md", "The gate closes at nine.")
    write("notes/fan.md", "The fan rattles.")
    Path("notes/gate.md").symlink_to("../closed/gate.md")
    space.load("notes", None, "--sync")
    with unreadable(Path("closed")):
        assert "gate.md cannot be read" in space.fail("import", "notes", "--sync", "--yes")
        assert space.load("other.md", "Dogs are welcome.", "--sync")["missing_sources"] == []
    assert len(space.texts()) == 3


def test_a_backup_fails_if_it_cannot_read_the_import_history(tmp_path):
    laptop = Laptop(tmp_path / "home")
    laptop.ask("init")
    write(tmp_path / "gate.md", "The gate closes at nine.")
    laptop.ask("import", str(tmp_path / "gate.md"))
    with unreadable(laptop.home / "imports"):
        done = laptop.type("backup", str(tmp_path / "monday"))
    assert "cannot be read: Permission denied; no backup was made" in " ".join(done.stderr.split())
    assert done.exit_code
    assert not (tmp_path / "monday").exists()
