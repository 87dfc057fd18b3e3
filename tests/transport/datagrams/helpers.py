"""Helpers that several test files of this package use."""

from __future__ import annotations

from tests.transport.datagram_world import Host, World


def pair(**choices: object) -> tuple[World, Host, Host]:
    world = World()
    return world, world.host("alice", **choices), world.host("bob", **choices)


def met(**choices: object) -> tuple[World, Host, Host]:
    world, alice, bob = pair(**choices)
    alice.dial(bob)
    world.deliver()
    assert alice.reached == [bob.peer_id]
    assert bob.reached == [alice.peer_id]
    return world, alice, bob


def can_talk(world: World, alice: Host, bob: Host) -> bool:
    a, b = len(alice.heard), len(bob.heard)
    alice.say(bob, b"to bob")
    bob.say(alice, b"to alice")
    world.deliver()
    return alice.heard[a:] == [b"to alice"] and bob.heard[b:] == [b"to bob"]
