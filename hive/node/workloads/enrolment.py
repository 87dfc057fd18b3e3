"""Finds or creates the agent of a verified subject.

A *subject* is a JWT claim, usually `sub`. The issuer's node creates every agent, also on behalf of
the other nodes, so it can enforce each rule's limit on agents. Only while it is unreachable does a
node with `issue_agent` create an agent itself. Such a record can be renewed on that node alone and
is revoked with that node's key, so the issuer replaces it when it can. Other existing agents bypass
the rate limit and the lock, so a flood of new subjects does not delay them.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

import trio

from hive.errors import HiveError, NotPermitted, ResourceError, TransportError
from hive.node import clocks
from hive.node.identity.agent_table import DERIVED
from hive.node.identity.agents import URGENT_MS, Agents, NewAgent, shared_origin
from hive.node.issuer.service import UNCONFIRMED, IssuerService
from hive.node.reporting.logs import Log
from hive.node.trust import signing
from hive.node.workloads.messages import AgentCapReached, WorkloadReply
from hive.node.workloads.rule_store import RuleStore
from hive.node.workloads.rules import RULE_COUNT_MAX, Rule
from hive.protocol.limits.token_bucket import TokenBuckets
from hive.protocol.state.confirmation import CONFIRM_HINT
from hive.trust.records import AgentRecord, NodeRecord
from hive.wire.clock import SECOND_US
from hive.wire.ids import Inception, RecordId, digest

NEW_PER_S: Final = 100
NEW_BURST_COUNT: Final = 500
WAITING_COUNT_MAX: Final = 64
ASK_S: Final = 10
PAUSE_US: Final = 5 * SECOND_US
"""How long the issuer is not asked again after a temporary failure or a rule's agent limit."""


class WorkloadEnrolment:
    """The agents of one node's workloads."""

    def __init__(
        self,
        rules: RuleStore,
        agents: Agents,
        issuer: IssuerService,
        admit: Callable[[Sequence[bytes]], Awaitable[object]],
        ask_issuer: Callable[[Rule, str], Awaitable[WorkloadReply]],
        log: Log,
    ) -> None:
        self._rules, self._agents, self._issuer = rules, agents, issuer
        self._admit, self._ask_issuer, self._log = admit, ask_issuer, log
        self._rates = TokenBuckets[str](NEW_BURST_COUNT, SECOND_US // NEW_PER_S, RULE_COUNT_MAX)
        self._creating = trio.Lock()
        self._last_failures: dict[str, tuple[int, HiveError]] = {}
        """By rule name: until when the issuer's last error is reused, and that error."""

    def count(self, rule: Rule) -> int:
        """The rule's agents that this node knows, including revoked ones."""
        rebuilt = shared_origin(rule.agent).partition("*")[0]
        return self._agents.table.count(rule.origin) + self._agents.table.count(rebuilt)

    def require_unrevoked(self, *agents: Inception) -> None:
        """Raises `NotPermitted` if any signer has ever revoked a record of these agents.

        Raises `ResourceError` on a reverted node that may have lost the removal of a rule.
        """
        self._rules.require_undoubted()
        if any(self._issuer.trust.is_ever_revoked(self._issuer.org, agent) for agent in agents):
            raise NotPermitted(
                "this workload's agent was revoked",
                hint="a revoked subject is never accepted again: give the workload a new subject",
            )

    async def agent_of(self, rule: Rule, subject: str) -> Inception:
        """The subject's agent, which is created if necessary.

        Raises `NotPermitted`, or `ResourceError` if trying again may help.
        """
        name = rule.agent_name(subject)
        assert name is not None
        for each in self._rules.all:  # under another rule, the subject had another name
            if each.issuer == rule.issuer and (other := each.agent_name(subject)):
                self.require_unrevoked(*self._rules.inceptions_of(other))
                self.require_unrevoked(moved_workload(other))
        agent = self._identity_of(name)
        if self._agents.record_of(agent) is None:
            await self._create_once(rule, subject, name)
            agent = self._identity_of(name)  # the issuer may know it under another seed
        elif self._needs_issuer_record(agent):
            await self._move_to_issuer(rule, subject, name, agent)
        await self._add_row(agent, name, rule.origin + subject)
        return agent

    def _identity_of(self, name: str) -> Inception:
        """An agent keeps the identity from the seed that it was created with."""
        *earlier, newest = self._rules.inceptions_of(name)
        if (row := self._agents.table.get(name)) and row.inception in (*earlier, newest):
            return row.inception
        return next(filter(self._agents.record_of, earlier), newest)

    def is_outdated(self, agent: Inception) -> bool:
        """True if the agent's record here is revoked, as after a rotation on another node."""
        trust = self._issuer.trust
        record = self._agents.record_of(agent)
        chain = trust.chain_of(record) if record else None
        return chain is not None and trust.is_locally_revoked(chain)

    async def record_of(self, rule: Rule, subject: str) -> RecordId:
        """The record of the subject's agent, for another node of the organisation that asks."""
        agent = await self.agent_of(rule, subject)
        await self._agents.renew_if_expiring(agent, signing.record_time_ms())
        record = self._agents.record_of(agent)
        assert record is not None
        return record

    def _needs_issuer_record(self, agent: Inception) -> bool:
        """True if the agent's record should be replaced with one from the issuer.

        That is so if it is outdated. One that a node signed is also replaced if this node has the
        issuer key, or if it is about to expire and this node cannot renew it.
        """
        if not self._issuer.is_open and self.is_outdated(agent):
            return True
        trust, record = self._issuer.trust, self._agents.record_of(agent)
        chain = trust.chain_of(record) if record else None
        if chain is None or chain.subjects[-1].generation:  # only a first record can be replaced
            return False
        if (signer := chain.subjects[-2]).kind != NodeRecord.LABEL:
            return False
        if self._issuer.is_open:
            return True
        own = self._issuer.node_as_issuer()
        can_renew = own is not None and own[0].record.inception == signer.inception
        return not (can_renew or chain.is_valid_within_org_at(signing.record_time_ms() + URGENT_MS))

    async def _move_to_issuer(self, rule: Rule, subject: str, name: str, agent: Inception) -> None:
        """Replaces the agent's record with one from the issuer. A failure is only logged."""
        try:
            async with self._creating:
                self._agents.follow_rotation(agent)  # a newer record may be stored
                if not self._needs_issuer_record(agent):
                    return
                if self._issuer.is_open:
                    await self._agents.issue_again(_new_agent(rule, subject, name), agent)
                else:
                    await self._fetch(rule, subject, name)
                self._agents.follow_rotation(agent)
        except HiveError as error:
            self._log.write("warning", "workload_not_renewed", agent=name, reason=str(error))

    async def _add_row(self, agent: Inception, name: str, origin: str) -> None:
        """Adds a missing row, as for an agent that another node issued or that was replicated."""
        row, record = self._agents.table.get(name), self._agents.record_of(agent)
        signed = self._issuer.trust.signed(record) if record else None
        if signed and isinstance(signed.record, AgentRecord) and row is None:
            await self._agents.table.add([(signed.record, DERIVED, origin)])

    async def _create_once(self, rule: Rule, subject: str, name: str) -> None:
        is_crowded = self._creating.statistics().tasks_waiting >= WAITING_COUNT_MAX
        if is_crowded or not self._rates.take(rule.name, clocks.read().monotonic_us):
            message = f"too many new subjects at once under rule {rule.name}"
            raise ResourceError(message, hint="retry in a few seconds")
        async with self._creating:
            if self._agents.record_of(self._identity_of(name)) is not None:
                return
            if self._agents.find(name):
                hint = "the operator can give the rule other agent names"
                raise NotPermitted(f"another agent is already named {name}", hint=hint)
            if self._issuer.is_open or not await self._fetch(rule, subject, name):
                await self._create(rule, subject, name)

    async def _create(self, rule: Rule, subject: str, name: str) -> None:
        if self._issuer.confirmation.predates_restore(self._rules.version):
            raise NotPermitted(UNCONFIRMED, hint=CONFIRM_HINT)
        if self.count(rule) >= rule.agent_count_max:
            raise AgentCapReached(
                f"rule {rule.name} has reached its cap of {rule.agent_count_max} agents",
                hint="the operator can remove the rule and add it with a higher --max-agents",
            )
        await self._agents.create([_new_agent(rule, subject, name)])
        self._log.write("info", "workload_enrolled", rule=rule.name, agent=name)

    async def _fetch(self, rule: Rule, subject: str, name: str) -> bool:
        """Gets the agent from the issuer. False if this node must create it instead."""
        until_us, error = self._last_failures.get(rule.name, (0, None))
        if error is None or until_us < clocks.read().monotonic_us:
            error = await self._ask(rule, subject, name)
            if isinstance(error, ResourceError | AgentCapReached):
                self._last_failures[rule.name] = clocks.read().monotonic_us + PAUSE_US, error
        if isinstance(error, _IssuerUnreachable) and self._issuer.node_as_issuer():
            return False
        if error:
            raise type(error)(str(error), hint=error.hint)
        return True

    async def _ask(self, rule: Rule, subject: str, name: str) -> HiveError | None:
        try:
            with trio.fail_after(ASK_S):
                reply = await self._ask_issuer(rule, subject)
        except (TransportError, trio.TooSlowError) as error:
            self._log.write(
                "warning", "workload_issuer_unreachable", reason=str(error) or "timeout"
            )
            return _IssuerUnreachable(
                "this subject is new here, and no node with the issuer's key is reachable",
                hint="retry, or use a node that was invited with `hive invite NODE --writer`",
            )
        await self._admit(reply.records)
        if self._agents.record_of(self._identity_of(name)) is not None:
            return None
        return reply.error()


def moved_workload(name: str) -> Inception:
    """What a move revokes in place of a workload's agent, whose identity ends with the old seed."""
    return Inception(digest("hive/moved-workload", name.encode()))


def _new_agent(rule: Rule, subject: str, name: str) -> NewAgent:
    return NewAgent(name, rule.capabilities_of(name), origin=rule.origin + subject, is_shared=True)


class _IssuerUnreachable(ResourceError):
    """Sent to clients as a `ResourceError`."""
