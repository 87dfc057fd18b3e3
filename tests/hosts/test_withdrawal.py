"""A stop, and the forget that it prints, leave a person all of their own memories."""

import pytest

from cli.memory.forget import _forget_confirmed
from cli.start.sharing.steps import _erasure_line
from hive.errors import StateError
from hive.node.relocation.writer import RelocationWriter
from tests.hosts.team import Clone, come_to_rest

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
        first = await ann.store("zqfirst")
        await ann.call("update", id=first, text="second")
        shared = await ann.share_with(bob)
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
        first = await ann.store("1")
        for text in "23":
            await ann.call("update", id=first, text=text)
        shared = await ann.share_with(bob)
        world.partition(desk.node)
        for machine in (ann, desk):
            await machine.call("project_unshare")
        await come_to_rest(world)
        await ann.call("forget_matching", prefix=shared, org=ann.org)
        await come_to_rest(world)
        for machine in (ann, desk):
            assert await machine.seen() == ["3"]
            assert await history(machine, first) == ["3", "2", "1"]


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


def test_a_stop_right_after_a_change_of_origin_says_how_to_keep_the_earlier_memories(team):
    @team
    async def scenario(_, ann, bob):
        await ann.store("before")
        shared = await ann.share_with(bob)
        ann.repository["origin"] = "1" * 16
        (warning,) = (await ann.call("project_unshare"))["warnings"]
        assert f"{shared}, which is still shared" in warning
        await ann.call("project_bind", namespace=shared)
        await ann.call("project_unshare")
        assert await ann.seen() == ["before"]
