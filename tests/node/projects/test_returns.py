"""A stop, and the forget that it prints, leave a person all of their own memories."""

from unittest.mock import Mock

import pytest

from cli.memory.forget import _forget_confirmed
from cli.start.sharing.steps import Sharing, _erasure_line
from hive.errors import StateError
from hive.node.projects.writer import RelocationWriter
from simulations.nodes import homes
from tests.support.hosts.team import Clone, come_to_rest

pytestmark = pytest.mark.integration


async def history(person, id):
    return [version["text"] for version in (await person.read("history", id=id))["memories"]]


@pytest.mark.parametrize("is_inviter", [True, False])
def test_it_takes_all_that_was_shared_and_leaves_every_version(team, is_inviter):
    @team
    async def scenario(world, ann, bob, desk):
        person, partner = (ann, bob) if is_inviter else (bob, ann)
        first = await person.store("zq1", key="rule")
        await person.call("update", id=first, text="zq2")
        shared = await ann.share_with(bob)
        for text in ("zq3", "zq4"):
            await world.advance(1)
            await person.call("update", id=first, text=text)
        await person.call("link", subject="cart", relation="uses", object="zqdb", namespace=shared)
        ended = await person.store("zqended")
        await person.call("kg_invalidate", id=ended, reason="zqreason")
        await world.settle()
        assert _erasure_line(await person.call("project_status"), shared).endswith(" --links")
        await person.call("project_unshare")
        filters = {"prefix": shared, "org": person.org, "links": True}
        plan = await person.call("forget_matching", dry_run=True, **filters)
        stale = plan | {"targets": plan["targets"][1:]}
        with pytest.raises(StateError, match="have changed"):
            await person.command(lambda session: _forget_confirmed(session.call, stale, filters))
        await person.command(lambda session: _forget_confirmed(session.call, plan, filters))
        await come_to_rest(world)
        assert not await partner.texts()
        assert not (await partner.call("kg_query", entity="cart"))["links"]
        assert not await partner.has_on_disk("zqreason")
        for machine in (ann, desk) if is_inviter else (bob,):
            assert await machine.seen() == ["zq4", "zqended"]
            assert await history(machine, first) == ["zq4", "zq3", "zq2", "zq1"]
            assert (await machine.read("get", id=ended))["state"] == "invalidated"
            assert len((await machine.read("kg_query", entity="cart"))["links"]) == 1


def test_it_waits_for_a_copy_that_was_interrupted_between_two_versions(team, monkeypatch):
    @team
    async def scenario(world, ann, bob):
        shared = await ann.share_with(bob)
        first = await ann.store("zqfirst")
        await ann.call("update", id=first, text="second")
        with monkeypatch.context() as patch:
            patch.setattr(RelocationWriter, "_may_sign", lambda *args: args[3].name == "MEMORY")
            assert (await ann.call("project_unshare"))["pending_count"]
            done = await ann.call("forget_matching", prefix=shared, org=ann.org)
            assert "no private copy yet" in done["warnings"][0]
            assert await ann.seen() == ["second"]
        await come_to_rest(world)
        await ann.call("forget_matching", prefix=shared, org=ann.org)
        assert await history(ann, first) == ["second", "zqfirst"]
        await ann.call("forget", ids=[first])
        assert not await ann.has_on_disk("zqfirst")


def test_two_machines_that_stop_at_once_keep_one_history(team):
    @team
    async def scenario(world, ann, bob, desk):
        shared = await ann.share_with(bob)
        first = await ann.store("1")
        for text in "23":
            await ann.call("update", id=first, text=text)
        await world.settle()
        world.partition(desk.node)
        for machine in (ann, desk):
            await machine.call("project_unshare")
        await come_to_rest(world)
        await ann.call("forget_matching", prefix=shared, org=ann.org)
        await come_to_rest(world)
        for machine in (ann, desk):
            assert await machine.seen() == ["3"]
            assert await history(machine, first) == ["3", "2", "1"]


def test_the_versions_that_stops_have_copied_stay_one_history_after_a_move(team):
    @team
    async def scenario(world, ann, bob):
        ids = [await bob.store("1"), await bob.store("1", key="rule")]
        shared = await ann.share_with(bob)
        for texts in ("23", "45"):
            await bob.call("project_bind", namespace=shared)
            for text in texts:
                await world.advance(1)
                for id in ids:
                    await bob.call("update", id=id, text=text)
            await bob.call("project_unshare")
        for id in ids:
            assert await history(bob, id) == list("54321")
        assert await bob.texts(await bob.namespace()) == ["5", "5"]
        await bob.call("forget_matching", prefix=shared, org=bob.org)
        await homes.found_and_move(world.machines[bob.node])
        await world.advance(3)
        assert await bob.seen() == ["5", "5"]
        for id in ids:
            assert await history(bob, id) == list("54321")
            assert not (await bob.read("get", id=id)).get("conflicts")


def test_a_stop_in_a_fresh_clone_of_a_renamed_repository_hides_nothing(team):
    @team
    async def scenario(world, ann, bob):
        await bob.store("before")
        shared = await ann.share_with(bob)
        renamed = Clone(world, bob.node, "store")
        await renamed.call("project_bind", namespace=shared)
        await renamed.call("project_unshare")
        (memory,) = (await renamed.read("list", prefix=bob.org))["memories"]
        await renamed.call("update", id=memory["id"], text="zqprivate")
        await come_to_rest(world)
        assert await renamed.seen() == ["zqprivate"]
        assert await ann.seen() == await bob.seen() == ["before"]


@pytest.mark.parametrize("is_inviter", [True, False])
def test_it_first_copies_the_versions_that_an_earlier_release_left_out(
    team, monkeypatch, is_inviter
):
    @team
    async def scenario(world, ann, bob):
        person, partner = (ann, bob) if is_inviter else (bob, ann)
        ids = [await person.store("zq1"), await person.store("zq1", key="rule")]
        shared = await ann.share_with(bob)
        for text in ("zq2", "zq3"):
            await world.advance(1)
            for id in ids:
                await person.call("update", id=id, text=text)
        with monkeypatch.context() as patch:
            for module in ("writer", "planning"):
                patch.setattr(f"hive.node.projects.{module}.plan_history", lambda *_: None)
            await person.call("project_unshare")
            await person.call("update", id=ids[is_inviter], text="zq4")
            await world.advance(3)
        current = [(await person.read("get", id=id))["id"] for id in ids]
        filters = {"prefix": shared, "org": person.org}
        assert "erased too" not in str(
            await person.call("forget_matching", dry_run=True, **filters)
        )
        with monkeypatch.context() as patch:
            patch.setattr(RelocationWriter, "_may_sign", lambda *args: args[3].name == "MEMORY")
            assert not (await person.call("forget_matching", **filters))["targets"]
        await come_to_rest(world)
        assert await person.seen() == ["zq3", "zq4"]
        await person.call("forget_matching", **filters)
        await come_to_rest(world)
        assert not await partner.texts()
        assert await person.seen() == ["zq3", "zq4"]
        assert await history(person, ids[is_inviter]) == ["zq4", "zq3", "zq2", "zq1"]
        assert await history(person, ids[not is_inviter]) == ["zq3", "zq2", "zq1"]
        assert [(await person.read("get", id=id))["id"] for id in ids] == current
        for id in ids:
            await person.call("update", id=id, text="zq5")
        assert await person.seen() == ["zq5", "zq5"]
        await person.call("project_bind", namespace=shared)
        await world.settle()
        assert await person.seen() == await partner.seen() == ["zq5", "zq5"]
        await person.call("project_unshare")
        await person.call("forget", ids=current[:1])
        await person.call("update", id=current[1], ttl_s=1)
        await come_to_rest(world)
        everything = await person.call("list", prefix="", include_superseded=True)
        assert not [memory for memory in everything["memories"] if "zq" in memory["text"]]


async def stop(person):
    return await person.command(
        lambda session: Sharing(session, Mock(), is_dry_run=False, is_confirmed=True).stop()
    )


def test_a_stop_right_after_a_change_of_origin_ends_the_sharing_and_keeps_ones_memories(team):
    @team
    async def scenario(world, ann, bob):
        for person in (ann, bob):
            await person.store(person.org)
        shared = await ann.share_with(bob)
        for person in (ann, bob):
            person.repository["origin"] = "1" * 16
            assert "stops the earlier sharing" in (await person.call("project"))["stall"]
            assert f"hive forget --namespace {shared} " in await stop(person)
            await person.call("forget_matching", prefix=shared, org=person.org)
            assert await person.seen() == [person.org]
        await bob.call("project_bind", namespace="commons/client")
        await ann.call("project_bind", namespace=shared)
        await world.settle()
        assert not await ann.texts("commons")
        assert await bob.texts(shared) == [ann.org]


def test_a_stop_after_a_change_of_origin_spares_a_project_that_has_another_clone(team):
    @team
    async def scenario(world, ann, bob):
        shared = await ann.share_with(bob)
        client = Clone(world, ann.node)
        client.repository["path"] = "client"
        await client.namespace()
        client.repository["origin"] = "1" * 16
        (warning,) = (await client.call("project_unshare"))["warnings"]
        assert f"{shared}, which is still shared" in warning
        assert await ann.namespace() == shared


def test_a_stop_prints_a_forget_for_each_namespace_in_which_partners_keep_something(team):
    @team
    async def scenario(world, ann, bob):
        first = await ann.share_with(bob)
        id = await bob.store("1")
        await bob.call("update", id=id, text="2")
        await bob.call("remember", text="item", namespace=first, key="item", indexed=False)
        await bob.call("project_bind", namespace="commons/shop")
        said = await stop(bob)
        for namespace in (first, "commons/shop"):
            assert said.count(f"hive forget --namespace {namespace} ") == 1
            await bob.call("forget_matching", prefix=namespace, org=bob.org)
        await world.settle()
        assert not await ann.texts()
        assert await history(bob, id) == ["2", "1"]
        assert (await bob.call("get", key="item", namespace=await bob.namespace()))[
            "text"
        ] == "item"
        assert "hive forget" not in await stop(bob)
