"""A peer cannot withhold others' memories by sending them corrupted or without their bodies."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import State
from hive.protocol import events as ev
from hive.protocol.messages import Push
from hive.protocol.ports import PutDelta, Row
from hive.store.memory_store import MemoryStore
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import Node, World


def held(node: Node) -> list[Delta]:
    return [each.delta for each in node.store.rows_after(Row(0), 999)]


def without_body(delta: Delta) -> Delta:
    return replace(delta, body=b"")


def forged(delta: Delta) -> Delta:
    return replace(delta, proof=replace(delta.proof, signature=bytes(64)))


@pytest.mark.slow
@pytest.mark.parametrize("is_known", [False, True], ids=["records unknown", "records known"])
@pytest.mark.parametrize("twist", [without_body, forged])
def test_a_corrupted_push_does_not_stop_a_peer_from_fetching_the_memory_elsewhere(
    twist: Callable[[Delta], Delta], is_known: bool
) -> None:
    """The author cannot reach the reader, which learns of the memory from a third node."""
    federation = found("acme", "bell", "corp", "evil", threshold=1)
    world, agent = World(federation), federation.orgs["acme"].agent("ann")
    author = world.add("acme", "author", agents=(agent,), is_issuer=True)
    between, reader, liar = (world.add(org, org) for org in ("bell", "corp", "evil"))
    world.partition((author,), (reader, liar))
    world.partition((between,), (liar,))
    world.join_all(between, author, reader)
    world.join_all(reader, liar)
    world.run(90)
    if is_known:
        world.remember(author, agent, "sea urchins")
        world.run(90)
    count = len(held(author))
    world.remember(author, agent, "otters hold hands")
    world.run_until(lambda: len(held(author)) > count, 1)
    delta = held(author)[-1]
    push = Push(1, 0, b"", (twist(delta).to_bytes(),))
    frame = ev.FrameReceived(liar.peer.core.own.peer, push.to_body())
    world._put(0, reader.peer.core.own.peer, frame)
    world.run_until(lambda: delta in held(reader), 2)


def test_a_new_node_that_received_only_headers_soon_fetches_their_bodies() -> None:
    """A peer that sends the history without bodies delays it by moments, not hours."""
    federation = found("acme", "bell", threshold=1)
    world, agent = World(federation), federation.orgs["acme"].agent("ann")
    author = world.add("acme", "author", agents=(agent,), is_issuer=True)
    world.run(2)
    for batch in range(10):
        world.remember(author, agent, *(f"{batch} {number}" for number in range(64)))
        world.run(1)
    bare = MemoryStore()
    bare.apply([PutDelta(without_body(delta), State.LIVE) for delta in held(author)])
    newcomer = world.add("bell", "newcomer", store=bare)
    world.join_all(author, newcomer)
    world.run(20)
    assert not bare.missing_bodies(1)
