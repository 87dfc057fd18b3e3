"""A local write leaves the node only when durable, because a crash frees its position (P8)."""

import pytest

from hive.protocol import events as ev
from hive.protocol.dissemination.messages import Graft
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World


@pytest.mark.parametrize("texts", [["otters"], ["otters", "beavers"]])
@pytest.mark.parametrize("disk_fails", [False, True])
def test_a_graft_gets_only_durable_local_writes(texts, disk_fails):
    federation = found("acme")
    agent = federation.orgs["acme"].agent("ann")
    world = World(federation)
    writer = world.add("acme", "acme-1", agents=(agent,), is_issuer=True)
    other = world.add("acme", "acme-2")
    world.join_all(writer, other)
    world.run(5)
    writer.store_fails = disk_fails
    world.remember(writer, agent, *texts)
    world.run(1)
    (cached,) = writer.peer.replication.disseminator.tree.payloads._kept
    graft = ev.FrameReceived(other.peer.core.own.peer, Graft("commons/notes", cached).to_body())
    effects = writer.peer.handle(graft, world.now(writer))
    sent = [each.payload for each in effects if isinstance(each, ev.SendFrame)]
    assert any(b"otters" in frame for frame in sent) != disk_fails
