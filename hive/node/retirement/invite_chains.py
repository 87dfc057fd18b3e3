"""Learns whom the other standbys have invited, so that a rotated key needs no inviter to arrive.

Only a node that may already fetch this node's keys is asked. It could pass them on anyway.
"""

from __future__ import annotations

import math
from typing import Final

import trio

from hive.errors import HiveError, NotPermitted
from hive.node.concurrency.committing import commit_in_order
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.issuer.standby_role import CHAIN_COUNT_MAX, InviteChain, InviteChains
from hive.node.retirement.holdings import SurveyingHost
from hive.node.standbys.channel import Session
from hive.trust.identity.standbys import has_standby_mark

RETRIES: Final = delays_s(1, 3_600)


class InviteChainExchange:
    def __init__(self, node: SurveyingHost) -> None:
        self._node = node
        node.standbys.channel.handlers[InviteChains.LABEL] = self._answer

    async def run(self) -> None:
        changed = self._node.standbys.members_changed
        failures = Failures()
        while True:
            count = changed.count
            await self.learn()
            pause_s = failures.next_pause_s(RETRIES) if self._lacks_chain() else math.inf
            if changed.count == count:
                await changed.wait(trio.current_time() + pause_s)
            if changed.count != count:
                failures.reset()

    async def learn(self) -> None:
        """Sends nothing while every standby has a chain."""
        if self._lacks_chain():
            async with trio.open_nursery() as nursery:
                for chain in self._chains():
                    nursery.start_soon(self._ask, chain)

    def _chains(self) -> list[InviteChain]:
        return self._node.identity.issuer_service.standby_role.chains(self._node.own.org)

    def _lacks_chain(self) -> bool:
        members = {bytes(member.identity) for member in self._node.standbys.members()}
        return bool(members and members - {chain.recipient.node for chain in self._chains()})

    async def _ask(self, first: InviteChain) -> None:
        node = self._node
        role = node.identity.issuer_service.standby_role
        try:
            session = await node.holdings.connect(first.recipient.node)
            node.identity.issuer_service.require_confirmed(session.peer.leaf)
            reply = await node.standbys.channel.ask(session, InviteChains())
            write = role.extend(node.own, first, InviteChains.from_body_untrusted(reply).chains)
            if node.store.meta(write.name) != write.value:
                await commit_in_order(node.store, [write])
        except HiveError as error:
            node.log.write("debug", "keys_not_fetched", reason=f"no list of invites: {error}")

    async def _answer(self, session: Session, untrusted: bytes) -> InviteChains:
        if not has_standby_mark(session.peer.capabilities):
            raise NotPermitted("the requester is no standby")
        return InviteChains(tuple(self._chains()[:CHAIN_COUNT_MAX]))
