"""Reverts the only voter to before a read rule, and lets it add `count` entries while it is alone.

Guarantee P6: once the voter has met a peer with the other branch, no node lets the barred agent
read, also after a restart. The reset then names the policy that it drops.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from hive.errors import NotPermitted

from ..deployments.guarantees import retry
from ..life_cycle.voters import voters_of
from ..retirements.templates import set_policy
from .recovery import EFFECT_S_MAX, Recovery

_RULE: Final = """rules = '''@id("barred")
forbid (principal, action == Hive::Action::"recall", resource)
when {{ principal.name == "{agent}" }};'''"""
ELECTION_S: Final = 5


class ForkedLog(Recovery):
    @property
    def _agent(self) -> str:
        return f"barred-{self._step.number}"

    async def run(self) -> str:
        session = self._session
        world = self._world
        voter = self._node
        await set_policy(world, self._namespace, "refuse_credentials = true")  # starts any log
        if voters_of(session, voter) != [world.node(voter).own.inception.hex()]:
            return "skipped"
        readers = (voter, *session.deployment.writers)
        rights = [{"prefix": self._namespace, "actions": ["recall"]}]
        for node in readers:
            await session.call(node, "agent_issue", name=self._agent, capabilities=rights)
        (order,) = self._orders(1)
        await self._remember(order)
        await world.settle()
        for node in readers:
            found = await self._texts(node, self._agent)
            session.expect("L1", node, "a read before the rule", found, [order.text])
        await self._fork()

        await self._expect_barred(voter, EFFECT_S_MAX)
        world.partition(voter)
        await world.stop(voter)
        await world.restart(voter)
        for node in readers:
            await self._expect_barred(node, 0)
        found = await self._texts(voter)
        session.expect("P8", voter, "other reads while the log is forked", found, [order.text])
        world.heal()

        drafted = await session.call(voter, "governance_draft", action="reset")
        is_named = self._namespace in str(drafted.get("warnings"))
        session.expect("P6", voter, "a reset names the policy that it drops", is_named, True)
        await session.call(voter, "governance_apply", charter=drafted["charter"])
        await world.snapshot(voter)
        return "done"

    async def _fork(self) -> None:
        world = self._world
        voter = self._node
        await world.snapshot(voter)
        await set_policy(world, self._namespace, _RULE.format(agent=self._agent))
        await world.settle()
        self._session.is_calm = False
        world.partition(voter)
        await world.revert(voter)
        await world.advance(ELECTION_S)
        for _ in range(int(self._step.options["count"])):
            await self._session.call(voter, "governance_probe")
        world.heal()

    async def _expect_barred(self, node: str, within_s: float) -> None:
        read = partial(self._read_as_barred, node)
        shown = await (retry(read, within_s) if within_s else read())
        self._session.expect("P6", node, "a read that the other branch forbids", shown, "")

    async def _read_as_barred(self, node: str) -> str:
        try:
            return ", ".join(await self._texts(node, self._agent))
        except NotPermitted:
            return ""
