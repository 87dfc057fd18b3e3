"""A person leaves a team, and joins it again with the same home under a new name."""

import re
from functools import partial

import pytest

from cli.start.sharing.accepting import _require_membership
from hive.errors import StateError
from hive.federation.cards import ORG_KEY
from hive.federation.project_invites import ProjectInvite
from hive.memory.deltas.succession import Succession
from hive.moving import transfer
from hive.moving.succession import grant_succession
from hive.node.projects.markers import write_marker
from hive.node.projects.returns import ANCHOR, REASON, masked
from simulations.nodes import homes
from tests.support.hosts.team import Clone, come_to_rest

pytestmark = pytest.mark.integration


async def listed(person):
    personal = (await person.call("project"))["personal"]
    memories = (await person.read("list", prefix=personal))["memories"]
    return sorted(memories, key=lambda memory: memory["text"])


def test_each_memory_is_listed_once_and_its_author_can_change_it(team):
    @team
    async def scenario(world, ann, bob):
        async def everybody_lists(*texts):
            await come_to_rest(world)
            for person in (ann, bob):
                assert [memory["text"] for memory in await listed(person)] == list(texts)

        early = await bob.store("Cents")
        shared = await ann.share_with(bob)
        disputed = await bob.store("Fridays")
        changed = (await bob.call("update", id=await bob.store("Port 7"), text="Port 8"))["id"]
        upon_leaving, while_away = [
            await bob.store(text) for text in ("Upon leaving", "While away")
        ]
        await world.settle()
        await ann.call("dispute", id=disputed, because="Never")
        await bob.call("org_leave")
        await world.advance(5)
        with pytest.raises(StateError, match="no longer a member"):
            _require_membership(await bob.call("project_status"))
        machine = world.machines[bob.node]
        await bob.call("forget", ids=[upon_leaving])
        await homes.found_and_move(machine)
        await bob.call("forget", ids=[while_away])
        await bob.call("update", id=changed, text="Port 9")
        invite = ProjectInvite.from_token((await ann.call("project_invite", name="bob2"))["invite"])
        await homes.join_and_move(world.machines[ann.node], machine, invite.org_invite)
        await bob.call("project_bind", namespace=shared)
        await everybody_lists("Cents", "Fridays", "Port 9")
        assert (await listed(ann))[1]["disputed_by"][0]["reason"] == "Never"

        await bob.call("update", id=disputed, text="Mondays")
        assert not (await bob.call("forget", ids=[early])).get("warnings")
        await everybody_lists("Mondays", "Port 9")
        await bob.call("forget", ids=[changed])
        await everybody_lists("Mondays")
        for person in (ann, bob):
            await person.call("compact")
            for text in ("Cents", "Port 7", "Port 8", "Port 9", "Upon leaving", "While away"):
                assert not await person.has_on_disk(text), text
            assert await person.has_on_disk("Fridays")
        status = await bob.call("forget_status", id=early)
        assert [holder["state"] for holder in status["unconfirmed"]] == ["revoked"]  # bob's past


async def leave_and_return(world, ann, bob, shared):
    await world.settle()
    await bob.call("org_leave")
    await world.advance(5)
    invite = ProjectInvite.from_token((await ann.call("project_invite", name="bob2"))["invite"])
    await homes.join_and_move(world.machines[ann.node], world.machines[bob.node], invite.org_invite)
    await bob.call("project_bind", namespace=shared)
    await come_to_rest(world)


def test_withdrawing_the_new_copy_is_no_forget_of_the_former_one(team):
    @team
    async def scenario(world, ann, bob):
        shared = await ann.share_with(bob)
        former = await bob.store("Cents")
        await leave_and_return(world, ann, bob, shared)
        await bob.call("project_unshare")
        await come_to_rest(world)
        assert (await bob.call("forget_matching", prefix=shared))["withdrawn"] == 1
        await come_to_rest(world)
        assert world.node(ann.node).store.delta(bytes.fromhex(former)).delta.body


def test_a_home_that_moved_without_a_succession_is_told_to_ask_the_team(team, monkeypatch):
    async def grant_nothing(old):
        return []

    monkeypatch.setattr(transfer, "grant_succession", grant_nothing)

    @team
    async def scenario(world, ann, bob):
        original = await bob.store("Cents")
        await leave_and_return(world, ann, bob, await ann.share_with(bob))
        (warning,) = (await bob.call("forget", ids=[original]))["warnings"]
        await come_to_rest(world)
        assert await ann.has_on_disk("Cents")
        await bob.call("compact")
        assert not (await bob.call("forget_status", id=original))["certificate"]["is_complete"]
        name, id = re.search(r"`hive org forget (\w+) (\w+)`", warning).groups()
        assert (await ann.call("org_forget", name=name, ids=[id], dry_run=True))["targets"]


@pytest.mark.parametrize("reason", ["retired", "compromised"])
def test_only_a_retired_members_successor_forgets_what_it_wrote(in_world, reason):
    """Threat (hostile organisation): Forgetting a former member's memories as its successor.
    Defence: The former key must have signed the succession, and must not be compromised.
    """

    async def scenario(world):
        ann, bob = (Clone(world, name) for name in world.names)
        shared = await ann.share_with(bob)
        former = bytes.fromhex(await bob.store("former"))
        await world.settle()
        (granted,) = await grant_succession(world.node(bob.node))
        succession = Succession.from_bytes(granted.value)
        await ann.call("org_expel", name=world.org_of(bob.node), reason=reason)
        await world.remove(bob.node)
        await world.advance(2)
        cy = world.node((await ann.add_colleague("cy")).node)

        async def is_erased_by(proof):
            await write_marker(cy, shared, [*proof.as_targets(), former], "forged")
            await world.settle()
            return not world.node(ann.node).store.delta(former).delta.body

        own_key = cy.keyring.signer(ORG_KEY)
        forged = Succession.granted(cy.federation, succession.org, own_key, bytes(32))
        assert not await is_erased_by(forged.proof_for(cy.federation, cy.own.org))
        for_another = succession.proof_for(cy.federation, world.node(ann.node).own.org)
        assert not await is_erased_by(for_another)
        valid = succession.proof_for(cy.federation, cy.own.org)
        assert await is_erased_by(valid) == (reason == "retired")

    in_world(scenario, names=("acme-1", "bell-1"), is_governed=False)


def test_a_marker_counts_only_from_a_later_member_and_for_a_former_one(in_world):
    async def scenario(world):
        ann, bob = (Clone(world, name) for name in world.names)
        shared = await ann.share_with(bob)
        former = await bob.store("former")
        founder = await ann.store("founder")
        await world.settle()
        await bob.call("org_leave")
        await world.remove(bob.node)
        await world.advance(2)
        cy = await ann.add_colleague("cy")
        later = await cy.store("later")

        async def after_marker(person, *ids):
            write = partial(write_marker, world.node(person.node), shared, reason=REASON)
            await write([ANCHOR, *(masked(bytes.fromhex(id)) for id in ids)])
            await world.settle()
            return await ann.seen()

        assert len(await after_marker(ann, former, founder)) == 3
        assert len(await after_marker(cy, founder, later, former, founder, former)) == 3
        assert await after_marker(cy, former, later) == ["founder", "later"]

    in_world(scenario, names=("acme-1", "bell-1"), is_governed=False)
