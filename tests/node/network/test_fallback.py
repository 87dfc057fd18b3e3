"""Nodes in this process whose UDP stops working while they run."""

import pytest

from hive.node.network import fallback
from hive.transport.datagrams.udp import UdpCarrier
from tests.support.node.node_world import federation, found, free_port, living, run, settled, until

pytestmark = pytest.mark.slow


def block_udp(patch):
    patch.setattr(UdpCarrier, "transmit", lambda *_: None)


def tunnels(one):
    return one.node.networking.listener.datagrams.tunnels.open


async def reach_each_other(one, two, path):
    def is_reached():
        pairs = (one.node, two.node), (two.node, one.node)
        return all(near.networking.listener.path_of(far.own.peer) == path for near, far in pairs)

    await until(is_reached, f"both use {path}")


async def replicate(one, two):
    await settled([one, two])
    for writer, reader in ((one, two), (two, one)):
        id = (await writer.call("remember", text="an otter", namespace="commons"))["id"]
        await until(lambda: reader.holds(id), "it is replicated")  # noqa: B023


def test_running_nodes_move_to_tcp_reconnect_and_return_to_udp(tmp_path, monkeypatch):
    monkeypatch.setattr(fallback, "UDP_PROBE_INTERVAL_US", 0)
    realm = found(tmp_path, ("acme", "bell"))

    async def scene():
        async with federation(realm.member("acme"), realm.member("bell")) as (one, two):
            with monkeypatch.context() as patch:
                block_udp(patch)
                await reach_each_other(one, two, "tcp")
                broken = dict(tunnels(one))
                for each in broken.values():
                    each.scope.cancel()
                await until(lambda: not broken.keys() & tunnels(one).keys(), "they are closed")
                await reach_each_other(one, two, "tcp")
                await replicate(one, two)
            await reach_each_other(one, two, "udp")
            await until(lambda: not tunnels(one) and not tunnels(two), "no tunnel is left")
            await replicate(one, two)

    run(scene)


def test_a_tcp_port_that_differs_from_the_udp_port_serves_as_a_seed(tmp_path, monkeypatch):
    block_udp(monkeypatch)
    realm, port = found(tmp_path, ("acme", "bell")), free_port()
    acme, bell = realm.member("acme"), realm.member("bell")

    async def scene():
        async with (
            living(acme, tls_port=port) as one,
            living(bell, bootstrap=(f"127.0.0.1:{port}",)) as two,
        ):
            await replicate(one, two)
            (peer,) = (await two.call("peers"))["peers"]
            assert (peer["path"], peer["address"]) == ("tcp", realm.bootstrap[0])

    run(scene)
