"""A recovery keeps acknowledged writes when its steps come in another order than the manual's."""

import shutil

import pytest
import trio

from hive.errors import Refused
from hive.node.identity.rebuild import Rebuilder
from hive.node.inventory.restoring import stage_backup, swap_in_staged
from hive.node.migrations import migrate_for_repair
from simulations.nodes import homes
from tests.api.cut_off.helpers import (
    PAIR,
    POLICY,
    TRADES,
    propose,
    reset,
    reset_alone,
    restore_all,
    texts,
    write,
)

pytestmark = pytest.mark.integration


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


@pytest.mark.parametrize(
    "regions", [pytest.param("none", marks=pytest.mark.release), "first", "changed"]
)
def test_writes_under_a_policy_that_a_reset_dropped_are_restored(in_world, regions):
    policy = POLICY if regions == "none" else f'{POLICY}\nregions = ["local"]'

    async def scenario(world):
        if regions == "changed":
            await propose(world, f'{POLICY}\nregions = ["local", "far"]')
        old = await write(world, "acme-2", "forgotten since", durability="quorum:2", **TRADES)
        await homes.back_up(world.machines["acme-1"])
        await propose(world, policy)
        await write(world, "acme-1", "Sold 40 lots", **TRADES)
        draft = await write(world, "acme-2", "Bought 5 lots", **TRADES)
        await world.call("acme-2", "update", id=draft, text="Bought 7 lots")
        mistake = await write(world, "acme-2", "a mistake", **TRADES)
        await world.call("acme-2", "forget", ids=[old, mistake])
        await reset_alone(world)
        await world.restart("acme-2")
        await world.advance(20)
        assert await texts(world, "acme-2") == []
        for node in PAIR:
            assert "writes_held" in str(await world.call(node, "doctor"))
        if regions == "none":
            await world.jump(35)  # beyond the keep period of other cut-off entries
            await world.advance(70)
        else:
            await propose(world, policy)
            await world.advance(40)
        await write(world, "acme-2", "later", durability="quorum:2", **TRADES)
        await restore_all(world, ["Bought 7 lots", "Sold 40 lots", "later"])
        assert "writes_held" not in str(await world.call("acme-1", "doctor"))

    in_world(scenario, names=PAIR)


def test_a_write_whose_approval_a_reset_dropped_can_be_approved_again(in_world):
    async def approve(world):
        await world.advance(2)
        (action,) = (await world.call("acme-1", "policy_pending"))["actions"]
        await world.call("acme-1", "policy_approve", id=action["id"])
        await world.advance(5)
        assert [await texts(world, node) for node in PAIR] == [["Sold 40 lots"]] * 2

    async def scenario(world):
        await propose(world, f'{POLICY}\n[approval]\napprovers = ["acme"]\nactions = ["write"]')
        await homes.back_up(world.machines["acme-1"])
        with pytest.raises(Refused, match="approv"):
            await write(world, "acme-2", "Sold 40 lots", **TRADES)
        await approve(world)
        await world.advance(75)
        await reset_alone(world)
        await world.settle()
        await world.call("acme-2", "cut_off_restore", all=True)
        await approve(world)

    in_world(scenario, names=PAIR)


@pytest.mark.parametrize("order", ["reset-retire", "retire-reset"])
def test_an_interrupted_resume_is_finished_by_hand_in_either_order(in_world, order):
    async def scenario(world):
        machine = world.machines["acme-1"]
        await world.stop("acme-2")
        await write(world, "acme-1", "before")
        await machine.set_clock(0.1, restart=True)
        await write(world, "acme-1", "dated ahead")
        await machine.stop()
        machine.clock.error_us = 0
        former = (await machine.call_stopped("resume_writes", None, {}))["old_identity"]
        for node in PAIR:
            await world.restart(node)
        for action in order.split("-"):
            await world.advance(5)
            if action == "reset":
                await reset(world)
            else:
                await world.call("acme-1", "revoke", name=former, reason="retired", wait_s=1)
        await write(world, "acme-1", "resumed")
        await world.jump(0.1)
        await world.settle()
        assert await texts(world, "acme-2") == ["before", "dated ahead", "resumed"]

    in_world(scenario, names=PAIR)


async def rebuild(machine, peer):
    """What `hive repair --peer` does before it starts the node."""
    with machine.command():
        migrate_for_repair(machine.home.path)
        rebuilder = Rebuilder(machine.home, machine.home.open_keyring(None), [peer.listen])
        await trio.to_thread.run_sync(rebuilder.rebuild)


@pytest.mark.release
@pytest.mark.parametrize(
    "order", ["reset-retire-return", "return-retire-reset", "rebuild-retire-return-reset"]
)
def test_a_rebuild_from_a_peer_that_lacks_a_write_loses_nothing(in_world, monkeypatch, order):
    monkeypatch.setattr("hive.node.identity.rebuild.trio", trio.from_thread)

    @in_world
    async def scenario(world):
        machine = world.machines["acme-1"]
        former = world.node("acme-1").own.inception.hex()
        await write(world, "acme-1", "everywhere", namespace="commons", durability="quorum:4")
        await world.stop("acme-2")
        await world.stop("cora-1")
        await write(world, "acme-1", "at a partner", namespace="commons", durability="quorum:2")
        await world.crash("bell-1")
        await machine.crash()
        await world.restart("cora-1")
        for action in ("rebuild", *order.split("-")):
            if action == "rebuild":
                await machine.crash()
                shutil.rmtree(machine.home.store)
                await rebuild(machine, world.machines["cora-1"])
                await world.restart("acme-1")
            elif action == "reset":
                await reset(world)
            elif action == "retire":
                await world.call("acme-1", "revoke", name=former, reason="retired", wait_s=1)
            else:
                await world.restart("bell-1")
            await world.advance(15)
        await world.call("acme-1", "cut_off_restore", all=True)
        await world.advance(5)
        assert await texts(world, "cora-1") == ["at a partner", "everywhere"]


def test_a_rebuild_that_was_killed_between_its_renames_keeps_the_last_copy(in_world):
    async def scenario(world):
        machine = world.machines["acme-1"]
        await world.stop("acme-2")
        await write(world, "acme-1", "on no peer")
        await machine.stop()
        store = machine.home.store
        shutil.copytree(store, store.with_suffix(".restored"))
        store.rename(store.with_suffix(".before-1"))
        await rebuild(machine, world.machines["acme-2"])
        await world.restart("acme-1")
        assert await texts(world, "acme-1") == ["on no peer"]

    in_world(scenario, names=PAIR)
