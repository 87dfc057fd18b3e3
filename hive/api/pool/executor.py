"""Runs a call on the primary, and holds its response back until the pool has its effects."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from typing import Any, Final, Protocol

import trio

from hive.api.calls.call import Caller
from hive.api.calls.operation import Operation
from hive.api.idempotency_keys import Attempt, IdempotentCalls, Saved, may_have_effect
from hive.api.pool.requests import Request, encode_response
from hive.api.read_gate import changes_nothing
from hive.api.registry import find_operation
from hive.errors import HiveError, Refused, Unauthenticated
from hive.node.concurrency.turns import Overloaded, Patience
from hive.node.memories.admission import error_of
from hive.node.node import Node
from hive.node.pool.primary import UNFINISHED, unknown_outcome
from hive.node.pool.service import Pool
from hive.node.pool.table import Term
from hive.node.pool.voting import now_us
from hive.node.presentation.views import View
from hive.protocol.authoring import FENCED
from hive.protocol.pool.messages import CallResult, ForwardedCall, Outcome
from hive.wire.ids import Inception, PeerId

SIGNING_S: Final = 2
"""How long a handover waits for a client to sign what this node has prepared."""
WITHDRAW: Final = "policy_withdraw"
"""The governance log accepts this only from the proposing node, so that need not be the primary."""


class LocalApi(Protocol):
    """The methods of `Api` that work on this node alone."""

    node: Node

    def require_credential(self, caller: Caller) -> None: ...

    def authorise(self, caller: Caller) -> None: ...

    async def prepare(self, caller: Caller) -> None: ...

    async def call_here(
        self,
        found: Operation,
        arguments: Mapping[str, Any],
        caller: Caller,
        patience: Patience,
        before_answer: Callable[[], Awaitable[None]] | None = None,
    ) -> View: ...

    async def replay(
        self, operation: Operation, arguments: Mapping[str, Any], caller: Caller, result: View
    ) -> View: ...


class NotPrimary(Exception):
    """The call had no effect, and can be tried again at the next primary."""


class Executor:
    def __init__(self, api: LocalApi, pool: Pool) -> None:
        self._api = api
        self._node = api.node
        self._pool = pool
        self._idempotent_calls = IdempotentCalls(api)
        pool.primary.staging.before_staging.append(self._idempotent_calls.record_journals)

    async def answer(self, peer: PeerId, call: ForwardedCall) -> CallResult | None:
        """The sender has authenticated the caller. Its credential is checked again here."""
        node = self._node
        membership = self._pool.membership
        if peer not in membership.peers:
            return CallResult(int(Outcome.NOT_PRIMARY))
        request = Request.from_json(call.request)
        settings = self._pool.voting.settings.of(peer)
        request = request._replace(caller=replace(request.caller, forwarder_settings=settings))
        operation = find_operation(request.operation)
        if operation is None or (request.caller.is_operator and not operation.agents):
            return None
        await node.admit(call.records)
        if not (call.records or self._knows(request, Inception(call.agent))):
            return CallResult(int(Outcome.UNKNOWN_CALLER))
        named = request.arguments.get("agent") or node.settings.agent
        if request.caller.is_operator and node.agents.find(named) != call.agent:
            request = request._replace(arguments={**request.arguments, "agent": call.agent.hex()})
        response: View | Saved | HiveError
        try:
            if operation.name == WITHDRAW and membership.leader != membership.own:
                response = await self.run_anywhere(operation, request)
            else:
                response = await self.run(
                    operation, request, Term(membership.generation, call.term)
                )
        except NotPrimary:
            return CallResult(int(Outcome.NOT_PRIMARY))
        except HiveError as error:
            response = error
        return CallResult(int(Outcome.DONE), await encode_response(response))

    def _knows(self, request: Request, agent: Inception) -> bool:
        try:
            self._api.require_credential(request.caller)
        except HiveError as error:
            return not isinstance(error, Unauthenticated)  # the call reports any other error
        return self._node.agents.record_of(agent) is not None

    async def run_anywhere(self, operation: Operation, request: Request) -> View:
        with self._pool.running_call():
            return await self._api.call_here(
                operation, request.arguments, request.caller, request.patience
            )

    async def run(self, operation: Operation, request: Request, term: Term) -> View | Saved:
        """Raises `NotPrimary`, or the call's error."""
        primary = self._pool.primary
        is_expected = operation.name == "signing_commit"
        if not primary.has_lease(term, now_us()) or (primary.is_handing_over and not is_expected):
            raise NotPrimary
        if not self._pool.membership.has_responsive_majority(now_us()):
            raise NotPrimary
        if self._pool.watchdog.must_step_aside():
            raise NotPrimary
        with primary.running_call():
            try:
                if request.idempotency_key:
                    return await self._run_once(operation, request, term)
                return await self._run(operation, request, term)
            except Refused as error:
                if FENCED.detail not in str(error):
                    raise
                raise (unknown_outcome(self._pool.name) if error.ids else NotPrimary()) from None

    async def _run(self, operation: Operation, request: Request, term: Term) -> View:
        primary = self._pool.primary
        caller = replace(request.caller, pool_term=term)

        async def confirm() -> None:
            if operation.name == "signing_prepare":
                primary.stays_until_s = trio.current_time() + SIGNING_S
            if not await primary.replicate(term):
                raise NotPrimary if is_read else unknown_outcome(self._pool.name)

        # A read waits in front of the read gate.
        is_read = changes_nothing(operation, request.arguments)
        try:
            result = await self._api.call_here(
                operation, request.arguments, caller, request.patience, confirm if is_read else None
            )
        except HiveError as error:
            # An error such as a conflict can reveal a write, which the next read must then see.
            if not (isinstance(error, Overloaded) or await primary.replicate(term)):
                if may_have_effect(error):
                    raise unknown_outcome(self._pool.name) from None
                raise error_of(FENCED) from None
            raise
        if not is_read:
            await confirm()
        return result

    async def _run_once(self, operation: Operation, request: Request, term: Term) -> View | Saved:
        async def run_as(caller: Caller) -> View:
            return await self._run(operation, request._replace(caller=caller), term)

        await self._api.prepare(request.caller)
        self._api.authorise(request.caller)
        return await self._idempotent_calls.respond(
            _PoolKeyTable(self._pool, term),
            request.idempotency_key,
            operation,
            request.arguments,
            request.caller,
            run_as,
        )


class _PoolKeyTable:
    """Idempotency keys in the pool's table, during one term."""

    commits_soon = True
    """With the next staging, or when the write's staged copy is cleared."""

    def __init__(self, pool: Pool, term: Term) -> None:
        self._pool = pool
        self._term = term

    async def get(self, attempt: Attempt) -> bytes:
        value = self._pool.table.get(attempt.table_key)
        saved = attempt.parse(value)
        if saved and saved.is_journal and self._pool.primary.staging.has_deferred:
            raise error_of(UNFINISHED)  # the first attempt's batch may still be stored
        return value

    def put(self, attempt: Attempt, value: bytes) -> None:
        attempt.put(self._pool.table, self._term, value)

    async def commit(self) -> None:
        if not await self._pool.primary.replicate(self._term):
            raise unknown_outcome(self._pool.name)
