"""A pool's links during the rotation of a key."""

import pytest
import trio

from hive.node.monitoring.currency import is_ready_for_reads
from hive.node.pool.channel import PAUSE_S_MAX
from hive.protocol.pool.messages import SpreadDone
from simulations.nodes.pools.templates import POOL
from tests.node.pool.steady_calls import steady_calls

pytestmark = pytest.mark.integration


def delay_new_key(world, name, delay_s):
    keys = world.node(name).identity.standby_keys
    fetch = keys.fetch_outdated

    async def fetch_later():
        await trio.sleep(delay_s)
        await fetch()

    keys.fetch_outdated = fetch_later


@pytest.mark.parametrize("key", ["issuer", pytest.param("org", marks=pytest.mark.release)])
def test_a_rotation_fails_no_call(in_pool, key):
    @in_pool
    async def _(world, *_):
        delay_new_key(world, "acme-2", 0.8)
        delay_new_key(world, "acme-3", 1.4)
        async with steady_calls(world, *POOL, pause_s=0.4) as clients:
            await world.call("acme-1", "org_rotate", key=key)
            await world.advance(4)
        for client in clients:
            assert not client.errors
            assert client.longest_pause_s < 3


def test_a_slow_rotation_causes_no_election_and_fails_no_probe(in_pool):
    @in_pool
    async def _(world, primary, *_):
        term = world.node(primary).pool.primary.term
        delay_new_key(world, "acme-2", 7)
        delay_new_key(world, "acme-3", 8)
        async with steady_calls(world, *POOL) as clients:
            await world.call("acme-1", "org_rotate", key="issuer")
            for _ in range(10):
                await world.advance(1)
                assert all(is_ready_for_reads(world.node(name)) for name in POOL)
        assert [client.errors for client in clients] == [[], [], []]
        assert world.node(primary).pool.primary.term == term


def test_nothing_passes_to_or_from_a_node_that_never_gets_the_new_key(in_pool):
    @in_pool
    async def _(world, *_):
        delay_new_key(world, "acme-3", 1_000)
        await world.call("acme-1", "org_rotate", key="issuer")
        received = []
        ends = world.node("acme-1"), world.node("acme-3")
        for sender, receiver in (ends, ends[::-1]):
            receiver.pool.channel.listen(SpreadDone, lambda peer, _: received.append(peer))
            sender.pool.channel.tell(receiver.own.peer, SpreadDone())
        await world.advance(PAUSE_S_MAX + 2)
        assert not received
        await world.call("acme-2", "remember", text="The others go on")


@pytest.mark.parametrize("files", ["*", "*.key*"])
def test_a_member_fetches_a_rotated_key_once_its_disk_has_room(in_pool, files):
    @in_pool
    async def _(world, *_):
        keys = world.node("acme-3").identity.standby_keys
        world.fill_disk("acme-3", files)
        await world.call("acme-1", "org_rotate", key="issuer")
        await world.advance(3)
        assert keys.outdated() == ["issuer"]
        world.repair_disk("acme-3")
        await world.advance(6)
        assert not keys.outdated()
