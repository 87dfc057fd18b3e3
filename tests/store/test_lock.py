from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from hive.errors import StateError
from hive.store.lmdb.store import LmdbStore
from hive.store.lock import StoreLock
from tests.store.lmdb.helpers import refusal_of


def test_a_second_process_on_one_store_is_refused_and_names_the_first(tmp_path: Path) -> None:
    """Threat (insider or accident): Two processes on one store.
    Defence: An exclusive lock.
    """
    opening = (
        "import sys; from pathlib import Path; from hive.errors import StateError\n"
        "from hive.store.lmdb.store import LmdbStore\n"
        "try: LmdbStore(Path(sys.argv[1]))\n"
        "except StateError as error: print(error, '|', error.hint)\n"
    )
    with LmdbStore(tmp_path / "store"):
        said = subprocess.run(
            [sys.executable, "-c", opening, str(tmp_path / "store")],
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        with pytest.raises(StateError, match=str(os.getpid())) as own:
            LmdbStore(tmp_path / "store")
        assert "share that client" in own.value.hint
    assert f"in use by process {os.getpid()}" in said
    assert "`hive down`" in said
    LmdbStore(tmp_path / "store").close()


@contextmanager
def forked(action: Callable[[], None]) -> Iterator[None]:
    """Forks a child that runs `action` and stays alive until the block ends."""
    waiting, end = os.pipe()
    done, say = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            os.close(end)
            action()
            os.write(say, b".")
            os.read(waiting, 1)
        finally:
            os._exit(0)
    os.close(say)
    try:
        assert os.read(done, 1) == b"."
        yield
    finally:
        for descriptor in (waiting, end, done):
            os.close(descriptor)
        os.waitpid(child, 0)


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_neither_releases_nor_retains_the_store_lock(tmp_path: Path) -> None:
    lock = StoreLock(tmp_path)
    with forked(lock.release), pytest.raises(StateError, match=str(os.getpid())):
        StoreLock(tmp_path)
    with forked(lambda: None):
        lock.release()
        StoreLock(tmp_path).release()


def test_a_failed_open_releases_the_lock(tmp_path: Path) -> None:
    (tmp_path / "data.mdb").write_bytes(b"nonsense" * 2_000)
    refusal_of(tmp_path)
    (tmp_path / "data.mdb").unlink()
    LmdbStore(tmp_path).close()
