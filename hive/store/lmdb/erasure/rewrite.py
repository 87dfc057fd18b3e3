"""Replaces the file of a running store, which removes erased bytes from its free pages.

1. Take a snapshot, and journal every later commit in memory.
2. Copy the snapshot entry by entry into a new file, pack and mark its erased rows as scrubbed.
3. Replay the journal. Its erasures leave bytes in the new file, so those rows stay unmarked.
4. Hold the writer, replay the rest, compare both files, sync, and rename the new over the old.

The old file has every acknowledged write until the rename, and the new one from then on, so a kill
loses nothing. Readers never wait: an open transaction keeps the old file until it ends.

After a kill, the next start deletes the unfinished copy. Overwriting free pages in place would be
cheaper, but would miss the stale bytes inside pages that are still in use.

During a pass the old file cannot reuse pages, so it grows with each commit. If about 256 MiB of
writes arrive during the copy, further writes wait for it.
"""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path
from struct import Struct
from typing import Final

import lmdb

from hive.errors import StoreError
from hive.protocol.ports import PutMeta, Write
from hive.store.errors import DiskFull, fault_of
from hive.store.lmdb.compaction import copy_entries, sweep
from hive.store.lmdb.folded_forgets import SCRUBBED
from hive.store.lmdb.id_index import entry_counts
from hive.store.lmdb.journal import Commit, Journal
from hive.store.lmdb.reader import LmdbReader, OpenFile, View
from hive.store.lmdb.schema import (
    TABLE_NAMES,
    Tables,
    Transaction,
    load_counters,
    meta_key,
    number_key,
)
from hive.store.lmdb.store import (
    DATA_FILE,
    REWRITE_PREFIX,
    LmdbStore,
    beside_data,
    open_environment,
)
from hive.store.lmdb.transaction import WriteTransaction

SCRUBBED_META: Final = "scrubbed"
SPARE_BYTES: Final = 16 << 20
SPARE_BYTES_MIN: Final = 1 << 20
CATCH_UP_ROUNDS: Final = 4
_RESHAPED_TABLES: Final = (
    "log",
    "bodies",
    "positions",
    "forgets",
    "receipts",
    "receipt_ids",
    "groves",
)
"""Packing and sweeping change the sizes of these tables."""
_PROGRESS: Final = Struct(">QQ")
"""The number of erased rows and the last row in the snapshot of the last rewrite."""


def erased_count(store: LmdbReader) -> int:
    """How many rows were ever erased."""
    with store.view() as (txn, tables):
        return int(txn.stat(tables.erased)["entries"])


def unscrubbed_count(store: LmdbReader) -> int:
    """How many erased rows may still have bytes in the file."""
    with store.view() as (txn, tables):
        return max(0, int(txn.stat(tables.erased)["entries"]) - _progress(txn, tables)[0])


def is_scrubbed(store: LmdbReader, row: int) -> bool:
    """Whether the file has no trace of the body of a row that is forgotten or expired."""
    with store.view() as (txn, tables):
        mark = txn.get(number_key(row), db=tables.erased)
        if mark is not None:
            return bool(mark[:1] == SCRUBBED)
        # It arrived without a body, but the same delta may have had a row that was truncated.
        count, last_row = _progress(txn, tables)
        return bool(row <= last_row or count == txn.stat(tables.erased)["entries"])


def _progress(txn: Transaction, tables: Tables) -> tuple[int, ...]:
    value = txn.get(meta_key(SCRUBBED_META), b"", db=tables.meta)
    return _PROGRESS.unpack(value) if len(value) == _PROGRESS.size else (0, 0)


def rewrite(
    store: LmdbStore,
    *,
    copied: Callable[[], None] = lambda: None,
    last_writes: Callable[[Path], Sequence[Write]] = lambda data: (),
    checkpoint: Callable[[], None] = lambda: None,
    sweeps: bool = False,
    packs_all: bool = False,
) -> tuple[int, int]:
    """Returns the file's size before and after. Raises `StoreError`.

    `copied` runs after step 2. `last_writes` is given the new file and returns writes for it alone.
    `checkpoint` runs often. If any of them raises, the store keeps its old file. `sweeps` also
    deletes the receipts that only truncated deltas needed, which costs a scan of the copy.
    `packs_all` packs the erased rows however few they are.
    """
    data = store.directory / DATA_FILE
    try:
        store.require_in_place()
        _require_space(store)
        with ExitStack() as cleanup:
            start = beside_data(store.directory, REWRITE_PREFIX)
            folder = Path(tempfile.mkdtemp(prefix=start.name, dir=start.parent))
            cleanup.callback(shutil.rmtree, folder)
            journal = Journal()
            cleanup.callback(journal.close)
            progress = _copy(store, journal, folder, checkpoint, packs_all)
            store.require_in_place()
            copied()
            new = OpenFile(*open_environment(folder, store.config))
            cleanup.callback(lambda: store.tables is new.tables or new.env.close())
            if sweeps:
                with new.env.begin(write=True) as txn:
                    sweep(txn, new.tables, checkpoint)
            for _ in range(CATCH_UP_ROUNDS):
                checkpoint()
                _replay(new, journal.take())
            old = store.view()  # keeps the slow release of the old file out of the writer's pause
            with store.commit_lock:
                _replay(new, journal.take())
                if _outline(old) != _outline(View(new)):
                    raise StoreError("the store's copy is incomplete", hint="run `hive repair`")
                _replay(new, [[[progress, *last_writes(folder / DATA_FILE)]]])
                new.env.sync(True)
                before = data.stat().st_size
                store.replace_file(folder, new)
                return before, data.stat().st_size
    except (lmdb.Error, OSError) as error:
        raise fault_of(error, store.directory) from None


def spare_bytes(store_bytes: int) -> int:
    """The disk space that a rewrite leaves for concurrent writes. A small store is copied fast."""
    return min(SPARE_BYTES, max(SPARE_BYTES_MIN, store_bytes // 2))


def _require_space(store: LmdbStore) -> None:
    used = store.usage().bytes_used
    needed = used + spare_bytes(used)
    if store.volume_space().free_bytes < needed:
        raise DiskFull(
            f"rewriting the store needs {needed >> 20} MiB of free disk space",
            hint="free space, then run `hive compact`",
        )


def _copy(
    store: LmdbStore,
    journal: Journal,
    folder: Path,
    checkpoint: Callable[[], None],
    packs_all: bool,
) -> PutMeta:
    with ExitStack() as snapshot:
        with store.commit_lock:
            if store.journal is not None and store.journal.is_open:
                raise StoreError("the store is already being rewritten", hint="try again later")
            txn, tables = snapshot.enter_context(store.view())
            store.journal = journal
        copy_entries(
            txn,
            tables,
            folder,
            store.config.map_bytes,
            checkpoint=checkpoint,
            marks_erased=True,
            packs=True,
            packs_all=packs_all,
        )
        count, last_row = txn.stat(tables.erased)["entries"], load_counters(txn, tables).row
    return PutMeta(SCRUBBED_META, _PROGRESS.pack(count, last_row))


def _replay(file: OpenFile, commits: Sequence[Commit]) -> None:
    with file.env.begin(write=True) as txn:
        for batches in commits:
            transaction = WriteTransaction(txn, file.tables)
            for writes in batches:
                transaction.carry_out(writes)
            transaction.flush()


def _outline(view: View) -> object:
    names = [name for name in TABLE_NAMES if name not in _RESHAPED_TABLES]
    with view as (txn, tables):
        counters = load_counters(txn, tables)
        counters.receipt = 0  # a replayed write stores a swept or packed receipt anew
        counts = entry_counts(txn, tables)
        return [counts[name] for name in names], counters
