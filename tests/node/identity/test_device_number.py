"""A reboot may renumber the disk. That must not look like a copy, and a copy must still show."""

from pathlib import Path

import pytest

from hive import system
from hive.node.home import BIRTH_META
from hive.node.identity.records import is_copied
from hive.protocol.ports import PutMeta
from tests.support.node.node_operator import ask, copied, findings, founded, remember, typed


@pytest.fixture
def home(tmp_path):
    return founded(tmp_path)


@pytest.fixture
def renumber(monkeypatch, tmp_path):
    if not system.birth_time_ns(tmp_path):
        pytest.skip("this file system has no birth times")

    class Renumbered:
        def __init__(self, status):
            self.status, self.st_dev = status, status.st_dev + 1

        def __getattr__(self, name):
            return getattr(self.status, name)

    def renumber():
        stat = Path.stat
        monkeypatch.setattr(Path, "stat", lambda path, **how: Renumbered(stat(path, **how)))

    return renumber


def is_copy(home):
    with home.open_store(home.settings()) as store:
        return is_copied(home, store)


def add_policy(home):
    policy = home.path.with_name("policy.toml")
    policy.write_text('namespace = "acme"\nretention_days = 3650\n')
    ask(home, "policy", "propose", policy, "--approve")


def test_the_only_voter_keeps_writing_also_after_its_store_is_rewritten(home, renumber):
    add_policy(home)
    renumber()
    ask(home, "forget", ask(home, "remember", "an otter")["id"])
    ask(home, "compact")
    renumber()
    assert not is_copy(home)
    assert is_copy(copied(home, "copy"))


def test_the_mark_of_an_earlier_release_is_migrated_and_kept_current(home, renumber):
    with home.open_store(home.settings()) as store:
        store.apply([PutMeta(BIRTH_META, b"")])
    assert is_copy(copied(home, "copy"))
    peer = ask(home, "status")["node"]["peer"]
    renumber()
    assert ask(home, "status")["node"]["peer"] == peer
    with home.open_store(home.settings()) as store:
        assert store.meta("place") == home.place()  # a rollback reads only this


def test_a_snapshot_mounted_at_another_path_is_a_copy(home, renumber):
    moved = type(home)(home.path.rename(home.path.with_name("snapshot")))
    assert not is_copy(moved)
    renumber()
    assert is_copy(moved)


@pytest.mark.parametrize("born_ns", [0, 1])
def test_the_same_inode_on_another_disk_is_a_copy(home, renumber, monkeypatch, born_ns):
    renumber()
    monkeypatch.setattr(system, "birth_time_ns", lambda path: born_ns)
    assert is_copy(home)


def test_a_copy_of_the_only_voter_is_told_the_command_that_works(home):
    add_policy(home)
    copy = copied(home, "copy")
    try:
        assert "new identity" in typed(copy, "up", "--detach").stderr
        remedy = findings(copy)["no_lease"]["remedy"]
        assert "`hive confirm-revocations`" in remedy
        assert remedy in typed(copy, "remember", "an otter").stderr
        ask(copy, "confirm-revocations", "--yes")
        remember(copy, "an otter")
    finally:
        typed(copy, "down")
