"""Copies what is intact from a damaged store into a new one.

LMDB trusts its pages, so reading a damaged file can kill the process. The copying therefore runs in
a child process and commits as it goes: records and forgets first, then each log up to its first
damaged delta. Signatures are checked again. The damaged file is only read.
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Final

from hive.errors import StateError
from hive.memory.deltas.log import Head
from hive.protocol.limits.quota import NOTHING_COUNTED
from hive.protocol.persistence.damage import Inspector, has_true_body
from hive.protocol.ports import (
    DropBody,
    PutCutOff,
    PutDelta,
    PutForget,
    PutFork,
    PutMeta,
    PutRecord,
    Write,
    all_cut_offs,
    is_dropped,
)
from hive.protocol.state.commits import COMMITS_META
from hive.protocol.state.marks import invalidate_marks
from hive.store.lmdb.erasure.rewrite import SCRUBBED_META
from hive.store.lmdb.reader import LmdbReader
from hive.store.lmdb.reindex import UNREADABLE
from hive.store.lmdb.schema import meta_key, under
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig, open_environment
from hive.store.postgres import progress

WRITES_AT_ONCE: Final = 256
_ROW_BOUND: Final = (SCRUBBED_META, progress.SCRUBBED_META, COMMITS_META)
"""Metadata that counts rows, which the new store numbers differently."""


def salvage(damaged: Path, fresh: Path, discarded: Sequence[str]) -> bool:
    """Returns whether all of it could be read. Leaves out metadata with these name prefixes."""
    command = [sys.executable, "-m", __name__, str(damaged), str(fresh), *discarded]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def _copy(damaged: Path, fresh: Path, discarded: Sequence[str]) -> bool:
    config = LmdbStoreConfig()
    old = LmdbReader(*open_environment(damaged, config, is_readonly=True), config.map_bytes_max)
    with LmdbStore(fresh) as new:
        take = partial(_take, new)
        results = [
            take(lambda: (PutRecord(*each) for each in old.records_by_id() if each[1])),
            take(lambda: map(PutForget, old.forgets())),
            take(
                lambda: (
                    PutFork(f.id, f.chain, f.sequence, f.generation, f.proof) for f in old.forks()
                )
            ),
            take(partial(_metadata, old, (*discarded, *_ROW_BOUND))),
        ]
        inspector = Inspector(old)
        for head in [head for namespace in old.namespaces() for head in old.heads(namespace)]:
            results.append(take(partial(_log, old, inspector, head)) and new.has(head.delta))
        kept = (each for each in all_cut_offs(old) if has_true_body(each.delta))
        results.append(take(lambda: (PutCutOff(each.delta, each.cut_at_ms) for each in kept)))
    return all(results)


def _take(new: LmdbStore, make: Callable[[], Iterator[Write]]) -> bool:
    try:
        writes = make()
        while some := list(islice(writes, WRITES_AT_ONCE)):
            new.apply(some)
    except (*UNREADABLE, StateError):
        return False
    return True


def _metadata(old: LmdbReader, discarded: tuple[str, ...]) -> Iterator[Write]:
    with old.view() as (txn, tables):
        for key, value in under(txn, tables.meta, meta_key("")):
            if not (name := key[1:].decode(errors="replace")).startswith(discarded):
                yield PutMeta(name, value)
    yield from NOTHING_COUNTED
    yield from invalidate_marks(old)


def _log(old: LmdbReader, inspector: Inspector, head: Head) -> Iterator[Write]:
    for sequence in range(1, head.sequence + 1):
        found = old.chain_slice(head.chain, sequence, 1)
        if not found or not inspector.is_genuine(found[0].delta):
            return
        delta = found[0].delta
        yield PutDelta(delta if has_true_body(delta) else replace(delta, body=b""), found[0].state)
        if is_dropped(old, found[0]):
            yield DropBody(delta.id)


if __name__ == "__main__":
    sys.exit(not _copy(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:]))
