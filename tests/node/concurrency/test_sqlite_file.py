"""The locks and the lifetime of a home's SQLite files."""

import sqlite3
import subprocess
import sys
from contextlib import closing

import pytest

from hive.errors import ConfigError, StoreError
from hive.node.concurrency.sqlite_file import SqliteFile, require_sqlite

SCHEMA = "CREATE TABLE IF NOT EXISTS notes (text);"
TAKE_LOCK = "import fcntl, sys; fcntl.lockf(open(sys.argv[1], 'r+'), fcntl.LOCK_EX | fcntl.LOCK_NB)"


def test_a_second_opener_leaves_the_first_ones_lock(tmp_path):
    path = tmp_path / "notes.sqlite"
    with closing(SqliteFile(path, SCHEMA, "")) as first:
        first.write_now(("INSERT INTO notes VALUES (?)", [("a",)]))
        with closing(SqliteFile(path, SCHEMA, "")) as second:
            assert second.query("SELECT * FROM notes") == [("a",)]
        other = subprocess.run([sys.executable, "-Sc", TAKE_LOCK, path], capture_output=True)
    assert b"BlockingIOError" in other.stderr
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("is_damaged", [False, True])
def test_only_a_damaged_file_gets_the_advice_to_delete_it(tmp_path, is_damaged):
    path = tmp_path / "notes.sqlite"
    if is_damaged:
        path.write_bytes(b"garbage" * 999)
    else:
        path.mkdir()  # SQLite cannot open it, as with wrong permissions
    with pytest.raises(StoreError) as raised:
        SqliteFile(path, SCHEMA, "delete it").query("SELECT * FROM notes")
    assert ("delete" in raised.value.hint) == is_damaged


@pytest.mark.integration
def test_the_token_file_closes_with_its_node(in_world):
    async def scenario(world):
        node = world.node("acme-1")  # the reference prevents its garbage collection
        await world.call("acme-1", "token_create")
        log = node.home.path / "tokens.sqlite-wal"
        assert log.exists()
        await world.stop("acme-1")
        assert not log.exists()

    in_world(scenario, names=("acme-1",))


def test_an_older_sqlite_is_refused_with_the_version_that_is_needed(monkeypatch):
    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 33, 0))
    with pytest.raises(ConfigError, match="too old") as refusal:
        require_sqlite.__wrapped__()
    assert "3.34" in refusal.value.hint
