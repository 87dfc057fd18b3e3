"""Decides where each call runs, and forwards those for the primary."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import nullcontext, suppress
from typing import Final

import trio

from hive.api.calls.call import Caller, find_agent
from hive.api.calls.operation import Operation, validate
from hive.api.idempotency_keys import Saved
from hive.api.pool.executor import WITHDRAW, Executor, LocalApi, NotPrimary
from hive.api.pool.requests import Request, decode_response
from hive.errors import TransportError
from hive.node.concurrency import turns
from hive.node.pool.primary import unknown_outcome
from hive.node.pool.service import WAIT_S, Pool, PoolUnavailable
from hive.node.pool.voting import now_us
from hive.node.presentation.views import View
from hive.protocol.pool.messages import CallResult, ForwardedCall, Outcome
from hive.wire.ids import PeerId

CALL_S_MAX: Final = 3_600
LATE_RESULT_S: Final = 1
"""How long a call still waits for a primary that has been replaced."""
_STATELESS: Final = ("capabilities", "destination", "project", "task_token")
_READS_AT_PRIMARY: Final = (
    "aggregate_budget",
    "claim_list",
    "import_history",
    "import_links",
    "signing_prepare",
)
_SELECTS_MEMORIES: Final = (
    "backup",
    "bundle",
    "org_forget",
    "originals_bundle",
    "subject_erase",
    "subject_export",
    "subject_find",
)
"""The operator's operations whose result is wrong on a node that lacks acknowledged writes."""


def _is_local(operation: Operation, caller: Caller) -> bool:
    """The operator must be able to administer a node without a majority, with that node's keys."""
    is_governance = caller.is_operator and operation.name.startswith("policy_")
    return not operation.agents or is_governance or operation.name in _STATELESS


def _needs_primary(operation: Operation) -> bool:
    name = operation.name
    return not operation.read_only or name in _READS_AT_PRIMARY or name.startswith("policy_")


def _is_repeatable(operation: Operation, request: Request) -> bool:
    return operation.read_only or bool(request.idempotency_key)


class Router:
    def __init__(self, api: LocalApi, pool: Pool) -> None:
        self._api = api
        self._node = api.node
        self._pool = pool
        self._executor = Executor(api, pool)
        pool.channel.serve(ForwardedCall, self._executor.answer)

    async def call(
        self,
        operation: Operation,
        arguments: Mapping[str, object],
        caller: Caller,
        patience: turns.Patience,
    ) -> View:
        pool = self._pool
        if _is_local(operation, caller):
            return await self._administer(operation, arguments, caller, patience)
        if _needs_primary(operation):
            response = await self.at_primary(operation, arguments, caller, patience)
            assert not isinstance(response, Saved)
            return response
        with nullcontext() if operation.is_feed else pool.running_call():
            await pool.await_current()
            spread = pool.spread if arguments.get("must_see") else None
            return await self._api.call_here(operation, arguments, caller, patience, spread)

    async def _administer(
        self,
        operation: Operation,
        arguments: Mapping[str, object],
        caller: Caller,
        patience: turns.Patience,
    ) -> View:
        """Keeps the pool's guarantees if it can, and otherwise runs all the same and warns."""
        pool = self._pool
        warnings = []
        try:
            if operation.name in _SELECTS_MEMORIES:
                await pool.await_current()
        except PoolUnavailable as error:
            warnings.append(f"{error} This result may lack the pool's latest writes")
        row = self._node.store.last_row()
        result = await self._api.call_here(operation, arguments, caller, patience)
        may_store = not operation.read_only and operation.name != "backup"
        has_stored = may_store and self._node.store.last_row() > row
        is_spread = not has_stored or await pool.spreading.confirm(pool.source.publish().row)
        if not is_spread and operation.name in _SELECTS_MEMORIES:
            warnings.append(f"pool {pool.name}: other nodes may show this change only later")
        if warnings:
            return {**result, "warnings": [*result.get("warnings", ()), *warnings]}
        return result

    async def at_primary(
        self,
        operation: Operation,
        arguments: Mapping[str, object],
        caller: Caller,
        patience: turns.Patience,
        idempotency_key: str = "",
    ) -> View | Saved:
        """Repeats the call only while it is known to have had no effect."""
        pool = self._pool
        request = Request(operation.name, arguments, caller, patience, idempotency_key)
        deadline = trio.current_time() + WAIT_S
        with pool.running_call(), self._node.write_gate.writing():
            while True:
                leader = pool.membership.leader
                with suppress(NotPrimary):
                    if proposer := self._proposer(request):
                        if proposer == pool.membership.own:
                            return await self._executor.run_anywhere(operation, request)
                        return await self._forward(operation, request, proposer)
                    if leader == pool.membership.own:
                        return await self._run_here(operation, request)
                    if leader and pool.membership.fits(leader):
                        return await self._forward(operation, request, leader)
                await pool.await_change(deadline)

    async def _run_here(self, operation: Operation, request: Request) -> View | Saved:
        """Stops waiting if this node steps aside, because a hung commit cannot be cancelled."""
        pool = self._pool
        term = pool.primary.term
        outcome: list[View | Saved | Exception] = []
        finished = trio.Event()

        async def run() -> None:
            try:
                outcome.append(await self._executor.run(operation, request, term))
            except Exception as error:  # noqa: BLE001 (the caller's task raises it)
                outcome.append(error)
            finished.set()

        self._node.nursery.start_soon(run)
        while not outcome:
            has_stepped_aside = pool.membership.is_sidelined and not pool.primary.leads(term)
            with turns.waiting(), trio.move_on_after(LATE_RESULT_S):
                await finished.wait()
            if has_stepped_aside and not outcome:
                raise (
                    NotPrimary if _is_repeatable(operation, request) else unknown_outcome(pool.name)
                )
        if isinstance(outcome[0], Exception):
            raise outcome[0]
        return outcome[0]

    def _proposer(self, request: Request) -> PeerId | None:
        """For a withdrawal, the member that was the primary when it took the pending write."""
        if request.operation != WITHDRAW:
            return None
        digits = str(request.arguments.get("id")).strip().lower()
        actions = self._node.approvals.actions()
        nodes = [action.proposal.node for action in actions if action.id.hex().startswith(digits)]
        membership = self._pool.membership
        peers = (member.peer for member in membership.members if member.node in nodes)
        return next((peer for peer in peers if peer != membership.leader), None)

    async def _forward(self, operation: Operation, request: Request, peer: PeerId) -> View | Saved:
        node = self._node
        await validate(operation, request.arguments)
        agent = request.caller.agent or find_agent(node, request.arguments.get("agent"))
        if request.caller.agent:  # a revocation here may not have reached the primary yet
            self._api.require_credential(request.caller)
        body = request.to_json()
        is_repeatable = _is_repeatable(operation, request)
        result = await self._ask(peer, agent, (), body, is_repeatable)
        if result.outcome == Outcome.UNKNOWN_CALLER:
            await node.standbys.flush()
            record = node.agents.record_of(agent) or node.own.record
            records = node.identity.issuer_service.path_to(record)
            result = await self._ask(peer, agent, records, body, is_repeatable)
        if result.outcome != Outcome.DONE:
            raise NotPrimary
        return decode_response(result.response)

    async def _ask(
        self,
        peer: PeerId,
        agent: bytes,
        records: tuple[bytes, ...],
        body: bytes,
        is_repeatable: bool,
    ) -> CallResult:
        pool = self._pool
        term = pool.primary.term
        if not (pool.channel.link_to(peer) and pool.membership.is_responsive(peer, now_us())):
            raise NotPrimary
        led_at_s = trio.current_time()

        def is_awaited() -> bool:
            nonlocal led_at_s
            membership = pool.membership
            is_working = peer in membership.live(now_us()) and not membership.is_peer_sidelined(
                peer
            )
            if is_working or membership.leader == peer:
                led_at_s = trio.current_time()
            return trio.current_time() - led_at_s < LATE_RESULT_S

        pool.voting.settings.send_to(peer)
        call = ForwardedCall(term.number, agent, records, body)
        try:
            with turns.waiting():
                return await pool.channel.ask(peer, call, CallResult, CALL_S_MAX, is_awaited)
        except TransportError:
            if is_repeatable:
                raise NotPrimary from None
            raise unknown_outcome(pool.name) from None
