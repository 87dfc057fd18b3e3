"""Helpers that several test files of this package use."""

from __future__ import annotations

from dataclasses import replace

from hive.protocol.ports import PutForget
from hive.protocol.reconcile_events import Changed
from tests.support.protocol.peer_world import three

SPACE = "commons/notes"


def contested():
    """A memory of acme and bell's forget of it, on three nodes."""
    world, _, nodes, agents = three()
    request = world.remember(nodes[0], agents[0], "the ferry leaves at nine")
    world.run(1)
    (target,) = nodes[0].answers[request].ids
    world.forget(nodes[1], agents[1], target)
    world.run(1)
    return world, nodes, agents, target


def erase_as_protocol_4(world, node, target):
    (forget,) = node.store.forgets_of(target)
    node.store.apply([PutForget(replace(forget, org=b""))])
    node.peer.replication.reconcile(Changed(SPACE, None), world.now(node))
