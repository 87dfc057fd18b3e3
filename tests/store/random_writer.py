"""Writes random batches and forgets that share transactions, until it is killed.

`test_crash_shared` starts it. For each line "FOLDER SEED" on its input it forks a writer, which
prints the number of each transaction once that is durable.
"""

import os
import signal
import sys
from pathlib import Path

from hive.memory.deltas.log import head_after
from hive.memory.deltas.run import joined
from hive.protocol.ports import DropMeta, PutMeta, PutRun
from hive.store.lmdb.erasure.rewrite import rewrite
from hive.store.lmdb.store import LmdbStore
from hive.wire.randomness import Stream
from tests.support.store.store_deltas import forgetting, memory, signed

TRANSACTION_COUNT = 6


def transactions(seed):
    """Yields the batches of each transaction, and the body that each memory has afterwards."""
    random, head, bodies = Stream(b"%d" % seed, "batches"), None, {}

    def pick(items):
        return items[random.below(len(items))]

    for number in range(1, TRANSACTION_COUNT + 1):
        batches = []
        for _ in range(1 + random.below(3)):
            count = 2 + random.below(39)
            texts = [f"{random.bits(60):x}" * pick((1, 8, 50)) for _ in range(count)]
            deltas = signed(list(map(memory, texts)), head)
            bodies |= {delta.id: delta.body for delta in deltas}
            targets = {pick(deltas).id: b"", pick(list(bodies)): b""}
            bodies |= targets
            forget = forgetting(list(targets), head_after(deltas[-1]))
            head = head_after(forget[0].delta)
            note = [PutMeta("note", bytes(pick((9, 9_000, 90_000))))]
            batches += [[PutRun(joined(deltas))], forget, pick((note, [DropMeta("note")]))]
        yield [*batches, [PutMeta("transaction", b"%d" % number)]], dict(bodies)


def write(folder, seed):
    store = LmdbStore(folder)
    for number, (batches, _) in enumerate(transactions(seed), 1):
        store.hold()
        for writes in batches:
            store.submit(writes, lambda error: error and os.write(1, f"{error}\n".encode()))
        store.apply([])
        os.write(1, b"%d\n" % number)
        if (seed + number) % 5 == 0:
            rewrite(store)
    signal.pause()


if __name__ == "__main__":
    for line in sys.stdin:
        folder, seed = line.rsplit(maxsplit=1)
        if not (child := os.fork()):
            try:
                os.write(1, b"%d\n" % os.getpid())
                write(Path(folder), int(seed))
            finally:
                os._exit(1)
        os.waitpid(child, 0)
        os.write(1, b"gone\n")
