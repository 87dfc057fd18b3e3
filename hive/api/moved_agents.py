"""Ends the agents that a move issued again, although they had been revoked.

The node that moves first may have missed a revocation. It then issues that agent again under a new
identity, and the agent's tokens still work. A following node brings the signed revocation
(`hive.node.standbys.kinds.moved_agents`), and the first node revokes the new identity.

The default agent signs for the whole home, so it loses only its tokens.
"""

from __future__ import annotations

from typing import Final

import trio

from hive.api.late_writes import CallOperation
from hive.errors import HiveError
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.node import Node
from hive.node.postponed import Feature
from hive.trust.revocation import COMPROMISED

RETRIES: Final = delays_s(2, 600)


async def apply_missed_revocations(node: Node, call: CallOperation) -> None:
    """Runs until it is cancelled."""
    missed = node.kinds.missed_revocations
    failures = Failures()
    while True:
        arrival_count = missed.arrived.count
        try:
            await _end_revoked_agents(node, call)
        except HiveError as error:
            node.log.write("warning", "moved_agent_not_revoked", reason=str(error), hint=error.hint)
            await failures.pause(RETRIES)
            continue
        failures.reset()
        if missed.arrived.count == arrival_count:
            await missed.arrived.wait()


async def _end_revoked_agents(node: Node, call: CallOperation) -> None:
    missed = node.kinds.missed_revocations
    moved = missed.moved()
    for old, agent in list(moved.agents.items()):
        if missed.has_revocation_of(old):
            await _end(node, call, agent.inception)
            del moved.agents[old]
            await trio.to_thread.run_sync(node.store.apply, [moved.to_write()])


async def _end(node: Node, call: CallOperation, inception: str) -> None:
    if node.agents.find(node.settings.agent) == bytes.fromhex(inception):
        await node.postponed.finish(Feature.TOKENS)
        await node.tokens.revoke([token["sha256"] for token in node.tokens.all(inception)])
    elif not node.trust.is_ever_revoked(node.own.org, bytes.fromhex(inception)):
        await call("revoke", {"name": inception, "reason": COMPROMISED})
    node.log.write("info", "moved_agent_revoked", agent=inception)
