"""Runs the steps of a node's operator: policies, votes, restores, requests and proofs."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hive.errors import HiveError

from ..reference.policies import Policy
from ..script import FOUNDER, Step
from ..session import Session
from .backups import Backups
from .outboxes import Outboxes
from .proofs import check_proofs
from .reads import PAGE_COUNT
from .settling import SWEEP_S, Settler

OPERATOR_VERBS: Final = (
    *("policy", "approve", "reject", "retire", "restore", "drop", "answer-requests", "prove"),
    *("outbox-retry", "outbox-discard", "backup"),
)


class OperatorSteps:
    def __init__(
        self, session: Session, settler: Settler, outboxes: Outboxes, backups: Backups
    ) -> None:
        self._session, self._world, self._settler = session, session.world, settler
        self._outboxes, self._backups = outboxes, backups

    async def run(self, step: Step) -> str:
        """Returns the outcome. The step may fail only after a fault."""
        try:
            await self._operate(step)
        except HiveError:
            if self._session.is_calm:
                raise
            return "unavailable"
        return "done"

    async def _operate(self, step: Step) -> None:
        session, node = self._session, step.node
        if step.verb == "policy":
            policy = Policy(
                approval=step.options.get("approval", ""),
                denies_supersede="deny" in step.options,
                audits_reads="audit" in step.options,
                is_coordinated=step.namespace in session.keys.prefixes,
            )
            await self._change_policy(step.namespace, policy)
        elif step.verb == "retire":
            await self._retire(step.namespace)
        elif step.verb in ("restore", "drop"):
            if step.verb == "restore":
                session.keys.restore(session.observer.ever_set_aside)
            await session.call(node, f"cut_off_{step.verb}", all=True)
        elif step.verb == "backup":
            await self._backups.back_up(node)
        elif step.verb.startswith("outbox-"):
            await self._outboxes.operate(step)
        elif step.verb == "answer-requests":
            for each in (await session.call(node, "subject_requests"))["requests"]:
                if each["is_incoming"] and each["state"] == "open":
                    (shown,) = (await session.call(node, "subject_requests", id=each["id"]))[
                        "requests"
                    ]
                    if "term" in shown:
                        await session.call(
                            node, "subject_erase", request=each["id"], allow_broad=True
                        )
        elif step.verb == "prove":
            for name in self._world.running:
                await session.call(name, "compact")
            await check_proofs(session, node)
        else:
            actions = (await self._settler.open_actions())[:: -1 if "first" in step.options else 1]
            for action in actions if step.verb == "approve" else actions[:1]:
                await self._settler.vote(action, f"policy_{step.verb}")

    async def _change_policy(self, namespace: str, policy: Policy) -> None:
        session = self._session
        await self._expect_change(namespace)
        source = policy.text(namespace, has_partners=session.deployment.has_partners)
        action = await session.call(FOUNDER, "policy_propose", source=source)
        await self._settler.vote(action, "policy_approve")
        self._touch_under(namespace, "policy")
        if session.is_calm:
            await self._settler.settle()
            found = session.policies.by_prefix[namespace]
            session.expect("L1", FOUNDER, "policy in force", str(found), str(policy))

    async def _expect_change(self, namespace: str) -> None:
        session = self._session
        if session.is_calm and session.policies.of(namespace) is None:
            await self._settler.settle()  # a proposal is refused while an approved one takes effect
        session.policies.by_prefix[namespace] = None

    def _touch_under(self, namespace: str, feature: str) -> None:
        held = (self._session.observer.model(x).seen_by(None).readable for x in self._world.running)
        self._session.touch((x for each in held for x in each if x.is_under(namespace)), feature)

    async def coordinate(self, namespace: str) -> str:
        """A namespace must be idle and replicated when it becomes coordinated."""
        session = self._session
        if namespace in session.keys.prefixes:
            return "skipped"
        await self._settler.settle()
        for action in await self._settler.open_actions():  # an older proposal would undo this one
            if action["kind"] == "policy":
                await self._settler.vote(action, "policy_approve")
                await self._settler.settle()
        policy = session.policies.of(namespace) or Policy()
        await self._change_policy(namespace, replace(policy, is_coordinated=True))
        settled = session.observer.model(session.deployment.owners(namespace)[0])
        session.keys.coordinate(namespace, settled)
        session.touch(filter(session.keys.key_of, settled.readable), "coordinate")
        await self._settler.await_orderers()
        if len(session.deployment.nodes) == 1:
            await self._world.snapshot(FOUNDER)  # no peer could return the policy after a revert
        return "done"

    async def end_and_resume_coordination(self, namespace: str) -> None:
        """Neither change may give a key another value. Call it on settled nodes, and last, because
        the model does not know what becomes of displaced versions."""
        session = self._session
        policy = session.policies.of(namespace) or Policy()
        before = {node: await self._values(node, namespace) for node in session.deployment.nodes}
        for is_coordinated, change in ((False, "ends"), (True, "resumes")):
            await self._change_policy(namespace, replace(policy, is_coordinated=is_coordinated))
            if is_coordinated:
                await self._settler.await_orderers()
            await self._world.advance(SWEEP_S)
            for node in session.deployment.nodes:
                found = await self._values(node, namespace)
                expired = {each.id for each in session.observer.model(node).expired}
                expected = [id for id in before[node] if id not in expired]
                session.expect("C1", node, f"keys when coordination {change}", found, expected)
        session.keys.prefixes.remove(namespace)

    async def _values(self, node: str, namespace: str) -> list[str]:
        """The ids of the current versions of a namespace's keys."""
        if not self._session.deployment.may_hold(node, namespace):
            return []
        page = await self._session.call(node, "list", prefix=namespace, count=PAGE_COUNT)
        return sorted(x["id"] for x in page["memories"] if x.get("key"))

    async def _retire(self, namespace: str) -> None:
        session = self._session
        if session.observer.model(FOUNDER).is_retired(namespace):
            return
        await self._expect_change(namespace)
        self._touch_under(namespace, "retire")
        arguments = {"namespace": namespace, "dry_run": False, "wait_s": 0}
        action = (await session.call(FOUNDER, "policy_retire", **arguments))["action"]
        await self._settler.vote(action, "policy_approve")
        if session.is_calm:
            await self._settler.settle()
