"""Replaces an issuer's home with a copy from before a token was revoked.

Guarantee P4: the copy refuses its older tokens until a peer or the operator has confirmed its
revocations. Guarantee H1: the other tokens then work again, and so do a lone home's writes under a
policy. With `copy=remount`, the same disk is only mounted anew, and its tokens must keep working.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from hive.errors import HiveError

from .. import homes
from ..deployments.guarantees import HEARD_S_MAX, retry
from ..deployments.http_calls import post
from ..deployments.setup import APP_AGENT
from ..retirements.templates import set_policy
from .recovery import EFFECT_S_MAX, Recovery


class CopiedHome(Recovery):
    async def run(self) -> str:
        session = self._session
        world = self._world
        node = self._node
        is_remount = "copy" in self._step.options
        is_lone_home = world.names == (node,)
        if is_lone_home:
            await set_policy(world, self._namespace, "refuse_credentials = true")
        revoked = await self._create_token()
        kept = await self._create_token()
        await world.stop(node)
        image = self._machine.home.image()
        await self._settler.settle()
        await session.call(node, "token_revoke", id=revoked["id"])
        await world.advance(HEARD_S_MAX if len(session.deployment.own_nodes) > 1 else 0)

        async with self._backups.new_identity(node):
            await world.stop(node)
            if not is_remount:
                self._machine.home.restore(image)
            homes.mark_as_moved(self._machine, is_same_file=is_remount)
            world.partition(node)
            for _ in range(2):  # the doubt outlasts a restart
                await world.stop(node)
                await world.restart(node)
                await self._expect_refused(revoked)
            if is_remount and not session.deployment.pool:
                await self._expect_accepted(kept, "a token on a volume that is mounted anew")
            world.heal()
            if len(session.deployment.own_nodes) == 1:
                if not is_remount:
                    await session.call(node, "token_revoke", id=revoked["id"])
                await session.call(node, "confirm_revocations")
            if is_lone_home:
                problem = await retry(self._try_write, EFFECT_S_MAX)
                session.expect("H1", node, "a lone copy writes under a policy", problem, "")
        await self._settler.settle()
        await self._expect_accepted(kept, "a token after the confirmation")
        await self._expect_refused(revoked)
        return "done"

    async def _create_token(self) -> dict[str, Any]:
        return await self._machine.call("token_create", None, {"agent": APP_AGENT})

    async def _refusal(self, token: dict[str, Any]) -> str:
        return (await post(self._machine, token["token"], "list", {"count": 1})).error

    async def _expect_refused(self, token: dict[str, Any]) -> None:
        is_accepted = not await self._refusal(token)
        self._session.expect("P4", self._node, "a copy accepts a revoked token", is_accepted, False)

    async def _expect_accepted(self, token: dict[str, Any], check: str) -> None:
        problem = await retry(partial(self._refusal, token), EFFECT_S_MAX)
        self._session.expect("H1", self._node, check, problem, "")

    async def _try_write(self) -> str:
        try:
            await self._remember(*self._orders(1))
        except HiveError as error:
            return str(error)
        return ""
