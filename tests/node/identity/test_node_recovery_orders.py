"""A recovery keeps acknowledged writes when its steps come in another order than the manual's."""

import pytest

from hive.api.charters import find_voter
from hive.node import config
from hive.node.inventory.restoring import stage_backup, swap_in_staged
from simulations.nodes import homes

pytestmark = pytest.mark.integration

POLICY = 'namespace = "acme/trades"\ndurability = "quorum:2"'


async def texts(world, node):
    return sorted(memory["text"] for memory in (await world.call(node, "list"))["memories"])


async def write(world, node, text, **options):
    return (await world.call(node, "remember", text=text, **options))["id"]


async def reset(world):
    drafted = await world.call("acme-1", "governance_draft", action="reset")
    await world.call("acme-1", "governance_apply", charter=drafted["charter"])
    return drafted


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


def test_the_writes_that_a_late_restore_reverts_return_from_the_previous_store(in_world):
    @in_world
    async def scenario(world):
        machine = world.machines["bell-1"]
        await homes.back_up(machine)
        await write(world, "bell-1", "after the backup")
        await machine.stop()
        said = []
        stage_backup(machine.home.path, homes.backup_folder(machine) / "data", said.append)
        previous = swap_in_staged(machine.home.path)
        assert "hive repair --from" in str(said)
        await world.settle()
        found = await world.call("bell-1", "subject_find", term="Bruno")
        assert f"{previous} was not searched" in str(found["warnings"])
        assert (await world.call("bell-1", "repair", backup=str(previous)))["recovered"] == 1
        assert await texts(world, "bell-1") == ["after the backup"]


async def lose_the_voter_after_a_new_policy(world):
    await homes.back_up(world.machines["acme-1"])
    await world.call("acme-1", "policy_propose", source=POLICY, approve=True)
    await world.settle()
    await write(world, "acme-1", "Sold 40 lots", namespace="acme/trades")
    await homes.lose_disk(world.machines["acme-1"])


def test_a_reset_right_after_the_start_keeps_the_policies_that_peers_have(in_world):
    @in_world
    async def scenario(world):
        await lose_the_voter_after_a_new_policy(world)
        await world.restart("acme-1")
        await reset(world)
        await world.advance(15)
        assert await texts(world, "acme-1") == ["Sold 40 lots"]


@pytest.mark.release
def test_a_reset_names_absent_peers_and_they_keep_the_writes(in_world):
    @in_world
    async def scenario(world):
        former = world.node("acme-1").own.inception.hex()
        await lose_the_voter_after_a_new_policy(world)
        world.partition("acme-1")
        await world.restart("acme-1")
        assert "acme-2" in str((await reset(world))["warnings"])
        world.heal()
        await world.advance(20)
        assert await texts(world, "acme-2") == ["Sold 40 lots"]
        await world.call("acme-1", "revoke", name=former, reason="retired", wait_s=1)
        await world.call("acme-1", "policy_propose", source=POLICY, approve=True)
        await world.advance(10)
        (kept,) = await texts(world, "acme-2")
        await write(world, "acme-2", kept, namespace="acme/trades")
        assert await texts(world, "acme-1") == ["Sold 40 lots"]


def test_a_voters_name_means_its_replacement_once_it_is_retired(in_world):
    @in_world
    async def scenario(world):
        former = world.node("acme-1").own.inception.hex()
        await homes.back_up(world.machines["acme-1"])
        await homes.lose_disk(world.machines["acme-1"])
        await world.restart("acme-1")
        await world.call("acme-1", "revoke", name=former, reason="retired", wait_s=1)
        node = world.node("acme-1")
        voter = find_voter(node, "acme/acme-1", node.governance.status().voters)
        assert voter.node == node.own.inception
