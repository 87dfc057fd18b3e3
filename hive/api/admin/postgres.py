"""Operator operations for the Postgres backend."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import asynccontextmanager, closing
from functools import partial
from typing import TYPE_CHECKING, Annotated

import trio

from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Range
from hive.api.cut_off.recovering import Recovered, decoded, excluded_namespaces, recover
from hive.api.governance import decide
from hive.errors import ConfigError, StateError, StoreError
from hive.memory.deltas.log import State
from hive.node.monitoring.resources.postgres import status
from hive.node.presentation.views import View
from hive.protocol.consensus.service import RestoreLog
from hive.protocol.ports import PutMeta, StoreReader, is_dropped
from hive.store.postgres.progress import ATTACHED_META, is_attached
from hive.wire.ids import DeltaId

if TYPE_CHECKING:
    from hive.node.runtime.maintenance.postgres_follower import PostgresFollower
    from hive.store.postgres.database import Database
    from hive.store.postgres.mirror import Mirror, Position


@operation(cost=Cost.STORE)
async def postgres_sync(
    call: Call,
    wait_s: Annotated[
        int, Range(1, 3_600), "After this many seconds, return the progress so far."
    ] = 60,
) -> View:
    """Wait until Postgres has copied and indexed everything that is stored now."""
    follower = _follower(call)
    with trio.move_on_after(wait_s) as scope:
        await follower.catch_up()
        if follower.searches:
            await call.node.indexer.catch_up()
    return {**(status(call.node) or {}), "is_synced": not scope.cancelled_caught}


@operation(destructive=True, cost=Cost.STORE)
async def postgres_restore(
    call: Call,
    discard_refused: Annotated[
        bool, "Finish even if the node refuses some entries, and delete those from the database."
    ] = False,
) -> View:
    """Verify and restore the database's contents, then make this node its owner."""
    follower, node = _follower(call), call.node
    if node.is_copy:
        raise StateError(
            "this node needs a new identity before it can restore its memories",
            hint="run `hive up` while your organisation's issuer is reachable, then try again",
        )
    async with follower.paused():
        count, last_row = await trio.to_thread.run_sync(follower.mirror.begin_restore)
        await _restore_records(call, follower.database)
        await _restore_governance(call, follower, discard_refused)
        admitted, cut_off, absent = await recover(
            call, partial(_missing_pages, call, follower.mirror), is_own_store=True
        )
        if absent and not discard_refused:
            raise StateError(
                f"{absent} of the {count} entries in Postgres were not admitted; the others are "
                "restored, and the database is unchanged",
                hint="start the node, let it reach its peers and try again. "
                "--discard-refused deletes those entries for good",
            )
        await trio.to_thread.run_sync(follower.mirror.take_over, last_row)
        await follower.mark_stale()  # the previous owner may have left erased rows in the files
    await follower.catch_up()
    result: View = {"deltas": count, "admitted": admitted, "discarded": absent}
    if cut_off:
        result["cut_off"] = cut_off
    return result


@operation(destructive=True, cost=Cost.ANSWER)
async def postgres_detach(call: Call) -> View:
    """Declare that the node's database was dropped, so that erasure stops waiting for it."""
    if call.node.storage.postgres is not None:
        raise StateError(
            "this node still uses Postgres",
            hint="unset postgres_url and HIVE_POSTGRES_URL, restart the node and drop the database",
        )
    was_attached = is_attached(call.node.store)
    await trio.to_thread.run_sync(call.node.store.apply, [PutMeta(ATTACHED_META, b"")])
    return {"was_attached": was_attached}


async def _restore_governance(call: Call, follower: PostgresFollower, may_discard: bool) -> None:
    """Applies the archived log. Raises `StateError` unless ingress can then judge the deltas."""
    read, log_status = follower.mirror.governance_after, call.node.governance.status
    page = (await trio.to_thread.run_sync(read, -1))[:1]
    charter = page[0][1] if page else b""
    try:
        while page:
            page = await trio.to_thread.run_sync(read, page[-1][0])
            await decide(call.node, RestoreLog(charter, tuple(body for _, body in page)))
    except StateError as error:
        if not may_discard or log_status().is_catching_up:
            raise StateError(
                f"the governance log in Postgres was refused: {error}. The database is unchanged",
                hint="get the log from peers or a backup, or give up its remaining entries with "
                "`hive governance reset`; then try again, if necessary with --discard-refused",
            ) from None
    if log_status().is_catching_up:
        raise StateError(
            "this node is still fetching the governance log",
            hint="start the node, let it reach its peers and try again",
        )


async def follow_archived_log(call: Call) -> None:
    """Applies the governance entries that only a lost node's database has.

    A reset would otherwise drop its latest policies, and with them the writes under those.
    """
    follower = call.node.storage.postgres
    if follower is None or (follower.is_open and not follower.failure):
        return
    try:
        async with follower.paused():
            await _restore_records(call, follower.database)
            await _restore_governance(call, follower, may_discard=False)
    except (StateError, StoreError) as error:
        call.warnings.append(f"this reset drops any later entries that only Postgres has: {error}")


@asynccontextmanager
async def _lost_database(call: Call, url: str) -> AsyncIterator[tuple[Database, Mirror]]:
    """Raises unless it is a database of this organisation."""
    try:
        from hive.store.postgres.database import Database
        from hive.store.postgres.mirror import Mirror
    except ImportError:
        raise ConfigError("psycopg is missing", hint="install hive's extra `postgres`") from None

    with closing(Database(url, call.node.own.org)) as database:
        mirror = Mirror(database, call.node.store, call.node.governance.archive_page)
        await trio.to_thread.run_sync(mirror.begin_restore)
        yield database, mirror


async def excluded_in_database(call: Call, url: str) -> set[str]:
    """The namespaces that this node could not take from a lost node's database."""
    excluded: set[str] = set()
    async with _lost_database(call, url) as (_, mirror):
        async for page in _missing_pages(call, mirror):
            excluded |= excluded_namespaces(call.node, filter(None, map(decoded, page)))
    return excluded


async def recover_from_database(call: Call, url: str) -> Recovered:
    """Takes the deltas that only a retired node's database has."""
    async with _lost_database(call, url) as (database, mirror):
        await _restore_records(call, database)
        recovered = await recover(call, partial(_missing_pages, call, mirror))
    if recovered.refused_count:
        call.warnings.append(
            f"{recovered.refused_count:,} of the entries in Postgres were not admitted. Keep the "
            "database, and repeat this on a node that may hold them"
        )
    return recovered


async def _restore_records(call: Call, database: Database) -> None:
    from hive.store.postgres.mirror import record_pages

    pages = record_pages(database)
    while records := await trio.to_thread.run_sync(lambda: next(pages, None)):
        await call.node.admit(records)


async def _missing_pages(call: Call, mirror: Mirror) -> AsyncGenerator[tuple[bytes, ...]]:
    position: Position = (-1, b"")
    while page := await trio.to_thread.run_sync(mirror.deltas_after, position):
        if missing := await trio.to_thread.run_sync(_missing, call.node.store, page):
            yield missing
        position = page[-1][0]


def _missing(store: StoreReader, page: list[tuple[Position, bool, bytes]]) -> tuple[bytes, ...]:
    def is_stored(id: bytes, has_body: bool) -> bool:
        if (held := store.delta(DeltaId(id))) is None:
            return False
        is_erased = held.state is State.FORGOTTEN or is_dropped(store, held)
        return bool(held.delta.body) or is_erased or not has_body

    return tuple(envelope for (_, id), has_body, envelope in page if not is_stored(id, has_body))


def _follower(call: Call) -> PostgresFollower:
    if call.node.storage.postgres is None:
        raise ConfigError(
            "this node does not use Postgres",
            hint="set postgres_url in config.toml or HIVE_POSTGRES_URL, and restart the node",
        )
    return call.node.storage.postgres
