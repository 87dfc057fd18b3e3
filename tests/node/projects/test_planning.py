"""What sharing a project must leave where it is."""

import pytest

from hive.errors import NotPermitted
from hive.node import config
from tests.support.hosts.team import come_to_rest

pytestmark = pytest.mark.integration

SHARED = "commons/shop"
TOKEN = "ghp_" + "aB3" * 12


async def restart_with(world, **settings):
    for node in world.names:
        await world.stop(node)
        config.amend(world.machines[node].home.config_file, **settings)
    await world.settle()


def test_a_dispute_of_a_private_memory_stays_private(team):
    @team
    async def scenario(world, ann, bob):
        project = await ann.namespace()
        personal = (await ann.call("remember", text="My salary is fair"))["id"]
        await ann.call("dispute", id=personal, because="zqunderpaid", namespace=project)
        await ann.call("dispute", id=await ann.store("Use tabs"), because="zqspaces")
        planned = await ann.call("project_bind", namespace=SHARED, dry_run=True)
        assert planned["preview"]["statement_count"] == 1
        await ann.call("project_bind", namespace=SHARED)
        await world.settle()
        assert world.files_containing(bob.node, "zqspaces")
        assert not world.files_containing(bob.node, "zqunderpaid")


def test_sharing_names_the_credentials_that_it_leaves_and_takes_no_new_ones(team):
    @team
    async def scenario(world, ann, bob):
        id = await ann.store(f"Deploy with {TOKEN}")
        await ann.store("zqdiary", metadata={"ai_memory": {"scope": "private"}})
        await ann.store("Use tabs", metadata={"scope": "private"})
        for is_dry_run in (True, False):
            told = str(await ann.call("project_invite", name=bob.org, dry_run=is_dry_run))
            assert (id[:12] in told, "a GitHub token" in told, TOKEN in told) == (True, True, False)
        with pytest.raises(NotPermitted, match="refuses credentials"):
            await ann.store(f"Release with {TOKEN}")
        await come_to_rest(world)
        assert await bob.texts() == ["Use tabs"]
        assert await ann.seen() == [f"Deploy with {TOKEN}", "Use tabs", "zqdiary"]


def test_an_agent_with_the_default_rights_follows_the_project(team):
    @team
    async def scenario(world, ann, bob):
        await bob.call("agent_issue", name="bot")
        shared = await ann.share_with(bob)
        await bob.call("remember", text="Use tabs", namespace=shared, agent="bot")
        await ann.gets("Use tabs")


def test_an_open_invite_already_keeps_credentials_out_of_the_project(team):
    @team
    async def scenario(world, ann, bob):
        await ann.store(f"Deploy with {TOKEN}")
        offered = (await ann.call("project_invite", name="dora"))["namespace"]
        assert world.node(ann.node).access.is_private(offered)
        assert await ann.texts(offered) == []
        with pytest.raises(NotPermitted, match="refuses credentials"):
            await ann.store(f"Release with {TOKEN}")
        await ann.call("project_unshare")
        await ann.store(f"Release with {TOKEN}")


def test_a_dispute_of_a_former_members_memory_goes_to_no_new_namespace(team):
    @team
    async def scenario(world, ann, bob):
        await ann.share_with(bob)
        rule = await bob.store("Use tabs")
        await world.settle()
        await ann.call("dispute", id=rule, because="zqspaces")
        planned = await ann.call("project_bind", namespace=SHARED, dry_run=True)
        assert planned["preview"]["statement_count"] == 1
        await world.call(ann.node, "org_expel", name=bob.org, wait_s=1)
        planned = await ann.call("project_bind", namespace=SHARED, dry_run=True)
        assert planned["preview"]["statement_count"] == 0


def test_a_memory_with_a_residency_rule_stays_out_of_a_namespace_without_one(team):
    @team
    async def scenario(world, ann, bob):
        resident = f"{await ann.namespace()}/customers"
        region = world.node(ann.node).own.region
        await restart_with(world, residency=[f"{resident}={region}"])
        await ann.store("Use tabs")
        await ann.call("remember", text="zqresident", namespace=resident)
        planned = await ann.call("project_bind", namespace=SHARED, dry_run=True)
        assert planned["preview"]["staying"] == {"entries that may not leave their regions": 1}
        await ann.call("project_bind", namespace=SHARED)
        await world.settle()
        assert await bob.texts() == ["Use tabs"]


def test_a_colleagues_memories_in_the_same_organisation_are_not_taken_along(team):
    @team
    async def scenario(world, ann, bob, colleague):
        for person, personal in ((ann, "acme/ann"), (colleague, "acme/cy")):
            await world.stop(person.node)
            config.amend(world.machines[person.node].home.config_file, namespace=personal)
        await world.settle()
        for person, text in ((ann, "mine"), (colleague, "theirs")):
            await person.call("project_bind", namespace="acme/team/shop")
            await person.store(text)
        await world.settle()
        private = (await ann.call("project_unshare"))["namespace"]
        await come_to_rest(world)
        assert await ann.texts(private) == ["mine"]
        await ann.call("project_bind", namespace=SHARED)
        await world.settle()
        assert await bob.texts() == ["mine"]
