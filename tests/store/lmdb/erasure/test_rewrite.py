"""Rewriting a running store: concurrent readers and writers, failures, and SIGKILL."""

import itertools
import os
import shutil
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from hive.errors import StoreError
from hive.memory.deltas.run import joined
from hive.protocol.ports import DropBody, Forget, PutForget, PutRun, Truncate
from hive.store.errors import DiskFull
from hive.store.lmdb import journal
from hive.store.lmdb.consistency import check
from hive.store.lmdb.erasure.rewrite import is_scrubbed, rewrite, unscrubbed_count
from hive.store.lmdb.store import LmdbStore
from tests.support.store.store_deltas import chain_of, pen, put

DELTAS = chain_of(8, together=8)
LAST = DELTAS[-1]
LATER = chain_of(200, pen("bob"))


def files_of(store):
    return b"".join(path.read_bytes() for path in store.directory.rglob("data.mdb"))


@pytest.fixture
def filled(tmp_path):
    with LmdbStore(tmp_path / "store") as store:
        store.apply([PutRun(joined(DELTAS))])
        yield store


@pytest.mark.parametrize(
    "erasure",
    [
        PutForget(Forget(LAST.id, bytes(32), LAST.header.author, False, LAST.header.namespace)),
        DropBody(LAST.id),
        Truncate(LAST.header.chain, 7),
    ],
    ids=["forget", "retention", "handover"],
)
def test_a_rewrite_removes_the_bytes_of_every_kind_of_erasure(filled, erasure):
    filled.apply([erasure])
    assert (LAST.body in files_of(filled), unscrubbed_count(filled)) == (True, 1)
    rewrite(filled)
    assert (LAST.body in files_of(filled), unscrubbed_count(filled)) == (False, 0)
    assert filled.delta(DELTAS[0].id).delta == DELTAS[0]
    assert not check(filled)
    assert (filled.directory / "data.mdb").stat().st_mode & 0o077 == 0


def test_an_erasure_during_a_rewrite_stays_pending(filled):
    filled.apply([DropBody(DELTAS[0].id)])
    rewrite(filled, copied=lambda: filled.apply([DropBody(LAST.id), DropBody(DELTAS[0].id)]))
    assert not filled.delta(LAST.id).delta.body
    assert (is_scrubbed(filled, 1), is_scrubbed(filled, 8)) == (True, False)
    assert unscrubbed_count(filled) == 1


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_the_old_file_is_released_by_its_last_reader(filled):
    def is_mapped():
        return f"{filled.directory}/data.mdb (deleted)" in Path("/proc/self/maps").read_text()

    def read_across_a_rewrite():
        with filled.view() as (txn, tables):
            rewrite(filled)
            assert txn.get(LAST.id, db=tables.ids)
            assert is_mapped()

    read_across_a_rewrite()
    assert not is_mapped()
    rewrite(filled)
    assert not is_mapped()


@pytest.mark.parametrize("journal_bytes", [1, journal.BYTES_MAX])
def test_reads_and_writes_continue(filled, monkeypatch, journal_bytes):
    monkeypatch.setattr(journal, "BYTES_MAX", journal_bytes)
    done = threading.Event()

    def write():
        for delta in LATER:
            filled.apply(put([delta]))
            assert filled.has(delta.id)

    def read():
        while not done.wait(0.0001):
            assert filled.delta(LAST.id).delta == LAST

    with ThreadPoolExecutor() as pool:
        writing, reading = pool.submit(write), pool.submit(read)
        writing.add_done_callback(lambda _: done.set())
        while not done.is_set():
            rewrite(filled)
        writing.result(), reading.result()
    assert [held.delta for held in filled.rows_after(8, 999)] == LATER
    assert not check(filled)


@pytest.mark.parametrize("step", ["checkpoint", "copied", "last_writes"])
def test_a_failed_rewrite_changes_nothing(filled, step):
    def fail(*_):
        raise OSError("broken")

    filled.apply([DropBody(LAST.id)])
    files = set(filled.directory.iterdir())
    with pytest.raises(StoreError, match="broken"):
        rewrite(filled, **{step: fail})
    assert (set(filled.directory.iterdir()), unscrubbed_count(filled)) == (files, 1)
    filled.apply(put(LATER[:1]))
    rewrite(filled)
    assert filled.has(LATER[0].id)


def test_a_rewrite_does_not_start_without_room(filled, monkeypatch):
    usage = shutil.disk_usage(filled.directory)._replace(free=1 << 20)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    with pytest.raises(DiskFull):
        rewrite(filled)


def die_during_a_rewrite(folder, step):
    """Runs in a child process, which sends itself SIGKILL before a file system call."""
    store, steps = LmdbStore(Path(folder)), itertools.count()
    store.apply([*put(DELTAS), DropBody(LAST.id)])

    def audit(event, _):
        if event in ("copied", "os.rename", "os.rmdir") and next(steps) == step:
            os.kill(os.getpid(), signal.SIGKILL)

    sys.addaudithook(audit)
    rewrite(store, copied=lambda: (store.apply(put(LATER[:3])), sys.audit("copied")))


@pytest.mark.parametrize("step", range(4))
def test_a_kill_at_each_step_loses_nothing(tmp_path, step):
    code = "from tests.store.lmdb.erasure.test_rewrite import die_during_a_rewrite as die\n"
    command = [sys.executable, "-c", f"{code}die({str(tmp_path)!r}, {step})"]
    child = subprocess.run(command, cwd=Path(__file__).parents[4], check=False)
    assert child.returncode == -signal.SIGKILL
    with LmdbStore(tmp_path) as store:
        assert all(store.delta(each.id).delta == each for each in DELTAS[:-1] + LATER[:3])
        assert not check(store)
        assert not list(tmp_path.glob("rewrite-*"))
        assert is_scrubbed(store, 8) == (step >= 2)
        assert step < 2 or LAST.body not in files_of(store)
