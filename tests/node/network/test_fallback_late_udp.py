"""A tunnel replaces UDP that is blocked, but not UDP that is only slow."""

from hive.transport.datagrams import packets
from simulations.nodes import network

NAMES = ("acme-1", "acme-2")


async def tunnels_after_a_restart(world):
    await world.crash("acme-2")
    await world.restart("acme-2")
    await world.advance(20)
    assert not world.node("acme-2").network.is_alone
    return sum(line["event"] == "tunnel_opened" for name in NAMES for line in world.log(name))


def test_a_late_answer_over_udp_prevents_the_tunnel(in_world, monkeypatch):
    transmit = network._Datagrams.transmit

    def answer_late(carrier, address, datagram):
        after_s = {packets.COOKIE: 1.1, packets.WELCOME: 2}.get(datagram[0], 0)
        carrier._host.network.later(lambda: transmit(carrier, address, datagram), after_s=after_s)

    async def scenario(world):
        world.set_line("acme-2", delay_ms=400)
        monkeypatch.setattr(network._Datagrams, "transmit", answer_late)
        assert await tunnels_after_a_restart(world) == 0

    in_world(scenario, names=NAMES)


def test_an_overloaded_node_still_replaces_blocked_udp(in_world, monkeypatch):
    async def scenario(world):
        monkeypatch.setattr("hive.node.facades.network.Network.timeout_stretch", 8)
        monkeypatch.setattr(network._Datagrams, "transmit", lambda *_: None)
        assert await tunnels_after_a_restart(world) > 0

    in_world(scenario, names=NAMES)
