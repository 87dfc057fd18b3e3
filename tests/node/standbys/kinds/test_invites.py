import pytest

from hive.errors import HiveError, NotPermitted
from simulations.nodes import homes, operators
from tests.node.standbys.kinds.helpers import FIRST, STANDBY, meet, newcomer

pytestmark = pytest.mark.integration


async def join(world, invited):
    machine = await newcomer(world)
    await operators.join_node(machine, invited["invite"])
    await machine.stop()


async def open_invites(world, node):
    return [invite["name"] for invite in (await world.call(node, "invite_list"))["invites"]]


def test_an_invite_works_once_while_its_maker_is_down(in_pair):
    @in_pair
    async def scenario(world):
        await meet(world)
        invited = await world.call(FIRST, "invite", name="pod")
        await world.crash(FIRST)
        await join(world, invited)
        await world.restart(FIRST)
        with pytest.raises(NotPermitted, match="used up"):
            await join(world, invited)


def test_a_standby_leaves_an_invite_to_its_reachable_maker(in_pair):
    @in_pair
    async def scenario(world):
        await meet(world)
        for maker, other in ((FIRST, STANDBY), (STANDBY, FIRST)):
            for node in (maker, other):
                makers = world.node(node).identity.org_requests.ledger.makers
                assert await makers.should_answer(maker) == (node == maker)


def test_a_standby_that_was_off_accepts_no_invite_that_may_have_ended(in_pair):
    @in_pair
    async def scenario(world):
        invited = await world.call(FIRST, "invite", name="pod")
        org = await world.call(FIRST, "org_invite", name="pod")
        await world.stop(STANDBY)
        (warning,) = (await world.call(FIRST, "invite_cancel", name="pod"))["warnings"]
        assert STANDBY in warning
        await world.stop(FIRST)
        await world.restart(STANDBY)
        with pytest.raises(HiveError, match="start acme-1, or ask for a new invite"):
            await join(world, invited)
        attempt = operators.org_join(await newcomer(world), org["invite"])
        assert "start acme-1" in (await attempt.ask()).detail
        await meet(world)
        assert await open_invites(world, STANDBY) == []


@pytest.mark.parametrize(
    ("restore", "kept"), [(homes.restore_original, ["open"]), (homes.lose_disk, [])]
)
def test_a_restore_revives_no_invite_from_a_stale_standby(in_pair, restore, kept):
    @in_pair
    async def scenario(world):
        await world.call(FIRST, "invite", name="open")
        await world.call(FIRST, "invite", name="pod")
        await world.call(FIRST, "org_invite", name="pod")
        await homes.back_up(world.machines[FIRST])
        await world.stop(STANDBY)
        await world.call(FIRST, "invite_cancel", name="pod")
        await restore(world.machines[FIRST])
        await world.settle()
        await world.advance(35)
        assert [await open_invites(world, node) for node in world.names] == [kept, kept]


def test_revoking_a_stolen_standby_cancels_the_invites(in_pair):
    @in_pair
    async def scenario(world):
        await world.call(FIRST, "invite", name="pod")
        await world.call(STANDBY, "org_invite", name="bell")
        await world.call(FIRST, "revoke", name=STANDBY, dry_run=True)
        assert await open_invites(world, FIRST) == ["pod", "bell"]
        await world.call(FIRST, "revoke", name=STANDBY)
        assert await open_invites(world, FIRST) == []


def test_only_the_rotation_of_a_stolen_issuer_key_cancels_the_invites(in_pair):
    @in_pair
    async def scenario(world):
        await world.call(FIRST, "revoke", name=STANDBY)
        for kept in ([], ["pod"]):
            await world.advance(1)
            invited = await world.call(FIRST, "invite", name="pod")
            await world.call(FIRST, "org_rotate", key="issuer")
            assert await open_invites(world, FIRST) == kept
        await join(world, invited)


def test_a_theft_ends_an_invite_that_the_revoking_node_had_not_received(in_pair):
    @in_pair
    async def scenario(world):
        await operators.enrol_standby(world.machines[FIRST], world.add("acme-3"))
        await world.settle()
        world.partition(FIRST)
        invited = await world.call(STANDBY, "invite", name="pod")
        await world.remove("acme-3")
        await world.call(FIRST, "revoke", name="acme-3", wait_s=1)
        await meet(world)
        assert await open_invites(world, STANDBY) == []
        with pytest.raises(NotPermitted, match="a standby was stolen"):
            await join(world, invited)
