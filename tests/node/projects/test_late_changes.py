"""Changes that meet a stop late, or in another project, apply to the copy that hosts read."""

from dataclasses import replace

import pytest

from hive.memory.projects import Project
from hive.node import clocks
from hive.server.mcp.server import Toolbox, Workspace
from tests.node.projects.test_stops import OTHER, go_offline, queued_states
from tests.support.hosts.team import Clone, come_to_rest

pytestmark = pytest.mark.integration


async def run_tool(clone, name, **arguments):
    """Calls a tool as a host in the clone does."""

    async def backend(_, operation, given):
        return await clone.call(operation, **given), clone.org

    async def find_project(_):
        return Project.from_result(await clone.call("project"))

    toolbox = Toolbox(backend, "lean", None, lambda _: "", None, Workspace(find_project, True))
    reply = await toolbox.call(None, toolbox.tools[name], arguments)
    assert not reply.is_error, reply.text


def test_queued_changes_outlast_a_withdrawal(team):
    @team
    async def scenario(world, ann, bob, desk):
        edited = await ann.store("v1")
        ended = await ann.store("Deploy on Fridays")
        shared = await ann.share_with(bob)
        await come_to_rest(world)
        await go_offline(world, desk)
        await desk.call("update", id=edited, text="zqv2")
        await desk.call("kg_invalidate", id=ended, reason="zqoutage")
        await ann.call("project_unshare")
        await ann.call("forget_matching", prefix=shared, org="acme", links=True)
        await come_to_rest(world)
        assert not await queued_states(desk)
        for machine in (ann, desk):
            assert (await machine.read("get", id=edited))["text"] == "zqv2"
            assert (await machine.read("get", id=ended))["state"] == "invalidated"
        assert not world.files_containing(bob.node, "zqv2")


def test_a_late_invalidation_ends_the_new_partners_copy_without_its_reason(team):
    @team
    async def scenario(world, ann, bob, desk):
        early = await ann.store("Prices are in euros")
        late = await ann.store("Deploy on Fridays")
        await ann.share_with(bob)
        await ann.call("kg_invalidate", id=early, reason="zqcents")
        await come_to_rest(world)
        await go_offline(world, desk)
        await desk.call("kg_invalidate", id=late, reason="zqoutage")
        await ann.call("project_bind", namespace=OTHER)
        await come_to_rest(world)
        for machine in (ann, desk):
            assert (await machine.read("get", id=late))["state"] == "invalidated"
            assert "zqcents" in str(await machine.read("get", id=early))
        assert world.files_containing(ann.node, "zqoutage")
        assert not world.files_containing(bob.node, "zqoutage")


def test_a_write_that_was_queued_before_the_clock_was_set_back_stays_private(team, monkeypatch):
    @team
    async def scenario(world, ann, bob):
        await ann.share_with(bob)
        await go_offline(world, bob)
        read = clocks.read

        def read_fast():
            now = read()
            return replace(now, wall_us=now.wall_us + 120_000_000)

        with monkeypatch.context() as patch:
            patch.setattr(clocks, "read", read_fast)
            await bob.store("zqunsent")
        await bob.call("project_unshare")
        await come_to_rest(world)
        await world.advance(150)
        assert await bob.seen() == ["zqunsent"]
        assert not world.files_containing(ann.node, "zqunsent")


def test_a_host_updates_its_own_projects_copy_after_another_project_has_stopped(team):
    @team
    async def scenario(world, ann, bob):
        web = Clone(world, ann.node, "web")
        for project in (ann, web):
            await project.call("project_bind", namespace=OTHER)
        id = await web.store("v1")
        await ann.call("project_unshare")
        await web.store("Only for web")
        await run_tool(web, "memory_update", id=id, content="v2")
        await come_to_rest(world)
        assert await web.seen() == await bob.texts() == ["Only for web", "v2"]
        await run_tool(ann, "memory_update", id=id, content="zqv3")
        await come_to_rest(world)
        assert await ann.seen() == ["zqv3"]
        assert await web.seen() == await bob.texts() == ["Only for web", "v2"]


def test_the_preview_does_not_quote_a_removal(team):
    @team
    async def scenario(world, ann, bob):
        shared = await ann.share_with(bob)
        id = await ann.store("Deploy on Fridays")
        await ann.call("project_unshare")
        await ann.call("update", id=id, text="[removed]")
        await ann.store("Prices are in cents")
        status = await ann.call("project_bind", namespace=shared, dry_run=True)
        assert status["preview"]["examples"] == ["Prices are in cents"]
