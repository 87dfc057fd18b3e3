"""Bearer tokens. Each names one agent, whose capabilities are its scope.

A token has 256 random bits, so a plain SHA-256 protects it at rest. The table is a file beside the
store and is not backed up: restoring a backup must not revive a revoked token.

A deleted token's hash stays in `revoked`, so that no standby can bring it back. A trigger puts it
there. `revoked` also has the hashes of ended invites and workload rules, and those that other nodes
have revoked.

A revocation takes effect in memory before it is written, because a node with a full or hung disk
still serves reads. It is reported to the standbys from there, and its write is retried.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final, TypedDict, cast

import trio

from hive.errors import NotFound, ResourceError, StateError, StoreError, Unauthenticated
from hive.node import clocks
from hive.node.concurrency.signal import Signal
from hive.node.concurrency.sqlite_file import SqliteFile
from hive.protocol.limits.bounded import BoundedMap

TABLE_FILE: Final = "tokens.sqlite"
TOKEN_PREFIX: Final = "hive_"
TOKEN_COUNT_MAX: Final = 1_048_576
CACHED_COUNT_MAX: Final = 16_384
"""Enough for the connected agents, whose tokens are all checked after each revocation."""
LISTED_EXPIRED_MS: Final = 7 * 86_400_000
"""Long enough for an operator to see why a client has stopped working."""
RETRY_S: Final = 1
ID_DIGITS: Final = 12
ECHO_MAX: Final = 64
CONFIRM_STEPS: Final = (
    "repeat each `hive revoke`, `hive org expel`, `hive token revoke`, `hive invite --cancel`, "
    "`hive workload remove` and `hive forget` since the backup or snapshot, then run `hive "
    "confirm-revocations`"
)
"""One confirmation ends every doubt, so each hint that leads to it must list all of these."""
REVERTED_HINT: Final = (
    f"start another node that was in the organisation before that; or {CONFIRM_STEPS}"
)
_SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS tokens (sha256 TEXT NOT NULL UNIQUE, agent TEXT, inception TEXT,
    label TEXT, created_at_ms INTEGER, expires_at_ms INTEGER);
CREATE INDEX IF NOT EXISTS by_agent ON tokens (inception);
CREATE INDEX IF NOT EXISTS by_expiry ON tokens (expires_at_ms) WHERE expires_at_ms > 0;
CREATE TABLE IF NOT EXISTS revoked (sha256 TEXT PRIMARY KEY) WITHOUT ROWID;
CREATE TRIGGER IF NOT EXISTS keep_revoked AFTER DELETE ON tokens
    BEGIN INSERT OR IGNORE INTO revoked VALUES (old.sha256); END;
"""
_COLUMNS: Final = ("sha256", "agent", "inception", "label", "created_at_ms", "expires_at_ms")
_INSERT: Final = """INSERT OR IGNORE INTO tokens SELECT ?1, ?2, ?3, ?4, ?5, ?6
WHERE NOT EXISTS (SELECT 1 FROM revoked WHERE sha256 = ?1)"""
_NEXT_PAGE: Final = "WHERE sha256 > ? ORDER BY sha256 LIMIT 1000"


class StoredToken(TypedDict):
    """A row of the table; `expires_at_ms` is 0 for a token that never expires."""

    sha256: str
    agent: str
    inception: str
    label: str
    created_at_ms: int
    expires_at_ms: int


def new_token() -> str:
    """A fresh secret; its prefix lets secret scanners recognise it."""
    return TOKEN_PREFIX + clocks.entropy(32).hex()


def token_hash(token: str) -> str:
    """What is stored in place of a token; its first `ID_DIGITS` are the token's public id."""
    return hashlib.sha256(token.strip().encode("utf-8", "replace")).hexdigest()


def is_expired(token: StoredToken) -> bool:
    """Whether the token's lifetime is over."""
    return 0 < token["expires_at_ms"] <= clocks.read().wall_us // 1_000


class TokenTable:
    """The tokens of one home. Only the process that holds the store's lock uses it."""

    def __init__(
        self,
        home: Path,
        on_revoked: Callable[[Sequence[str]], None] | None = None,
        doubted_before_ms: int = 0,
    ) -> None:
        hint = f"delete {TABLE_FILE}* and create the tokens again"
        self._file = SqliteFile(home / TABLE_FILE, _SCHEMA, hint)
        self._recent: BoundedMap[str, StoredToken] = BoundedMap(CACHED_COUNT_MAX)
        self._count: int | None = None
        self._unsaved: dict[str, None] = {}
        """The hashes of the revoked tokens whose revocation is not durable yet."""
        self._unsaved_changed = Signal()
        self._saving = trio.Lock()
        self.save_failure: StoreError | None = None
        """Why the last write of revocations failed; None if it succeeded."""
        self._on_revoked = on_revoked
        """Gets the hashes of newly revoked tokens, before they are written."""
        self.removed_count = 0
        self.doubted_before_ms = doubted_before_ms
        """After a revert: an older credential may have been revoked unknown to this node."""
        self._earlier_revoked_count: int | None = None
        self._writing = trio.Lock()

    def close(self) -> None:
        self._file.close()

    async def check_progress(self) -> None:
        """See `SqliteFile.check_progress`."""
        await self._file.check_progress()

    def _select(self, clause: str, *parameters: object) -> list[StoredToken]:
        rows = self._file.query(f"SELECT * FROM tokens {clause}", *parameters)
        return [cast("StoredToken", dict(zip(_COLUMNS, row, strict=True))) for row in rows]

    def all(
        self, agent: str = "", offset: int = 0, count: int = -1, *, is_shared: bool = False
    ) -> list[StoredToken]:
        """Oldest first; with `agent`, only the tokens of the agent with that inception in hex.

        Standbys receive tokens in different orders, so `is_shared` sorts by their content.
        """
        order = "created_at_ms, agent, sha256" if is_shared else "rowid"
        where, values = ("WHERE inception = ?", [agent]) if agent else ("", [])
        return self._select(f"{where} ORDER BY {order} LIMIT ? OFFSET ?", *values, count, offset)

    def listed(
        self, agent: str, offset: int, count: int, *, is_shared: bool, without: Sequence[str] = ()
    ) -> list[StoredToken]:
        """Like `all`, but the expired tokens come last, and only for `LISTED_EXPIRED_MS`.

        It leaves out the agents in `without`. No row is deleted, because the clock may be wrong.
        """
        order = "created_at_ms, agent, sha256" if is_shared else "rowid"
        whose = "inception = ?1" if agent else "inception NOT IN (SELECT value FROM json_each(?1))"
        values = agent or json.dumps(without), clocks.now_ms()
        valid = f"WHERE {whose} AND expires_at_ms NOT BETWEEN 1 AND ?2"
        page = f"ORDER BY {order} LIMIT ?3 OFFSET ?4"
        found = self._select(f"{valid} {page}", *values, count, offset)
        if len(found) == count:
            return found
        valid_count = sum(
            x for (x,) in self._file.query(f"SELECT count(*) FROM tokens {valid}", *values)
        )
        expired = f"""WHERE {whose} AND expires_at_ms > 0
            AND expires_at_ms BETWEEN ?2 - {LISTED_EXPIRED_MS} AND ?2"""
        rest = count - len(found), max(0, offset - valid_count)
        return found + self._select(f"{expired} {page}", *values, *rest)

    def get(self, sha256: str) -> StoredToken | None:
        return next(iter(self._select("WHERE sha256 = ?", sha256)), None)

    def scan(self) -> Iterator[StoredToken]:
        """All tokens, read a page at a time."""
        after = ""
        while tokens := self._select(_NEXT_PAGE, after):
            yield from tokens
            after = tokens[-1]["sha256"]

    def revoked(self) -> Iterator[str]:
        """The hashes of all revoked tokens, read a page at a time."""
        unsaved = dict(self._unsaved)
        yield from unsaved
        after = ""
        while rows := self._file.query(f"SELECT sha256 FROM revoked {_NEXT_PAGE}", after):
            yield from (sha256 for (sha256,) in rows if sha256 not in unsaved)
            after = rows[-1][0]

    def revoked_count(self) -> int:
        if self._earlier_revoked_count is None:
            saved = sum(count for (count,) in self._file.query("SELECT count(*) FROM revoked"))
            self._earlier_revoked_count = saved + len(self._unsaved) - self.removed_count
        return self._earlier_revoked_count + self.removed_count

    def is_revoked(self, sha256: str) -> bool:
        if sha256 in self._unsaved:
            return True
        return bool(self._file.query("SELECT 1 FROM revoked WHERE sha256 = ?", sha256))

    def expiring(self, now_ms: int, count: int, without: Sequence[str]) -> list[StoredToken]:
        """The valid tokens that expire next, soonest first, except those of some agents."""
        where = "WHERE expires_at_ms > 0 AND expires_at_ms > ?"  # the first term selects the index
        where += " AND inception NOT IN (SELECT value FROM json_each(?))"
        order = "ORDER BY expires_at_ms LIMIT ?"
        return self._select(f"{where} {order}", now_ms, json.dumps(without), count)

    def require(self, sha256: str) -> StoredToken:
        """The valid token with this hash; raises `Unauthenticated`."""
        found = self._recent.get(sha256)
        if found is None and sha256 not in self._unsaved:
            for found in self._select("WHERE sha256 = ?", sha256):
                self._recent.put(sha256, found)
        if found is None or is_expired(found):
            raise Unauthenticated(
                "the token is unknown or revoked" if found is None else "the token has expired",
                hint="the operator creates one with `hive token create --agent NAME`",
            )
        self.require_undoubted("token", found["created_at_ms"])
        return found

    def require_undoubted(self, credential: str, made_ms: int) -> None:
        """Raises a retryable error if this node may have lost the credential's revocation."""
        if made_ms < self.doubted_before_ms:
            raise ResourceError(
                f"this node was reverted or copied, and the {credential} may have been revoked "
                "since",
                hint=REVERTED_HINT,
            )

    def has_doubted_token(self) -> bool:
        """Whether `require_undoubted` refuses a token that has not expired."""
        where = "WHERE created_at_ms < ? AND (expires_at_ms = 0 OR expires_at_ms > ?) LIMIT 1"
        return bool(self._select(where, self.doubted_before_ms, clocks.now_ms()))

    def is_cached(self, sha256: str) -> bool:
        """True for a recently used token that has not been removed."""
        return sha256 in self._recent

    async def add(self, token: StoredToken, *more: StoredToken) -> None:
        """Stores tokens durably, except revoked ones. A full table first drops expired ones."""
        tokens = token, *more
        async with self._writing:
            if self._counted() + len(tokens) > TOKEN_COUNT_MAX:
                expired = "DELETE FROM tokens WHERE expires_at_ms BETWEEN 1 AND ?"
                await self._file.write((expired, [(clocks.read().wall_us // 1_000,)]))
                self._count = None
            if (count := self._counted()) + len(tokens) > TOKEN_COUNT_MAX:
                raise StateError(
                    f"this node already has {count} of at most {TOKEN_COUNT_MAX} tokens",
                    hint="remove some with `hive token revoke`",
                )
            await self._file.write((_INSERT, [_values(each) for each in tokens]))
            self._count = count + len(tokens)

    def add_now(self, tokens: Sequence[StoredToken]) -> None:
        """Like `add`, without its limit. In a read-only home, it keeps them in memory."""
        self._file.write_now((_INSERT, map(_values, tokens)))
        self._count = None

    def _counted(self) -> int:
        if self._count is None:
            self._count = sum(count for (count,) in self._file.query("SELECT count(*) FROM tokens"))
        return self._count

    def find(self, id: str) -> StoredToken:
        """The stored token, given its id or the token itself. Raises `NotFound`."""
        start = token_hash(id) if id.startswith(TOKEN_PREFIX) else id.lower()
        is_valid = start.isascii() and (len(start) == ID_DIGITS or id.startswith(TOKEN_PREFIX))
        rows = self._select("WHERE sha256 BETWEEN ?1 AND ?1 || 'g'", start) if is_valid else ()
        if not rows:
            shown = start[: ID_DIGITS if is_valid else ECHO_MAX]
            raise NotFound(f"no token with id {shown!r}", hint="see `hive token list`")
        return rows[0]

    async def remove(self, id: str) -> StoredToken:
        """Deletes a token durably, given its id or the token itself."""
        token = self.find(id)
        await self.revoke([token["sha256"]])
        return token

    async def revoke(self, hashes: Sequence[str]) -> None:
        """Revokes tokens durably, also those that this node has not received yet.

        They stay refused if the write fails.
        """
        self.refuse(hashes)
        await self.save()

    def refuse(self, hashes: Sequence[str]) -> None:
        """Revokes tokens in memory. They stay listed until `save` has deleted them."""
        for sha256 in hashes:
            self._recent.pop(sha256)
        new = [sha256 for sha256 in hashes if not self.is_revoked(sha256)]
        if len(self._unsaved) >= TOKEN_COUNT_MAX:  # a standby offers the others again
            new = list(filter(self.get, new))
        if new:
            self._unsaved.update(dict.fromkeys(new))
            self.removed_count += len(new)  # makes the open watches check their tokens
            self._unsaved_changed.notify()
            if self._on_revoked:
                self._on_revoked(new)

    async def save(self) -> None:
        """Writes the revocations that are only in memory. Raises `StoreError`."""
        async with self._saving:
            rows = [(sha256,) for sha256 in self._unsaved]
            if not rows:
                return
            try:
                await self._file.write(
                    ("DELETE FROM tokens WHERE sha256 = ?", rows),
                    ("INSERT OR IGNORE INTO revoked VALUES (?)", rows),
                )
            except StoreError as error:
                self.save_failure = error
                raise
            finally:
                self._unsaved_changed.notify()
            for (sha256,) in rows:
                del self._unsaved[sha256]
            self.save_failure = None
            self._count = None

    async def keep_saving(self) -> None:
        """Writes each revocation, and retries until the disk takes it."""
        while True:
            await self._unsaved_changed.until(lambda: self._unsaved)
            try:
                await self.save()
            except StoreError:  # a health check reports `save_failure`
                await trio.sleep(RETRY_S)

    async def wait_until_saved(self, deadline: float) -> bool:
        """Waits for `keep_saving`. False if its write has failed, or hangs past the deadline."""
        await self._unsaved_changed.until(lambda: self.save_failure or not self._unsaved, deadline)
        return not self._unsaved


def _values(token: StoredToken) -> list[object]:
    fields: Mapping[str, object] = token
    return [fields[column] for column in _COLUMNS]
