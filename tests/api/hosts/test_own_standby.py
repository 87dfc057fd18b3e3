"""A person's second machine, after `hive invite NAME --standby`, in virtual time."""

from functools import partial

import pytest

from hive.errors import HiveError
from hive.node import config
from hive.node.facades.network import Network
from simulations.nodes import homes, operators
from tests.support.hosts.team import PAIR, Clone, come_to_rest

pytestmark = pytest.mark.integration

LAPTOP, DESK = "home-1", "home-2"
KEYS = ("root", "org", "issuer")


@pytest.fixture
def at_home(in_world):
    return partial(in_world, names=(LAPTOP,), is_governed=False)


async def add_desk(world):
    await operators.enrol_standby(world.machines[LAPTOP], world.add(DESK))
    await world.settle()
    await world.advance(3)
    return Clone(world, DESK)


def keys_of(world, node):
    return [world.node(node).keyring.material(name) for name in KEYS]


async def token_for(world, node, agent, prefix):
    rights = [{"prefix": prefix, "actions": ["recall"]}]
    await world.call(node, "agent_issue", name=agent, capabilities=rights)
    return (await world.machines[node].call("token_create", None, {"agent": agent}))["token"]


def test_both_machines_work_apart_for_over_a_year_and_then_agree(at_home):
    @at_home
    async def scenario(world):
        machines = Clone(world, LAPTOP), await add_desk(world)
        world.partition(DESK)
        for days in (14, 100, 100, 220):
            await world.jump(days)
            await world.advance(12)
            for machine in machines:
                await machine.store(f"{machine.node} at {world.now_ms}", queue=False)
        await world.settle()
        assert [len(await machine.seen()) for machine in machines] == [8, 8]
        assert world.node(LAPTOP).trust.root.id == world.node(DESK).trust.root.id
        findings = (await world.call(DESK, "doctor"))["findings"]
        assert [finding for finding in findings if finding["severity"] != "info"] == []


def test_rotated_keys_reach_the_other_machine_in_both_directions(at_home):
    @at_home
    async def scenario(world):
        desk = await add_desk(world)
        for rotating, other in ((LAPTOP, DESK), (DESK, LAPTOP)):
            before = keys_of(world, other)
            await world.stop(other)
            for key in (*KEYS, "issuer"):
                await world.call(rotating, "org_rotate", key=key)
                await world.advance(1)
            await world.settle()
            await world.advance(10)
            assert keys_of(world, other) == keys_of(world, rotating) != before
        await world.remove(LAPTOP)
        await world.jump(250)
        await world.advance(12)
        await desk.store("Eight months later", queue=False)


def test_the_founders_second_machine_admits_and_renews_colleagues_alone(at_home):
    @at_home
    async def scenario(world):
        desk = await add_desk(world)
        await world.remove(LAPTOP)
        await operators.enrol_org(world.machines[DESK], world.add("bob-1"), "bob")
        await world.settle()
        await world.jump(100)
        await world.settle()
        await world.call("bob-1", "remember", text="Still a member", namespace="commons")
        await desk.gets("Still a member")


def test_only_one_machine_signs_for_its_owner_while_a_shared_root_is_due(at_home):
    @at_home
    async def scenario(world):
        await add_desk(world)
        renewals = [world.node(name).identity.org_renewal for name in (LAPTOP, DESK)]
        for renewal in renewals:
            renewal._is_root_due = lambda: True
        assert sorted(renewal._signs_for_holder() for renewal in renewals) == [False, True]


def test_a_used_machine_merges_its_memories_and_widens_no_token(at_home):
    @at_home
    async def scenario(world):
        await operators.found(world.add(DESK), "home")
        machines = Clone(world, LAPTOP), Clone(world, DESK)
        for machine in machines:
            await machine.call("agent_issue", name="codex")
            await machine.store(f"Stored on {machine.node}", agent="codex")
        wide = await token_for(world, LAPTOP, "bot", "home")
        narrow = await token_for(world, DESK, "bot", "home/public")
        own = await token_for(world, DESK, "reader", "home")
        await homes.follow(world.machines[LAPTOP], world.machines[DESK], "standby")
        await world.settle()
        await world.advance(3)
        for machine in machines:
            assert await machine.seen() == [f"Stored on {LAPTOP}", f"Stored on {DESK}"]
            for token in (wide, own):
                memories = (await machine.call("list", bearer=token))["memories"]
                assert len({memory["author"] for memory in memories}) == 1
            with pytest.raises(HiveError, match="token"):
                await machine.call("list", bearer=narrow)


def test_it_follows_a_move_to_new_keys_and_brings_nothing_back(at_home):
    @at_home
    async def scenario(world):
        laptop = Clone(world, LAPTOP)
        erased = await laptop.store("Erased while the desk was away")
        await laptop.store("On both")
        token = await token_for(world, LAPTOP, "bot", "home")
        desk = await add_desk(world)
        world.partition(DESK)
        await desk.store("Only on the desk")
        await world.stop(DESK)
        await laptop.call("forget", ids=[erased])
        await laptop.call("token_revoke", id=token)
        await homes.found_and_move(world.machines[LAPTOP])
        world.heal()
        await homes.follow(world.machines[LAPTOP], world.machines[DESK], "standby")
        await world.settle()
        await world.advance(3)
        for machine in (laptop, desk):
            assert await machine.seen() == ["On both", "Only on the desk"]
            with pytest.raises(HiveError, match="token"):
                await machine.call("list", bearer=token)


def test_hosts_read_what_a_promoted_writer_had_in_its_own_tree(at_home):
    @at_home
    async def scenario(world):
        laptop = Clone(world, LAPTOP)
        desk = Clone(world, DESK)
        await operators.enrol_node(world.machines[LAPTOP], world.add(DESK))
        await world.stop(DESK)
        config.amend(world.machines[DESK].home.config_file, namespace="home/old")
        await world.settle()
        await laptop.store("On the laptop")
        await desk.store("On the desk")
        await desk.call("remember", text="A habit")
        await Clone(world, DESK, "diary").store("Another project")
        await world.settle()
        assert await laptop.seen() == ["On the laptop"]
        await operators.promote(world.machines[LAPTOP], world.machines[DESK])
        await world.settle()
        await world.advance(3)
        assert await desk.namespace() == await laptop.namespace()
        assert (
            await desk.seen() == await laptop.seen() == ["A habit", "On the desk", "On the laptop"]
        )
        await world.remove(DESK)
        await homes.found_and_move(world.machines[LAPTOP])
        assert await laptop.seen() == ["A habit", "On the desk", "On the laptop"]


@pytest.mark.parametrize("history", ["none", "named namespace", "cancelled invite"])
def test_a_colleague_gets_nothing_that_the_desk_stored_privately(at_home, history):
    @at_home
    async def scenario(world):
        laptop = Clone(world, LAPTOP)
        if history == "named namespace":
            await laptop.call("project_bind", namespace="home/team")
        first = await laptop.store("zqdraft")
        await laptop.call("update", id=first, text="Prices are in cents")
        desk = await add_desk(world)
        world.partition(DESK)
        await desk.store("zqprivate")
        if history == "cancelled invite":
            await desk.call("project_invite", name="cy")
            await desk.call("project_unshare")
        bob = await laptop.add_colleague("bob", LAPTOP)
        await come_to_rest(world)
        assert await laptop.seen() == await desk.seen() == ["Prices are in cents", "zqprivate"]
        assert await bob.seen() == ["Prices are in cents"]
        assert not await bob.has_on_disk("zqprivate")
        assert not await bob.has_on_disk("zqdraft")


@pytest.mark.parametrize("state", ["shared", "shared in place", "stopped in place"])
def test_a_used_machine_joins_one_that_shares_the_same_repository(at_home, request, state):
    if state.endswith("in place"):
        request.getfixturevalue("in_place")

    @at_home
    async def scenario(world):
        laptop = Clone(world, LAPTOP)
        desk = Clone(world, DESK)
        await laptop.store("laptop")
        await Clone(world, LAPTOP, "diary").call("project_switch", is_off=True)
        bob = await laptop.add_colleague("bob", LAPTOP)
        if state == "stopped in place":
            await laptop.call("project_unshare")
        namespace = await laptop.namespace()
        await operators.found(world.add(DESK), "home")
        id = await desk.store("zqdesk")
        await desk.call("project_unshare")
        await homes.follow(world.machines[LAPTOP], world.machines[DESK], "standby")
        await come_to_rest(world)
        await desk.call("update", id=id, text="zqdesk again")
        await come_to_rest(world)
        for machine in (laptop, desk):
            assert await machine.seen() == ["laptop", "zqdesk again"]
            assert await machine.namespace() == namespace
        assert (await Clone(world, DESK, "diary").call("project"))["is_off"]
        assert not await bob.has_on_disk("zqdesk")
        await desk.call("project_bind", namespace=await bob.namespace())
        await come_to_rest(world)
        assert await bob.seen() == ["laptop", "zqdesk again"]


def test_a_script_that_names_the_private_namespace_still_reads_it_after_an_invite(at_home):
    @at_home
    async def scenario(world):
        laptop = Clone(world, LAPTOP)
        private = await laptop.namespace()
        await laptop.store("kept")
        outdated = await laptop.store("old")
        await laptop.call("project_invite", name="bob")
        assert await laptop.texts(private) == await laptop.seen() == ["kept", "old"]
        await laptop.call("update", id=outdated, text="new")
        assert await laptop.texts(private) == ["kept", "new"]
        assert await laptop.texts() == await laptop.seen() == ["kept", "new"]
        assert (await laptop.call("project_status"))["private_count"] == 0
        await laptop.call("remember", text="private", namespace=private)
        assert (await laptop.call("project_status"))["private_count"] == 1


def test_a_retired_machines_late_write_is_restored_privately_where_sharing_has_stopped(at_home):
    @at_home
    async def scenario(world):
        for name in ("shop", "blog"):
            await Clone(world, LAPTOP, name).call("project_bind", namespace=f"commons/{name}")
        await add_desk(world)
        world.partition(DESK)
        laptop = Clone(world, LAPTOP)
        await laptop.call("project_unshare")
        for name in ("shop", "blog"):
            await Clone(world, DESK, name).store(name)
        await world.remove(DESK)
        await laptop.call("retire", name=DESK, accept_losses=True)
        sources = [str(world.machines[DESK].home.store)]
        await laptop.call("retire", name=DESK, sources=sources)
        await world.advance(10)
        assert await laptop.seen() == ["shop"]
        assert await laptop.texts("commons") == ["blog"]


def test_a_new_machine_follows_a_start_while_it_still_fetches_from_a_partner(in_world):
    async def scenario(world):
        shared = await Clone(world, "acme-1").share_with(Clone(world, "bell-1"))
        partner = world.node("bell-1").own.peer
        has_fetched_from = Network.has_fetched_from
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(
                Network,
                "has_fetched_from",
                lambda network, peer: peer != partner and has_fetched_from(network, peer),
            )
            await operators.enrol_standby(world.machines["acme-1"], world.add("acme-2"))
            await world.settle()
            await world.advance(3)
            assert world.node("acme-2").networking.first_catch_up.is_new()
            assert await Clone(world, "acme-2").namespace() == shared

    in_world(scenario, names=PAIR)


def without_origin(world, node, name, history=""):
    clone = Clone(world, node)
    place = f"{node[-1]}{name}".encode().hex()
    clone.repository = {
        "name": name,
        "folder": name,
        "path": place,
        "inode": place,
        "history": history,
    }
    return clone


@pytest.mark.parametrize("has_commits", [False, True])
def test_repositories_without_an_origin_follow_to_a_new_machine(at_home, has_commits):
    @at_home
    async def scenario(world):
        def folder(node, name):
            return without_origin(world, node, name, name * has_commits)

        await folder(LAPTOP, "novel").store("Chapter two")
        await folder(LAPTOP, "diary").call("project_switch", is_off=True)
        await add_desk(world)
        assert not (await folder(DESK, "later").call("project"))["is_off"]
        assert not (await folder(LAPTOP, "later").call("project_switch", is_off=True)).get(
            "warnings"
        )
        await folder(LAPTOP, "poems").store("Just before the retirement")
        await world.call(DESK, "retire", name=LAPTOP)
        await world.remove(LAPTOP)
        assert await folder(DESK, "novel").seen() == ["Chapter two"]
        assert await folder(DESK, "poems").seen() == ["Just before the retirement"]
        assert not await folder(DESK, "other").seen()
        assert not await Clone(world, DESK, "novel").seen()
        for name in ("diary", "later"):
            assert (await folder(DESK, name).call("project"))["is_off"]
            await folder(DESK, name).call("project_switch", is_off=False)
            assert not (await folder(DESK, name).call("project"))["is_off"]


def test_a_copy_on_the_other_machine_continues_a_shared_repository_without_an_origin(at_home):
    @at_home
    async def scenario(world):
        laptop = without_origin(world, LAPTOP, "novel", "commit")
        desk = without_origin(world, DESK, "novel", "commit")
        await laptop.store("1")
        await laptop.call("project_bind", namespace="commons/novel")
        await add_desk(world)
        assert "--namespace commons/novel" in (await desk.call("project"))["stall"]
        await desk.call("project_bind", namespace="commons/novel")
        await desk.store("2")
        await come_to_rest(world)
        await laptop.call("project_unshare")
        await come_to_rest(world)
        assert await laptop.namespace() == await desk.namespace() != "commons/novel"
        assert await laptop.seen() == await desk.seen() == ["1", "2"]
        rows = [set(world.node(name).kinds.projects.rows()) for name in (LAPTOP, DESK)]
        assert rows[0] == rows[1]
