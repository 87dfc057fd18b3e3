"""After a clock jump a node hides what has expired, and erases it once the time is confirmed."""

import pytest

from hive.errors import Refused
from simulations.nodes import operators

pytestmark = pytest.mark.integration
DAY_S = 86_400


async def texts(world, node):
    return sorted(each["text"] for each in (await world.call(node, "list"))["memories"])


async def codes(world, node):
    return {each["code"] for each in (await world.call(node, "doctor"))["findings"]}


def has_body(world, node, written):
    return bool(world.node(node).store.delta(bytes.fromhex(written["id"])).delta.body)


@pytest.mark.parametrize(
    ("node", "days", "restart"),
    [("acme-1", 730, True), ("acme-1", 60, False), ("acme-2", 730, False), ("bell-1", -30, True)],
)
def test_a_wrong_clock_loses_nothing_and_the_node_works_again(in_world, node, days, restart):
    @in_world
    async def scenario(world):
        await world.call(node, "remember", text="private", ttl_s=DAY_S)
        await world.call(node, "remember", text="shared", ttl_s=DAY_S, namespace="commons")
        old = await world.call("acme-1", "remember", text="x", namespace="acme/gated", ttl_s=DAY_S)
        source = 'namespace = "acme/gated"\n[approval]\napprovers = ["acme"]\nactions = ["write"]'
        await world.call("acme-1", "policy_propose", source=source, approve=True)
        await world.settle()
        with pytest.raises(Refused):
            await world.call("acme-1", "update", id=old["id"], text="held")
        await world.machines[node].set_clock(days, restart=restart)
        await world.advance(20)
        if days > 0:
            assert "clock_unconfirmed" in await codes(world, node)
        await world.machines[node].set_clock(0, restart=restart)
        await world.settle()
        assert await texts(world, node) == ["private", "shared"] + ["x"] * (node != "bell-1")
        assert "clock_unconfirmed" not in await codes(world, node)
        for name in world.names:
            await world.call(name, "remember", text="x", namespace="commons", durability="quorum:4")
        (action,) = (await world.call("acme-1", "policy_pending"))["actions"]
        await world.call("acme-1", "policy_approve", id=action["id"])
        await world.advance(3)
        assert "held" in await texts(world, "acme-2")
        assert world.node(node).governance.status().frontier_ms <= world.now_ms


@pytest.mark.parametrize("by", ["peer", "running time", "operator"])
def test_what_expired_during_a_power_off_is_erased_once_the_time_is_confirmed(in_world, by):
    @in_world
    async def scenario(world):
        written = await world.call("acme-1", "remember", text="note", ttl_s=DAY_S)
        due = await world.call("acme-1", "remember", text="due anyway", ttl_s=5)
        for name in world.names:
            await world.stop(name)
        for _ in range(2):  # a second start confirms nothing
            await world.machines["acme-1"].set_clock(3, restart=True)
            await world.advance(10)
        assert await texts(world, "acme-1") == []
        assert has_body(world, "acme-1", written)
        assert not has_body(world, "acme-1", due)
        if by == "peer":
            await world.machines["bell-1"].set_clock(3)
        elif by == "operator":
            await world.call("acme-1", "confirm_clock")
        else:
            await world.jump(3.1 / 24)
        await world.advance(20)
        assert not has_body(world, "acme-1", written)
        assert "clock_unconfirmed" not in await codes(world, "acme-1")


def test_a_private_memory_is_erased_on_time_while_the_founder_is_away(in_world):
    @in_world
    async def scenario(world):
        written = await world.call("bell-1", "remember", text="note", ttl_s=60)
        await world.stop("acme-1")
        await world.advance(65)
        assert not has_body(world, "bell-1", written)


@pytest.mark.release
def test_a_node_that_is_reverted_to_before_a_wrong_start_rejoins(in_world):
    node = "acme-2"

    @in_world
    async def scenario(world):
        world.partition("acme-1")  # so no renewal changes the datagram key
        for days in (45, 0):
            await world.machines[node].set_clock(days, restart=True)
            await world.advance(12)
        await world.settle()
        await world.revert(node)
        await world.call("acme-1", "governance_probe")
        await world.settle()
        assert await world.call(
            node, "remember", text="back", namespace="commons", durability="quorum:4"
        )


@pytest.mark.parametrize("days", [60, 730])
def test_the_founder_administers_the_federation_after_a_start_with_a_wrong_clock(in_world, days):
    @in_world
    async def scenario(world):
        founder = world.machines["acme-1"]
        await founder.set_clock(days, restart=True)
        await world.advance(70)
        await founder.set_clock(0, restart=True)
        await world.settle()
        draft = await world.call("acme-1", "governance_draft", action="reset")
        await world.call("acme-1", "governance_apply", charter=draft["charter"])
        await operators.enrol_org(founder, world.add("dora-1"), "dora")
        await operators.enrol_node(founder, world.add("acme-3"))
        await world.revoke_node("acme-2")
        await world.remove("acme-2")
        await world.settle()
        for name in world.names:
            await world.call(name, "remember", text="x", namespace="commons", durability="quorum:5")


@pytest.mark.integration
@pytest.mark.release
def test_a_clock_behind_the_last_root_renewal_does_not_replace_the_root(in_world):
    @in_world
    async def scenario(world):
        await world.jump(365)
        await world.settle()
        root = world.node("acme-1").trust.root.id
        for days in (-30, 0):
            await world.machines["acme-1"].set_clock(days, restart=True)
            await world.advance(12)
        await world.settle()
        assert world.node("bell-1").trust.root.id == root
        await world.call("bell-1", "remember", text="x", namespace="commons", durability="quorum:4")


@pytest.mark.release
def test_a_node_presents_its_current_record_after_its_clock_was_ahead_and_then_behind(in_world):
    @in_world
    async def scenario(world):
        for days in (2, 0, -30, 0):
            await world.machines["acme-1"].set_clock(days)
            await world.advance(12)
        await world.settle()
        await world.call("acme-1", "remember", text="x", namespace="commons", durability="quorum:4")
