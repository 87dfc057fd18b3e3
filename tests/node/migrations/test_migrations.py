"""A home with every old file at once. `tests/compatibility` opens what the releases stored."""

import itertools
import json
import multiprocessing
import os
import shutil
import signal
import sys
from contextlib import closing

import pytest

from hive import connect, initialise
from hive.errors import Unauthenticated
from hive.node import clocks
from hive.node.concurrency.sqlite_file import SqliteFile
from hive.node.credentials.tokens import token_hash
from hive.node.migrations import (
    migrate_for_repair,
    saved_import_history,
    step3_tokens,
    step4_idempotency_keys,
    step5_project_file,
)
from hive.node.pool.request_keys import KEY_PREFIX
from hive.node.pool.table import TABLE_FILE, PoolTable
from hive.node.projects.project_table import decode_entries
from hive.store.import_history import marks_file
from hive.store.import_log import ImportLog
from hive.store.lmdb.store import LmdbStore

OLD_FILES = [step.FILE for step in (step3_tokens, step4_idempotency_keys, step5_project_file)]
MARKS = '% ["home\\u0000ab", "path", ["name"], ["key"]]\n= key\n'


@pytest.fixture
def home(tmp_path):
    initialise(home := tmp_path / "home")
    with connect(home) as client:
        agent = client.call("destination")["author"]
    token = {"sha256": token_hash("hive_a"), "agent": "me", "inception": agent, "label": ""}
    token |= {"created_at_ms": 1, "expires_at_ms": 0}
    (home / step3_tokens.FILE).write_text(json.dumps([token]))
    keys = SqliteFile(home / step4_idempotency_keys.FILE, step4_idempotency_keys.SCHEMA, "")
    with closing(keys):
        row = b"id", bytes.fromhex(agent), clocks.read().wall_us, bytes(32), 200, b"{}"
        keys.write_now(("INSERT INTO keys VALUES (?, ?, ?, ?, ?, ?)", [row]))
    for folder in ("mcp", "imports"):
        (home / folder).mkdir(exist_ok=True)
    (home / step5_project_file.FILE).write_text(json.dumps({"shop": [["shop", "/gone", "a" * 16]]}))
    marks_file(home).write_text(MARKS)
    return home


def files_of(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def assert_migrated(home):
    with connect(home, token="hive_a") as client:
        assert client.capabilities()["can_write"]
    assert not [name for name in OLD_FILES if (home / name).exists()]
    with closing(PoolTable(home)) as table:
        assert table.get(KEY_PREFIX + b"id").endswith(b"{}")
    with LmdbStore(home / "store") as store:
        assert [entry.name for entry in decode_entries(store.meta("projects"))] == ["shop"]
    assert {block.namespace for block, _ in ImportLog(home).read()} == {"home"}


def open_until_killed(home, effect_count):
    """Dies before a step opens, renames or removes its nth file, or after it has done so."""
    counter = itertools.count()
    is_armed = False

    def kill_in_turn():
        if next(counter) == effect_count:
            os.kill(os.getpid(), signal.SIGKILL)

    def on_event(event, _):
        nonlocal is_armed
        if event not in ("open", "os.remove", "os.rename", "sqlite3.connect"):
            return
        if is_armed:
            is_armed = False
            kill_in_turn()
        frame = sys._getframe()
        while frame and "migrations/step" not in frame.f_code.co_filename:
            frame = frame.f_back
        if frame and event != "open":
            kill_in_turn()
            is_armed = True

    sys.addaudithook(on_event)
    connect(home).close()


@pytest.mark.integration
def test_a_kill_at_any_point_loses_nothing_and_the_next_start_finishes(home, tmp_path):
    shutil.copytree(home, old := tmp_path / "old", ignore=shutil.ignore_patterns("store"))
    with LmdbStore(home / "store") as store:
        assert store.meta("projects") is None
    data = (home / "store/data.mdb").read_bytes()
    for effect_count in itertools.count():
        arguments = home, effect_count
        child = multiprocessing.get_context("fork").Process(
            target=open_until_killed, args=arguments
        )
        child.start()
        child.join()
        assert child.exitcode in (0, -signal.SIGKILL)
        assert_migrated(home)
        if child.exitcode == 0:
            break
        for pattern in ("tokens.sqlite*", f"{TABLE_FILE}*", "imports/*"):
            for path in home.glob(pattern):
                path.unlink()
        shutil.copytree(old, home, dirs_exist_ok=True)
        (home / "store/data.mdb").write_bytes(data)  # in place, or it would count as a copy
    assert effect_count > 2 * len(OLD_FILES)


def test_a_repeated_step_does_not_revive_a_revoked_token(home):
    content = (home / step3_tokens.FILE).read_bytes()
    with connect(home) as client:
        client.call("token_revoke", id="hive_a")
    (home / step3_tokens.FILE).write_bytes(content)
    with pytest.raises(Unauthenticated), connect(home, token="hive_a") as client:
        client.capabilities()


def test_a_read_only_home_is_converted_only_in_memory(home, monkeypatch):
    access = os.access
    monkeypatch.setattr(os, "access", lambda path, mode: mode != os.W_OK and access(path, mode))
    before = files_of(home)
    with connect(home, token="hive_a") as client:
        assert client.list()["memories"] == []
    assert files_of(home) == before


def test_the_marks_of_a_source_are_read_without_changing_it(home):
    before = files_of(home)
    assert "= key" in saved_import_history(home / "imports")[0].content
    assert files_of(home) == before


def test_a_repair_puts_back_a_store_that_was_left_between_two_renames(home):
    (home / "store").rename(home / "store.before-restore")
    migrate_for_repair(home)
    assert not (home / "store").exists()
    (home / "store.restored").mkdir()
    migrate_for_repair(home)
    assert (home / "store/data.mdb").exists()
