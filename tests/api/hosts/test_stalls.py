"""A project whose memories no longer travel says so, and its remedy works."""

import pytest
import trio

from hive.federation.project_invites import ProjectInvite
from hive.node import config
from tests.support.hosts.team import come_to_rest


async def stall_of(person):
    return (await person.call("project"))["stall"]


async def delivery_of(person):
    return (await person.call("project_status"))["delivery"]


def test_writes_that_wait_for_three_days_are_reported_also_after_a_restart(team):
    @team
    async def scenario(world, ann, bob):
        await ann.share_with(bob)
        await ann.store("delivered")
        await world.advance(5)
        assert (await delivery_of(ann))["contacts"][0]["is_in_contact"]
        await world.stop(bob.node)
        parted_ms = world.now_ms
        await world.jump(4)
        await world.advance(15)
        await ann.store("waiting")
        await world.stop(ann.node)
        await world.jump(2)
        await world.restart(ann.node)
        assert not await stall_of(ann)
        delivery = await delivery_of(ann)
        (contact,) = delivery["contacts"]
        assert (delivery["waiting_count"], contact["is_in_contact"]) == (1, False)
        assert 0 <= parted_ms - contact["last_contact_ms"] <= 300_000
        await world.jump(1)
        assert "`hive mcp share bell`" in await stall_of(ann)
        await come_to_rest(world)
        assert not (await delivery_of(ann))["waiting_count"]
        assert not await stall_of(ann)


def test_queued_writes_wait_and_an_own_second_machine_is_no_partner(team):
    @team
    async def scenario(world, ann, bob, desk):
        await ann.share_with(bob)
        config.amend(world.machines[bob.node].home.config_file, outbox=True)
        await world.stop(bob.node)
        world.partition(bob.node)
        await world.advance(45)
        await world.restart(bob.node)
        await ann.store("on two machines")
        await bob.store("queued")
        await world.advance(6)
        assert await desk.seen() == ["on two machines"]
        assert world.node(bob.node).outbox.entries
        await world.jump(3)
        for person in (ann, bob):
            assert "writes (1)" in await stall_of(person)
        await world.jump(100)
        await world.advance(3)
        assert "the founder's node renews" in await stall_of(bob)


@pytest.mark.parametrize("is_shared", [False, True])
def test_a_changed_origin_is_reported_until_the_project_is_continued(team, is_shared):
    @team
    async def scenario(world, ann, bob):
        await ann.store("before")
        old = await (ann.share_with(bob) if is_shared else ann.namespace())
        for origin in ("1" * 16, "2" * 16):
            ann.repository["origin"] = origin
            assert f"`hive mcp share --namespace {old}`" in await stall_of(ann)
        await ann.store("meanwhile")
        assert not (await ann.call("project_bind", namespace=old))["stall"]
        await world.settle()
        assert await ann.seen() == ["before", "meanwhile"]
        assert await bob.seen() == (["before", "meanwhile"] if is_shared else [])


def test_a_node_that_has_just_started_waits_for_a_partner_only_if_it_answers(team):
    @team
    async def scenario(world, ann, bob):
        await ann.share_with(bob)
        for writer, reader in ((ann, bob), (bob, ann)):  # only one of them dials at once
            rule = await writer.store("old rule")
            await world.settle()
            await world.stop(reader.node)
            await writer.call("update", id=rule, text="new rule")
            await world.restart(reader.node)
            await reader.call("project", wait_s=5)
            assert set(await reader.seen()) == {"new rule"}
        await world.stop(ann.node)
        await world.stop(bob.node)
        await world.restart(bob.node)
        with trio.fail_after(2):
            await bob.call("project", wait_s=5)


@pytest.mark.parametrize("days", [0, 100], ids=["valid", "expired"])
def test_inviting_a_member_again_restores_contact_after_both_addresses_changed(team, days):
    @team
    async def scenario(world, ann, bob):
        await ann.share_with(bob)
        for number, person in enumerate((ann, bob), 1):
            await world.stop(person.node)
            machine = world.machines[person.node]
            machine.ip = f"10.9.9.{number}"
            config.amend(machine.home.config_file, listen=machine.ip)
        await world.jump(days)
        await world.restart(ann.node)
        await world.restart(bob.node)
        await ann.store("moved")

        async def reaches(*addresses):
            arguments = {"org": ann.org, "addresses": list(addresses)}
            return (await world.call(bob.node, "project_reconnect", **arguments))["reached"]

        assert not await reaches("10.9.9.3:7440", "not an address")
        invite = ProjectInvite.from_token((await ann.call("project_invite", name="bell"))["invite"])
        assert invite.is_for_member
        assert await reaches(*invite.addresses)
        await world.advance(6)
        assert await bob.seen() == ["moved"]
