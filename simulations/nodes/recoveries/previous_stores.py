"""Restores a node in place, keeps `store.before-N`, and then forgets a memory.

Guarantee P11: the text leaves that store too, and so does a later version that only it has.
Guarantee P17: the store stays, with the writes that nobody has erased.
"""

from __future__ import annotations

import shutil
from functools import partial

from ..deployments.guarantees import Order, retry
from .recovery import EFFECT_S_MAX, Recovery


class ForgetAfterRestore(Recovery):
    async def run(self) -> str:
        session = self._session
        world = self._world
        node = self._node
        forgotten, later_version, kept = self._orders(3)
        id = await self._remember(forgotten)
        await world.settle()
        await self._backups.back_up(node)
        if node not in session.deployment.pool:  # a member cannot write alone
            world.partition(node)
        await session.call(node, "update", id=id, text=later_version.text)
        await self._remember(kept)
        async with self._backups.new_identity(node):
            previous = await self._backups.replace_store(node)
            await world.restart(node)
        await self._settler.settle()

        await session.call(session.deployment.own_nodes[-1], "forget", ids=[id])
        await world.settle()
        left = await retry(partial(self._files_with, forgotten, later_version), EFFECT_S_MAX)
        session.expect("P11", node, "forgotten text after a restore", left, "")
        holders = world.files_containing(node, kept.marker)
        is_kept = any(name.startswith(f"{previous.name}/") for name in holders)
        session.expect("P17", node, "the previous store keeps its other writes", is_kept, True)
        shutil.rmtree(previous)  # until then it holds up receipts
        return "done"

    async def _files_with(self, *orders: Order) -> str:
        await self._session.call(self._node, "compact")
        found = (self._world.files_containing(self._node, order.marker) for order in orders)
        return ", ".join(name for names in found for name in names)
