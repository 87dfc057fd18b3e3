"""The leaf digests that a large store saves when it closes, so that it need not hash them again.

They are one value in `meta`: a checksum, and then `_LEAF` records, in which a changed leaf has the
count 0. The checksum also covers the LMDB transaction that wrote the value. So any later commit
invalidates it, such as one by a process that is then killed.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from itertools import starmap
from struct import Struct
from typing import Final

from hive.protocol.state.digests import Bucket, Buckets
from hive.store.lmdb.schema import Tables, Transaction, space_name, under
from hive.wire.ids import DIGEST_BYTES

ROW_COUNT_MIN: Final = 50_000
"""Hashing takes about a microsecond for each row, so a smaller store saves nothing."""

_KEY: Final = b"\0digests"
_LEAF: Final = Struct(">4sQQ32s")
"""The numbers of a namespace and a leaf, and its bucket. A name could outlive its erasure here."""


def load(txn: Transaction, tables: Tables) -> bytes:
    """The records, or none if they are outdated or damaged."""
    value: bytes = txn.get(_KEY, b"", db=tables.meta)
    records = value[DIGEST_BYTES:]
    return records if records and value.startswith(_checksum(txn, tables, records)) else b""


def save(txn: Transaction, tables: Tables, records: bytes) -> None:
    """It must be the last change before the store closes."""
    txn.put(_KEY, _checksum(txn, tables, records) + records, db=tables.meta)


def encode(txn: Transaction, tables: Tables, leaves: Iterable[tuple[str, Buckets]]) -> bytes:
    return b"".join(
        _LEAF.pack(space, number, bucket.count, bucket.digest)
        for namespace, buckets in leaves
        if (space := txn.get(space_name(namespace), db=tables.spaces))
        for number, bucket in buckets.items()
    )


def joined(known: bytes, changed: bytes) -> bytes:
    """Applies the changed leaves of those namespaces whose other leaves are known."""
    leaves = {record[:2]: record for record in _LEAF.iter_unpack(known)}
    spaces = {space for space, _ in leaves}
    leaves |= {record[:2]: record for record in _LEAF.iter_unpack(changed) if record[0] in spaces}
    return b"".join(starmap(_LEAF.pack, leaves.values()))


def decode(txn: Transaction, tables: Tables, records: bytes) -> dict[str, Buckets]:
    spaces: dict[bytes, Buckets] = {}
    for space, number, count, digest in _LEAF.iter_unpack(records):
        spaces.setdefault(space, {})[number] = Bucket(count, digest)
    prefix = space_name("")
    return {
        name.removeprefix(prefix).decode(): spaces[space]
        for name, space in under(txn, tables.spaces, prefix)
        if space in spaces
    }


def _checksum(txn: Transaction, tables: Tables, records: bytes) -> bytes:
    """A copy of the store numbers its transactions anew, so the sizes count too."""
    sizes = [txn.stat(table)["entries"] for table in (tables.times, tables.erased, tables.log)]
    state = txn.id(), sizes
    return hashlib.sha256(repr(state).encode() + records).digest()
