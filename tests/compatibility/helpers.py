"""Helpers that several test files of this package use."""

from dataclasses import fields

from hive.protocol.config import PeerConfig
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World

CONFIG, STRANGER = PeerConfig(), bytes(32)


def alone(law=None):
    federation = found("acme", threshold=1)
    world, agent = World(federation), federation.orgs["acme"].agent("ann")
    node = world.add("acme", "one", agents=(agent,), is_issuer=True, law=law)
    world.run(1)
    return world, node, agent


def arguments_of(instance, *without):
    names = (each.name for each in fields(instance) if each.init and each.name not in without)
    return {name: getattr(instance, name) for name in names}
