"""The entry point of every interface: identifies the caller, validates, runs the operation.

A call waits for its agent's turn, is validated and authorised, runs its handler, is recorded in the
read log, and then passes the `ReadGate`. These invariants hold for every operation:

- No handler runs with invalid arguments, or for a caller that may not call it.
- The gate is the last step. Nothing is awaited between it and the answer, so a forget or a
  revocation cannot arrive in between.
- A call runs again only if it changes nothing: when its answer is outdated, or has had to wait for
  room in the node's `AnswerBudget`.
- `ConfigError` and `DeltaTooLarge` mean that nothing was written. After a partial write, they are
  replaced by a `StateError` that counts the stored writes.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable, Mapping
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final, cast

import trio

from hive.api import outbox, projects
from hive.api.audit.recording import record_answer, record_failure
from hive.api.calls.arguments import DURABILITY_TIMEOUT_S, MUST_SEE_TIMEOUT_S
from hive.api.calls.call import OPERATOR, Call, Caller, SharedState, agent_name, find_agent
from hive.api.calls.mistakes import namespace_warnings
from hive.api.calls.offline_window import confine_to_own, own_part
from hive.api.calls.operation import Operation, validate
from hive.api.calls.schema import ECHO_MAX
from hive.api.calls.strict_interest import interest_notice
from hive.api.calls.unclear_arguments import require_clear, require_clear_times
from hive.api.calls.visibility import await_writes
from hive.api.durability import acknowledge, conclude_write, require_still_allowed
from hive.api.memories.scoping import alias_warnings, resolve_aliases, resolve_scope
from hive.api.namesakes import namesake_warnings
from hive.api.read_gate import ATTEMPT_COUNT, Outdated, ReadGate, changes_nothing
from hive.api.registry import find_operation, operations
from hive.errors import (
    ConfigError,
    DeltaTooLarge,
    HiveError,
    LocalError,
    NotFound,
    NotPermitted,
    Refused,
    StateError,
    StoreError,
)
from hive.memory.stored_text import plain
from hive.node import clocks
from hive.node.concurrency import turns
from hive.node.config import NodeConfig
from hive.node.credentials.task_scope import TaskScope
from hive.node.credentials.task_tokens import TASK_TOKEN_PREFIX
from hive.node.credentials.tokens import token_hash
from hive.node.monitoring import currency
from hive.node.node import Node
from hive.node.presentation.views import View
from hive.protocol import refusals
from hive.store.lmdb import read_only
from hive.wire.ids import Inception

if TYPE_CHECKING:
    from hive.api.pool.router import Router

Verb = Callable[..., Awaitable[View]]
Step = Callable[[], Awaitable[None]]

SLOW_CALL_S: Final = 1.0
"""A call is logged if it takes this much longer than it asked to wait."""
_ENDING_ACCESS: Final = frozenset(
    {
        "invite_cancel",
        "org_reject",
        "project_bind",
        "project_switch",
        "project_unshare",
        "token_revoke",
        "workload_remove",
    }
)
"""On a retired node these would succeed, while every other node still grants the access."""
_WITHOUT_WRITING: Final = ("backup", "repair", "stop")
"""What a read-only home serves besides reads. `repair` is refused unless it is a dry run."""
_WITHOUT_HOME: Final = ("backup", "stop")
"""What a node still serves after its home was deleted or replaced."""
_CREATING: Final = ("agent_issue", "agent_issue_many", "invite", "org_invite", "token_create")
"""What a draining node refuses besides agents' writes, because it would end with that node."""
_AGENT_POSITION: Final = {
    **dict.fromkeys(("destination", "remembered"), 0),
    **dict.fromkeys(("remember", "remember_many", "recall", "forget"), 1),
}
"""The methods that accept `agent` as a positional argument, and where."""


class ApiState:
    """What all `Api` objects of one node share. The first of them builds it."""

    def __init__(self, api: Api) -> None:
        node = api.node
        self.calls = SharedState(node)
        self.router: Router | None = None
        if node.pool:
            from hive.api.pool import router

            self.router = router.Router(api, node.pool)


class Api:
    """The operations of one node. Each is also a method that calls it as the operator."""

    def __init__(self, node: Node) -> None:
        self.node = node
        if not isinstance(node.api_state, ApiState):
            node.api_state = ApiState(self)
        self._shared: SharedState = node.api_state.calls
        self.router: Router | None = node.api_state.router

    def authenticate(self, token: str) -> Caller:
        """The agent that a bearer token names; raises `Unauthenticated`."""
        self._require_accepting()
        if (token := token.strip()).startswith(TASK_TOKEN_PREFIX):
            return self._task_caller(token)
        found = self._shared.tokens.require(token_hash(token))
        return Caller(Inception(bytes.fromhex(found["inception"])), found["sha256"])

    async def sign_in(self, token: str) -> Caller:
        """Like `authenticate`, but also accepts a workload's JWT, which may create its agent."""
        await self._await_revocations()
        if token.count(".") != 2:
            return self.authenticate(token)
        self._require_accepting()
        found = await self.node.workloads.authenticate(token.strip())
        return Caller(found.agent, expires_at_ms=found.expires_at_ms, rule=found.rule)

    def _require_accepting(self) -> None:
        """Raises on a node that would not hear of a token's revocation."""
        self.node.identity.removal.require_member()
        self.node.require_current_revocations()

    async def _await_revocations(self) -> None:
        """A token, or this node itself, may have been revoked while the node was away."""
        await self.node.standbys.settled()
        await self.node.identity.removal.settled()

    def _task_caller(self, token: str) -> Caller:
        claims, signer = self._shared.task_tokens.open(token)
        agent = Inception(bytes.fromhex(claims.agent))
        scope = TaskScope(claims.task, claims.prefix, claims.actions, signer)
        caller = Caller(agent, claims.parent_hash, claims.expires_at_ms, claims.rule, scope)
        self.require_credential(caller)
        return caller

    def require_credential(self, caller: Caller) -> None:
        """Like `authorise`, without the agent's record."""
        self._shared.require_valid(self.node, caller, clocks.read().wall_us // 1_000)

    def authorise(self, caller: Caller) -> None:
        """Raises unless the caller's token and record are still valid. `call` does this itself."""
        Call(self.node, self._shared, caller, None, read_only=True)

    async def prepare(self, caller: Caller, agent: str | None = None) -> None:
        """Loads the acting agent and renews its record if it expired while the agent was idle."""
        agents = self.node.agents
        if acting := caller.agent or agents.find(agent or self.node.settings.agent):
            await agents.use(acting)
            await self._record_default(acting, caller.forwarder_settings or self.node.settings)

    async def _record_default(self, agent: Inception, settings: NodeConfig) -> None:
        """For an agent that a workload created, or that no longer fits the `namespace` setting."""
        node = self.node
        record = node.agents.record_of(agent)
        if record and (chain := node.trust.chain_of(record)):
            try:
                rights = [(agent, chain.capabilities)]
                await node.kinds.default_namespaces.record(rights, settings.namespace)
            except StoreError as error:  # reads go on, and the next call tries again
                node.log.write("error", "default_namespace_not_stored", reason=str(error))

    def require_home(self) -> None:
        """Raises `StoreError` if the home was deleted or replaced. `call` does this itself."""
        self.node.store.require_in_place()

    def as_agent(self, name: str) -> Caller:
        """For an operator who restricts itself to one agent; "" is the default agent."""
        return Caller(find_agent(self.node, name))

    def identify(self, token: str | None, agent: str | None) -> Caller:
        """The caller on a channel that only the operator can open, such as the control socket."""
        if token is not None:
            return self.authenticate(token)
        return OPERATOR if agent is None else self.as_agent(agent)

    async def call(
        self,
        verb: str,
        arguments: Mapping[str, Any],
        caller: Caller = OPERATOR,
        patience: turns.Patience = turns.UNLIMITED,
    ) -> View:
        """Runs the operation named `verb` when it is the agent's turn; raises a `HiveError`.

        The result has the types of `hive.memory.stored_text`, which `plain` removes.
        """
        found = find_operation(verb) if isinstance(verb, str) else None
        if found is None:
            known = [name for name, op in operations().items() if op.agents or caller.is_operator]
            raise ConfigError(
                f"unknown operation {str(verb)[:ECHO_MAX]!r}", hint=f"one of {', '.join(known)}"
            )
        removal = self.node.identity.removal
        if not caller.is_operator:
            removal.require_member()
        elif verb in _ENDING_ACCESS:
            removal.require_not_retired()
        # A removed node has left its pool, and its operator reads what it has.
        if self.router and not (caller.pool_term or removal.own):
            result = await self.router.call(found, arguments, caller, patience)
        else:
            result = await self.call_here(found, arguments, caller, patience)
        if caller.is_operator and (others := namesake_warnings(self.node, verb, arguments, result)):
            return {**result, "warnings": [*result.get("warnings", ()), *others]}
        return result

    async def call_here(
        self,
        found: Operation,
        arguments: Mapping[str, Any],
        caller: Caller,
        patience: turns.Patience,
        before_answer: Step | None = None,
    ) -> View:
        """`call` without a pool's routing. Nothing may be awaited between it and the answer."""
        named = arguments if isinstance(arguments, Mapping) else {}
        began_at = trio.current_time()
        turn = None
        try:
            # The operator's own operations, such as `status` and `stop`, never queue.
            if found.agents and turns.current() is None:
                turn = await self._take_turn(found, named, caller, patience)
            is_change = not found.read_only and (found.agents or found.name in _CREATING)
            run = partial(self._run_audited, found, arguments, caller, before_answer)
            # A hook must answer while its user waits, and `context` bounds its own answer.
            if turn and found.is_read and not found.is_feed and found.name != "context":
                run = partial(self.node.answer_budget.run, turn, run)
            with self.node.write_gate.writing() if is_change else nullcontext():
                result = await run()
        except Exception as error:
            self._observe(found, named, caller, began_at, error)
            raise
        finally:
            if turn:
                self.node.calls.end(turn)
        self._observe(found, named, caller, began_at, None)
        return result

    async def continue_call(
        self,
        call: Call,
        verb: str,
        arguments: Mapping[str, Any],
        read: Callable[[], Awaitable[Mapping[str, Any]]],
        *,
        takes_turn: bool,
    ) -> Mapping[str, Any]:
        """A further result of a read that is streamed. `read` must authorise the call again."""
        found = find_operation(verb)
        assert found is not None
        caller = call.caller
        turn = await self._take_turn(found, {}, caller, turns.UNLIMITED) if takes_turn else None
        try:
            if call.acts_as_agent:
                await self.node.agents.use(call.agent)
            call.reset_audit()
            gate = ReadGate(call, found, arguments)
            result = gate.release(await _recorded(gate, call, found, arguments, {**await read()}))
        except HiveError as error:
            if self.node.access.policies.audited:
                await record_failure(self.node, caller, None, found, arguments, error)
            raise
        finally:
            if turn:
                self.node.calls.end(turn)
        return result

    async def _take_turn(
        self,
        found: Operation,
        arguments: Mapping[str, Any],
        caller: Caller,
        patience: turns.Patience,
    ) -> turns.Turn:
        is_sheddable = (found.is_read or found.is_write) and not arguments.get("wait_s")
        if not is_sheddable:
            patience = turns.Patience(math.inf, patience.is_gone)
        if not found.read_only:  # a write is carried out even if its client has gone
            patience = turns.Patience(patience.wait_s_max)
        agent = caller.agent or self._named_agent(arguments)
        if found.is_read and not found.is_feed:
            lane = turns.LaneKey(agent, "read")
        else:
            lane = turns.LaneKey(agent, "write" if found.is_write else "other")
        return await self.node.calls.take(lane, found.name, patience)

    def _named_agent(self, arguments: Mapping[str, Any]) -> str:
        """The agent that the operator acts as. The arguments need not be valid."""
        name = arguments.get("agent")
        return name[:ECHO_MAX] if name and isinstance(name, str) else self.node.settings.agent

    def _observe(
        self,
        found: Operation,
        arguments: Mapping[str, Any],
        caller: Caller,
        began_at: float,
        error: Exception | None,
    ) -> None:
        """Counts a finished call, and logs it if it was slow. An error's message may quote text."""
        duration_s = trio.current_time() - began_at
        self.node.metrics.calls[found.name].add(duration_s, error)
        if error is not None and found.is_read:
            self.node.metrics.note_read_error(found.name, error)
        if duration_s < SLOW_CALL_S:
            return
        wait_s = arguments.get("wait_s")
        if isinstance(wait_s, int | float) and duration_s - SLOW_CALL_S < wait_s:
            return
        if caller.agent:
            agent = agent_name(self.node, caller.agent)
        else:
            agent = self._named_agent(arguments) if found.agents else ""
        self.node.log.write(
            "info",
            "slow_call",
            operation=found.name,
            agent=agent,
            duration_ms=round(1_000 * duration_s),
            outcome="ok" if error is None else type(error).__name__,
        )

    async def _run_audited(
        self,
        found: Operation,
        arguments: Mapping[str, Any],
        caller: Caller,
        before_answer: Step | None,
    ) -> View:
        calls: list[Call] = []
        attempt = partial(self._run, found, arguments, caller, calls.append, before_answer)
        try:
            for _ in range(ATTEMPT_COUNT - 1):
                try:
                    return await attempt(is_last_attempt=False)
                except Outdated:
                    if not changes_nothing(found, arguments):  # it came from a nested read
                        raise
            return await attempt(is_last_attempt=True)
        except HiveError as error:
            if isinstance(error, Refused):
                currency.explain(self.node, error)
            if self.node.access.policies.audited and isinstance(arguments, Mapping):
                call = calls[-1] if calls else None
                await record_failure(self.node, caller, call, found, arguments, error)
            raise

    async def _run(
        self,
        found: Operation,
        arguments: Mapping[str, Any],
        caller: Caller,
        began: Callable[[Call], None],
        before_answer: Step | None,
        *,
        is_last_attempt: bool,
    ) -> View:
        verb = found.name
        if not (found.agents or caller.is_operator):
            raise NotPermitted(
                f"only the node's operator may call {verb}",
                hint="`capabilities` lists the operations that an agent may call",
            )
        if caller.task and not caller.task.may_call(verb, found.needs):
            raise caller.task.refusal(f"call {verb}")
        if isinstance(arguments, Mapping):
            require_clear_times(found, arguments)  # before the types, which refuse a float
        await validate(found, arguments)
        require_clear(found, arguments)
        if caller.token_hash or caller.rule or caller.task:
            await self._await_revocations()
        if verb not in _WITHOUT_HOME:
            self.node.store.require_in_place()
        if not (found.read_only or verb in _WITHOUT_WRITING or self.node.store.is_writable()):
            raise read_only.refusal()
        if verb == "signing_renew":
            caller = replace(caller, may_be_expired=True)
        named = dict(arguments)
        agent = named.pop("agent", None) if found.agents else None
        if found.agents:
            await self.prepare(caller, agent)
            settings = caller.forwarder_settings or self.node.settings
            if settings.namespace_aliases:
                resolve_aliases(self.node, named, settings)
        timeout_s = named.pop("must_see_timeout_s", MUST_SEE_TIMEOUT_S)
        if ids := named.pop("must_see", ()):
            # A call of its own, so that the read is authorised and dated after the wait.
            waiting = Call(self.node, self._shared, caller, agent, read_only=True)
            began(waiting)
            place = named.get("prefix") or named.get("namespace") or ""
            await await_writes(waiting, ids, waiting.confine(place), timeout_s)
        outbox_use = outbox.UNUSED
        if found.outbox:
            outbox_use = outbox.Use.of(
                self.node, named, is_write=found.is_write, is_destructive=found.destructive
            )
        if caller.preparation:  # the node cannot sign for this agent later
            outbox_use = outbox.UNUSED
        call = Call(self.node, self._shared, caller, agent, found.read_only, outbox_use)
        call.allows_blocked = named.pop("allow_blocked", False)
        began(call)
        gate = ReadGate(call, found, arguments, is_last_attempt=is_last_attempt)
        try:
            result = await self._answer(gate, call, found, arguments, named)
        except LocalError as error:
            gate.release_error(error)
            raise
        if before_answer:
            with turns.waiting():
                await before_answer()
        return gate.release(result)

    async def _answer(
        self,
        gate: ReadGate,
        call: Call,
        found: Operation,
        arguments: Mapping[str, Any],
        named: dict[str, Any],
    ) -> View:
        """Runs the handler on `named`, the arguments that are left for it, and adds warnings."""
        verb = found.name
        caller = call.caller
        has_aliases = found.agents and self.node.settings.namespace_aliases
        hidden = alias_warnings(self.node, found, arguments) if has_aliases else []
        call.warnings += hidden
        is_brief_read = found.is_read and not found.is_feed
        self._shared.reading_count += is_brief_read
        try:
            resolved = resolve_scope(call, found, named)
            confine_to_own(call, verb, resolved)
            result = cast("View", await found.handler(call, **resolved))
            result = own_part(result, call.chain.org_name) if call.reads_own_only else result
        except NotFound as error:
            error.hint = " ".join([*hidden, error.hint]).strip()
            if self.node.settings.strict_interest:
                error.hint = f"{interest_notice(call, found, named)} {error.hint}".strip()
            raise
        except (ConfigError, DeltaTooLarge) as error:  # both promise that nothing was written
            if not call.stored:
                raise
            told = f"{error}; {len(call.stored)} earlier writes of this request were stored"
            raise StateError(told, hint=error.hint) from None
        except Refused as error:
            error.ids = [each.hex() for each in call.stored]
            if error.ids and error.reason != refusals.APPROVAL_REQUIRED.code:
                error.args = (
                    f"{error}; {len(error.ids)} earlier writes of this request were stored",
                )
            raise
        finally:
            self._shared.reading_count -= is_brief_read
        await projects.after_write(call)
        result = await _recorded(gate, call, found, resolved, result)
        if is_search := found.place == "prefix" or verb == "log":
            prefix = named.get("prefix") or named.get("namespace")
            call.warnings += namespace_warnings(call, prefix, result)
        if self.node.settings.strict_interest and (
            is_search or (verb == "forget" and named.get("key"))
        ):
            call.warnings += filter(None, [interest_notice(call, found, resolved)])
        if found.outbox and (is_search or found.is_write) and not caller.task:
            call.warnings += outbox.refusal_warnings(self.node, caller.agent)
        if call.warnings:
            result = {**result, "warnings": [*result.get("warnings", ()), *call.warnings]}
        return await conclude_write(call, found, result)

    async def replay(
        self, operation: Operation, arguments: Mapping[str, Any], caller: Caller, result: View
    ) -> View:
        """The saved result of an earlier call, once its writes meet the policies now in force."""
        if not (operation.is_write or operation.name == "signing_commit") or result.get("queued"):
            return result
        call = Call(self.node, self._shared, caller, None, read_only=False)
        timeout_s = arguments.get("timeout_s") or DURABILITY_TIMEOUT_S
        call.require_durability(arguments.get("durability", ""), timeout_s)
        met = {each["namespace"]: set(each["classes"]) for each in result.get("durability", ())}
        for name in await require_still_allowed(call, operation, result):
            if not met.get(name, set()).issuperset(self.node.writes.durability_classes(name)):
                return await acknowledge(call, result)
        return result

    def __getattr__(self, name: str) -> Verb:
        found = find_operation(name)
        if found is None:
            raise AttributeError(name)
        return partial(self._method, found)

    async def _method(self, found: Operation, /, *values: Any, **named: Any) -> View:
        names = [each.name for each in found.parameters]
        if found.name in _AGENT_POSITION:
            names.insert(_AGENT_POSITION[found.name], "agent")
        positional = dict(zip(names[: len(values)], values, strict=True))
        return cast("View", plain(await self.call(found.name, dict(**positional, **named))))


async def _recorded(
    gate: ReadGate, call: Call, operation: Operation, arguments: Mapping[str, Any], result: View
) -> View:
    """Waits for the read log, which should not list what the gate withholds."""
    if call.node.access.policies.audited:
        result = gate.checked(result)
        await record_answer(call, operation, arguments, result)
    return result
