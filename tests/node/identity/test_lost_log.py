"""A node that is recovered to a time before its first policy can write again."""

import re

import pytest

from hive.errors import HiveError
from simulations.nodes import homes
from simulations.nodes.retirements.templates import set_policy

pytestmark = pytest.mark.integration

LAPTOP = "acme-1"
RULES = "refuse_credentials = true"


@pytest.fixture(autouse=True)
def damaged_log(monkeypatch):
    """A restore in place loses the later log only if that cannot be read."""
    monkeypatch.setattr("hive.protocol.certified_log.restoring.log_end", lambda reader: (-1, -1))


async def add_policy_and_renew(world):
    """Afterwards the node's record names the policy's epoch."""
    await world.call(LAPTOP, "remember", text="Before the policy")
    await set_policy(world, "acme/shop", RULES)
    await world.jump(0.6)
    await world.advance(70)


async def write(world, text, namespace="acme"):
    await world.call(LAPTOP, "remember", text=text, namespace=namespace, queue=False)


async def use_it_again(world):
    for namespace in ("acme", "acme/shop", "commons"):
        await write(world, "After the recovery", namespace)
    await set_policy(world, "acme/shop", RULES)
    await write(world, "Under the new policy", "acme/shop")


def test_a_lone_node_writes_at_once_after_a_restore(in_world):
    async def scenario(world):
        machine = world.machines[LAPTOP]
        await homes.back_up(machine)
        await add_policy_and_renew(world)
        await homes.restore_original(machine)
        await world.restart(LAPTOP)
        await write(world, "Before any remedy")
        await world.call(LAPTOP, "revoke", name=LAPTOP, reason="retired", wait_s=1)
        await use_it_again(world)

    in_world(scenario, names=(LAPTOP,), is_governed=False)


def test_a_repair_says_how_to_keep_the_writes_under_the_dropped_policy(in_world, tmp_path):
    async def scenario(world):
        machine, later = world.machines[LAPTOP], str(tmp_path / "later")
        await homes.back_up(machine)
        await set_policy(world, "acme/shop", RULES)
        await write(world, "Under the policy", "acme/shop")
        await world.call(LAPTOP, "backup", path=later)
        await homes.restore_original(machine)
        await world.restart(LAPTOP)
        (warning,) = (await world.call(LAPTOP, "repair", backup=later))["warnings"]
        (label,) = re.findall(r"`hive retire (\S+)`", warning)
        await world.call(LAPTOP, "retire", name=label, accept_losses=True)
        (warning,) = (await world.call(LAPTOP, "repair", backup=later))["warnings"]
        assert "`hive cut-off restore --all`" in warning
        await world.call(LAPTOP, "cut_off_restore", all=True)
        listed = await world.call(LAPTOP, "list", prefix="acme/shop")
        assert [memory["text"] for memory in listed["memories"]] == ["Under the policy"]

    in_world(scenario, names=(LAPTOP,), is_governed=False)


def test_a_lone_node_writes_after_a_revert_and_a_repair(in_world):
    async def scenario(world):
        machine = world.machines[LAPTOP]
        await world.snapshot(LAPTOP)
        await add_policy_and_renew(world)
        await homes.back_up(machine)
        await world.revert(LAPTOP)
        await world.call(LAPTOP, "repair", backup=str(homes.backup_folder(machine) / "data"))
        await write(world, "After the repair")
        await world.stop(LAPTOP)
        await world.restart(LAPTOP)
        await use_it_again(world)

    in_world(scenario, names=(LAPTOP,), is_governed=False)


def test_a_node_waits_while_another_may_have_the_log(in_world):
    async def scenario(world):
        machine = world.machines[LAPTOP]
        await homes.back_up(machine)
        await add_policy_and_renew(world)
        await world.remove("acme-2")
        await homes.restore_original(machine)
        await world.restart(LAPTOP)
        with pytest.raises(HiveError) as refused:
            await write(world, "Too early")
        assert "`hive governance enable`" in refused.value.hint
        drafted = await world.call(LAPTOP, "governance_draft", action="enable")
        await world.call(LAPTOP, "governance_apply", charter=drafted["charter"])
        await world.advance(5)
        await write(world, "With a new log")

    in_world(scenario, names=(LAPTOP, "acme-2"), is_governed=False)
