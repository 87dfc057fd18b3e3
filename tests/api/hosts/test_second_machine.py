"""A person's second machine, after `hive invite NAME --writer` and `hive join` alone."""

from dataclasses import replace
from functools import partial
from unittest.mock import patch

import pytest

from hive.federation.invites import parse_invite
from hive.memory.sharing import Sharing
from hive.node import config
from hive.node.issuer.own_machines import personal_namespace
from hive.node.projects.decision_markers import Change, DecisionMarkers
from hive.node.projects.planning import IMPORTED_ELSEWHERE
from simulations.nodes import operators
from tests.api.hosts.test_team_server import remote_team
from tests.support.hosts.team import Clone

pytestmark = pytest.mark.integration

RULE = "Deploy to staging with make ship"


async def work_with_two_hosts(clone, outdated, wrong):
    """One host writes, and the other changes that and what was stored before."""
    rule = await clone.store("Deploy by hand", agent="codex")
    mistake = await clone.store("Wrong too", agent="codex")
    await clone.call("update", agent="gemini", id=rule, text=RULE)
    await clone.call("update", agent="gemini", id=outdated, text="Port 9")
    await clone.call("forget", agent="gemini", ids=[wrong, mistake])
    for host in ("codex", "gemini"):
        read = partial(clone.read, agent=host, prefix="bell/home")
        opening = {memory["text"] for memory in (await read("context"))["memories"]}
        assert opening - {"from the desk", "from the laptop"} == {RULE, "Port 9"}
        (relevant,) = (await read("context", prompt="deploy this to staging"))["memories"]
        assert relevant["text"] == (await read("recall", text="deploy"))["hits"][0]["text"] == RULE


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

        grants = (await desk.call("capabilities", agent=""))["grants"]
        for host in ("codex", "gemini"):
            await desk.call("agent_issue", name=host, capabilities=grants)
        clones = desk, Clone(world, desk.node, "diary")
        earlier = [[await clone.store(text) for text in ("Port 8", "Wrong")] for clone in clones]
        await world.stop(bob.node)
        await world.stop(desk.node)
        await world.jump(7)
        await world.restart(desk.node)
        for clone, ids in zip(clones, earlier, strict=True):
            await work_with_two_hosts(clone, *ids)
        await desk.store("a week later")
        expected = [RULE, "Port 9", "a week later", "from the desk", "from the laptop"]
        assert await desk.texts(shared) == expected
        await world.restart(bob.node)
        await ann.gets("a week later")
        await world.advance(12)
        assert await ann.texts(shared) == expected
        assert await bob.texts(await clones[1].namespace()) == [RULE, "Port 9"]
        assert not world.node(desk.node).outbox.entries


def assert_a_start_waits_for_the_catch_up(node, name, shared):
    """A new node that has fetched only a part may lack the stop."""
    markers = DecisionMarkers(node)
    with patch.object(node.projects, "is_catching_up", return_value=True):
        assert markers.applied_to(Sharing(name)).bound == shared
        with patch.object(type(node.facades.network), "caught_up_peers", return_value=[]):
            assert not markers.applied_to(Sharing(name)).bound


async def two_machines_behind_nats(world):
    _, bob, hub, _ = await remote_team(world)
    await world.restart(bob.node)
    await world.advance(4)
    machine = world.add("bob-2")
    await world.hide(machine.name)
    await operators.enrol_node(world.machines[bob.node], machine)
    await world.advance(12)
    return bob, Clone(world, machine.name), hub


def test_a_memory_that_is_withdrawn_and_shared_again_stays_one_memory(in_world):
    async def scenario(world):
        bob, desk, _ = await two_machines_behind_nats(world)
        shared = await bob.namespace()
        first, second, third = [await desk.store(f"zqrule {number}") for number in "123"]
        await bob.gets("zqrule 3")
        await bob.call("project_unshare")
        await world.advance(12)
        await bob.call("forget_matching", prefix=shared, org=bob.org)
        await bob.call("update", id=third, text="changed")
        await bob.call("project_bind", namespace=shared)
        await world.advance(12)
        assert await desk.seen() == ["From the start", "changed", "zqrule 1", "zqrule 2"]
        await bob.call("forget", ids=[first])
        await desk.call("forget", ids=[second, third])
        await world.advance(12)
        for machine in (bob, desk):
            assert await machine.seen() == ["From the start"]
            assert not await machine.has_on_disk("zqrule")

    in_world(scenario, names=("acme-1",), is_governed=False)


def test_starts_and_stops_reach_it_through_the_server_and_others_cannot_fake_them(in_world):
    async def scenario(world):
        bob, desk, hub = await two_machines_behind_nats(world)
        shared = await bob.namespace()
        assert await desk.namespace() == shared
        await desk.store("while shared")

        (entry,) = world.node(desk.node).projects.entries
        assert_a_start_waits_for_the_catch_up(world.node(desk.node), entry.name, shared)
        forger = DecisionMarkers(world.node(hub.node))
        forger._target = DecisionMarkers(world.node(desk.node))._target
        await forger._write(Change.STOPPED, shared, entry.sharing._replace(changed_ms=world.now_ms))
        diary = Clone(world, desk.node, "diary")
        private = await diary.call("project")
        start = Change.STARTED, shared, Sharing(private["name"], changed_ms=world.now_ms)
        await forger._write(*start)
        rights = [{"prefix": shared, "actions": ["recall", "remember", "forget_own"]}]
        await bob.call("agent_issue", name="limited", capabilities=rights)
        node = world.node(bob.node)
        with patch.object(node, "settings", replace(node.settings, agent="limited")):
            await DecisionMarkers(node)._write(*start)
        await world.advance(5)
        target = forger._target(Change.STARTED, private["name"])
        assert len(world.node(desk.node).store.forgets_of(target)) == 2
        assert await diary.namespace() == private["namespace"]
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
        await world.restart(bob.node)
        await bob.gets("zqlater")
        await world.advance(3)
        assert await bob.namespace() == shared

    in_world(scenario, names=("acme-1",), is_governed=False)


def test_it_does_not_share_what_the_first_may_have_imported(team):
    @team
    async def scenario(world, ann, bob):
        await bob.store("Use tabs")
        await bob.store("Dora earns 61000", source="salaries.csv:2")
        await operators.enrol_node(world.machines[bob.node], world.add("bell-2"))
        desk = Clone(world, "bell-2")
        await desk.gets("Dora earns 61000")

        planned = await desk.call("project_bind", namespace="commons/hr", dry_run=True)
        assert planned["preview"]["staying"] == {IMPORTED_ELSEWHERE: 1}
        await desk.call("project_bind", namespace="commons/hr")
        await world.advance(65)
        assert await desk.texts("commons/hr") == ["Use tabs"]
        await bob.call("project_bind", namespace="commons/hr")
        await world.advance(12)
        assert await bob.texts("commons/hr") == ["Dora earns 61000", "Use tabs"]
