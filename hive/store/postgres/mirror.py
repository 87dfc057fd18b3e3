"""Copies deltas, trust records and the governance log to Postgres, and reads them for a restore.

The position in the store is committed with the rows, so a crash on either side resumes there.
Erasures have no position: they are passed on as they happen, and all compared after a reconnect.

A hidden delta is copied without its body, which returns if the forget proves invalid.

Each commit includes the trust records and the governance log (charter and certified entries) so
far, which a restore needs to verify its deltas. So the node is an archive. One that is still
fetching the log copies no deltas, and reports `postgres_failed` if any are waiting.

A failover or a restored dump can bring erased rows back. So after each reconnection the node checks
that the server has the files of its last pass, and otherwise repeats the pass at once. It signs no
erasure receipts until then, or while the server is down, and `hive forget --status` on that node
withdraws its own earlier receipt.

A restore verifies the trust records, and passes every delta through ingress. It applies the
governance log before the deltas. Without peers, entries deleted from the end of that log are
noticed only if a delta depends on them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from psycopg import Rollback

from hive.errors import StateError
from hive.memory.deltas.log import Held
from hive.protocol.ports import Row
from hive.store.lmdb.reader import LmdbReader
from hive.store.postgres.database import Database, foreign_database
from hive.store.postgres.halves import rewrite_entries
from hive.store.postgres.progress import CopyPaused
from hive.store.postgres.safeguards import TRIGGER_VERSIONS
from hive.store.postgres.schema import CLEAR_SEARCH, Connection

BATCH_ROWS: Final = 512
GOVERNANCE_ROWS: Final = 64
SAMPLED_RECORDS: Final = 64
ERASABLE_TABLES: Final = "entries_0, entries_1, deltas"
"""The tables that an erasure rewrites, in order. A new `deltas` file shows that all are done."""

Position = tuple[int, bytes]
"""(hlc, id). In this order a delta follows its parents and its predecessor in the log."""
GovernanceSource = Callable[[bytes, int], list[tuple[int, bytes]] | None]
"""Reads the next page of the governance log, given the charter and last position already copied."""


class Mirror:
    """The copy of one store. The caller runs one writing method at a time."""

    def __init__(self, database: Database, store: LmdbReader, governance: GovernanceSource) -> None:
        self._database, self._store, self._governance = database, store, governance
        self._withheld: frozenset[bytes] = frozenset()
        self._unaligned: set[bytes] = set()
        """The deltas that may have a body in the database and should not, or the reverse."""

    def withhold(self, ids: frozenset[bytes]) -> None:
        """Keeps exactly these bodies out of the database, also if they were copied earlier."""
        self._unaligned |= ids ^ self._withheld
        self._withheld = ids
        if self._unaligned:
            with self._database.transaction(writes=True) as connection:
                self._align(connection, list(self._unaligned))
            self._unaligned.clear()

    def _align(self, connection: Connection, ids: list[bytes]) -> None:
        """Removes or restores the bodies of those of these deltas that were copied."""
        found = connection.execute(
            "SELECT id, has_body FROM deltas WHERE id = ANY(%b::bytea[])", [ids]
        ).fetchall()
        for id, has_body in found:
            held = self._store.delta(id)
            if held and bool((delta := self._shown(held).delta).body) != has_body:
                connection.execute(
                    "UPDATE deltas SET has_body = %s, envelope = %b WHERE id = %b",
                    [not has_body, delta.to_bytes(), id],
                )

    def _shown(self, held: Held) -> Held:
        if held.delta.id not in self._withheld:
            return held
        return replace(held, delta=replace(held.delta, body=b""))

    def verify(self) -> int:
        """Returns the last row copied. Raises if the database has rows that the store never had."""
        with self._database.transaction() as connection:
            [(last_row,)] = connection.execute("SELECT last_row FROM log_state")
            newest = connection.execute(
                "SELECT row_id, id FROM deltas WHERE row_id > 0 ORDER BY row_id DESC LIMIT 1"
            ).fetchall()
        newest_row = newest[0][0] if newest else 0
        if max(last_row, newest_row) > self._store.last_row() or any(
            held.row == row and held.delta.id != id
            for row, id in newest
            for held in self._store.rows_after(Row(row - 1), 1)
        ):
            raise foreign_database()
        if any(held.row <= last_row for held in self._store.rows_after(Row(newest_row), 1)):
            # The table was emptied, or a restore left its rows out.
            with self._database.transaction(writes=True) as connection:
                connection.execute(
                    "UPDATE log_state SET last_row = %s, last_record = 0", [newest_row]
                )
            return int(newest_row)
        return int(last_row)

    def rewind_archive(self) -> None:
        """Has the trust records and the governance log copied again if their tables lost rows."""
        self._unaligned |= self._withheld  # this may be another server
        with self._database.transaction() as connection:
            [(last_record, lacks_entries)] = connection.execute(
                """SELECT last_record, charter <> '' AND
                    (SELECT count(*) <> coalesce(max(position), 0) + 1 FROM governance)
                FROM log_state"""
            )
            # The newest records show an older table, and the oldest one that was emptied.
            sample = dict(self._store.record_page(0)[:1])
            sample.update(self._store.record_page(max(0, last_record - SAMPLED_RECORDS)))
            lacks_records = connection.execute(
                """SELECT FROM unnest(%b::bytea[]) copied
                WHERE NOT EXISTS (SELECT FROM records WHERE digest = sha256(copied))""",
                [[envelope for position, envelope in sample.items() if position <= last_record]],
            ).rowcount
        if lacks_records or lacks_entries:
            with self._database.transaction(writes=True) as connection:
                connection.execute("UPDATE log_state SET last_record = 0, charter = ''")

    def copy_batch(self) -> int:
        """Commits the next rows with all that is needed to verify them. Returns the last row."""
        with self._database.transaction(writes=True) as connection:
            [(row, record, fsync)] = connection.execute(
                "SELECT last_row, last_record, current_setting('fsync') FROM log_state FOR UPDATE"
            )
            if fsync != "on":
                hint = "set fsync = on; services that cannot, such as Neon, are not supported"
                raise CopyPaused("Postgres runs without fsync", hint=hint)
            last = self._store.last_row()  # read first: later writes belong to the next batch
            batch = self._store.rows_after(row, BATCH_ROWS)
            row = batch[-1].row if batch else last
            # Read after the batch, so that it has every policy and approval that the batch needs.
            if not self._copy_governance(connection) and batch:
                raise CopyPaused(
                    "copying to Postgres waits until this node has the whole governance log",
                    hint="let the node reach its peers; see `hive governance status`",
                )
            _put(connection, list(map(self._shown, batch)))
            while page := self._store.record_page(record):
                record = page[-1][0]
                _put_records(connection, [envelope for _, envelope in page])
            if row >= last:
                connection.execute("DELETE FROM deltas WHERE row_id IS NULL")
            connection.execute(
                "UPDATE log_state SET last_row = %s, last_record = %s", [row, record]
            )
        return int(row)

    def _copy_governance(self, connection: Connection) -> bool:
        """Returns False, and changes nothing, while the node's own log is incomplete."""
        [(charter, last)] = connection.execute(
            "SELECT charter, (SELECT coalesce(max(position), 0) FROM governance) FROM log_state"
        )
        if not (page := self._governance(charter, last)):
            return page is not None
        with connection.transaction():
            while page:
                if page[0][0] == 0:
                    charter = page[0][1]
                    connection.execute("DELETE FROM governance")
                    connection.execute("UPDATE log_state SET charter = %s", [charter])
                connection.execute(
                    "INSERT INTO governance SELECT * FROM unnest(%b::bigint[], %b::bytea[])",
                    [[position for position, _ in page], [body for _, body in page]],
                )
                page = self._governance(charter, page[-1][0])
            if page is None:
                raise Rollback
        return page is not None

    def erase(self, rows: Sequence[int]) -> None:
        """Drops the bodies, or the whole deltas, that the store dropped from these rows."""
        with self._database.transaction(writes=True) as connection:
            found = connection.execute(
                "SELECT id, has_body FROM deltas WHERE row_id = ANY(%s::bigint[])", [list(rows)]
            ).fetchall()
            gone = [id for id, _ in found if not self._store.has(id)]
            connection.execute("DELETE FROM deltas WHERE id = ANY(%b::bytea[])", [gone])
            kept = (self._store.delta(id) for id, has_body in found if has_body)
            _put(connection, [self._shown(held) for held in kept if held is not None])

    def drop_leftovers(self) -> None:
        """Deletes bodiless deltas of truncated logs, which the store does not list as erased.

        It also restores the bodies that an earlier process withheld, unless they are still hidden.
        """
        with (
            self._database.transaction(writes=True, is_long=True) as connection,
            connection.cursor("bodiless") as cursor,
        ):
            cursor.execute("SELECT id FROM deltas WHERE NOT has_body")
            while page := cursor.fetchmany(BATCH_ROWS):
                gone = [id for (id,) in page if not self._store.has(id)]
                connection.execute("DELETE FROM deltas WHERE id = ANY(%b::bytea[])", [gone])
                self._align(connection, [id for (id,) in page])

    def rewrite_search(self) -> None:
        """Removes erased data from the files of the search index, while searches go on."""
        rewrite_entries(self._database)

    def rewrite(self) -> None:
        """Removes erased data from the files of `deltas`. Copying must wait meanwhile."""
        self._database.rewrite("deltas")

    def file(self) -> bytes:
        """Identifies the last rewrite on this server. A lagging standby has an older one.

        It also changes after a restore with disabled triggers, which leaves its rows in the files.
        """
        file = self._database.files("deltas")["hive.deltas"]
        with self._database.transaction(any_owner=True) as connection:
            [(triggers,)] = connection.execute(TRIGGER_VERSIONS)
        return (f"{file}/{triggers}" if triggers else file).encode()

    def clear_search(self) -> None:
        """Empties a search index that the node no longer keeps up to date."""
        with self._database.transaction(writes=True) as connection:
            sql = "SELECT 1 FROM search_state WHERE last_row > 0 OR EXISTS (SELECT 1 FROM entries)"
            if connection.execute(sql).fetchone():
                connection.execute(CLEAR_SEARCH)

    def begin_restore(self) -> tuple[int, int]:
        """The number of deltas, and the owner's last row, which `take_over` needs."""
        with self._database.transaction(any_owner=True) as connection:
            found = connection.execute(
                "SELECT org, (SELECT count(*) FROM deltas), last_row FROM owner, log_state"
            ).fetchone()
        if found is None or found[0] != self._database.org:
            raise StateError(
                "the Postgres database has no data of this organisation", hint="check postgres_url"
            )
        return found[1], found[2]

    def deltas_after(self, position: Position) -> list[tuple[Position, bool, bytes]]:
        """The next page of (position, has a body, untrusted envelope)."""
        with self._database.transaction(any_owner=True) as connection:
            found = connection.execute(
                """SELECT hlc, id, has_body, envelope FROM deltas
                WHERE (hlc, id) > (%s, %s) ORDER BY hlc, id LIMIT %s""",
                [*position, BATCH_ROWS],
                binary=True,
            )
            return [((hlc, id), has_body, envelope) for hlc, id, has_body, envelope in found]

    def governance_after(self, position: int) -> list[tuple[int, bytes]]:
        """The next page of (position, untrusted body) of the archived governance log."""
        with self._database.transaction(any_owner=True) as connection:
            return connection.execute(
                "SELECT position, body FROM governance WHERE position > %s ORDER BY 1 LIMIT %s",
                [position, GOVERNANCE_ROWS],
                binary=True,
            ).fetchall()

    def take_over(self, restored_row: int) -> None:
        """Makes this node the owner. The old deltas stay until the whole store is copied."""
        with self._database.transaction(writes=True, any_owner=True, is_long=True) as connection:
            connection.execute("UPDATE owner SET node = %s", [self._database.node])
            if connection.execute("SELECT last_row FROM log_state").fetchone() != (restored_row,):
                raise StateError(
                    "another node wrote to the Postgres database during the restore",
                    hint="stop that node, then run the restore again",
                )
            connection.execute("UPDATE deltas SET row_id = NULL")
            connection.execute("UPDATE log_state SET last_row = 0, last_record = 0, charter = ''")
            connection.execute(CLEAR_SEARCH)


def record_pages(database: Database) -> Iterator[list[bytes]]:
    """The untrusted envelopes of all trust records, in order of admission."""
    position = 0
    while True:
        with database.transaction(any_owner=True) as connection:
            page = connection.execute(
                "SELECT position, envelope FROM records WHERE position > %s ORDER BY 1 LIMIT %s",
                [position, BATCH_ROWS],
            ).fetchall()
        if not page:
            return
        position = page[-1][0]
        yield [envelope for _, envelope in page]


def _put_records(connection: Connection, envelopes: list[bytes]) -> None:
    """Numbers the records without the column's sequence, which can be behind the table.

    A loaded dump sets a sequence back, and logical replication does not copy it.
    """
    connection.execute(
        """INSERT INTO records (digest, position, envelope) OVERRIDING SYSTEM VALUE
        SELECT sha256(envelope), (SELECT coalesce(max(position), 0) FROM records) + number, envelope
        FROM unnest(%b::bytea[]) WITH ORDINALITY AS page (envelope, number)
        ON CONFLICT (digest) DO NOTHING""",
        [envelopes],
    )


def _put(connection: Connection, batch: Sequence[Held]) -> None:
    if not batch:
        return
    deltas = [held.delta for held in batch]
    connection.execute(
        """INSERT INTO deltas SELECT * FROM unnest(
            %b::bytea[], %b::bigint[], %b::text[], %b::bigint[], %b::boolean[], %b::bytea[])
        ON CONFLICT (id) DO UPDATE
        SET row_id = excluded.row_id, has_body = excluded.has_body, envelope = excluded.envelope""",
        [
            [delta.id for delta in deltas],
            [held.row for held in batch],
            [delta.header.namespace for delta in deltas],
            [min(delta.header.hlc, 2**63 - 1) for delta in deltas],
            [bool(delta.body) for delta in deltas],
            [delta.to_bytes() for delta in deltas],
        ],
    )
