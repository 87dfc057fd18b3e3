"""A restored issuer or root holder extends nobody's rights until its revocations are confirmed."""

from contextlib import suppress
from functools import partial

import pytest

from hive.errors import HiveError
from hive.node.inventory.restoring import stage_backup, swap_in_staged
from hive.trust.records import DAY_MS
from simulations.nodes import homes, operators


@pytest.fixture
def run(in_world):
    return partial(in_world, names=("acme-1", "acme-2", "bell-1"), is_governed=False)


async def restore(world, node, days=0):
    await homes.lose_disk(world.machines[node])
    await world.jump(days)
    await world.restart(node)


async def finding(world, node, code="revocations_unconfirmed"):
    found = (await world.call(node, "doctor"))["findings"]
    return next((each for each in found if each["code"] == code), None)


async def arrives(world, node, seconds):
    """Whether a new private write of the issuer reaches the node in that time."""
    id = (await world.call("acme-1", "remember", text="payroll"))["id"]
    for _ in range(seconds):
        await world.advance(1)
        if world.node(node).store.has(bytes.fromhex(id)):
            return True
    return False


@pytest.mark.parametrize("days", [0, 2])
def test_a_peer_of_another_organisation_confirms_and_an_own_node_does_not(run, days):
    @run
    async def scenario(world):
        await homes.back_up(world.machines["acme-1"])
        await world.stop("bell-1")
        await restore(world, "acme-1", days)
        assert not await arrives(world, "acme-2", 45)
        with suppress(HiveError):
            asked = await world.call("acme-2", "recall", text="payroll", reach="federation")
            assert asked["hits"] == []
        with pytest.raises(HiveError):
            await world.call("acme-2", "remember", text="on a stale issuer's word")
        with pytest.raises(HiveError, match=r"may lack revocations|expired"):
            await world.call("acme-2", "rotate", name="node")
        await world.stop("acme-1")
        await world.restart("acme-1")
        assert (await finding(world, "acme-1"))["detail"].startswith("not renewed: acme-2")
        with pytest.raises(HiveError, match="may lack revocations"):
            await world.call("acme-1", "move_survey")

        await world.restart("bell-1")
        assert await arrives(world, "acme-2", 120)


def test_an_organisation_without_a_partner_has_a_day_and_then_needs_its_operator(in_world):
    @partial(in_world, names=("acme-1", "acme-2"), is_governed=False)
    async def scenario(world):
        await homes.back_up(world.machines["acme-1"])
        await restore(world, "acme-1", 0.9)
        assert await arrives(world, "acme-2", 60)
        await operators.enrol_node(world.machines["acme-1"], world.add("acme-3"))
        await world.jump(0.2)
        assert await arrives(world, "acme-3", 60)  # it enrolled after the restore
        assert not await arrives(world, "acme-2", 15)
        assert (await world.call("acme-1", "confirm_revocations"))["nodes"] == ["acme-2"]
        assert await arrives(world, "acme-2", 120)
        assert await finding(world, "acme-1") is None


def test_a_restored_only_node_is_not_alone_and_says_what_to_repeat(in_world):
    @partial(in_world, names=("acme-1",), is_governed=False)
    async def scenario(world):
        await homes.back_up(world.machines["acme-1"])
        await restore(world, "acme-1", 0)
        await world.advance(120)
        assert await finding(world, "acme-1", "alone") is None
        found = await finding(world, "acme-1")
        assert (found["harm"], "`hive forget`" in found["remedy"]) == ("data", True)
        await world.call("acme-1", "confirm_revocations")
        assert await finding(world, "acme-1") is None


def test_the_operator_does_not_confirm_a_node_that_the_backup_lacks(in_world):
    @partial(in_world, names=("acme-1",), is_governed=False)
    async def scenario(world):
        await homes.back_up(world.machines["acme-1"])
        await operators.enrol_node(world.machines["acme-1"], world.add("acme-2"))
        await world.stop("acme-2")
        await restore(world, "acme-1", 2)
        assert (await world.call("acme-1", "confirm_revocations"))["nodes"] == []
        await world.restart("acme-2")
        assert not await arrives(world, "acme-2", 15)
        assert (await finding(world, "acme-1"))["detail"] == "not renewed: acme-2"
        await world.call("acme-1", "confirm_revocations")
        assert await arrives(world, "acme-2", 120)


def test_a_restore_in_place_keeps_the_revocations_and_needs_no_confirmation(
    run, tmp_path, monkeypatch
):
    @run
    async def scenario(world):
        await world.call("acme-1", "backup", path=str(tmp_path / "monday"))
        for name in ("bell-1", "acme-1"):
            await world.stop(name)
        home, said = world.machines["acme-1"].home, []
        monkeypatch.setattr("hive.node.inventory.restoring.Home", lambda path: home)
        stage_backup(home.path, tmp_path / "monday", said.append)
        swap_in_staged(home.path)
        await world.restart("acme-1")
        assert (said, await finding(world, "acme-1")) == ([], None)
        assert await arrives(world, "acme-2", 60)


def test_a_restored_root_holder_does_not_renew_a_partner_on_that_partners_word(in_world):
    @partial(in_world, names=("acme-1", "bell-1"), is_governed=False)
    async def scenario(world):
        async def days_left():
            orgs = (await world.call("acme-1", "org_list"))["organisations"]
            (bell,) = (each for each in orgs if each["name"] == "bell")
            return round((bell["expires_ms"] - world.now_ms) / DAY_MS)

        await homes.back_up(world.machines["acme-1"])
        await restore(world, "acme-1", 50)
        await world.advance(70)
        assert await days_left() == 40
        assert (await finding(world, "acme-1"))["detail"] == "not renewed: bell"
        await world.call("acme-1", "confirm_revocations")
        await world.advance(70)
        assert await days_left() == 90


@pytest.mark.parametrize("reason", ["retired", "compromised"])
def test_a_restored_writer_keeps_its_agents_only_if_its_former_identity_is_retired(
    in_world, reason
):
    @partial(in_world, names=("acme-1", "acme-2"), is_governed=False)
    async def scenario(world):
        call = partial(world.call, "acme-2")
        for name in ("idle", "leaked"):
            await call("agent_issue", name=name)
        await homes.back_up(world.machines["acme-2"])
        await call("revoke", name="leaked", wait_s=1)
        await world.advance(2)
        former = world.node("acme-2").own.inception.hex()
        await restore(world, "acme-2")
        await world.settle()
        await call("remember", text="before")
        keep = [world.node("acme-2").own.inception.hex()]
        await world.call("acme-1", "revoke", name=former, reason=reason, keep=keep, wait_s=1)
        await world.advance(3)

        written = ["before"]
        for agent in (None, "idle", "leaked"):
            if reason == "retired" and agent != "leaked":
                written.append(f"by {agent}")
                await call("remember", agent=agent, text=written[-1], durability="quorum:2")
            else:
                with pytest.raises(HiveError, match="revoked"):
                    await call("remember", agent=agent, text="refused")
        found = (await world.call("acme-1", "list"))["memories"]
        assert sorted(each["text"] for each in found) == sorted(written)


def test_writes_under_a_void_grant_return_when_the_root_holders_repeat_it(in_world):
    @partial(in_world, names=("acme-1", "bell-1", "cora-1"), is_governed=False)
    async def scenario(world):
        async def texts(node):
            return {each["text"] for each in (await world.call(node, "list"))["memories"]}

        for node in ("bell-1", "acme-1"):
            await world.call(node, "org_holders", holders=["acme", "bell"], threshold=1)
        await world.settle()
        for node in ("bell-1", "cora-1"):
            await world.stop(node)
        await world.call("acme-1", "org_holders", holders=["acme"], threshold=1)
        await world.stop("acme-1")
        await world.jump(2)
        for node in ("bell-1", "cora-1"):
            await world.restart(node)
        await world.advance(20)
        await world.call("bell-1", "org_grant", name="cora", assertions=["audited=true"])
        await world.advance(70)
        await world.jump(1)  # its node and agents are renewed under the void record
        await world.advance(70)
        await world.call("cora-1", "remember", text="shared", namespace="commons")
        await world.call("cora-1", "remember", text="private")

        await world.restart("acme-1")
        await world.advance(70)
        assert await texts("acme-1") == set()
        found = await finding(world, "cora-1", "void_record")
        assert "hive org grant cora --assertion audited=true`" in found["remedy"]
        await world.call("acme-1", "org_grant", name="cora", assertions=["audited=true"])
        await world.advance(70)
        await world.call("cora-1", "remember", text="later", namespace="commons")
        await world.advance(30)
        assert await texts("acme-1") == {"shared", "later"}
        assert await texts("cora-1") == {"shared", "private", "later"}
        assert await finding(world, "cora-1", "void_record") is None
