"""A peer that knows of a forget never forwards the body, however recent the forget is.

Payloads are cached for a while to answer grafts. Here a neighbour grafts a delta that was forgotten
meanwhile, and one that arrived after its forget.
"""

from __future__ import annotations

import pytest

from hive.memory.deltas.log import State
from hive.protocol.commands import Authored
from hive.protocol.messages import Deltas, Records
from hive.protocol.settings.dissemination import TreeConfig
from tests.protocol.peer_history import (
    AT_MS,
    HOUR_MS,
    PEERS,
    grafted,
    log,
    observer,
    pen,
    tell,
)
from tests.support.protocol.peer_federation import EU, found
from tests.support.protocol.peer_world import World

SPACE, SECRET = "commons/notes", "bed seven has a fever"


def has_secret(said: list[bytes]) -> bool:
    return any(SECRET.encode() in payload for payload in said)


@pytest.mark.parametrize("others", [(), ("lunch is at noon",)], ids=["alone", "in a run"])
def test_a_graft_returns_no_body_that_was_forgotten_since(others: tuple[str, ...]) -> None:
    federation = found("acme", "bell", threshold=1)
    world = World(federation)
    agent = federation.orgs["acme"].agent("ann")
    one = world.add("acme", "one", agents=(agent,), is_issuer=True)
    two = world.add("bell", "two", is_issuer=True)
    world.join_all(one, two)
    world.run(5)
    request = world.remember(one, agent, SECRET, *others)
    world.run(1)
    answer = one.answers[request]
    assert isinstance(answer, Authored)
    neighbour = two.peer.core.own.peer
    names = [*answer.ids, *one.peer.replication.disseminator.tree.payloads._kept]
    assert has_secret(grafted(world, one, neighbour, names))
    request = world.forget(one, agent, answer.ids[0])
    world.run(1)
    assert isinstance(one.answers[request], Authored)
    assert not has_secret(grafted(world, one, neighbour, names))


@pytest.mark.parametrize("is_restarted", [False, True])
def test_a_body_that_arrives_after_its_forget_is_not_forwarded(is_restarted: bool) -> None:
    """Even if the forget is old: a node that was offline for months still sends bodies.

    Threat (malicious peer): Resending forgotten or expired text.
    Defence: The body is neither stored nor forwarded.
    """
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    carl, ann = (acme.agent(name, not_before_ms=AT_MS - HOUR_MS) for name in ("carl", "ann"))
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    (target,) = log(pen(federation, carl, writer), SECRET, namespace=SPACE)
    forget = pen(federation, ann, writer).forget(
        target.id, after=None, admitted_at_ms=AT_MS, namespace=SPACE
    )
    records = [Records((signed.to_bytes(),)) for signed in (carl, ann, writer)]
    world, node = observer(federation)
    tell(world, node, [*records, Deltas((forget.to_bytes(),))])
    if is_restarted:
        world, node = observer(federation, store=node.store)
    tell(world, node, [*records, Deltas((target.to_bytes(),))])
    held = node.store.delta(target.id)
    assert held is not None
    assert held.state is State.FORGOTTEN
    said = grafted(world, node, PEERS[1], [target.id])
    assert said, "its header is passed on"
    assert not has_secret(said)


def test_a_cached_payload_expires_even_without_new_traffic() -> None:
    """Otherwise an idle node would serve expired bodies."""
    federation = found("acme", "bell", threshold=1)
    world = World(federation)
    agent = federation.orgs["acme"].agent("ann")
    one = world.add("acme", "one", agents=(agent,), is_issuer=True)
    two = world.add("bell", "two", is_issuer=True)
    world.join_all(one, two)
    world.run(5)
    request = world.remember(one, agent, SECRET)
    world.run(TreeConfig().cache_us / 1_000_000 + 2)
    answer = one.answers[request]
    assert isinstance(answer, Authored)
    assert not has_secret(grafted(world, one, two.peer.core.own.peer, answer.ids))
