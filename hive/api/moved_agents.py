"""Ends the agents that a move issued again, although they had been revoked.

The node that moves first may have missed a revocation. It then issues that agent again under a new
identity, and the agent's tokens still work. A following node that has the revocation signs it
again in the new federation (`hive.moving.revocations`), where it names only the old identity. So
the first node keeps a table of both identities, and revokes the new one.

The default agent signs for the whole home, so it loses only its tokens.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final, NamedTuple

import trio

from hive.api.late_writes import CallOperation
from hive.errors import HiveError
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.node import Node
from hive.node.postponed import Feature
from hive.protocol.ports import PutMeta, noted
from hive.trust.records import IssuerRecord, NodeRecord, RevocationRecord
from hive.trust.revocation import COMPROMISED, RETIRED, ROTATED
from hive.wire.ids import RecordId

MOVED_AGENTS_META: Final = "moved-agents"
RETRIES: Final = delays_s(2, 600)


class MovedAgent(NamedTuple):
    old_generation: int
    inception: str
    """Its identity in the new federation, in hex."""


def save_moved_agents(agents: Mapping[str, MovedAgent]) -> PutMeta:
    """The keys are the old inceptions in hex."""
    return PutMeta(MOVED_AGENTS_META, json.dumps(agents).encode())


def _parsed(encoded: bytes) -> dict[str, MovedAgent]:
    return {old: MovedAgent(*fields) for old, fields in json.loads(encoded).items()}


async def apply_missed_revocations(node: Node, call: CallOperation) -> None:
    """Runs until it is cancelled. On a node that no move has made, it returns at once."""
    failures = Failures()
    while node.store.meta(MOVED_AGENTS_META):
        root = node.trust.revocation_root()
        try:
            await _end_revoked_agents(node, call)
        except HiveError as error:
            node.log.write("warning", "moved_agent_not_revoked", reason=str(error), hint=error.hint)
            await failures.pause(RETRIES)
            continue
        failures.reset()
        while node.trust.revocation_root() == root:
            await node.driver.followers.committed.wait()


async def _end_revoked_agents(node: Node, call: CallOperation) -> None:
    agents = noted(node.store, MOVED_AGENTS_META, _parsed) or {}
    for signed in filter(None, map(node.trust.signed, node.trust.revocation_ids())):
        revocation = signed.record
        if not isinstance(revocation, RevocationRecord):
            continue
        agent = agents.get(revocation.subject.hex())
        if agent and _applies(node, revocation, agent):
            await _end(node, call, agent.inception)
            del agents[revocation.subject.hex()]
            await trio.to_thread.run_sync(node.store.apply, [save_moved_agents(agents)])


def _applies(node: Node, revocation: RevocationRecord, agent: MovedAgent) -> bool:
    """Whether a valid node of this organisation signed it, and it covers the key that moved."""
    signer = node.trust.chain_of(RecordId(revocation.signer_record))
    if signer is None or signer.org != node.own.org or node.trust.is_locally_revoked(signer):
        return False
    if signer.kind not in (NodeRecord.LABEL, IssuerRecord.LABEL) or revocation.reason == ROTATED:
        return False
    return revocation.reason == RETIRED or revocation.generation >= agent.old_generation


async def _end(node: Node, call: CallOperation, inception: str) -> None:
    if node.agents.find(node.settings.agent) == bytes.fromhex(inception):
        await node.postponed.finish(Feature.TOKENS)
        await node.tokens.revoke([token["sha256"] for token in node.tokens.all(inception)])
    elif not node.trust.is_ever_revoked(node.own.org, bytes.fromhex(inception)):
        await call("revoke", {"name": inception, "reason": COMPROMISED})
    node.log.write("info", "moved_agent_revoked", agent=inception)
