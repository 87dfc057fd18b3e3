"""What a node calls safe, reachable or complete is so."""

from functools import partial

import pytest

from hive.protocol.replication import Replication
from simulations.nodes import operators

pytestmark = pytest.mark.integration


async def row_of(world, node, namespace="acme"):
    rows = (await world.call(node, "status"))["replication"]
    return next(row for row in rows if row["namespace"] == namespace)


@pytest.mark.parametrize("has_third_copy", [False, True])
def test_a_removed_holders_confirmations_do_not_count(in_world, has_third_copy):
    @partial(in_world, names=("acme-1", "acme-2", "acme-3"))
    async def _(world):
        world.partition("acme-3")
        await world.call("acme-1", "remember", text="Sold", namespace="acme", durability="quorum:2")
        await world.advance(30)
        assert not (await row_of(world, "acme-1"))["at_risk"]
        if has_third_copy:
            world.heal()
            await world.settle()
        await world.crash("acme-2")
        await world.revoke_node("acme-2")
        await world.advance(10)
        assert (await row_of(world, "acme-1"))["at_risk"] == (not has_third_copy)


@pytest.mark.parametrize("names", [("acme-1", "acme-2"), ("acme-1", "acme-2", "bell-1")])
def test_a_stopped_node_is_not_reachable(in_world, names):
    @partial(in_world, names=names)
    async def _(world):
        await world.call("acme-1", "remember", text="Sold", namespace="acme")
        assert (await row_of(world, "acme-1"))["reachable"] == 2
        await world.stop("acme-2")
        await world.advance(2)
        assert (await row_of(world, "acme-1"))["reachable"] == 1
        await world.restart("acme-2")
        await world.advance(10)
        assert (await row_of(world, "acme-1"))["reachable"] == 2


def test_a_node_that_stops_before_it_is_monitored_is_not_reachable(in_world):
    @partial(in_world, names=("acme-1", "acme-2"))
    async def _(world):
        await world.call("acme-1", "remember", text="Sold", namespace="acme")
        node = world.node("acme-1")
        await world.stop("acme-2")
        await world.advance(2)
        (contact,) = node.network.contacts()
        contact.is_dead = False
        assert (await row_of(world, "acme-1"))["reachable"] == 1


def test_a_stopped_node_in_another_cell_is_not_reachable(in_world, monkeypatch):
    monkeypatch.setattr(Replication, "wants_stream", lambda self, known: False)  # as in a large one

    @partial(in_world, names=("acme-1",), is_governed=False)
    async def _(world):
        await world.call("acme-1", "remember", text="Sold", namespace="acme")
        await operators.enrol_node(world.machines["acme-1"], world.add("acme-2"), region="eu")
        await world.advance(20)
        network, peer = world.node("acme-1").network, world.node("acme-2").own.peer
        monkeypatch.setattr(type(network.topology), "standing", lambda self, peer: None)
        assert not network.is_connected(peer)
        assert (await row_of(world, "acme-1"))["reachable"] == 2
        await world.crash("acme-2")
        assert not network.contact(peer).is_dead
        assert (await row_of(world, "acme-1"))["reachable"] == 1


def test_a_partner_that_was_stopped_is_no_reachable_holder(in_world):
    @partial(in_world, names=("acme-1", "bell-1"))
    async def _(world):
        await world.call("acme-1", "remember", text="Sold", namespace="commons")
        await world.stop("bell-1")
        await world.advance(1)
        row = await row_of(world, "acme-1", "commons")
        assert (row["reachable"], row["holders"]) == (1, 2)


async def add_standby(world):
    await operators.enrol_standby(world.machines["acme-1"], world.add("acme-2"))


def test_an_outdated_holder_clears_complete(in_world):
    async def recall(world, node="bell-1"):
        found = await world.call(
            node, "recall", text="bolt", prefix="acme/prices", reach="federation"
        )
        assert found["hits"]
        return found["reach"]["complete"], [each["reason"] for each in found["reach"]["prefixes"]]

    @partial(in_world, names=("acme-1", "bell-1"), setup=add_standby)
    async def _(world):
        source = 'namespace = "acme/prices"\nreaders = ["bell"]'
        await world.call("acme-1", "policy_propose", source=source, approve=True)
        await world.advance(15)
        await world.call("acme-1", "remember", text="The bolt is 10", namespace="acme/prices")
        await world.advance(5)
        assert await recall(world) == (True, ["ok"])
        await world.crash("acme-2")
        await world.advance(60)
        assert await recall(world) == await recall(world, "acme-1") == (False, ["outdated"])
        await world.settle()
        await world.advance(40)
        assert await recall(world) == (True, ["ok"])


def test_compact_on_a_disconnected_node_does_not_blame_its_clock(in_world):
    @partial(in_world, names=("acme-1", "acme-2"))
    async def _(world):
        await world.call("acme-2", "remember", text="Call Anna", ttl_s=100)
        world.partition("acme-2")
        await world.advance(120)
        assert not (await world.call("acme-2", "confirm_clock", dry_run=True))["jump_ms"]
        (warning,) = (await world.call("acme-2", "compact"))["warnings"]
        assert "reaches its peers" in warning
        assert "clock" not in warning
        await world.settle()
        assert "warnings" not in await world.call("acme-2", "compact")
        assert not world.files_containing("acme-2", "Call Anna")
