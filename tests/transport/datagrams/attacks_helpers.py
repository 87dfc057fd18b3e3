"""Helpers for the tests of attacks."""

from __future__ import annotations

from hive.addresses import Address
from hive.transport.datagrams.events import Arrived, Transmit
from tests.transport.datagram_world import Host, World


def met(**choices: object) -> tuple[World, Host, Host]:
    world = World()
    alice, bob = world.host("alice", **choices), world.host("bob", **choices)
    alice.dial(bob)
    world.deliver()
    return world, alice, bob


def sent_to(effects: list[object], address: Address) -> int:
    return sum(
        len(effect.datagram)
        for effect in effects
        if isinstance(effect, Transmit) and effect.address == address
    )


def recorded_session(world: World, alice: Host, bob: Host) -> list[tuple[Address, Transmit]]:
    for number in range(30):
        alice.say(bob, bytes([number]))
        bob.say(alice, bytes([number]))
    world.deliver()
    return list(world.recorded)


def replay(world: World, recorded: list[tuple[Address, Transmit]], *hosts: Host) -> None:
    """Resends each recorded datagram to its original receiver, and delivers the replies."""
    for source, sent in recorded:
        for host in hosts:
            if host.address == sent.address:
                host.handle(Arrived(source, sent.datagram))
    world.deliver()
