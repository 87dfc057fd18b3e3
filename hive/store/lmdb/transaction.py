"""Applies writes to the log and all its indexes in one LMDB transaction.

Heads, new ids and counters are buffered; call `flush` before the commit.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache
from typing import Final, NamedTuple, assert_never

from hive.errors import DAMAGED_HINT, StateError, StoreDamaged, StoreError
from hive.memory.deltas.delta import Delta, Header
from hive.memory.deltas.joined import Joined
from hive.memory.deltas.log import Continuation, Head, State, continuation
from hive.memory.deltas.run import Run, head_after_run
from hive.memory.reissue import has_reissues
from hive.protocol.ports import (
    DropBody,
    DropCutOff,
    DropMeta,
    DropNamespaces,
    DropRecords,
    Forget,
    KeptFork,
    PutBody,
    PutCutOff,
    PutDelta,
    PutForget,
    PutFork,
    PutMeta,
    PutRecord,
    PutRun,
    Truncate,
    VoidDelta,
    Write,
    is_mended,
)
from hive.protocol.state.digests import ChangedLeaves
from hive.store.cut_off import CutOffWriter
from hive.store.lmdb.blocks import (
    Place,
    is_block,
    is_pack,
    pack_block,
    pack_position,
    place_of,
    row_at,
)
from hive.store.lmdb.entries import STATE_BYTES, EntryReader, EntryWriter, identity_in, pack_alone
from hive.store.lmdb.folded_forgets import unfold
from hive.store.lmdb.id_index import IdWriter
from hive.store.lmdb.packs import pack_in
from hive.store.lmdb.record_index import drop_record, index_new_records
from hive.store.lmdb.repair import require_true_head, take_out
from hive.store.lmdb.schema import (
    CutOffEntries,
    Tables,
    Transaction,
    load_counters,
    meta_key,
    number_key,
    overwrite,
    pack_forget,
    pack_fork,
    pack_head,
    position_key,
    save_counters,
    space_key,
    space_name,
    split_time_key,
    stored_orgs,
    time_key,
    under,
    unpack_forget,
    unpack_head,
)
from hive.trust.capability import covers_namespace
from hive.trust.records import chain_digest
from hive.wire.clock import Hlc
from hive.wire.ids import DeltaId, Digest, Inception

CHAINS_KEPT: Final = 4_096
"""The number of chain digests and heads cached between transactions, about 1 kB each."""

_chain_digest = lru_cache(maxsize=CHAINS_KEPT)(chain_digest)

_LIVE: Final = bytes((State.LIVE,))

Heads = dict[Digest, tuple[int, Head]]
"""Maps a chain's digest to its number and head."""


class _Entry(NamedTuple):
    """An encoded log entry with its delta's id and header."""

    entry: bytes
    id: DeltaId
    header: Header


class WriteTransaction:
    """Applies the writes of one transaction. Discard it if a write fails.

    `heads` caches the log heads from earlier transactions. `changed` gives the heads that this one
    updated, or None if it truncated a log.
    """

    def __init__(self, txn: Transaction, tables: Tables, heads: Heads | None = None) -> None:
        self._txn = txn
        self._known_heads = heads if heads is not None else {}
        self._tables = tables
        self._org_of = stored_orgs(txn, tables)
        self._counters = load_counters(txn, tables)
        self._entries = EntryWriter(txn, tables, self._counters)
        self._ids = IdWriter(txn, tables)
        self._changed_leaves = ChangedLeaves()
        self._heads: Heads = {}
        self._has_truncated = False
        self._forget_count: int = txn.stat(tables.forgets)["entries"]
        self._spaces: dict[str, bytes] = {}
        self._has_cut_offs = bool(self._cut_off.cut_off_ids(b"", 1))

    @property
    def _cut_off(self) -> CutOffWriter:
        return CutOffWriter(CutOffEntries(self._txn, self._tables), self._org_of, self._erased_row)

    @property
    def changed(self) -> Heads | None:
        """The heads to remember once the transaction is committed."""
        return None if self._has_truncated else self._heads

    @property
    def changed_leaves(self) -> ChangedLeaves | None:
        """Where the time index changed; None after a truncation."""
        return None if self._has_truncated else self._changed_leaves

    def carry_out(self, writes: Sequence[Write]) -> None:
        """Applies writes in order; raises `StateError` if a delta does not continue its chain."""
        for write in writes:
            self._carry_out(write)

    def flush(self) -> None:
        """Writes the buffered heads, ids, audit paths and counters."""
        for chain, (number, head) in self._heads.items():
            self._put(chain, pack_head(number, head), self._tables.chains)
        if self._has_truncated:
            self._counters.newest_hlc = self._newest_hlc()
        self._entries.flush()
        self._ids.flush()
        save_counters(self._txn, self._tables, self._counters)

    def split_pack(self, row: bytes) -> None:
        """Stores the rows of a pack as single entries, if the row is in one that is intact."""
        place = place_of(self._txn, self._tables, row)
        if place is not None and is_pack(place.value):
            with suppress(StoreDamaged):
                self._split_block(row)

    def _carry_out(self, write: Write) -> None:
        match write:
            case PutDelta(is_repair=True):
                self._repair(write.delta, write.state)
            case PutDelta():
                self._put_delta(write.delta, write.state)
            case PutRun():
                self._put_run(write.run)
            case PutBody():
                self._put_body(write)
            case PutForget():
                self._put_forget(write.forget)
            case DropBody():
                self._drop_body(write.delta)
                self._cut_off.erase_body(write.delta)
            case PutCutOff():
                self._put_cut_off(write)
            case DropCutOff():
                self._cut_off.drop(write.delta)
            case VoidDelta():
                self._void(write)
            case Truncate():
                self._truncate(write)
            case PutRecord():
                self._put_record(write)
            case DropRecords():
                for id in write.ids:
                    drop_record(self._txn, self._tables, id)
            case DropNamespaces():
                self._drop_namespaces(write.prefix)
            case PutFork():
                fork = KeptFork(
                    write.id, write.chain, write.sequence, write.generation, write.proof
                )
                self._put(write.id, pack_fork(fork), self._tables.forks, is_new=True)
            case PutMeta():
                overwrite(self._txn, self._tables.meta, meta_key(write.name), write.value)
            case DropMeta():
                self._delete(meta_key(write.name), self._tables.meta)
            case _:
                assert_never(write)

    # deltas

    def _put_delta(self, delta: Delta, state: State) -> None:
        row = self._ids.get(delta.id)
        if row is not None:
            if not is_mended(self._state_of(row), delta, state):
                return
            self.split_pack(row)
            self._ids.delete(delta.id)
            self._delete(row, self._tables.log)
            self._delete(row, self._tables.bodies)
            self._delete(row, self._tables.missing)
            number, _ = self._chain(delta.header.chain) or (0, None)
        else:
            number = self._append_to_chain(delta)
        if state is State.LIVE and self._is_forgotten(delta):
            state = State.FORGOTTEN
        body = delta.body if state is State.LIVE else b""
        if self._has_cut_offs and state is State.LIVE:
            body = self._cut_off.take_back(delta.id) or body
        if delta.header.parents:
            self._cut_off.index_reissue(delta.id, delta.header)
        self._append_row(
            delta.id, delta.header, self._entries.pack(delta, state, number), body, number
        )

    def _repair(self, delta: Delta, state: State) -> None:
        header = delta.header
        if (known := self._chain(header.chain)) is None:
            return
        times = time_key(self._space(header.namespace), header.hlc, delta.id)
        self._ids.merge()
        if row := row_at(self._txn, self._tables, known[0], header.sequence):
            self.split_pack(row)
        if (old := take_out(self._txn, self._tables, known, delta, times)) is None:
            return
        if state is State.LIVE and (old.was_forgotten or self._is_forgotten(delta)):
            state = State.FORGOTTEN
        # A forget erases the row of an unreadable entry, whether or not it has the authority.
        has_expired = old.was_erased and not self._is_forget_target(delta.id)
        body = (delta.body or old.body) if state is State.LIVE and not has_expired else b""
        self._ids.delete(delta.id)
        self._append_row(delta.id, header, pack_alone(delta, state), body, known[0])
        if state is State.LIVE and has_expired:
            self._erase(number_key(self._counters.row))

    def _put_run(self, run: Run) -> None:
        """A run that continues its chain and that no forget touches is kept as one block."""
        known = self._chain_to_extend(run.chain, run.first.author)
        end = known[1] if known else None
        is_next = continuation(run.ids[0], run.first, end, None) is Continuation.NEXT
        if isinstance(run, Joined) and is_next and not any(map(self._is_forget_target, run.ids)):
            self._put_block(run, head_after_run(run), known[0] if known else None)
            return
        for delta in run.deltas:
            self._put_delta(delta, State.LIVE)

    def _put_block(self, run: Joined, head: Head, chain: int | None) -> None:
        number = self._begin_chain(head) if chain is None else chain
        self._heads[head.chain] = number, head
        self._counters.newest_hlc = max(self._counters.newest_hlc, head.hlc)
        first, tables, put = self._counters.row + 1, self._tables, self._txn.put
        self._counters.row += run.count
        put(number_key(first), pack_block(run), db=tables.log, append=True)
        position = position_key(number, run.first_sequence)
        put(position, pack_position(first, run.count), db=tables.positions)
        rows = map(number_key, range(first, first + run.count))
        self._ids.add(zip(run.ids, rows, strict=True))
        self._changed_leaves.add_ascending(head.namespace, run.stamps)
        space = self._space(head.namespace)
        with self._txn.cursor(db=tables.times) as cursor:
            stamped = zip(run.stamps, run.ids, strict=True)
            cursor.putmulti([(time_key(space, hlc, id), _LIVE) for hlc, id in stamped])
        if self._has_cut_offs:
            for id in run.ids:
                self._cut_off.take_back(id)
        if has_reissues(run):
            for delta in run.deltas:
                self._cut_off.index_reissue(delta.id, delta.header)

    def _is_forget_target(self, id: DeltaId) -> bool:
        """Whether a kept forget names this id."""
        if self._forget_count == 0:
            return False
        return next(under(self._txn, self._tables.forgets, id), None) is not None

    def _read(self, row: bytes) -> _Entry | None:
        """The entry in a row; None if it is damaged."""
        try:
            entry = self._require_entry(row)
            return _Entry(entry, *identity_in(entry))
        except StoreError:
            return None

    def _require_entry(self, row: bytes) -> bytes:
        """The entry in a row. If the row is inside a block, splits the block first."""
        entry: bytes | None = self._txn.get(row, db=self._tables.log)
        if entry is None or is_block(entry):
            self._split_block(row)
            entry = self._txn.get(row, db=self._tables.log)
            assert entry is not None
        return entry

    def _split_block(self, row: bytes) -> None:
        place = place_of(self._txn, self._tables, row)
        if place is None:
            raise StoreDamaged("an entry looks like a block", hint=DAMAGED_HINT)
        if is_pack(place.value):
            self._replace_pack(place)
        else:
            self._replace_run(place.first_row, place.run)

    def _replace_run(self, first_row: int, run: Joined) -> None:
        known = self._chain(run.chain)
        assert known is not None
        self._delete(number_key(first_row), self._tables.log)  # see `overwrite`
        entries = self._entries.pack_run(run, known[0])
        for index, (entry, body) in enumerate(zip(entries, run.columns.bodies, strict=True)):
            position = position_key(known[0], run.first_sequence + index)
            self._put_split_row(first_row + index, position, entry, body)

    def _replace_pack(self, place: Place) -> None:
        tables = self._tables
        rows = EntryReader(self._txn, tables).unpack_all(number_key(place.first_row), place.value)
        unfold(self._txn, tables, rows, self._ids)
        self._forget_count = self._txn.stat(tables.forgets)["entries"]
        self._delete(number_key(place.first_row), tables.log)  # see `overwrite`
        for held in rows:
            delta = held.delta
            known = self._chain(delta.header.chain)
            assert known is not None
            entry = self._entries.pack(delta, held.state, known[0])
            position = position_key(known[0], delta.header.sequence)
            self._put_split_row(held.row, position, entry, delta.body)

    def _put_split_row(self, row: int, position: bytes, entry: bytes, body: bytes) -> None:
        key = number_key(row)
        self._txn.put(key, entry, db=self._tables.log)
        if body:
            self._txn.put(key, body, db=self._tables.bodies)
        self._txn.put(position, key, db=self._tables.positions)

    def _append_to_chain(self, delta: Delta) -> int:
        head = _head_at(delta.id, delta.header)
        known = self._chain_to_extend(head.chain, head.author)
        if (
            continuation(delta.id, delta.header, known[1] if known else None, None)
            is not Continuation.NEXT
        ):
            raise StateError("a delta does not continue its chain", hint="report this as a bug")
        number = known[0] if known else self._begin_chain(head)
        self._heads[head.chain] = number, head
        self._counters.newest_hlc = max(self._counters.newest_hlc, head.hlc)
        return number

    def _begin_chain(self, head: Head) -> int:
        self._counters.chain += 1
        space = self._space(head.namespace)
        self._put(space + head.chain, b"", self._tables.by_space)
        self._put(head.author + head.chain, b"", self._tables.by_author)
        return self._counters.chain

    def _append_row(
        self, id: DeltaId, header: Header, entry: bytes, body: bytes, chain: int
    ) -> None:
        """Puts an entry at the end of the log and points every index to it. Its id must be new."""
        self._counters.row += 1
        row, tables, put = number_key(self._counters.row), self._tables, self._txn.put
        put(row, entry, db=tables.log, append=True)
        if body:
            put(row, body, db=tables.bodies, append=True)
        elif entry[0] == State.LIVE:
            put(row, id, db=tables.missing)
        self._ids.add([(id, row)])
        self._changed_leaves.add(header.namespace, header.hlc)
        put(position_key(chain, header.sequence), row, db=tables.positions)
        times = time_key(self._space(header.namespace), header.hlc, id)
        put(times, entry[:STATE_BYTES], db=tables.times)

    def _put_body(self, write: PutBody) -> None:
        """Adds a missing body, and moves the delta to a new row so that indexers see it."""
        row = self._ids.get(write.delta)
        if row is None or not write.body or self._get(row, self._tables.missing) is None:
            return
        entry = self._txn.pop(row, db=self._tables.log)
        self._delete(row, self._tables.missing)
        _, header = identity_in(entry)
        number, _ = self._chain(header.chain) or (0, None)
        self._ids.delete(write.delta)
        self._append_row(write.delta, header, entry, write.body, number)

    # forgets

    def _put_forget(self, forget: Forget) -> None:
        key = forget.target + forget.forgetting
        row = self._ids.get(forget.target)
        found = None if row is None else self._read(row)  # this unfolds the target's forget
        self._forget_count += 1
        earlier = self._get(key, self._tables.forgets)
        if earlier is None or forget.reach > unpack_forget(key, earlier).reach:
            self._put(key, pack_forget(forget), self._tables.forgets)
        if self._has_cut_offs:
            self._cut_off.forget(forget)
        if row is None:
            return
        if found is None:  # damaged: its author is unknown, so erase it to be safe
            self._erase(row)
        elif found.entry[0] == State.LIVE and forget.binds(found.header, self._org_of):
            self._erase(row)
            state = bytes((State.FORGOTTEN,))
            self._put(row, state + found.entry[STATE_BYTES:], self._tables.log)
            header = found.header
            times = time_key(self._space(header.namespace), header.hlc, forget.target)
            self._put(times, state, self._tables.times)
            self._changed_leaves.add(header.namespace, header.hlc)

    def _drop_body(self, id: DeltaId) -> None:
        row = self._ids.get(id)
        if row is not None and self._state_of(row) is State.LIVE:
            self._require_entry(row)
            self._erase(row)

    def _erase(self, row: bytes) -> None:
        self._delete(row, self._tables.bodies)
        self._delete(row, self._tables.missing)
        self._put(row, b"", self._tables.erased, is_new=True)

    def _erased_row(self) -> int:
        self._counters.row += 1
        self._erase(number_key(self._counters.row))
        return self._counters.row

    def _is_forgotten(self, delta: Delta | _Entry) -> bool:
        if not self._is_forget_target(delta.id):
            return False
        kept = under(self._txn, self._tables.forgets, delta.id)
        return any(
            unpack_forget(key, value).binds(delta.header, self._org_of) for key, value in kept
        )

    def _void(self, write: VoidDelta) -> None:
        row = self._ids.get(write.delta.id)
        found = None if row is None else self._read(row)
        if row is None or found is None or found.entry[0] == State.VOID:
            return
        self._move(row, found, State.VOID)
        for target in write.targets:
            self._delete(target + write.delta.id, self._tables.forgets)
            row = self._ids.get(target)
            is_forgotten = row is not None and self._state_of(row) is State.FORGOTTEN
            if (
                row
                and is_forgotten
                and (found := self._read(row))
                and not self._is_forgotten(found)
            ):
                self._move(row, found, State.LIVE)

    def _move(self, row: bytes, found: _Entry, state: State) -> None:
        """Gives an entry a new row and state, and no body."""
        self._delete(row, self._tables.log)
        if found.entry[0] == State.LIVE:
            self._erase(row)
        number, _ = self._chain(found.header.chain) or (0, None)
        entry = bytes((state,)) + found.entry[STATE_BYTES:]
        self._ids.delete(found.id)
        self._append_row(found.id, found.header, entry, b"", number)

    # truncation and records

    def _truncate(self, write: Truncate) -> None:
        """Truncates a log. Damaged entries at its new end go too, and are fetched again later."""
        known = self._chain(write.chain)
        if known is None or known[1].sequence <= write.last_sequence:
            return
        self._has_truncated, self._known_heads = True, {}
        number, head = known
        lost: dict[bytes, None] = {}
        for sequence in range(head.sequence, 0, -1):
            row = row_at(self._txn, self._tables, number, sequence)
            assert row is not None
            found = self._read(row)
            if found is not None and self._ids.get(found.id) != row:
                found = None
            if found is not None and sequence <= write.last_sequence:
                self._heads[write.chain] = number, _head_at(found.id, found.header)
                break
            if found is not None and write.keep_at_ms:
                self._save_cut_off(row, found, write.keep_at_ms)
            self._delete(position_key(number, sequence), self._tables.positions)
            self._drop(row, found)
            if found is None:
                lost[row] = None
        else:
            self._delete_chain(head)
        if lost:
            self._unindex(head.namespace, lost)

    def _save_cut_off(self, row: bytes, found: _Entry, cut_at_ms: int) -> None:
        """Saves an entry as cut off. Flushes first, as decoding reads its head and audit paths."""
        self._entries.flush()
        if (known := self._heads.get(found.header.chain)) is not None:
            self._put(found.header.chain, pack_head(*known), self._tables.chains)
        with suppress(StoreError):  # a damaged entry cannot be verified, so cannot be restored
            held = EntryReader(self._txn, self._tables).unpack(row, found.entry, found.id)
            self._cut_off.keep(held.delta, cut_at_ms)
            self._has_cut_offs = True

    def _put_cut_off(self, write: PutCutOff) -> None:
        row = self._ids.get(write.delta.id)
        if row is None or self._state_of(row) is State.VOID:
            delta = (
                replace(write.delta, body=b"") if self._is_forgotten(write.delta) else write.delta
            )
            self._cut_off.keep(delta, write.cut_at_ms)
            self._has_cut_offs = True

    def _drop(self, row: bytes, found: _Entry | None) -> None:
        self._delete(row, self._tables.log)
        if found is None or found.entry[0] == State.LIVE:
            self._erase(row)
        if found is not None:
            self._ids.delete(found.id)
            self._cut_off.unindex_reissue(found.id, found.header)
            times = time_key(self._space(found.header.namespace), found.header.hlc, found.id)
            self._delete(times, self._tables.times)

    def _unindex(self, namespace: str, rows: Container[bytes]) -> None:
        """Removes damaged rows from the indexes. Their keys are unknown, so this scans the
        namespace's whole time index."""
        tables, times = self._tables, under(self._txn, self._tables.times, self._space(namespace))
        found = [key for key, _ in times if self._ids.get(split_time_key(key)[2]) in rows]
        for key in found:
            self._delete(key, tables.times)
            self._ids.delete(split_time_key(key)[2])

    def _delete_chain(self, head: Head) -> None:
        self._heads.pop(head.chain, None)
        self._delete(head.chain, self._tables.chains)
        self._delete(self._space(head.namespace) + head.chain, self._tables.by_space)
        self._delete(head.author + head.chain, self._tables.by_author)

    def _drop_namespaces(self, prefix: str) -> None:
        """Reads every forget, because they are not indexed by namespace."""
        txn, tables = self._txn, self._tables
        forgets = ((key, unpack_forget(key, kept)) for key, kept in under(txn, tables.forgets, b""))
        for key in [key for key, each in forgets if covers_namespace(prefix, each.namespace)]:
            self._delete(key, tables.forgets)
        for key, space in list(under(txn, tables.spaces, space_name(prefix))):
            name = key.removeprefix(space_name("")).decode()
            if covers_namespace(prefix, name) and not any(under(txn, tables.by_space, space)):
                self._delete(key, tables.spaces)
                self._spaces.pop(name, None)

    def _put_record(self, write: PutRecord) -> None:
        order = self._get(write.id, self._tables.record_ids)
        if order is not None and write.is_repair:
            overwrite(self._txn, self._tables.records, order, write.envelope)
        elif order is None:
            self._counters.record += 1
            order = number_key(self._counters.record)
            self._put(order, write.envelope, self._tables.records)
            self._put(write.id, order, self._tables.record_ids)
            index_new_records(self._txn, self._tables)

    # tables

    def _newest_hlc(self) -> int:
        """Reads the last entry of each namespace's time index."""
        newest = 0
        with self._txn.cursor(db=self._tables.times) as cursor:
            has_more = cursor.last()
            while has_more:
                space, hlc, _ = split_time_key(cursor.key())
                newest = max(newest, hlc)
                has_more = cursor.set_range(space) and cursor.prev()
        return newest

    def _chain(self, chain: Digest) -> tuple[int, Head] | None:
        known = self._heads.get(chain) or self._known_heads.get(chain)
        if known is None:
            value = self._get(chain, self._tables.chains)
            known = None if value is None else unpack_head(chain, value)
        return known

    def _chain_to_extend(self, chain: Digest, author: bytes) -> tuple[int, Head] | None:
        """A head that comes from the disk is checked first, because a wrong one forks the log."""
        known = self._chain(chain)
        if chain not in self._heads and chain not in self._known_heads:
            require_true_head(self._txn, self._tables, author + chain, known, self._ids)
        return known

    def _space(self, namespace: str) -> bytes:
        known = self._spaces.get(namespace)
        if known is not None:
            return known
        name = space_name(namespace)
        value = self._get(name, self._tables.spaces)
        if value is None:
            self._counters.space += 1
            value = space_key(self._counters.space)
            self._put(name, value, self._tables.spaces)
        self._spaces[namespace] = value
        return value

    def _state_of(self, row: bytes) -> State:
        entry = self._txn.get(row, db=self._tables.log)
        if entry is not None and not is_block(entry):
            return State(entry[0])
        place = place_of(self._txn, self._tables, row)
        if place is not None and is_pack(place.value):
            with suppress(StoreDamaged):
                return pack_in(self._txn, self._tables, place.value).state_at(place.nth)
        return State.LIVE

    def _get(self, key: bytes, table: object) -> bytes | None:
        value: bytes | None = self._txn.get(key, db=table)
        return value

    def _put(self, key: bytes, value: bytes, table: object, *, is_new: bool = False) -> None:
        self._txn.put(key, value, db=table, overwrite=not is_new)

    def _delete(self, key: bytes, table: object) -> None:
        self._txn.delete(key, db=table)


def _head_at(id: DeltaId, header: Header) -> Head:
    author, writer = Inception(header.author), Inception(header.writer)
    chain = _chain_digest(author, writer, header.namespace)
    return Head(chain, header.namespace, author, writer, header.sequence, id, Hlc(header.hlc))
