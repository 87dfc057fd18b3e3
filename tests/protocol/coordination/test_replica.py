"""The orderer's role moves to a holder that all others can reach."""

from functools import partial

import pytest

from hive.errors import Conflict
from simulations.nodes.coordination.templates import NAMESPACE, coordinate


def lease(world):
    return world.node("acme-1").governance.orderer_lease(NAMESPACE)


def replicas(world):
    return [each.name for each in lease(world).replicas]


async def claim(world, node, name):
    return await world.call(node, "claim", name=name, ttl_s=3_600, namespace=NAMESPACE)


def test_a_partner_behind_nat_can_claim_after_another_made_the_first_claim(in_world):
    @partial(in_world, setup=coordinate)
    async def _(world):
        world.cut("bell-1", "cora-1")
        await world.advance(35)
        await claim(world, "bell-1", "first")
        assert replicas(world)[0] == "bell-1"
        await claim(world, "cora-1", "second")
        with pytest.raises(Conflict):
            await claim(world, "cora-1", "first")
        term = lease(world).term
        for node in world.names:
            await world.advance(10)
            await claim(world, node, node)
        assert lease(world).term == term


def test_a_holder_that_is_no_replica_takes_over_if_only_it_is_reachable(in_world):
    @partial(in_world, setup=coordinate, names=("acme-1", "bell-1", "bell-2", "bell-3", "cora-1"))
    async def _(world):
        hidden = ["bell-1", "bell-2", "bell-3"]
        for node in hidden:
            world.cut(node, "cora-1")
        await world.advance(35)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(world.node("acme-1").peer.coordination, "post", lambda *_: None)
            await claim(world, "bell-1", "first")
        assert sorted(replicas(world)) == hidden
        with pytest.raises(Conflict):
            await claim(world, "cora-1", "first")
        assert replicas(world)[0] == "acme-1"
