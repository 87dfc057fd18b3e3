"""A recovery keeps acknowledged writes when its steps come in another order than the manual's."""

import shutil

import pytest
import trio

from hive.api.charters import find_voter
from hive.errors import Refused
from hive.node import config
from hive.node.identity.rebuild import Rebuilder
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


TRADES = {"namespace": "acme/trades"}
PAIR = ("acme-1", "acme-2")


async def propose(world, source):
    await world.call("acme-1", "policy_propose", source=source, approve=True)
    await world.advance(5)


async def reset_alone(world):
    """The voter is restored from its last backup, and resets the log while acme-2 is away."""
    former = world.node("acme-1").own.inception.hex()
    await world.stop("acme-2")
    await homes.lose_disk(world.machines["acme-1"])
    await world.restart("acme-1")
    assert "acme-2" in str((await reset(world))["warnings"])
    await world.call("acme-1", "revoke", name=former, reason="retired", wait_s=1)
    await world.call("acme-1", "confirm_revocations")


async def restore_all(world, expected):
    for node in PAIR:
        await world.call(node, "cut_off_restore", all=True)
        await world.settle()
        assert [await texts(world, holder) for holder in PAIR] == [expected, expected]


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
        rebuilder = Rebuilder(machine.home, machine.home.open_keyring(None), [peer.listen])
        rebuilder.undo_interrupted_swap()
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
