"""A store that is killed after batches and forgets that share transactions opens whole."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from hive.store.lmdb.consistency import check
from hive.store.lmdb.store import LmdbStore
from hive.wire.randomness import Stream
from tests.store.random_writer import TRANSACTION_COUNT, transactions

pytestmark = pytest.mark.integration


def kill_after(writer, folder, seed, count):
    print(folder, seed, file=writer.stdin, flush=True)
    child = int(writer.stdout.readline())
    try:
        acknowledged = [int(writer.stdout.readline()) for _ in range(count)]
    finally:
        os.kill(child, signal.SIGKILL)
    return max(*acknowledged, 0, *map(int, iter(writer.stdout.readline, "gone\n")))


def test_a_killed_store_opens_with_every_acknowledged_batch_and_forget(tmp_path):
    with subprocess.Popen(
        [sys.executable, "-m", "tests.store.random_writer"],
        cwd=Path(__file__).parents[2],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as writer:
        for seed in range(12):
            folder = tmp_path / str(seed)
            count = 1 + Stream(b"%d" % seed, "kill").below(TRANSACTION_COUNT)
            acknowledged = kill_after(writer, folder, seed, count)
            with LmdbStore(folder) as store:
                kept = int(store.meta("transaction"))
                assert kept >= acknowledged, seed
                _, bodies = list(transactions(seed))[kept - 1]
                assert {id: store.delta(id).delta.body for id in bodies} == bodies, seed
                assert check(store) == (), seed
