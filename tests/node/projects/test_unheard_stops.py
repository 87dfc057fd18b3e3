"""What a node wrote before it heard of a stop stays private, unless it has already left."""

import pytest

from tests.node.projects.test_stops import OTHER, go_offline, history, queued_states
from tests.support.hosts.team import Clone, come_to_rest

pytestmark = pytest.mark.integration


@pytest.mark.parametrize("has_stopped", [True, False])
def test_the_repair_of_a_reverted_log_reissues_privately(team, has_stopped):
    @team
    async def scenario(world, ann, bob):
        shared = await ann.share_with(bob)
        await come_to_rest(world)
        await world.snapshot(ann.node)
        await ann.store("Shared")
        if has_stopped:
            await ann.call("project_unshare")
        await come_to_rest(world)
        world.partition(ann.node)
        await world.revert(ann.node)
        note = await ann.store("zqdraft")
        await ann.call("update", id=note, text="zqcontract")
        await come_to_rest(world)

        assert await ann.seen() == ["Shared", "zqcontract"]
        assert await history(ann, note) == ["zqcontract", "zqdraft"]
        assert not (await ann.call("cut_off_list"))["entries"]
        assert await bob.seen() == ["Shared"]
        assert not world.files_containing(bob.node, "zqcontract")
        await ann.call("project_bind", namespace=shared)
        await come_to_rest(world)
        assert await bob.seen() == await ann.seen() == ["Shared", "zqcontract"]


@pytest.mark.parametrize("full_s", [20, 22])
def test_the_outbox_waits_for_a_stop_that_a_full_disk_dropped(team, full_s):
    @team
    async def scenario(world, ann, bob, desk):
        await ann.share_with(bob)
        await come_to_rest(world)
        await go_offline(world, desk)
        await desk.store("zqunsent")
        await ann.call("project_unshare")
        world.fill_disk(desk.node)
        world.heal()
        await world.advance(full_s)
        world.repair_disk(desk.node)
        await world.advance(12)
        await come_to_rest(world)
        assert await ann.seen() == await desk.seen() == ["zqunsent"]
        assert not await queued_states(desk)
        assert not world.files_containing(bob.node, "zqunsent")


def test_a_machine_that_missed_a_change_a_stop_and_a_resumption_keeps_its_notes(team):
    @team
    async def scenario(world, ann, bob, desk):
        await ann.share_with(bob)
        await come_to_rest(world)
        world.partition(desk.node)
        await desk.store("Prices are in cents")
        await ann.call("project_bind", namespace=OTHER)
        await ann.call("project_unshare")
        await ann.call("project_bind", namespace=OTHER)
        await come_to_rest(world)
        assert await ann.seen() == await desk.seen() == ["Prices are in cents"]


def test_a_stop_does_not_close_a_namespace_that_another_project_shares(team):
    @team
    async def scenario(world, ann, bob):
        web = Clone(world, ann.node, "web")
        await bob.call("project_bind", namespace=OTHER)
        theirs = await bob.store("Prices are in euros")
        for project in (ann, web):
            await project.call("project_bind", namespace=OTHER)
        own = await web.store("v1")
        await ann.call("project_unshare")
        await come_to_rest(world)
        await web.call("dispute", id=theirs, because="They are in cents")
        await web.call("update", id=own, text="v2", namespace=OTHER)
        await come_to_rest(world)
        assert (await bob.read("get", id=theirs))["disputed_by"]
        assert await web.seen() == await bob.seen() == ["Prices are in euros", "v2"]
