"""Only the person's own, confirmed decision shares anything."""

import pytest

from simulations.nodes import operators
from tests.support.hosts.team import Clone, come_to_rest


def test_an_invite_shares_what_its_preview_lists_and_no_chat(team):
    @team
    async def scenario(world, ann, bob):
        private = await ann.namespace()
        await ann.store("Use tabs")
        await ann.store("zqchat", kind="message")
        await ann.store("zqstate", indexed=False)
        planned = await ann.call("project_invite", name="bell", dry_run=True)
        assert await ann.namespace() == private != planned["namespace"]
        assert planned["preview"] == {
            "present": {},
            "relocated": {private: 1},
            "statement_count": 0,
            "examples": ["Use tabs"],
            "staying": {"chat messages": 1, "items of agent frameworks": 1},
        }
        assert await ann.share_with(bob) == planned["namespace"]
        assert await bob.texts() == ["Use tabs"]
        assert not any(world.files_containing(bob.node, text) for text in ("zqchat", "zqstate"))


@pytest.mark.parametrize("shared", ["back", "front"])
def test_two_repositories_in_one_namespace_share_only_their_own(team, shared):
    @team
    async def scenario(world, ann, bob):
        clones = {name: Clone(world, ann.node, name) for name in ("back", "front")}
        for name, clone in clones.items():
            await clone.store(name)
        await world.advance(1)
        await clones["front"].call("project_bind", namespace=await clones["back"].namespace())
        await clones["back"].store("of either")
        await clones[shared].share_with(bob)
        assert await bob.texts() == [shared]
        for clone in clones.values():
            assert await clone.seen() == ["back", "front", "of either"]


@pytest.mark.parametrize("is_founder", [True, False])
def test_a_home_on_a_new_disk_writes_privately_until_it_is_confirmed(team, is_founder):
    @team
    async def scenario(world, ann, bob):
        person, partner = (ann, bob) if is_founder else (bob, ann)
        shared = await ann.share_with(bob)
        note = await person.store("a note")
        await partner.store("theirs")
        await world.settle()
        await person.back_up()
        await world.stop(partner.node)  # so that only the lost disk has the stop
        await person.call("project_unshare")
        await person.restore(lost_disk=True)
        await come_to_rest(world)
        await person.store("zqlater")
        await person.call("update", id=note, text="zqlater note")
        await come_to_rest(world)
        assert not world.files_containing(partner.node, "zqlater")
        assert await person.seen() == ["theirs", "zqlater", "zqlater note"]
        assert f"hive mcp share --namespace {shared}" in (await person.call("project"))["notice"]
        findings = (await person.call("doctor"))["findings"]
        assert "sharing_paused" in [finding["code"] for finding in findings]

        assert not (await person.call("project_bind", namespace=shared))["notice"]
        await world.settle()
        assert await partner.seen() == ["theirs", "zqlater", "zqlater note"]


def test_a_backup_from_before_the_invite_does_not_resume_sharing(team):
    @team
    async def scenario(world, ann, bob):
        await ann.store("Use tabs")
        await ann.back_up()
        await ann.share_with(bob)
        await ann.call("project_unshare")
        await world.stop(bob.node)
        await ann.restore(lost_disk=True)
        await ann.store("zqlater alone", queue=True)
        await come_to_rest(world)
        await ann.store("zqlater together")
        await ann.call("project_unshare")
        await come_to_rest(world)
        assert not world.files_containing(bob.node, "zqlater")
        assert await ann.seen() == ["Use tabs", "zqlater alone", "zqlater together"]


def test_a_new_machine_writes_privately_before_it_has_caught_up(team, in_place):
    @team
    async def scenario(world, ann, bob):
        await ann.share_with(bob)
        await ann.call("project_unshare")
        await operators.enrol_node(world.machines[ann.node], world.add("acme-2"))
        world.partition("acme-2")
        desk = Clone(world, "acme-2")
        assert "stay private" in (await desk.call("project"))["notice"]
        await desk.store("zqlater", queue=True)
        await come_to_rest(world)
        assert await desk.seen() == await ann.seen() == ["zqlater"]
        assert not world.files_containing(bob.node, "zqlater")


def test_what_a_machine_queued_around_a_stop_elsewhere_stays_private(team):
    @team
    async def scenario(world, ann, bob, desk):
        await ann.share_with(bob)
        world.partition(desk.node)
        await world.advance(45)
        await desk.store("before the stop", queue=True)
        await world.advance(1)
        await ann.call("project_unshare")
        await world.advance(1)
        later = await desk.store("zqlater", queue=True)
        await come_to_rest(world)
        await come_to_rest(world)
        assert not await bob.texts()
        assert await ann.seen() == await desk.seen() == ["before the stop", "zqlater"]
        assert (await desk.call("get", id=later))["text"] == "zqlater"
        assert not world.node(desk.node).outbox.entries


def test_a_repository_that_has_only_a_path_keeps_its_project_while_an_invite_is_open(team):
    @team
    async def scenario(world, ann, bob):
        del ann.repository["origin"]
        await ann.store("a chat", kind="message")
        offered = (await ann.call("project_invite", name="cora"))["namespace"]
        status = await ann.call("project_status")
        assert (status["namespace"], status["invited"]) == (offered, ["cora"])


def test_a_home_that_is_restored_from_before_its_first_invite_is_told_how_to_go_on(team):
    @team
    async def scenario(world, ann, bob):
        await ann.store("before")
        await ann.back_up()
        shared = await ann.share_with(bob)
        await ann.store("later")
        await world.settle()
        await ann.restore(lost_disk=True)
        await come_to_rest(world)
        assert f"--namespace {shared}`" in (await ann.call("project"))["stall"]
        await ann.call("project_bind", namespace=shared)
        assert await ann.seen() == await bob.seen() == ["before", "later"]
