"""Tables, keys, values and migrations of the LMDB store.

Payloads are appended under increasing row numbers, and random keys map only to rows. Bodies have
their own table, so erasing one leaves its header in place.

    meta        name -> value; names that begin with a zero byte are the store's own, among
                them the cut-off deltas (see `hive.store.cut_off`)
    log         row -> state, header, proof, reference to receipt (see `entries`), or
                a block of several rows (see `blocks` and `packs`)
    bodies      row -> body
    ids         delta id -> row; read it through `id_index`
    chains      chain digest -> number, head
    positions   chain number, sequence -> row; for a block also how many positions follow
    spaces      namespace -> number
    by_space    namespace number, chain digest -> nothing
    by_author   author, chain digest -> nothing
    times       namespace number, hlc, delta id -> state
    missing     row -> delta id
    erased      row that was live and was forgotten or truncated -> nothing, or one byte once
                the file has no trace of its body (see `rewrite`), then maybe its forget
                (see `folded_forgets`)
    forgets     target, forgetting id -> forget
    forks       id -> fork proof
    records     order of admission -> envelope
    record_ids  record id -> order of admission
    receipts    receipt number -> signed body and signature
    receipt_ids SHA-256 of a receipt -> receipt number
    groves      tree key -> known hashes (see `audit_paths`); the dictionaries of `packs`
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import field, fields
from struct import Struct
from typing import Any, Final

import lmdb

from hive.errors import DAMAGED_HINT, StoreDamaged, StoreError
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.authority import OrgOf, org_in
from hive.memory.deltas.log import Head
from hive.protocol.ports import Forget, KeptFork
from hive.wire.clock import Hlc
from hive.wire.ids import DIGEST_BYTES, DeltaId, Digest, Inception

SCHEMA_VERSION: Final = 2
SCHEMA_VERSION_BUFFERED: Final = 3
"""The version while some ids are only in the buffers of `id_index`."""
SCHEMA_VERSION_PACKED: Final = 4
"""The version once the log has `packs`, with or without buffers."""
TABLE_COUNT_MAX: Final = 32

Transaction = Any
"""`lmdb.Transaction`; the library's stubs are generic over what its versions disagree on."""

_NUMBER: Final = Struct(">Q")
_SPACE: Final = Struct(">I")
_POSITION: Final = Struct(">IQ")
_HEAD: Final = Struct(">IQ32sQ32s32s")
_FORK: Final = Struct(">32sQQ")
_COUNTERS: Final = Struct(">6Q")
_FORGET: Final = Struct(">32s?")

_SCHEMA_NAME: Final = b"\0schema"
_COUNTERS_NAME: Final = b"\0counters"
FOLDED_NAME: Final = b"\0folded-forgets"
_CUT_OFF_PREFIX: Final = b"\0cut-off/"

number_key: Final = _NUMBER.pack
space_key: Final = _SPACE.pack
position_key: Final = _POSITION.pack


class BufferCache:
    """A buffer of `id_index` in memory, in one hash table for each first byte."""

    def __init__(self, shard_count: int) -> None:
        self.shards: list[dict[bytes, bytes]] = [{} for _ in range(shard_count)]
        self.last_row = b""
        """Every chunk up to this row is loaded."""


@dataclass(frozen=True, slots=True)
class Tables:
    """A handle for each table."""

    meta: Any
    log: Any
    bodies: Any
    ids: Any
    chains: Any
    positions: Any
    spaces: Any
    by_space: Any
    by_author: Any
    times: Any
    missing: Any
    erased: Any
    forgets: Any
    forks: Any
    records: Any
    record_ids: Any
    receipts: Any
    receipt_ids: Any
    groves: Any
    id_caches: dict[bytes, BufferCache] = field(default_factory=dict, compare=False, kw_only=True)
    """This file's id buffers in memory, by their first row."""


TABLE_NAMES: Final = tuple(table.name for table in fields(Tables) if table.name != "id_caches")


@dataclass(slots=True)
class Counters:
    """The last allocated number of each kind, and the highest stored HLC timestamp."""

    row: int = 0
    chain: int = 0
    space: int = 0
    receipt: int = 0
    record: int = 0
    newest_hlc: int = 0


Migration = Callable[[Transaction, Tables], None]
MIGRATIONS: Final[dict[int, Migration]] = {1: lambda txn, tables: None}
"""Migrations from schema version n to n + 1, run in the transaction that opens the store.

Version 2 allows blocks in the log. Existing entries need no change.
"""


def open_tables(env: Any, *, is_writable: bool) -> Tables:
    """Opens the tables, creating or migrating them if needed. Refuses an unknown schema."""
    is_empty = env.stat()["entries"] == 0
    if is_empty and not is_writable:
        raise StoreDamaged("the store is empty: no tables", hint=DAMAGED_HINT)
    if not is_empty:
        _require_known_schema(env)
    if not is_writable:
        return Tables(*(env.open_db(name.encode(), create=False) for name in TABLE_NAMES))
    with env.begin(write=True) as txn:
        tables = Tables(*(env.open_db(name.encode(), txn=txn) for name in TABLE_NAMES))
        if is_empty:
            save_schema_version(txn, tables, SCHEMA_VERSION)
            save_counters(txn, tables, Counters())
        else:
            _migrate(txn, tables)
    return tables


def _require_known_schema(env: Any) -> None:
    try:
        meta = env.open_db(b"meta", create=False)
    except lmdb.NotFoundError, lmdb.ReadonlyError, lmdb.IncompatibleError:
        raise StoreDamaged("the file is not a hive store", hint=DAMAGED_HINT) from None
    with env.begin() as txn:
        value = txn.get(_SCHEMA_NAME, db=meta)
    if value is None or len(value) != _NUMBER.size:
        raise StoreDamaged("the file is not a hive store: no schema version", hint=DAMAGED_HINT)
    (version,) = _NUMBER.unpack(value)
    if version > SCHEMA_VERSION_PACKED:
        raise StoreError(
            f"the store has schema {version}, but this version of hive supports up to "
            f"{SCHEMA_VERSION_PACKED}",
            hint="open it with the newer hive that wrote it, or upgrade this one",
        )


def _migrate(txn: Transaction, tables: Tables) -> None:
    (version,) = _NUMBER.unpack(txn.get(_SCHEMA_NAME, db=tables.meta))
    for step in range(version, SCHEMA_VERSION):
        MIGRATIONS[step](txn, tables)
        save_schema_version(txn, tables, step + 1)


def save_schema_version(txn: Transaction, tables: Tables, version: int) -> None:
    """Writes the version that a release must support to open the store, unless it has packs."""
    if not is_packed(txn, tables):
        txn.put(_SCHEMA_NAME, number_key(version), db=tables.meta)


def is_packed(txn: Transaction, tables: Tables) -> bool:
    """Whether the log may have packs."""
    return bool(txn.get(_SCHEMA_NAME, db=tables.meta) == number_key(SCHEMA_VERSION_PACKED))


def save_packed(txn: Transaction, tables: Tables, *, is_packed: bool) -> None:
    """Records whether a copy has packs. A copy has no id buffers."""
    version = SCHEMA_VERSION_PACKED if is_packed else SCHEMA_VERSION
    txn.put(_SCHEMA_NAME, number_key(version), db=tables.meta)


def meta_key(name: str) -> bytes:
    """The key of a caller's metadata value, which cannot clash with the store's own keys."""
    return b"=" + name.encode()


def space_name(namespace: str) -> bytes:
    """The key of a namespace's number; never empty, as LMDB refuses empty keys."""
    return b"=" + namespace.encode()


def number_of(value: bytes) -> int:
    """The number that `number_key` packed."""
    number: int = _NUMBER.unpack(value)[0]
    return number


def load_counters(txn: Transaction, tables: Tables) -> Counters:
    """The counters as of this transaction."""
    return Counters(*_COUNTERS.unpack(txn.get(_COUNTERS_NAME, db=tables.meta)))


def save_counters(txn: Transaction, tables: Tables, counters: Counters) -> None:
    """Writes the counters."""
    packed = _COUNTERS.pack(
        counters.row,
        counters.chain,
        counters.space,
        counters.receipt,
        counters.record,
        counters.newest_hlc,
    )
    txn.put(_COUNTERS_NAME, packed, db=tables.meta)


def pack_head(number: int, head: Head) -> bytes:
    """Encodes a value of the `chains` table."""
    fixed = _HEAD.pack(number, head.sequence, head.delta, head.hlc, head.author, head.writer)
    return fixed + head.namespace.encode()


def unpack_head(chain: Digest, value: bytes) -> tuple[int, Head]:
    """A chain's number and head."""
    number, sequence, delta, hlc, author, writer = _HEAD.unpack_from(value)
    namespace = value[_HEAD.size :].decode()
    return number, Head(chain, namespace, author, writer, sequence, delta, hlc)


def time_key(space: bytes, hlc: int, delta: DeltaId) -> bytes:
    """The place of a delta in its namespace's time index."""
    return space + _NUMBER.pack(hlc) + delta


def split_time_key(key: bytes) -> tuple[bytes, Hlc, DeltaId]:
    """Namespace key, stamp and id."""
    end = _SPACE.size + _NUMBER.size
    return key[: _SPACE.size], Hlc(number_of(key[_SPACE.size : end])), DeltaId(key[end:])


def pack_forget(forget: Forget) -> bytes:
    """Encodes a value of the `forgets` table, whose key is the target's id and the forget's id."""
    scope = f"{forget.namespace}\0{forget.org.hex()}" if forget.org else forget.namespace
    return _FORGET.pack(forget.author, forget.is_any) + scope.encode()


def unpack_forget(key: bytes, value: bytes) -> Forget:
    """Decodes an entry of the `forgets` table."""
    author, is_any = _FORGET.unpack_from(value)
    target, forgetting = DeltaId(key[:DIGEST_BYTES]), DeltaId(key[DIGEST_BYTES:])
    namespace, _, org = value[_FORGET.size :].decode().partition("\0")
    return Forget(target, forgetting, Inception(author), is_any, namespace, bytes.fromhex(org))


def stored_orgs(txn: Transaction, tables: Tables) -> OrgOf:
    """Finds the organisation of a leaf in the trust records that a transaction sees."""

    def record(id: bytes) -> bytes | None:
        order = txn.get(id, db=tables.record_ids)
        return None if order is None else bytes(txn.get(order, b"", db=tables.records))

    return lambda leaf: org_in(record, leaf)


def pack_fork(fork: KeptFork) -> bytes:
    """Encodes a value of the `forks` table."""
    return _FORK.pack(fork.chain, fork.sequence, fork.generation) + fork.proof


def unpack_fork(id: bytes, value: bytes) -> KeptFork:
    """Decodes an entry of the `forks` table."""
    chain, sequence, generation = _FORK.unpack_from(value)
    return KeptFork(Digest(id), Digest(chain), sequence, generation, value[_FORK.size :])


@dataclass(frozen=True, slots=True)
class CutOffEntries:
    """The `OrderedMap` of cut-off deltas. It is in `meta`, so it needs no schema version of its
    own."""

    txn: Transaction
    tables: Tables

    def get(self, key: bytes) -> bytes | None:
        value: bytes | None = self.txn.get(_CUT_OFF_PREFIX + key, db=self.tables.meta)
        return value

    def put(self, key: bytes, value: bytes) -> None:
        overwrite(self.txn, self.tables.meta, _CUT_OFF_PREFIX + key, value)

    def delete(self, key: bytes) -> None:
        self.txn.delete(_CUT_OFF_PREFIX + key, db=self.tables.meta)

    def keys_from(self, first: bytes) -> Iterator[bytes]:
        cursor = self.txn.cursor(db=self.tables.meta)  # the transaction closes it
        is_there = cursor.set_range(_CUT_OFF_PREFIX + first)
        while is_there and cursor.key().startswith(_CUT_OFF_PREFIX):
            yield cursor.key()[len(_CUT_OFF_PREFIX) :]
            is_there = cursor.next()


def overwrite(txn: Transaction, table: object, key: bytes, value: bytes) -> None:
    """Replaces a value that may be large by one that may be smaller.

    After a plain `put`, the new value would keep all the pages of an old one from this transaction.
    """
    txn.delete(key, db=table)
    txn.put(key, value, db=table)


def under(txn: Transaction, table: Any, prefix: bytes) -> Iterator[tuple[bytes, bytes]]:
    """The entries whose keys begin with `prefix`, in order."""
    with txn.cursor(db=table) as cursor:
        if not cursor.set_range(prefix):
            return
        for key, value in cursor:
            if not key.startswith(prefix):
                return
            yield key, value
