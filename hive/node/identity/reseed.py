"""Creates the store of a node that has only its keys and settings left."""

from __future__ import annotations

from collections.abc import Iterable

from hive.errors import StateError
from hive.files import staging
from hive.node import clocks
from hive.node.home import Home
from hive.node.index_files import remove_index
from hive.protocol.ports import PutMeta, PutRecord
from hive.store.backups.marks import RESTORED
from hive.store.lmdb.folder import locked_for_replacing, replace_store, replacement_path
from hive.store.lmdb.store import LmdbStore
from hive.store.memory_store import MemoryStore
from hive.trust.verdicts import Admitted
from hive.trust.verification.archive import RecordArchive
from hive.trust.verification.state import Backing, TrustConfig, TrustState
from hive.wire.codec import encode
from hive.wire.ids import FederationId


def reseed(home: Home, untrusted_records: Iterable[bytes]) -> None:
    """Replaces an empty store by one with the trust records that verify in its federation.

    The store is marked as restored, so the node takes a new identity before it writes.
    """
    hint = "check `federation` and `postgres_url` in config.toml"
    try:
        federation = FederationId(bytes.fromhex(home.settings().federation))
    except ValueError:
        raise StateError("the federation id is not hexadecimal", hint=hint) from None
    now_ms = clocks.read().wall_us // 1_000
    verified = MemoryStore()  # holds the agents that exceed the trust state's size limits
    trust = TrustState(
        federation, TrustConfig(), verified.record, backing=Backing(RecordArchive(verified))
    )
    writes = []
    for envelope in untrusted_records:
        if isinstance(verdict := trust.admit(envelope, now_ms), Admitted):
            writes.append(PutRecord(verdict.signed.id, envelope))
            verified.apply(writes[-1:])
    if not writes:
        raise StateError("the database has no records of this federation", hint=hint)
    with locked_for_replacing(home.store) as lock, staging(replacement_path(home.store)) as fresh:
        remove_index(home.recall)
        remove_index(home.graph)
        with LmdbStore(fresh) as store:
            store.apply([*writes, PutMeta(RESTORED, encode((0, 0)))])
        replace_store(fresh, home.store, lock, keeps_old=False)


def is_store_empty(home: Home) -> bool:
    """Whether the store has no records and no deltas. Creates a missing one."""
    with home.open_store(home.settings()) as store:
        return not store.last_row() and next(store.records(), None) is None
