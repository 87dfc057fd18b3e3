import pytest

from hive.node import config
from simulations.nodes import homes
from tests.api.cut_off.helpers import (
    PAIR,
    POLICY,
    TRADES,
    propose,
    reset_alone,
    restore_all,
    texts,
    write,
)

pytestmark = pytest.mark.integration


@pytest.mark.parametrize("is_retired_first", [True, False])
def test_a_repair_takes_a_lost_nodes_writes_but_nothing_erased(in_world, is_retired_first):
    @in_world
    async def scenario(world):
        secret = await write(world, "acme-2", "erased since", durability="quorum:2")
        world.partition("acme-2")
        await world.call("acme-2", "agent_issue", name="unheard")
        await write(world, "acme-2", "only in the backup", agent="unheard")
        await write(world, "acme-2", "expired since", ttl_s=2)
        await world.call("acme-2", "forget", ids=[await write(world, "acme-2", "a mistake")])
        await homes.back_up(world.machines["acme-2"])
        await world.remove("acme-2")
        await world.call("acme-1", "forget", ids=[secret])
        await world.advance(3)
        if is_retired_first:
            await world.call("acme-1", "revoke", name="acme-2", reason="retired", wait_s=1)
        backup = str(homes.backup_folder(world.machines["acme-2"]) / "data")
        await world.call("acme-1", "repair", backup=backup, dry_run=True)
        assert await texts(world, "acme-1") == []
        for _ in range(2):
            repaired = await world.call("acme-1", "repair", backup=backup)
            assert "not admitted" not in str(repaired)
            await world.call("acme-1", "cut_off_restore", all=True)
            assert await texts(world, "acme-1") == ["only in the backup"]


def test_a_repair_takes_nothing_outside_a_strict_interest(in_world):
    @in_world
    async def scenario(world):
        await world.stop("acme-2")
        config.amend(
            world.machines["acme-2"].home.config_file, interest=("commons",), strict_interest=True
        )
        for namespace in ("acme", "commons"):
            await write(world, "acme-1", namespace, namespace=namespace)
        await write(world, "bell-1", "a partner's", namespace="commons", durability="quorum:3")
        await homes.back_up(world.machines["acme-1"])
        backup = str(homes.backup_folder(world.machines["acme-1"]) / "data")
        repaired = await world.machines["acme-2"].call_stopped("repair", None, {"backup": backup})
        assert repaired["recovered"] == 1


def test_a_repair_takes_writes_under_a_policy_that_a_reset_dropped(in_world):
    async def scenario(world):
        await homes.back_up(world.machines["acme-1"])
        await propose(world, POLICY)
        await write(world, "acme-2", "Sold 40 lots", **TRADES)
        await reset_alone(world)
        for _ in range(2):
            store = str(world.machines["acme-2"].home.store)
            assert "not admitted" not in str(await world.call("acme-1", "repair", backup=store))
            await world.call("acme-1", "cut_off_restore", all=True)
            assert await texts(world, "acme-1") == ["Sold 40 lots"]

    in_world(scenario, names=PAIR)


@pytest.mark.parametrize("writes_first", [False, True])
def test_a_repair_takes_the_writes_that_a_revert_destroyed(in_world, writes_first):
    async def scenario(world):
        machine = world.machines["acme-2"]
        await world.snapshot("acme-2")
        await world.stop("acme-1")
        expected = ["before the revert"]
        await write(world, "acme-2", expected[0])
        await homes.back_up(machine)
        await world.revert("acme-2")
        await world.revert("acme-2")
        await world.settle()
        if writes_first:
            expected.append("since the revert")
            await write(world, "acme-2", expected[1], durability="quorum:2")
        await world.call("acme-2", "repair", backup=str(homes.backup_folder(machine) / "data"))
        await world.advance(20)
        await restore_all(world, expected)

    in_world(scenario, names=PAIR)
