"""What the store remembers about its database. It is readable without psycopg or the URL."""

from __future__ import annotations

from typing import Final

from hive.errors import StoreError
from hive.store.lmdb.erasure.rewrite import erased_count
from hive.store.lmdb.store import LmdbStore

ATTACHED_META: Final = "postgres-attached"
"""Set before anything is copied, and cleared by `hive postgres detach`."""
SCRUBBED_META: Final = "postgres-scrubbed"
"""How many erased rows the store had when the last rewrite of the tables began."""
FILE_META: Final = "postgres-file"
"""The value of `Mirror.file` after the last rewrite of the tables."""
STALE_META: Final = "postgres-stale"
"""Set while the last rewrite must be repeated because the server lacks it, as after a failover."""


class CopyPaused(StoreError):
    """Nothing may be copied for now, although the database answers and searches work."""


def is_attached(store: LmdbStore) -> bool:
    """Whether a database may hold copies of the store's rows."""
    return bool(store.meta(ATTACHED_META))


def erasure_backlog(store: LmdbStore) -> int:
    """How many erased rows may still have bytes in the tables' files."""
    if store.meta(STALE_META):
        return max(1, erased_count(store))
    return erased_count(store) - int.from_bytes(store.meta(SCRUBBED_META) or b"")
