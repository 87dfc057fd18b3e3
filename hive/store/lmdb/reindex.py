"""Repairs the index tables of a store from its log and its trust records.

A header counts as intact if its hash is in `ids` or in `times`: a damaged one would hash to an
unknown id. Index entries of damaged rows stay, because they tell which deltas to fetch from peers.
A head never moves below a position that is in use, so a repaired log cannot be forked.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Final, NamedTuple

from hive.errors import REBUILD_HINT, MalformedFrame, RebuildNeeded, StoreError
from hive.memory.deltas.delta import Header
from hive.memory.deltas.log import Head, State
from hive.store.lmdb import id_index
from hive.store.lmdb.blocks import is_block, pack_position, row_at
from hive.store.lmdb.entries import EntryReader, identity_in
from hive.store.lmdb.packs import has_own_positions
from hive.store.lmdb.record_index import PREFIX
from hive.store.lmdb.schema import (
    Tables,
    Transaction,
    is_packed,
    load_counters,
    number_key,
    number_of,
    pack_head,
    position_key,
    save_counters,
    space_key,
    space_name,
    stored_orgs,
    time_key,
    under,
    unpack_forget,
    unpack_head,
)
from hive.trust.records import chain_digest
from hive.trust.verification.archive import index_entries, parse_stored
from hive.wire.ids import DIGEST_BYTES, DeltaId, Digest, Inception

UNREADABLE: Final = (
    StoreError,
    MalformedFrame,
    ValueError,
    TypeError,
    LookupError,
    OverflowError,
    struct.error,
)
"""The exceptions that decoding damaged bytes can raise."""
_LOST_ROWS_MAX: Final = 1 << 20
"""Bounds the work if the row counter is damaged too."""
_STATES: Final = tuple(bytes((state,)) for state in State)

Fixes = dict[tuple[str, bytes], bytes | None]
"""The right value by table and key; None removes the entry."""


class _Entry(NamedTuple):
    row: bytes
    id: DeltaId
    header: Header
    state: bytes
    block_count: int
    """The size of the block that starts here; 0 for a row with its own position, otherwise -1."""
    has_block_body: bool = False


def looks_consistent(txn: Transaction, tables: Tables) -> bool:
    """The checks that need no walk through the log: table sizes, and the indexes of heads."""
    sizes = id_index.entry_counts(txn, tables)
    pairs = [("ids", "times"), ("records", "record_ids")]
    if not is_packed(txn, tables):
        pairs.append(("log", "positions"))
    if any(
        sizes[a] != sizes[b] for a, b in (*pairs, ("chains", "by_space"), ("chains", "by_author"))
    ):
        return False
    try:
        for chain, value in txn.cursor(db=tables.chains):
            head = unpack_head(chain, value)[1]
            space = txn.get(space_name(head.namespace), b"", db=tables.spaces)
            listed = (space + chain, tables.by_space), (head.author + chain, tables.by_author)
            if not _is_of(chain, head) or any(txn.get(key, db=db) is None for key, db in listed):
                return False
    except UNREADABLE:
        return False
    return True


def _is_of(chain: bytes, head: Head) -> bool:
    return chain_digest(head.author, head.writer, head.namespace) == chain


class Reindex:
    """Works out the fixes from one transaction, which it only reads. Raises `StoreError`."""

    def __init__(self, txn: Transaction, tables: Tables) -> None:
        self._txn, self._tables = txn, tables
        self._fixes: Fixes = {}
        self._stored_counters = load_counters(txn, tables)
        self._counters = replace(self._stored_counters)
        self._spaces: dict[str, bytes] = {}
        self._numbers: dict[Digest, int] = {}
        self._tops: dict[Digest, _Entry] = {}
        self._intact_count = 0
        self._index_log()
        self._index_heads()
        self._drop_strays()
        self._check_forgets()
        self._index_records()

    @property
    def count(self) -> int:
        """How many index entries are wrong, missing or superfluous."""
        return len(self._fixes) + (self._counters != self._stored_counters)

    def erase_unlisted_rows(self) -> list[int]:
        """Marks the rows that no id refers to as erased, and returns them.

        An entry that was lost from every table had one of them, and the search index may still
        have its text there.
        """
        listed = {row for id, _ in self._all("ids") if (row := self._get("ids", id))}
        last = min(self._counters.row, int.from_bytes(max(listed, default=b"")) + _LOST_ROWS_MAX)
        rows = (row for row in map(number_key, range(1, last + 1)) if row not in listed)
        unlisted = [row for row in rows if self._get("erased", row) is None]
        for row in unlisted:
            self._txn.put(row, b"", db=self._tables.erased)
        return [*map(number_of, unlisted)]

    def apply(self) -> None:
        """Writes the fixes. The transaction must be writable."""
        id_index.merge_buffers(self._txn, self._tables)
        for (name, key), value in self._fixes.items():
            if value is None:
                self._txn.delete(key, db=getattr(self._tables, name))
            else:
                self._txn.put(key, value, db=getattr(self._tables, name))
        save_counters(self._txn, self._tables, self._counters)

    def _get(self, table: str, key: bytes) -> bytes | None:
        if (table, key) in self._fixes:
            return self._fixes[table, key]
        if table == "ids":
            return id_index.row_of(self._txn, self._tables, key)
        value: bytes | None = self._txn.get(key, db=getattr(self._tables, table))
        return value

    def _want(self, table: str, key: bytes, value: bytes | None) -> None:
        if self._get(table, key) != value:
            self._fixes[table, key] = value

    def _all(self, table: str) -> Iterator[tuple[bytes, bytes]]:
        if table == "ids":
            return id_index.entries_under(self._txn, self._tables)
        return under(self._txn, getattr(self._tables, table), b"")

    def _at_least(self, **numbers: int) -> None:
        for name, number in numbers.items():
            setattr(self._counters, name, max(number, getattr(self._counters, name)))

    # Deltas.

    def _index_log(self) -> None:
        for row, value in self._all("log"):
            for entry in _decoded(EntryReader(self._txn, self._tables), row, value):
                known = self._get("spaces", space_name(entry.header.namespace)) or b""
                is_timed = self._get("times", time_key(known, entry.header.hlc, entry.id))
                if is_timed or self._get("ids", entry.id):
                    self._index(entry)

    def _index(self, entry: _Entry) -> None:
        row, id, header, state, block_count, has_block_body = entry
        chain = header.chain
        self._intact_count += 1
        self._at_least(row=number_of(row))
        self._want("ids", id, row)
        number = self._chain_number(entry)
        if block_count >= 0:
            position = pack_position(number_of(row), block_count) if block_count else row
            self._want("positions", position_key(number, header.sequence), position)
        if chain not in self._tops or self._tops[chain].header.sequence < header.sequence:
            self._tops[chain] = entry
        has_body = has_block_body or self._get("bodies", row) is not None
        key = time_key(self._space(header.namespace), header.hlc, id)
        is_live = state == bytes((State.LIVE,))
        if state in _STATES and (self._get("times", key) not in _STATES or (is_live and has_body)):
            self._want("times", key, state)
        elif self._get("times", key) not in _STATES:
            self._want("times", key, bytes((State.LIVE,)))
        if self._get("times", key) != state:
            return  # ingress decides which of the two is right
        if has_body:
            self._want("erased" if is_live else "bodies", row, None)
        is_missing = is_live and not has_body and self._get("erased", row) is None
        self._want("missing", row, id if is_missing else None)

    def _space(self, namespace: str) -> bytes:
        """A namespace keeps its number, unless the number is damaged or taken."""
        if namespace not in self._spaces:
            space = self._get("spaces", space_name(namespace)) or b""
            is_used = len(space) == 4 and any(under(self._txn, self._tables.times, space))
            if not is_used or space in self._spaces.values():
                self._counters.space += 1
                space = space_key(self._counters.space)
            self._want("spaces", space_name(namespace), space)
            self._at_least(space=int.from_bytes(space))
            self._spaces[namespace] = space
        return self._spaces[namespace]

    def _chain_number(self, entry: _Entry) -> int:
        """The number under which `positions` lists a chain, else the stored one, else a new one."""
        chain, sequence = entry.header.chain, entry.header.sequence
        if chain not in self._numbers:
            number = int.from_bytes((self._get("chains", chain) or b"")[:4])
            if row_at(self._txn, self._tables, number, sequence) != entry.row:
                listed = (key for key, value in self._all("positions") if value[:8] == entry.row)
                number = int.from_bytes(next(listed, b"")[:4]) or number
            self._numbers[chain] = number or self._counters.chain + 1
            self._at_least(chain=self._numbers[chain])
        return self._numbers[chain]

    def _index_heads(self) -> None:
        wanted: dict[tuple[str, bytes], None] = {}
        self._counters.newest_hlc = 0
        for chain in dict.fromkeys((*self._tops, *(Digest(key) for key, _ in self._all("chains")))):
            head = self._head(chain)
            self._want("chains", chain, pack_head(self._numbers[chain], head))
            self._at_least(newest_hlc=head.hlc)
            wanted["by_space", self._space(head.namespace) + chain] = None
            wanted["by_author", head.author + chain] = None
        for table in ("by_space", "by_author"):
            self._fixes |= {
                (table, k): None for k, _ in self._all(table) if (table, k) not in wanted
            }
        for table, key in wanted:
            self._want(table, key, b"")

    def _head(self, chain: Digest) -> Head:
        stored, top = None, self._tops.get(chain)
        with suppress(*UNREADABLE):
            number, stored = unpack_head(chain, self._get("chains", chain) or b"")
            self._numbers.setdefault(chain, number)
        if top is None:
            if stored is not None and _is_of(chain, stored):
                return stored
        else:
            header = top.header
            author, writer = Inception(header.author), Inception(header.writer)
            head = Head(
                chain, header.namespace, author, writer, header.sequence, top.id, header.stamp
            )
            if stored is not None and stored.delta != top.id and stored.sequence > head.sequence:
                return replace(head, sequence=stored.sequence, delta=stored.delta, hlc=stored.hlc)
            if row_at(self._txn, self._tables, self._numbers[chain], head.sequence + 1) is None:
                return head
        raise RebuildNeeded(f"the end of log {chain.hex()[:16]} is unknown", hint=REBUILD_HINT)

    def _drop_strays(self) -> None:
        """Removes index entries that belong to no delta."""
        damaged_rows: dict[bytes, None] = {}
        listed_count = id_index.entry_counts(self._txn, self._tables)["ids"]
        if listed_count != self._intact_count or any(table == "ids" for table, _ in self._fixes):
            for id, _ in self._all("ids"):
                row = self._get("ids", id) or b""
                held = self._id_in(row)
                if held != id and held and self._get("ids", held) == row:
                    self._want("ids", id, None)
                elif held != id:
                    damaged_rows[row] = None
        spaces = dict.fromkeys(self._spaces.values())
        for key, value in self._all("times"):
            listed = self._get("ids", key[-DIGEST_BYTES:])
            if listed is None or key[:4] not in spaces:
                self._want("times", key, None)
            elif listed in damaged_rows and value not in _STATES:
                self._want("times", key, bytes((State.LIVE,)))
        for table in ("bodies", "missing"):
            for row, _ in self._all(table):
                if row not in damaged_rows and self._get("log", row) is None:
                    self._want(table, row, None)

    def _id_in(self, row: bytes) -> DeltaId | None:
        with suppress(*UNREADABLE):
            held = EntryReader(self._txn, self._tables).held(row)
            return held.delta.id if held else None
        return None

    # Forgets and records.

    def _check_forgets(self) -> None:
        """Removes forgets that contradict their own delta, from which repair derives them again."""
        entries = EntryReader(self._txn, self._tables)
        for key, value in self._all("forgets"):
            row, header = self._get("ids", key[DIGEST_BYTES:]), None
            with suppress(*UNREADABLE):
                held = entries.held(row) if row else None
                if held and held.delta.id == key[DIGEST_BYTES:]:
                    header = held.delta.header
            try:
                forget = unpack_forget(key, value)
            except UNREADABLE:
                self._want("forgets", key, None)
                continue
            if header and (forget.author, forget.namespace) != (header.author, header.namespace):
                self._want("forgets", key, None)

    def _index_records(self) -> None:
        """Repairs the indexes of trust records. The lookup index is kept if a record is damaged."""
        index: dict[bytes, bytes] = {}
        org_of, is_whole = stored_orgs(self._txn, self._tables), True
        orders = {order: id for id, order in self._all("record_ids")}
        for order, envelope in self._all("records"):
            signed = parse_stored(envelope)
            listed = orders.pop(order, None)
            self._at_least(record=number_of(order))
            if signed is None or listed not in (None, signed.id):
                is_whole = False
            elif listed is None and self._is_stored_elsewhere(signed.id, order):
                self._want("records", order, None)
            elif listed is None:
                is_whole = False
                self._want("record_ids", signed.id, order)
            elif is_whole:
                index |= index_entries(number_of(order), envelope, index.get, org_of)
        if is_whole and not orders:
            for key, _ in under(self._txn, self._tables.meta, PREFIX):
                self._want("meta", key, index.get(key[len(PREFIX) :]))
            for key, value in index.items():
                self._want("meta", PREFIX + key, value)

    def _is_stored_elsewhere(self, id: bytes, order: bytes) -> bool:
        """A record that `record_ids` had lost is stored a second time when it is next admitted."""
        listed = self._get("record_ids", id)
        other = parse_stored(self._get("records", listed)) if listed and listed != order else None
        return other is not None and other.id == id


def _decoded(reader: EntryReader, row: bytes, value: bytes) -> list[_Entry]:
    """The entries in a value of the log; none if it does not decode."""
    try:
        if not is_block(value):
            id, header = identity_in(value)
            time_key(header.chain, header.hlc, id)  # raises for a field of the wrong type
            return [_Entry(row, id, header, value[:1], 0)]
        rows = reader.unpack_all(row, value)
        return [
            _Entry(
                number_key(held.row),
                held.delta.id,
                held.delta.header,
                bytes((held.state,)),
                0 if has_own_positions(value) else -1 if at else len(rows),
                bool(held.delta.body),
            )
            for at, held in enumerate(rows)
            if held.delta.is_its_own
        ]
    except (*UNREADABLE, AttributeError):
        return []
