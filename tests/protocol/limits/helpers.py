"""Helpers that several test files of this package use."""

from __future__ import annotations

from hive.protocol.commands import Authored, Declined
from hive.protocol.config import PeerConfig
from hive.protocol.limits.quota import QuotaConfig
from hive.store.memory_store import MemoryStore, MemoryStoreConfig
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import Node, World


def alone(quota: QuotaConfig, bytes_max: int = 1 << 30) -> tuple[World, Node, Signed[AgentRecord]]:
    """A node of acme, in a federation with bell, that may write."""
    federation = found("acme", "bell", threshold=1)
    world = World(federation)
    agent = federation.orgs["acme"].agent("ann")
    store = MemoryStore(MemoryStoreConfig(bytes_max=bytes_max))
    config = PeerConfig(quota=quota)
    node = world.add("acme", "one", agents=(agent,), is_issuer=True, config=config, store=store)
    world.run(2)
    return world, node, agent


def written(world: World, node: Node, agent: Signed[AgentRecord], count: int) -> list[str]:
    """The outcomes of writing `count` memories of 1,000 characters, one after the other."""
    outcomes = []
    for number in range(count):
        request = world.remember(node, agent, f"{number:04}".ljust(1_000, "x"))
        world.run(2)
        answer = node.answers[request]
        is_written = isinstance(answer, Authored)
        assert is_written or isinstance(answer, Declined)
        outcomes.append("" if isinstance(answer, Authored) else answer.refusal.reason.code)
    return outcomes
