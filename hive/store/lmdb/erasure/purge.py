"""Removes whole namespaces from a closed copy of a store."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from itertools import islice

from hive.memory.proofs.fork import parse_fork_untrusted
from hive.protocol.limits.quota import NOTHING_COUNTED
from hive.protocol.ports import DropCutOff, PutMeta, Truncate, all_cut_offs
from hive.protocol.state.marks import invalidate_marks
from hive.protocol.state.withdrawn import parse_stored, stored_withdrawals
from hive.store.lmdb.schema import Tables, Transaction, space_name, unpack_forget, unpack_fork
from hive.store.lmdb.store import LmdbStore

DELTAS_AT_ONCE = 4_096


def drop_logs(store: LmdbStore, namespaces: Collection[str]) -> None:
    """Erases the namespaces' logs and cut-off deltas. Quotas are recounted at the next start."""
    for head in [head for name in namespaces for head in store.heads(name)]:
        for last in reversed(range(0, head.sequence, DELTAS_AT_ONCE)):
            store.apply([Truncate(head.chain, last)])
    kept = (each.delta for each in all_cut_offs(store))
    drops = (DropCutOff(delta.id) for delta in kept if delta.header.namespace in namespaces)
    while some := list(islice(drops, DELTAS_AT_ONCE)):
        store.apply(some)
    store.apply([PutMeta(each.name, b"") for each in _withdrawals_in(store, namespaces)])
    store.apply([*NOTHING_COUNTED, *invalidate_marks(store)])


def _withdrawals_in(store: LmdbStore, namespaces: Collection[str]) -> Iterator[PutMeta]:
    for entry in stored_withdrawals(store):
        withdrawn = parse_stored(entry.value)
        if withdrawn is None or withdrawn.header.namespace in namespaces:
            yield entry


def drop_traces(txn: Transaction, tables: Tables, namespaces: Collection[str]) -> None:
    """Deletes what outlives a truncated log: forgets, fork proofs and the namespace's name."""
    with txn.cursor(db=tables.forgets) as cursor:
        forgets = [key for key, kept in cursor if unpack_forget(key, kept).namespace in namespaces]
    with txn.cursor(db=tables.forks) as cursor:
        proofs = [(key, parse_fork_untrusted(unpack_fork(key, kept).proof)) for key, kept in cursor]
    for key in forgets:
        txn.delete(key, db=tables.forgets)
    for key, proof in proofs:
        if proof.first.header.namespace in namespaces:
            txn.delete(key, db=tables.forks)
    for name in namespaces:
        txn.delete(space_name(name), db=tables.spaces)
