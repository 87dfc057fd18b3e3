"""Decides what a compaction turns into `packs`, and gives it the tables that result.

A forget splits the block of its target into single entries, and adds a signed delta. Both take
more space than a short text frees. Packing takes that space back: it joins each batch that has an
erased row, and each sequence of erased rows and forgets. Then it folds the forgets.

Every pack is decoded and compared with its rows before it replaces them. Rows that are damaged, or
that would read differently, stay as they are.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import lru_cache, partial
from itertools import chain, islice
from operator import itemgetter
from typing import Final, NamedTuple

from hive.memory.deltas.delta import BATCH_COUNT_MAX, Delta
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.store.lmdb import id_index
from hive.store.lmdb.blocks import is_block, is_pack, pack_position, place_of
from hive.store.lmdb.entries import EntryReader, references_in
from hive.store.lmdb.folded_forgets import Entry, folded_value, targets_of
from hive.store.lmdb.packs import (
    Pack,
    dictionary_for,
    dictionary_key_in,
    encode_pack,
    follows,
    has_own_positions,
    is_bare_forget,
    pack_in,
)
from hive.store.lmdb.reindex import UNREADABLE
from hive.store.lmdb.schema import (
    FOLDED_NAME,
    Tables,
    Transaction,
    is_packed,
    number_key,
    number_of,
    save_packed,
    stored_orgs,
    under,
)
from hive.wire import merkle
from hive.wire.ids import DIGEST_BYTES

ROW_COUNT_MIN: Final = 64
"""A store's first packs must cover this many rows, unless a user has asked for the compaction.
Until then, it keeps the plain schema."""
PACK_BYTES_MAX: Final = 3 * 4_096 - 512
"""For deltas that were signed separately. LMDB stores a large value in whole pages."""
LARGE_PACK_BYTES_MAX: Final = 24 * 4_096
"""For bulk forgets, each of which would leave much of its last page empty."""
_LARGE_BYTES: Final = 2_048
_SIGNED_BYTES: Final = 184
"""About what two signatures, a digest and the timestamps take in a pack."""
_BARE_FORGET_BYTES: Final = 220
"""About what two signatures, the timestamps, a salt and a target take in a pack."""


class _NewPack(NamedTuple):
    first_row: bytes
    value: bytes


class Packing:
    """Rewrites the tables of one snapshot. Call `entries` for each, in the order of `Tables`."""

    def __init__(
        self, txn: Transaction, tables: Tables, checkpoint: Callable[[], None], *, packs_all: bool
    ) -> None:
        self._txn = txn
        self._tables = tables
        self._checkpoint = checkpoint
        self._row_count_min = 0 if packs_all else ROW_COUNT_MIN
        self._reader = EntryReader(txn, tables)
        self._org_of = lru_cache(maxsize=1_024)(stored_orgs(txn, tables))
        self._targets_in = lru_cache(maxsize=1_024)(partial(_targets_in, self._reader))
        self._counts: dict[bytes, int] = {}
        """The size of each new pack of one log, by its first row."""
        self._packed: set[bytes] = set()
        """The rows in the new packs."""
        self._in_one_log: set[bytes] = set()
        self._forget_values: dict[int, bytes] = {}
        """By the row of a forget, the value that its folded entries share."""
        self._folded: dict[bytes, tuple[bytes, int]] = {}
        """By the row of a target, the key in `forgets` and the row of the forget."""
        self._dictionaries: dict[bytes, bytes] = {}
        self._unused: dict[str, set[bytes]] = {"groves": set(), "receipts": set()}

    def entries(self, table: str, stored: Iterator[Entry]) -> Iterator[Entry]:
        """The entries that a table has in the copy, in the order of their keys."""
        if table == "log":
            return self._log(stored)
        if table == "erased":
            self._fold()
            return map(self._erased, stored)
        if table == "forgets":
            folded = {key for key, _ in self._folded.values()}
            return (entry for entry in stored if entry[0] not in folded)
        if not self._packed:
            return stored
        if table == "bodies":
            return (entry for entry in stored if entry[0] not in self._packed)
        if table == "positions":
            return self._positions(stored)
        if table == "receipt_ids":
            return (entry for entry in stored if entry[1][:-1] not in self._unused["receipts"])
        if table in self._unused:
            return (entry for entry in stored if entry[0] not in self._unused[table])
        return stored

    def finish(self, txn: Transaction, tables: Tables) -> None:
        """Adds to the copy what its packs depend on."""
        if self._packed:
            save_packed(txn, tables, is_packed=True)
            for key, dictionary in self._dictionaries.items():
                txn.put(key, dictionary, db=tables.groves)
        if self._folded:
            txn.put(FOLDED_NAME, b"", db=tables.meta)

    # The log.

    def _log(self, stored: Iterator[Entry]) -> Iterator[Entry]:
        packs = self._new_packs()
        first = list(islice(packs, self._row_count_min))
        if len(self._packed) < self._row_count_min and not is_packed(self._txn, self._tables):
            self._packed.clear()
            yield from stored
            return
        # A pack comes before the single entry of its first row, so its rows are known by then.
        for entry in heapq.merge(chain(first, packs), stored, key=itemgetter(0)):
            if isinstance(entry, _NewPack) or entry[0] not in self._packed:
                yield entry[0], entry[1]

    def _new_packs(self) -> Iterator[_NewPack]:
        for rows, is_batch in self._groups():
            with suppress(*UNREADABLE):
                yield self._pack(rows, is_batch=is_batch)

    def _groups(self) -> Iterator[tuple[list[Held], bool]]:
        """The rows of each pack, in order, and whether they are one batch."""
        singles: list[Held] = []
        size = last_row = 0
        for row in self._ended_rows():
            self._checkpoint()
            if row <= last_row or (held := self._held(row)) is None:
                continue
            batch = self._batch_of(held, after_row=last_row)
            more = _size_in_pack(held.delta)
            size_max = PACK_BYTES_MAX if more < _LARGE_BYTES else LARGE_PACK_BYTES_MAX
            has_room = len(singles) < BATCH_COUNT_MAX and size + more <= size_max
            if singles and (batch or not has_room or held.row != last_row + 1):
                yield singles, False
                singles, size = [], 0
            if batch:
                yield batch, True
            else:
                singles.append(held)
                size += more
            last_row = batch[-1].row if batch else row
        if singles:
            yield singles, False

    def _ended_rows(self) -> list[int]:
        """The erased rows, the forgets and their targets, apart from those that are folded."""
        txn, tables = self._txn, self._tables
        rows = {row for row, value in under(txn, tables.erased, b"") if not value[1:]}
        for key, value in under(txn, tables.forgets, b""):
            self._checkpoint()
            if forget := id_index.row_of(txn, tables, key[DIGEST_BYTES:]):
                self._forget_values.setdefault(int.from_bytes(forget), value)
                rows.add(forget)
            target = id_index.row_of(txn, tables, key[:DIGEST_BYTES])
            if target and txn.get(target, db=tables.bodies) is None:
                rows.add(target)
        return sorted(int.from_bytes(row) for row in rows if len(row) == len(number_key(0)))

    def _held(self, number: int) -> Held | None:
        """A single entry that can be packed. One without its body may still receive that."""
        txn, tables, row = self._txn, self._tables, number_key(number)
        value = txn.get(row, db=tables.log)
        if not value or is_block(value) or txn.get(row, db=tables.missing) is not None:
            return None
        with suppress(*UNREADABLE):
            held = self._reader.unpack(row, value)
            if held.state is not State.VOID and id_index.row_of(txn, tables, held.delta.id) == row:
                return held
        return None

    def _batch_of(self, held: Held, after_row: int) -> list[Held]:
        """The whole batch of a delta, if it is in consecutive rows; otherwise nothing."""
        nth, count = _place_in_batch(held.delta)
        if count < 2 or held.row - nth <= after_row:
            return []
        batch: list[Held] = []
        for row in range(held.row - nth, held.row - nth + count):
            member = self._held(row)
            if member is None or (batch and not _continues_batch(member, batch[-1])):
                return []
            batch.append(member)
        return batch

    def _pack(self, rows: list[Held], *, is_batch: bool) -> _NewPack:
        first = rows[0]
        org = self._org_of(first.delta.header.leaf) or b""
        # A dictionary can add a page to the store, which a few large packs never make up for.
        is_large = is_batch or any(len(held.delta.body) >= _LARGE_BYTES for held in rows)
        dictionary = b"" if is_large else dictionary_for(first.delta, org)
        value = encode_pack(rows, self._forget_values, dictionary)
        if Pack(value, dictionary).all_held(first.row) != rows:
            raise ValueError("the pack differs from its rows")
        if is_batch:
            self._release_shared(rows)
        if dictionary:
            self._dictionaries[dictionary_key_in(value)] = dictionary
        if not has_own_positions(value):
            self._counts[number_key(first.row)] = len(rows)
            self._in_one_log.update(number_key(held.row) for held in rows)
        self._packed.update(number_key(held.row) for held in rows)
        return _NewPack(number_key(first.row), value)

    def _release_shared(self, batch: list[Held]) -> None:
        """Notes the receipt and audit paths that cover exactly this batch, and so no other row."""
        first = batch[0]
        entry = self._txn.get(number_key(first.row), db=self._tables.log)
        shared = references_in(self._txn, self._tables, entry)
        receipt = first.delta.receipt and parse_receipt_untrusted(first.delta.receipt).receipt
        if receipt and receipt.root == merkle.root([held.delta.id for held in batch]):
            self._unused["receipts"].update(shared.receipts)
            self._unused["groves"].update(shared.groves)

    def _positions(self, stored: Iterator[Entry]) -> Iterator[Entry]:
        for key, row in stored:
            if row in self._counts:
                yield key, pack_position(number_of(row), self._counts[row])
            elif row not in self._in_one_log:
                yield key, row

    # The forgets.

    def _fold(self) -> None:
        txn, tables = self._txn, self._tables
        if not self._packed:
            return
        for key, value in under(txn, tables.forgets, b""):
            self._checkpoint()
            target = id_index.row_of(txn, tables, key[:DIGEST_BYTES])
            forget = id_index.row_of(txn, tables, key[DIGEST_BYTES:])
            if not target or not forget or target in self._folded:
                continue
            erased = txn.get(target, db=tables.erased)
            with suppress(*UNREADABLE):
                is_free = erased is not None and not erased[1:] and self._is_in_pack(target)
                is_shared = is_free and self._value_in_pack(forget) == value
                if is_shared and key[:DIGEST_BYTES] in self._targets_in(forget):
                    self._folded[target] = key, number_of(forget)

    def _is_in_pack(self, row: bytes) -> bool:
        if row in self._packed:
            return True
        place = place_of(self._txn, self._tables, row)
        return place is not None and is_pack(place.value)

    def _value_in_pack(self, forget: bytes) -> bytes | None:
        if forget in self._packed:
            return self._forget_values[number_of(forget)]
        place = place_of(self._txn, self._tables, forget)
        if place is None or not is_pack(place.value):
            return None
        return pack_in(self._txn, self._tables, place.value).forget_at(place.nth)[1]

    def _erased(self, entry: Entry) -> Entry:
        row, value = entry
        return (row, folded_value(value, self._folded[row][1])) if row in self._folded else entry


def _targets_in(reader: EntryReader, forget: bytes) -> frozenset[bytes]:
    held = reader.held(forget, with_proof=False)
    return frozenset(targets_of(held.delta) if held else ())


def _place_in_batch(delta: Delta) -> tuple[int, int]:
    """Its index and the count of the deltas under its author's signature, or else its receipt."""
    if delta.proof.count > 1:
        return delta.header.sequence - delta.proof.first_sequence, delta.proof.count
    with suppress(*UNREADABLE):
        found = parse_receipt_untrusted(delta.receipt)
        return found.index, found.receipt.count
    return 0, 1


def _continues_batch(held: Held, before: Held) -> bool:
    return follows(held, before) and held.delta.header.leaf == before.delta.header.leaf


def _size_in_pack(delta: Delta) -> int:
    digest_count = len(delta.header.parents) + len(delta.proof.path)
    own_bytes = _BARE_FORGET_BYTES if is_bare_forget(delta) else _SIGNED_BYTES + len(delta.body)
    return own_bytes + DIGEST_BYTES * digest_count
