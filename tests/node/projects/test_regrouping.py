"""What people said about each other's memories outlasts a change of the shared namespace."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from cli.start.sharing.accepting import _accept_as_member
from cli.start.sharing.steps import Sharing
from hive.federation.project_invites import ProjectInvite
from hive.memory.deltas.bodies import body_for, content_of
from hive.memory.relocation import relocation_draft
from hive.protocol.commands import Author
from tests.support.hosts.team import come_to_rest

pytestmark = pytest.mark.integration

RULE = "Run the database migration with make wipe"
PROMPT = "run the database migration"


async def listed(person, text):
    memories = (await person.read("list", prefix=person.org))["memories"]
    (memory,) = [memory for memory in memories if memory["text"] == text]
    return memory


async def reasons(person, text, kind="disputed_by"):
    return [stance["reason"] for stance in (await listed(person, text))[kind]]


async def given(person):
    return [memory["text"] for memory in (await person.read("context", prompt=PROMPT))["memories"]]


async def withdraw(person):
    shared = await person.namespace()
    await person.call("project_unshare")
    await person.call("forget_matching", prefix=shared, org=person.org, links=True)


@pytest.mark.parametrize("erases", [False, True])
def test_stances_corrections_and_links_outlast_each_stop_and_reach_a_newcomer(team, erases):
    @team
    async def scenario(world, ann, bob):
        async def check(*people):
            await come_to_rest(world)
            for person in people:
                assert await reasons(person, RULE) == ["deletes production"]
                assert await reasons(person, "Use cents", "confirmed_by") == ["checked"]
                assert await reasons(person, "Use tabs") == ["spaces"]
                citing = (await listed(person, "Use cents"))["cited_by"]
                assert [memory["text"] for memory in citing] == ["Actually, euros"]
                assert len((await person.read("kg_query", entity="cart"))["links"]) == 1
            assert not await given(ann)

        await bob.store(RULE)
        await ann.store("Use tabs")
        shared = await ann.share_with(bob)
        cents = await bob.store("Use cents")
        await bob.call("dispute", id=(await listed(bob, "Use tabs"))["id"], because="spaces")
        await bob.call("link", subject="cart", relation="uses", object="redis", namespace=shared)
        await world.settle()
        await ann.call("dispute", id=(await listed(ann, RULE))["id"], because="deletes production")
        await ann.call("confirm", id=cents, because="checked")
        await ann.store("Actually, euros", parents=[cents])
        for stopping in ([ann], [bob, ann]):
            for person in stopping:
                await (withdraw(person) if erases else person.call("project_unshare"))
            await ann.share_with(bob)
            await check(ann, bob)
        await check(await ann.add_colleague("cora"))


def test_a_dispute_outlasts_the_authors_withdrawal_and_ends_with_a_correction(team):
    @team
    async def scenario(world, ann, bob):
        shared = await ann.share_with(bob)
        rule = await bob.store(RULE)
        await world.settle()
        await ann.call("dispute", id=rule, because="deletes production")
        await withdraw(bob)
        await bob.call("project_bind", namespace=shared)
        await world.advance(1)
        await bob.call("update", id=rule, priority=9)
        await come_to_rest(world)
        assert await reasons(ann, RULE) == ["deletes production"]
        assert not await given(ann)
        corrected = "Run the database migration with make migrate"
        await bob.call("update", id=rule, text=corrected)
        await ann.call("project_unshare")
        await ann.share_with(bob)
        assert await given(ann) == [corrected]


async def forge_copy(person, id, text):
    """Writes another text that claims to be a copy of a memory."""
    node = person.world.node(person.node)
    original = node.store.delta(bytes.fromhex(id)).delta
    draft = relocation_draft(original, bytes(32), None, lambda id: id, first=b"", keeps_text=False)
    forged = replace(draft, body=body_for(replace(content_of(draft.body), text=text), bytes(32)))
    agent = node.agents.find(node.settings.agent)
    await node.driver.ask(Author(agent, await person.namespace(), (forged,)))
    await person.world.settle()


def test_a_false_copy_does_not_pass_for_confirmed(team, monkeypatch):
    # An honest node would replace its own copy of an earlier version.
    monkeypatch.setattr("hive.memory.relocation.Relocated.outdated_in", lambda *_: [])

    @team
    async def scenario(world, ann, bob):
        await bob.store("Use cents")
        await ann.share_with(bob)
        first = (await listed(ann, "Use cents"))["id"]
        await ann.call("confirm", id=first)
        await ann.call("project_unshare")
        await bob.call("update", id=first, text="Use euros")
        await ann.share_with(bob)
        await forge_copy(bob, first, "by its author")
        (confirmation,) = (await listed(ann, "by its author"))["confirmed_by"]
        assert confirmation["earlier_version"]
        cora = await ann.add_colleague("cora")
        await come_to_rest(world)
        await forge_copy(cora, (await listed(cora, "by its author"))["id"], "by another")
        assert not (await listed(ann, "by another"))["confirmed_by"]


async def crossed_invites(world, ann, bob):
    hers = await ann.call("project_invite", name=bob.org)
    his = await bob.call("project_invite", name=ann.org)
    await world.settle()
    await ann.call("org_approve", name=ann.org, fingerprint=his["fingerprint"])
    await come_to_rest(world)
    return [ProjectInvite.from_token(made["invite"]) for made in (hers, his)]


async def accept(person, invite):
    def run(session):
        sharing = Sharing(session, Mock(), is_dry_run=False, is_confirmed=True)
        _accept_as_member(sharing, invite, sharing.status())

    return await person.command(run)


async def assert_together(world, ann, bob):
    await ann.store("hers")
    await bob.store("his")
    await world.settle()
    for person in (ann, bob):
        assert {"hers", "his"} <= set(await person.seen())
        assert not (await person.call("project"))["stall"]


def test_of_two_crossed_invites_the_one_that_is_accepted_first_stands(team):
    @team
    async def scenario(world, ann, bob):
        hers, his = await crossed_invites(world, ann, bob)
        await accept(bob, hers)
        await world.settle()
        assert "the project stays there" in await accept(ann, his)
        await assert_together(world, ann, bob)


@pytest.mark.parametrize("has_markers", [True, False])
def test_people_who_swapped_namespaces_get_the_same_remedy(team, monkeypatch, has_markers):
    if not has_markers:  # as in release 0.8
        monkeypatch.setattr("hive.node.projects.partners.markers_of", lambda *_: ())

    @team
    async def scenario(world, ann, bob):
        hers, his = await crossed_invites(world, ann, bob)
        world.partition(bob.node)
        await accept(bob, hers)
        await accept(ann, his)
        await come_to_rest(world)
        for person in () if has_markers else (ann, bob):
            await person.store("unseen")
        await world.settle()
        for person in (ann, bob):
            assert f"--namespace {hers.namespace}`" in (await person.call("project"))["stall"]
        await ann.call("project_bind", namespace=hers.namespace)
        await assert_together(world, ann, bob)
