"""A memory stays one memory when its project starts, stops or resumes sharing."""

from unittest.mock import patch

import pytest

from hive.errors import Conflict, NotFound, StateError, StoreError
from simulations.nodes import operators
from tests.support.hosts.team import come_to_rest

SHARED = "commons/shop"


def test_the_first_id_reads_updates_and_erases_a_shared_memory(team):
    @team
    async def scenario(world, ann, bob):
        first = await bob.store("zqdraft")
        second = (await bob.call("update", id=first, text="zqcode 4711"))["id"]
        shared = await ann.share_with(bob)
        assert await ann.texts() == await bob.texts() == ["zqcode 4711"]
        assert not world.files_containing(ann.node, "zqdraft")
        assert "forget" not in {entry["kind"] for entry in (await bob.call("log"))["entries"]}
        assert (await bob.call("get", id=first))["namespace"] == shared

        with pytest.raises(StateError, match="superseded"):
            await bob.call("update", id=first, text="stale", if_current=True)
        await bob.call("update", id=second, text="zqcode 4712", if_current=True)
        history = (await bob.call("history", id=first))["memories"]
        assert [version["text"] for version in history] == ["zqcode 4712", "zqcode 4711", "zqdraft"]
        await world.settle()
        assert await ann.seen() == await bob.seen() == ["zqcode 4712"]

        world.partition(ann.node)
        await bob.call("forget", ids=[first])
        assert not await bob.has_on_disk("zqcode")
        report = await bob.call("forget_status", id=first, wait_s=1)
        assert not report["certificate"]["is_complete"]
        assert [row["name"] for row in report["unconfirmed"]] == [ann.node]
        await world.settle()
        assert not await ann.has_on_disk("zqcode")
        assert (await bob.call("forget_status", id=first))["certificate"]["is_complete"]


def test_stopping_and_resuming_copy_only_what_changed(team):
    @team
    async def scenario(world, ann, bob):
        await bob.store("unchanged")
        await bob.call("project_bind", namespace=SHARED)
        code = await bob.store("the code")
        note = await bob.store("a note")
        await bob.store("port 1", key="port")
        assert (await bob.call("project_unshare"))["copied"] == 3

        await bob.call("forget", ids=[code])
        await bob.call("update", id=note, text="zqprivate note")
        assert (await bob.read("get", id=note))["text"] == "zqprivate note"
        await bob.store("port 2", key="port")
        await world.advance(1)
        await bob.call("remember", text="port 3", key="port", namespace=SHARED)
        expected = ["port 3", "unchanged", "zqprivate note"]
        assert await bob.seen() == await bob.texts() == expected
        await world.settle()
        assert await ann.texts() == await bob.texts(SHARED) == ["a note", "port 3", "unchanged"]
        assert not world.files_containing(ann.node, "zqprivate")

        assert (await bob.call("project_bind", namespace=SHARED))["copied"] == 1
        await world.settle()
        assert await ann.texts() == await bob.texts() == expected
        assert (await bob.call("project_unshare"))["copied"] == 0
        assert await bob.seen() == expected


def test_a_key_keeps_its_newer_value_and_the_older_id_reaches_it(team):
    @team
    async def scenario(world, ann, bob):
        older = await ann.store("zqport 1", key="port")
        level = await ann.store("level 1", key="level")
        await world.advance(1)
        await ann.call("remember", text="zqport 2", key="port", namespace=SHARED)
        await ann.call("project_bind", namespace=SHARED)
        assert await ann.seen() == ["level 1", "zqport 2"]
        assert (await ann.call("get", id=older))["text"] == "zqport 2"
        await ann.store("level 2", key="level", if_version=level)
        with pytest.raises(Conflict):
            await ann.store("level 3", key="level", if_version=level)
        await ann.call("forget", key="port", namespace=SHARED)
        assert not await ann.has_on_disk("zqport")


def test_disputes_invalidations_and_links_follow(team):
    @team
    async def scenario(world, ann, bob):
        async def reasons(person, id):
            return [stance["reason"] for stance in (await person.read("get", id=id))["disputed_by"]]

        wrong = await bob.store("Run the database migration with make wipe")
        ended = await bob.store("Deploy on Tuesday")
        await bob.call("dispute", id=wrong, because="deletes production")
        await bob.call("dispute", id=wrong, because="zqprivate doubt", namespace="bell")
        await bob.call("kg_invalidate", id=ended)
        shared = await ann.share_with(bob)
        listed = {memory["state"]: memory["id"] for memory in (await ann.call("list"))["memories"]}
        assert set(listed) == {"current", "invalidated"}
        assert await reasons(ann, listed["current"]) == ["deletes production"]
        assert not world.files_containing(ann.node, "zqprivate")
        assert not (await bob.read("context", prompt="run the database migration"))["memories"]

        await ann.call("dispute", id=listed["current"], because="really")
        await bob.call("link", subject="shop", relation="uses", object="redis", namespace=shared)
        await world.settle()
        for step, arguments in (("project_unshare", {}), ("project_bind", {"namespace": shared})):
            await bob.call(step, **arguments)
            assert await reasons(bob, wrong) == ["really", "deletes production", "zqprivate doubt"]
            assert len((await bob.read("kg_query", entity="shop"))["links"]) == 1


def test_an_expiry_and_a_retention_period_end_every_copy(team):
    @team
    async def scenario(world, ann, bob):
        await operators.enable_governance(world.machines[ann.node])
        await world.settle()
        await bob.call(
            "policy_propose", source='namespace = "bell"\nretention_days = 3', approve=True
        )
        await ann.call(  # without it, sharing is refused
            "policy_propose", source='namespace = "acme"\nretention_days = 3', approve=True
        )
        await come_to_rest(world)
        await bob.store("zqretained")
        await bob.store("zqbrief before", ttl_s=3_600)
        later = await bob.store("zqbrief after")
        await ann.share_with(bob)
        await bob.call("update", id=later, ttl_s=3_600)
        for days, gone, left in ((1, "zqbrief", ["zqretained"]), (3, "zqretained", [])):
            await world.jump(days=days)
            await come_to_rest(world)
            for person in (ann, bob):
                assert await person.texts() == left
                assert not await person.has_on_disk(gone)
        with pytest.raises(NotFound):
            await bob.call("get", id=later)


def test_erasing_what_partners_kept_leaves_the_private_memory(team):
    @team
    async def scenario(world, ann, bob):
        shared = await ann.share_with(bob)
        first = await ann.store("zqmine")
        await ann.back_up()
        await ann.call("project_unshare")
        done = await ann.call("forget_matching", prefix=shared, org="acme")
        assert "live on in" in done["warnings"][0]
        await come_to_rest(world)
        assert not await bob.has_on_disk("zqmine")
        await ann.call("compact")
        assert not (await ann.call("forget_status", id=first))["certificate"]["is_complete"]
        await ann.restore()
        await come_to_rest(world)
        assert (await ann.read("get", id=first))["text"] == "zqmine"

        await ann.call("project_bind", namespace=shared)
        await come_to_rest(world)
        assert await bob.seen() == await ann.seen() == ["zqmine"]
        await ann.call("forget", ids=[first])
        assert not await ann.has_on_disk("zqmine")


def test_a_restore_after_sharing_keeps_what_the_backup_holds(team):
    @team
    async def scenario(world, ann, bob):
        await ann.store("Deploy on Tuesday")
        await ann.store("A chat message", kind="message")
        await ann.back_up()
        shared = (await ann.call("project_invite", name="cora"))["namespace"]
        await ann.restore()
        await come_to_rest(world)
        assert await ann.seen() == ["A chat message", "Deploy on Tuesday"]
        assert (await ann.call("project_status"))["private_count"] == 1
        await ann.call("project_bind", namespace=shared)
        assert await ann.texts(shared) == ["Deploy on Tuesday"]


def test_a_machine_that_missed_the_start_forgets_updates_and_shares_too(team):
    @team
    async def scenario(world, ann, bob, desk):
        code = await ann.store("zqcode")
        note = await ann.store("a note")
        await ann.store("port 1", key="port")
        await world.settle()
        world.partition(desk.node)
        await world.advance(1)
        await desk.call("forget", ids=[code])
        await desk.call("remember", text="port 2", key="port", namespace=SHARED)
        await world.advance(1)
        for machine in (ann, desk):
            await machine.call("project_bind", namespace=SHARED)
        await come_to_rest(world)
        for person in (ann, bob, desk):
            assert await person.texts() == ["a note", "port 2"]
            assert not await person.has_on_disk("zqcode")
        await desk.call("update", id=note, text="a new note")
        await come_to_rest(world)
        assert await bob.texts() == await ann.seen() == ["a new note", "port 2"]


def test_a_relocation_outlasts_an_outage_and_a_crash_but_not_a_stop(team):
    @team
    async def scenario(world, ann, bob):
        for text, stops in (("shared late", False), ("zqnever", True)):
            await bob.call("project_unshare")
            await bob.store(text)
            await world.stop(ann.node)
            await world.advance(45)
            assert (await bob.call("project_bind", namespace=SHARED))["pending_count"] == 1
            await world.crash(bob.node)
            await world.restart(bob.node)
            assert text in await bob.seen()
            if stops:
                await bob.call("project_unshare")
            await come_to_rest(world)
            assert await ann.texts() == ["shared late"]
        assert await bob.seen() == ["shared late", "zqnever"]


def test_a_review_that_fails_in_a_call_is_repeated_without_a_further_commit(team):
    @team
    async def scenario(world, ann, bob):
        await bob.store("a note")
        await bob.call("project_bind", namespace=SHARED)
        await world.settle()
        await world.advance(10)
        relocator = world.node(bob.node).relocator
        with patch.object(relocator, "catch_up", side_effect=StoreError("the disk is full")):
            await relocator.try_catch_up()
        assert relocator.failure
        await world.advance(15)
        assert relocator.failure is None


def test_an_erasure_request_to_a_partner_is_not_relocated(team):
    @team
    async def scenario(world, ann, bob):
        await ann.store("Call Zqanna")
        await ann.share_with(bob)
        assert (await bob.call("subject_erase", term="Zqanna"))["requests"]
        assert (await bob.call("project_unshare"))["copied"] == 0
        assert not await bob.seen()


def test_a_subject_erasure_takes_the_shared_versions_of_a_private_match(team):
    @team
    async def scenario(world, ann, bob):
        first = await bob.store("Call Zqanna")
        await bob.store("Use tabs")
        await ann.share_with(bob)
        await bob.call("update", id=first, text="Call her")
        case = (await bob.call("subject_erase", term="Zqanna", prefix="bell"))["case"]
        await world.settle()
        assert await ann.texts() == ["Use tabs"]
        assert not await ann.has_on_disk("Zqanna")
        certificate = (await bob.call("subject_certificate", case=case))["certificate"]
        assert (certificate["is_complete"], len(certificate["entries"])) == (True, 3)
