import subprocess
from fnmatch import fnmatch

import pytest

from hive.node.git_ignore import IGNORE_FILE, OWN_NAMES
from hive.node.inventory.declarations import INVENTORY
from tests.support.cli.shell import Laptop


@pytest.fixture
def added(tmp_path):
    def git(*words):
        return subprocess.check_output(["git", "-C", tmp_path, *words], text=True).split()

    git("init", "-q")
    return lambda: git("add", "-A") or git("ls-files")


def test_git_adds_no_new_restored_or_older_home(tmp_path, tmp_path_factory, added):
    backup = str(tmp_path_factory.mktemp("backup"))
    Laptop(tmp_path / "new").ask("init")
    (older := Laptop(tmp_path / "older")).ask("init")
    (older.home / IGNORE_FILE).unlink()
    older.ask("backup", backup)
    Laptop(tmp_path / "restored").ask("restore", backup)
    assert added() == []


def test_a_folder_that_has_other_files_keeps_them_in_git(tmp_path, added):
    (tmp_path / IGNORE_FILE).write_text("secret.txt")
    for name in ("secret.txt", "main.py"):
        (tmp_path / name).touch()
    Laptop(tmp_path).ask("init")
    Laptop(tmp_path).ask("remember", "The pump leaks")
    assert added() == [IGNORE_FILE, "main.py"]


@pytest.mark.parametrize("rules", ["secret.txt\n", "# hive's keys and memories\n*\n", None])
def test_a_linked_ignore_file_becomes_one_that_git_reads(tmp_path, tmp_path_factory, added, rules):
    target = tmp_path_factory.mktemp("dotfiles") / "ignore"
    if rules:
        target.write_text(rules)
    (tmp_path / IGNORE_FILE).symlink_to(target)
    Laptop(tmp_path).ask("init")
    assert set(added()) <= {IGNORE_FILE}
    assert (tmp_path / IGNORE_FILE).read_text().startswith(rules or "")
    assert (target.read_text() if target.exists() else None) == rules


def test_the_ignored_names_cover_the_inventory():
    names = {pattern.split("/")[0] for item in INVENTORY for pattern in item.files} - {IGNORE_FILE}
    assert [name for name in names if not any(fnmatch(name, own) for own in OWN_NAMES)] == []
