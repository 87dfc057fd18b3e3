"""Stores a write once for each `Idempotency-Key`, also across a crash or a pool's failover.

A key's entry in the node's table has one of two forms:

1. The *journal*: the ids of the request's deltas. Ingress holds each batch until those are durable.
   In a pool they are staged in the batch's own transaction, so they cost no round of messages.
2. The *response*. It replaces the journal only once the request's effects can no longer be lost.

A repeat that finds a journal runs the operation again, which skips what is stored (`Call.earlier`).

Nothing here may outlive a forget. Responses are stored without any stored text, and a
request only as an HMAC under its key, which is itself stored only as a hash.
"""

from __future__ import annotations

import hashlib
import hmac
import json
import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple, Protocol
from weakref import WeakValueDictionary

import trio

from hive.api.calls.call import Caller
from hive.api.calls.journal import EarlierWrites, Intent, WriteJournal
from hive.api.calls.operation import Operation
from hive.api.calls.pacing import encode_json, encode_result
from hive.api.errors import to_problem
from hive.errors import HiveError, LocalError, NotYetDurable, Refused, ResourceError
from hive.memory.deltas.run import Run
from hive.memory.stored_text import without_text
from hive.node import clocks
from hive.node.concurrency.turns import Overloaded
from hive.node.node import Node
from hive.node.pool.request_keys import KEY_LIFETIME_US, KEY_PREFIX, SAVED
from hive.node.pool.table import PoolTable, Term
from hive.node.postponed import Feature
from hive.node.presentation.views import View
from hive.protocol.commands import ReleaseBatch
from hive.protocol.machine import Token
from hive.protocol.refusals import APPROVAL_REQUIRED, STORE_FAILED, Refusal
from hive.wire.ids import DeltaId

TRIM_S: Final = 30
"""How often a lone node drops old keys, while it gets new ones."""


class Attempt(NamedTuple):
    """A request with its key, in the form that is stored."""

    agent: bytes
    id: bytes
    digest: bytes

    @classmethod
    def of(cls, agent: bytes, key: str, request: object) -> Attempt:
        digest = hmac.digest(key.encode(), json.dumps(request, sort_keys=True).encode(), "sha256")
        return cls(agent, hashlib.sha256(agent + key.encode()).digest(), digest)

    @property
    def table_key(self) -> bytes:
        return KEY_PREFIX + self.id

    def value(self, status: int, body: bytes) -> bytes:
        return SAVED.pack(self.digest, status) + body

    def parse(self, value: bytes) -> Saved | None:
        if not value:
            return None
        digest, status = SAVED.unpack_from(value)
        return Saved(digest == self.digest, status, value[SAVED.size :])

    def put(self, table: PoolTable, term: Term, value: bytes) -> None:
        until_ms = clocks.now_ms() + KEY_LIFETIME_US // 1_000
        table.put(term, self.table_key, value, until_ms, self.agent)


class Saved(NamedTuple):
    """The response to the first request with a key."""

    is_same: bool
    """Whether that request had the same operation and arguments."""
    status: int
    """0 if it was interrupted."""
    body: bytes

    @property
    def is_journal(self) -> bool:
        return not self.status and bool(self.body)


class KeyTable(Protocol):
    """The node's table, as a lone node or a pool's primary uses it."""

    @property
    def commits_soon(self) -> bool:
        """Whether a `put` after a write becomes durable without a `commit`."""

    async def get(self, attempt: Attempt) -> bytes: ...

    def put(self, attempt: Attempt, value: bytes) -> None: ...

    async def commit(self) -> None: ...


class LoneKeyTable:
    """The table of a node outside any pool. It is opened on first use."""

    commits_soon = False

    def __init__(self, home: Path, confirmed_ms: Callable[[], int]) -> None:
        self._home = home
        self._confirmed_ms = confirmed_ms
        self._opened: PoolTable | None = None
        self._trimmed_at_s = -math.inf

    @property
    def _table(self) -> PoolTable:
        self._opened = self._opened or PoolTable(self._home)
        return self._opened

    def close(self) -> None:
        if self._opened:
            self._opened.close()

    async def get(self, attempt: Attempt) -> bytes:
        if trio.current_time() - self._trimmed_at_s >= TRIM_S:
            self._trimmed_at_s = trio.current_time()
            await self._table.drop_old(self._confirmed_ms())
        return self._table.get(attempt.table_key)

    def put(self, attempt: Attempt, value: bytes) -> None:
        attempt.put(self._table, self._table.term_of(attempt.table_key), value)

    async def commit(self) -> None:
        await self._table.save()


class Replaying(Protocol):
    node: Node

    async def replay(
        self, operation: Operation, arguments: Mapping[str, Any], caller: Caller, result: View
    ) -> View: ...


class IdempotentCalls:
    def __init__(self, api: Replaying) -> None:
        self._api = api
        self._node = api.node
        self._locks: WeakValueDictionary[bytes, trio.Lock] = WeakValueDictionary()
        self._running: dict[Attempt, tuple[KeyTable, WriteJournal]] = {}

    async def respond(
        self,
        table: KeyTable,
        key: str,
        operation: Operation,
        arguments: Mapping[str, Any],
        caller: Caller,
        run: Callable[[Caller], Awaitable[View]],
    ) -> View | Saved:
        """The result of `run`, or the response to a repeat. That waits for a running attempt."""
        assert caller.agent is not None
        attempt = Attempt.of(caller.agent, key, [operation.name, arguments])

        async def respond_in_turn() -> View | Saved:
            async with self._locks.setdefault(attempt.id, trio.Lock()):
                await self._node.postponed.finish(Feature.IDEMPOTENCY_KEYS)
                saved = attempt.parse(await table.get(attempt))
                if saved and not saved.is_journal:
                    return await self._replay(saved, operation, arguments, caller)
                journal = await self._open_journal(table, attempt, saved)
                if saved and not saved.is_same and journal.earlier:
                    return saved
                self._running[attempt] = table, journal
                try:
                    call = partial(run, replace(caller, journal=journal))
                    return await self._run(attempt, operation, call)
                finally:
                    del self._running[attempt]

        return await _run_detached(self._node.nursery, respond_in_turn)

    async def _replay(
        self, saved: Saved, operation: Operation, arguments: Mapping[str, Any], caller: Caller
    ) -> Saved:
        if not (saved.is_same and saved.status == 200):
            return saved
        checked = await self._api.replay(operation, arguments, caller, json.loads(saved.body))
        return saved._replace(body=await encode_result(checked))

    async def _open_journal(
        self, table: KeyTable, attempt: Attempt, unfinished: Saved | None
    ) -> WriteJournal:
        intents = []
        if unfinished:
            pairs = json.loads(unfinished.body)
            intents = [Intent(item, DeltaId(bytes.fromhex(id))) for item, id in pairs]
            await self._node.driver.wait_for_writes()
        return WriteJournal(
            intents,
            EarlierWrites(self._node, intents),
            nonce=int.from_bytes(hashlib.sha256(attempt.id + attempt.digest).digest()[:8]) >> 1,
            commit=partial(self._commit_journals, table),
            stage=partial(self._stage, table),
        )

    async def _run(
        self, attempt: Attempt, operation: Operation, call: Callable[[], Awaitable[View]]
    ) -> View | Saved:
        table, journal = self._running[attempt]
        is_repeat = bool(journal.earlier)
        try:
            result = await call()
        except NotYetDurable as error:
            if not is_repeat:
                raise
            return await _saved_error(error)
        except Refused as error:
            if error.reason == APPROVAL_REQUIRED.code:
                await self._finish(attempt, await _saved_error(error), must_commit=True)
            raise
        response = Saved(True, 200, await encode_result(without_text(result)))
        # The journal yields this response again, except for the report of a forget.
        is_reproducible = journal.recorded_count and not operation.destructive
        may_wait = is_reproducible and table.commits_soon and not is_repeat
        await self._finish(attempt, response, must_commit=not may_wait)
        return response if is_repeat else result

    async def _finish(self, attempt: Attempt, response: Saved, *, must_commit: bool) -> None:
        """A failure here does not fail the write."""
        table, journal = self._running[attempt]
        journal.recorded_count = len(journal.intents)  # so that it never replaces the response
        try:
            table.put(attempt, attempt.value(response.status, response.body))
            if must_commit:
                await table.commit()
        except HiveError as error:
            self._node.log.write("error", "idempotency_failed", reason=str(error))

    def record_journals(self) -> None:
        """Puts the journals that have grown into the table. Call it before a batch is staged."""
        for attempt, (table, journal) in self._running.items():
            if journal.recorded_count < len(journal.intents):
                body = encode_json([(item, id.hex()) for item, id in journal.intents])
                table.put(attempt, attempt.value(0, body))
                journal.recorded_count = len(journal.intents)

    async def _commit_journals(self, table: KeyTable) -> None:
        self.record_journals()
        await table.commit()

    def _stage(self, table: KeyTable, token: Token, runs: Sequence[Run]) -> None:
        self._node.nursery.start_soon(self._release_batch, table, token)

    async def _release_batch(self, table: KeyTable, token: Token) -> None:
        refusal = None
        try:
            await self._commit_journals(table)
        except HiveError as error:
            refusal = Refusal(STORE_FAILED, str(error))
        self._node.driver.tell(ReleaseBatch(token, refusal))


async def _run_detached(
    nursery: trio.Nursery, respond: Callable[[], Awaitable[View | Saved]]
) -> View | Saved:
    """Goes on if the caller is cancelled, because a submitted write still needs its journal."""
    outcome: View | Saved | Exception = ResourceError("the node stopped during the call")
    has_ended = trio.Event()

    async def run() -> None:
        nonlocal outcome
        try:
            outcome = await respond()
        except Exception as error:  # noqa: BLE001 (raised in the caller)
            outcome = error
        finally:
            has_ended.set()

    nursery.start_soon(run)
    await has_ended.wait()
    if isinstance(outcome, Exception):
        raise outcome
    return outcome


async def _saved_error(error: HiveError) -> Saved:
    problem = to_problem(error)
    return Saved(True, problem["status"], await encode_result(problem))


def may_have_effect(error: HiveError) -> bool:
    if isinstance(error, Refused):
        return error.reason == APPROVAL_REQUIRED.code or bool(error.ids)
    return not isinstance(error, LocalError | Overloaded)
