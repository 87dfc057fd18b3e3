"""Erasure and privacy of relocated memories hold after a lost disk and after an expulsion."""

import pytest
import trio

from hive.api.admin.own_entries import read_own_entries
from hive.api.calls.call import OPERATOR, Call, SharedState
from hive.client.client import Client
from hive.errors import Conflict
from hive.importers.earlier import Marks, marks_file
from hive.importers.files import read_all
from hive.importers.writing import Importer
from hive.node.projects.writer import RelocationWriter
from simulations.nodes import homes
from simulations.nodes.life_cycle.properties import WorldLink
from simulations.nodes.session import Report, Session
from tests.support.hosts.team import come_to_rest


def test_a_backup_from_before_sharing_revives_no_erased_memory(team):
    @team
    async def scenario(world, ann, bob):
        forgotten = await bob.store("zqerased by a forget")
        expiring = await bob.store("zqerased by an expiry")
        await bob.store("kept")
        await bob.back_up()
        await ann.share_with(bob)
        await bob.call("forget", ids=[forgotten])
        await bob.call("update", id=expiring, ttl_s=3_600)
        await world.settle()
        await bob.restore(lost_disk=True)
        await come_to_rest(world)
        await world.jump(days=1)
        await come_to_rest(world)
        assert await bob.seen() == ["kept"]
        assert not await bob.has_on_disk("zqerased")


def test_a_memory_stays_one_if_the_original_of_its_shared_update_is_lost(team):
    @team
    async def scenario(world, ann, bob):
        await ann.share_with(bob)
        shared = await bob.namespace()
        await bob.call("project_unshare")
        first = await bob.store("zqold value")
        await bob.back_up()
        await bob.call("update", id=first, text="zqnew value")
        await bob.call("project_bind", namespace=shared)
        await world.settle()
        await bob.restore(lost_disk=True)
        await come_to_rest(world)
        assert (await bob.read("get", id=first))["text"] == "zqnew value"
        await bob.call("forget", ids=[first])
        await come_to_rest(world)
        assert await bob.seen() == await ann.seen() == []
        assert not await ann.has_on_disk("zqnew")


@pytest.mark.parametrize("can_copy", [True, False])
def test_a_memory_is_listed_once_if_it_was_updated_where_the_backup_never_shared(
    team, monkeypatch, can_copy
):
    @team
    async def scenario(world, ann, bob):
        first = await bob.store("old")
        await ann.share_with(bob)
        await bob.back_up()
        await bob.call("project_bind", namespace="commons/shop")
        await bob.call("update", id=first, text="new")
        await world.settle()
        if not can_copy:
            monkeypatch.setattr(RelocationWriter, "_may_sign", lambda *_: False)
        await bob.restore(lost_disk=True)
        await come_to_rest(world)
        assert await bob.seen() == ["new" if can_copy else "old"]
        assert await ann.texts("acme") == ["old"]


def test_an_import_after_a_restore_finds_its_rows_in_the_paused_namespace(team, tmp_path):
    @team
    async def scenario(world, ann, bob):
        async def load(*rows):
            file = tmp_path / "notes.csv"
            file.write_text("\n".join(("id,text", *rows)))
            client = Client(WorldLink(Session(world, Report()), bob.node))
            place = {"namespace": await bob.namespace(), "sync": True}

            def run():
                with Marks(marks_file(world.machines[bob.node].home.path)) as marks:
                    Importer(client, marks, read_all({file: file.name})[0], **place).run()

            await trio.to_thread.run_sync(run)

        await load("1,before sharing")
        await ann.share_with(bob)
        await bob.back_up()
        await load("1,before sharing", "2,after the backup")
        await world.settle()
        await bob.restore(lost_disk=True)
        await come_to_rest(world)
        await load("1,before sharing", "2,after the backup")
        assert await bob.seen() == ["after the backup", "before sharing"]
        await load("1,before sharing", "2,zqprivate edit")
        await come_to_rest(world)
        assert await bob.seen() == ["before sharing", "zqprivate edit"]
        assert not world.files_containing(ann.node, "zqprivate")


def test_a_forget_after_an_expulsion_holds_for_hosts_and_for_a_move(team):
    @team
    async def scenario(world, ann, bob):
        code = await bob.store("the code")
        note = await bob.store("a note")
        await ann.share_with(bob)
        await bob.call("update", id=note, text="a newer note")
        late = await bob.store("only in the shared namespace")
        await bob.store("kept")
        await ann.call("org_expel", name="bell", wait_s=1)
        await world.advance(40)
        for id in (code, note, late):
            assert (await bob.call("forget", ids=[id]))["own_copies"]
        await bob.call("compact")
        assert not world.files_containing(bob.node, "only in the shared namespace")
        assert await bob.seen() == ["kept"]
        await world.advance(5)
        assert await bob.seen() == ["kept"]
        node = world.node(bob.node)
        assert node.relocator.failure is None
        entries = await read_own_entries(Call(node, SharedState(node), OPERATOR, None, True))
        assert len(entries.moving()) == 1


def test_a_paused_project_disputes_a_partners_memory_privately(team):
    @team
    async def scenario(world, ann, bob):
        await ann.store("Use tabs")
        await ann.share_with(bob)
        theirs = await bob.id_of("Use tabs")
        await bob.back_up()
        await bob.restore(lost_disk=True)
        await come_to_rest(world)
        assert (await bob.call("dispute", id=theirs, because="zqdoubt"))["warnings"]
        await world.settle()
        assert not world.files_containing(ann.node, "zqdoubt")
        assert (await bob.read("get", id=theirs))["disputed_by"]


def test_conditions_on_a_key_see_its_value_in_a_paused_namespace(team):
    @team
    async def scenario(world, ann, bob):
        await bob.call("project_bind", namespace="commons/shop")
        style = await bob.store("tabs", key="style")
        port = await bob.store("8080", key="port")
        await bob.back_up()
        await bob.restore(lost_disk=True)
        await come_to_rest(world)
        with pytest.raises(Conflict):
            await bob.store("a default", key="style", if_absent=True)
        await bob.store("spaces", key="style", if_version=style)
        await bob.call("forget", key="port", namespace=await bob.namespace(), if_version=port)
        assert await bob.seen() == ["spaces"]


def test_a_private_update_after_an_expulsion_replaces_a_queued_write(team):
    @team
    async def scenario(world, ann, bob):
        await bob.call("project_bind", namespace="commons/shop")
        world.partition(bob.node)
        await world.advance(45)
        queued = await bob.store("old", queue=True)
        await ann.call("org_expel", name="bell", wait_s=1)
        world.heal()
        await world.advance(60)
        await bob.call("update", id=queued, text="new", queue=True)
        assert await bob.seen() == ["new"]


def test_a_queued_update_is_listed_once_by_the_first_command_after_a_restore(team):
    @team
    async def scenario(world, ann, bob):
        first = await bob.store("old")
        await ann.share_with(bob)
        await come_to_rest(world)
        world.partition(bob.node)
        await world.advance(60)
        assert (await bob.call("update", id=first, text="new", queue=True))["queued"]
        machine = world.machines[bob.node]
        await homes.back_up(machine)
        await homes.lose_disk(machine)
        listed = await machine.call_stopped("list", None, {"prefix": ""})
        assert [memory["text"] for memory in listed["memories"]] == ["new"]
