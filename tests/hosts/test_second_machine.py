"""A person's second machine, after `hive invite NAME --writer` and `hive join` alone."""

import pytest

from hive.federation.invites import parse_invite
from hive.node import config
from hive.node.issuer.own_machines import personal_namespace
from hive.node.relocation.stop_markers import StopMarkers
from simulations.nodes import operators
from tests.hosts.team import Clone
from tests.hosts.test_team_server import remote_team

pytestmark = pytest.mark.integration


def test_it_gets_later_projects_and_works_for_a_week_without_the_first(team):
    @team
    async def scenario(world, ann, bob):
        await world.stop(bob.node)
        config.amend(world.machines[bob.node].home.config_file, namespace="bell/home", outbox=True)
        await world.settle()
        await bob.store("from the laptop")
        for limit in ({"uses": 2}, {"capabilities": [{"prefix": "bell", "actions": ["recall"]}]}):
            made = await bob.call("invite", name="other", writer=True, **limit)
            assert not personal_namespace(parse_invite(made["invite"]).capabilities)
        await operators.enrol_node(world.machines[bob.node], world.add("bell-2"))
        desk = Clone(world, "bell-2")
        assert await desk.namespace() == await bob.namespace()

        shared = await ann.share_with(bob)
        await world.advance(65)
        assert (await desk.call("project", agent=""))["namespace"] == shared
        await desk.store("from the desk")
        await ann.gets("from the desk")

        await world.stop(bob.node)
        await world.jump(7)
        await desk.store("a week later")
        assert await desk.texts(shared) == ["a week later", "from the desk", "from the laptop"]
        await world.restart(bob.node)
        await ann.gets("a week later")


def test_a_stop_reaches_it_through_the_server_and_a_partner_cannot_fake_one(in_world):
    async def scenario(world):
        _, bob, hub, _ = await remote_team(world)
        await world.restart(bob.node)
        await world.advance(4)
        machine = world.add("bob-2")
        await world.hide(machine.name)
        await operators.enrol_node(world.machines[bob.node], machine)
        await world.advance(12)
        desk = Clone(world, machine.name)
        shared = await bob.namespace()
        await desk.call("project_bind", namespace=shared)
        await desk.store("while shared")

        (entry,) = world.node(desk.node).projects.entries
        forger = StopMarkers(world.node(hub.node))
        forger._target = StopMarkers(world.node(desk.node))._target
        await forger._write(entry.sharing._replace(stopped=shared, changed_ms=world.now_ms + 1))
        await world.advance(5)
        assert await desk.namespace() == shared

        world.partition(desk.node)
        await world.advance(45)
        await bob.call("project_unshare")
        await world.advance(3)
        await world.stop(bob.node)
        await desk.store("zqlater queued", queue=True)
        world.heal()
        await world.advance(45)
        assert "has stopped sharing" in (await desk.call("project"))["stall"]
        await desk.store("zqlater", queue=True)
        await world.advance(3)
        assert await desk.seen() == ["while shared", "zqlater", "zqlater queued"]
        assert await hub.texts() == ["From the start", "while shared"]
        assert (await desk.call("project_bind", namespace=shared))["state"] == "shared"
        await world.advance(3)
        assert await desk.namespace() == shared

    in_world(scenario, names=("acme-1",), is_upgraded=False)
