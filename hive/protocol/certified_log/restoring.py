"""Keeps the governance log when a backup replaces a store, so that no later policy is lost."""

from __future__ import annotations

from collections.abc import Iterator

from hive.errors import StoreError
from hive.protocol.certified_log.ledger import Ledger
from hive.protocol.certified_log.storage import PREFIX, Storage
from hive.protocol.ports import DropMeta, PutMeta, StoreReader, Write
from hive.protocol.state.formats import Formats
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.ids import DIGEST_BYTES, FederationId


def governance_as_in(newer: StoreReader, restored: StoreReader) -> Iterator[Write]:
    """Replaces the backup's log with the newer store's, unless that is damaged or shorter."""
    if log_end(newer) <= log_end(restored):
        return
    yield from (DropMeta(name) for name, _ in _values(restored) if newer.meta(name) is None)
    yield from (PutMeta(name, value) for name, value in _values(newer))


def log_end(reader: StoreReader) -> tuple[int, int]:
    """The generation and index of a store's log. They are negative if it is damaged."""
    no_records = TrustState(FederationId(bytes(DIGEST_BYTES)), TrustConfig())
    ledger = Ledger(Storage(reader), no_records, Formats(), lambda first, last: None)
    try:
        ledger.recover()
    except StoreError:
        return -1, -1
    return ledger.generation, ledger.index


def _values(reader: StoreReader) -> Iterator[tuple[str, bytes]]:
    name = PREFIX
    while (found := reader.meta_after(name)) and (name := found[0]).startswith(PREFIX):
        yield found
