"""A project keeps its retention when it is shared."""

import re

import pytest

from hive.errors import StateError
from hive.node import config
from tests.support.hosts.team import come_to_rest

pytestmark = pytest.mark.integration


async def restart_with(person, *rules):
    world = person.world
    await world.stop(person.node)
    config.amend(world.machines[person.node].home.config_file, retention=rules)
    await world.settle()


async def hint_of(person, operation, **arguments):
    with pytest.raises(StateError, match="does not cover") as refusal:
        await person.call(operation, **arguments)
    return refusal.value.hint


def rules_in(hint):
    return re.findall(r'"([^"]+=\d+)"', hint)


def test_sharing_is_refused_until_the_rules_of_the_hint_are_set(team):
    @team
    async def scenario(world, ann, bob):
        private = await ann.namespace()
        rules = ["acme=30", f"{private}=2", f"{private}/chat=1"]
        await restart_with(ann, *rules)
        hint = await hint_of(ann, "project_invite", name=bob.org, dry_run=True)
        assert await hint_of(ann, "project_invite", name=bob.org) == hint
        assert await hint_of(ann, "project_bind", namespace="commons/shop")
        assert await ann.namespace() == private
        await restart_with(ann, *rules, *rules_in(hint))
        shared = await ann.share_with(bob)
        assert rules_in(hint) == [f"{shared}=2", f"{shared}/chat=1"]


def test_a_rule_for_all_projects_needs_no_step_from_the_inviter_but_one_from_the_invitee(team):
    @team
    async def scenario(world, ann, bob):
        await restart_with(ann, "acme=30")
        await restart_with(bob, "bell=7")
        shared = (await ann.call("project_invite", name=bob.org))["namespace"]
        await world.settle()
        rules = rules_in(await hint_of(bob, "project_bind", namespace=shared))
        await restart_with(bob, "bell=7", *rules)
        assert (await bob.call("project_bind", namespace=shared))["namespace"] == shared


def test_only_a_policy_stands_in_for_a_policy(team):
    @team
    async def scenario(world, ann, bob):
        async def propose(source):
            await ann.call("policy_propose", source=source, approve=True)
            await come_to_rest(world)

        await propose(f'namespace = "{await ann.namespace()}"\nretention_days = 2')
        await restart_with(ann, "acme=1")
        hint = await hint_of(ann, "project_invite", name=bob.org)
        await propose("\n".join(re.findall(r"`(\w+ = [^`]+)`", hint)))
        await ann.call("project_invite", name=bob.org)


def test_before_a_move_only_a_rule_for_the_offered_namespace_counts(team):
    @team
    async def scenario(world, ann, bob):
        planned = {"dry_run": True, "joining": "acme/shop.41872"}
        await restart_with(ann, "acme=30")
        rules = rules_in(await hint_of(ann, "project_bind", **planned))
        await restart_with(ann, "acme=30", *rules)
        assert "preview" in await ann.call("project_bind", **planned)
