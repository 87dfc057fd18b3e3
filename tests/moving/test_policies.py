"""A move keeps the restrictions of the organisation's policies."""

import re
import shutil
from functools import partial

import pytest

from hive.errors import HiveError, StateError, innermost
from hive.policy.cedar import with_new_names
from simulations.nodes import homes, operators

pytestmark = pytest.mark.integration

RECALL = 'action == Hive::Action::"recall"'
POLICY = f"""namespace = "{{namespace}}"
audit_reads = true
retention_days = 90
readers = ["bell"]
rules = '''
@id("no-clerk") forbid (principal, {RECALL}, resource in Hive::Namespace::"{{namespace}}")
when {{{{ principal.name == "clerk" }}}};
@id("frozen") forbid (principal, action in Hive::Action::"write", resource);
'''
"""


async def govern(world, namespace):
    await world.call("acme-1", "agent_issue_many", items=[{"name": "clerk"}])
    await world.call("acme-1", "remember", text="Ada is ill", namespace=namespace)
    await world.advance(5)
    source = POLICY.format(namespace=namespace)
    await world.call("acme-1", "policy_propose", source=source, approve=True)
    await world.advance(20)


async def texts(world, node, agent=None):
    listed = await world.call(node, "list", agent=agent, prefix="acme")
    return [memory["text"] for memory in listed["memories"]]


def test_the_restrictions_move_and_the_grants_do_not(in_world):
    @in_world
    async def scenario(world):
        await govern(world, "acme/patients")
        for name in world.names:
            await world.stop(name)
        await homes.found_and_move(world.machines["acme-1"])
        await homes.follow(world.machines["acme-1"], world.machines["acme-2"])
        await world.advance(20)
        assert await texts(world, "acme-1", "clerk") == []
        for node in ("acme-1", "acme-2"):
            assert await texts(world, node) == ["Ada is ill"]
            shown = await world.call(node, "policy_show", namespace="acme/patients")
            assert shown["policies"][0]["settings"].keys() == {
                "audit_reads",
                "retention_days",
                "rules",
            }


def test_a_follower_that_cannot_propose_a_missing_policy_says_who_can(in_world):
    @in_world
    async def scenario(world):
        await world.call("acme-1", "remember", text="Ada is ill", namespace="acme/patients")
        await world.advance(5)
        await world.stop("acme-1")
        earlier = world.machines["acme-1"].home.image()
        await world.restart("acme-1")
        await govern(world, "acme/patients")
        for name in world.names:
            await world.stop(name)
        first, second = world.machines["acme-1"], world.machines["acme-2"]
        first.home.restore(earlier)
        await homes.found_and_move(first)
        refusal = pytest.RaisesExc(StateError, check=lambda x: "acme+patients.toml" in x.hint)
        with pytest.RaisesGroup(refusal, flatten_subgroups=True):
            await homes.follow(first, second)
        source = (second.home.path / "move.partial" / "acme+patients.toml").read_text()
        assert "no-clerk" in source


def test_a_new_organisation_waits_for_the_log_before_it_proposes(in_world):
    async def scenario(world):
        source = 'namespace = "bell/pay"\naudit_reads = true'
        await world.call("bell-1", "remember", text="Bea is paid", namespace="bell/pay")
        await world.call("bell-1", "policy_propose", source=source, approve=True)
        await world.advance(20)
        machine = world.machines["bell-1"]
        await homes.found_and_move(machine)
        invite = (await world.call("acme-1", "org_invite", name="dorn"))["invite"]
        await homes.join_and_move(world.machines["acme-1"], machine, invite)
        (memory,) = (await world.call("bell-1", "list"))["memories"]
        shown = await world.call("bell-1", "policy_show", namespace=memory["namespace"])
        assert shown["policies"][0]["settings"]["audit_reads"]

    in_world(scenario, names=("acme-1", "bell-1"))


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ('resource in Hive::Namespace::"home/x"', 'resource in Hive::Namespace::"ann/home/x"'),
        ('principal == Hive::Agent::"home/clerk"', 'principal == Hive::Agent::"acme/clerk"'),
        ('principal in Hive::Org::"bell"', 'principal in Hive::Org::"bell"'),
        (
            'principal.org == "home" && resource.name like "home/x*"',
            'principal.org == "acme" && resource.name like "ann/home/x*"',
        ),
        ('principal.name == "home"', 'principal.name == "home"'),
    ],
)
def test_a_rule_gets_the_new_names(old, new):
    def rule(condition):
        return f'@id("home") forbid (principal, action, resource) when {{ {condition} }};'

    def namespace(text):
        return f"ann/{text}" if text.startswith("home") else text

    assert with_new_names(rule(old), namespace, ("home", "acme")) == rule(new)


def test_a_follower_in_the_wrong_region_is_told_which_invite_to_get(in_world):
    @partial(in_world, names=("acme-1",))
    async def _(world):
        first, second = world.machines["acme-1"], world.add("acme-2")
        await operators.enrol_node(first, second, region="eu")
        source = 'namespace = "acme/eu"\nregions = ["eu"]'
        await world.call("acme-1", "policy_propose", source=source, approve=True)
        await world.advance(20)
        await world.call("acme-2", "remember", text="Ada is ill", namespace="acme/eu")
        await world.stop("acme-2")
        await homes.found_and_move(first)
        invite = first.call

        async def without_region(operation, agent, arguments, *rest):
            return await invite(operation, agent, {**arguments, "region": ""}, *rest)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(first, "call", without_region)
            with pytest.raises((HiveError, ExceptionGroup)) as raised:
                await homes.follow(first, second)
        hint = innermost(raised.value).hint
        assert "`hive retire acme-2`" in hint
        assert "`--region eu`" in hint
        shutil.rmtree(re.match(r"remove (\S+),", hint)[1])
        await world.advance(20)
        await world.call("acme-1", "retire", name="acme-2", accept_losses=True)
        await homes.follow(first, second)
        assert await texts(world, "acme-2") == ["Ada is ill"]
