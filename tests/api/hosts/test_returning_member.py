"""A person leaves a team, and joins it again with the same home under a new name."""

import re
from functools import partial

import pytest

from cli.start.sharing.accepting import _require_membership
from hive.errors import StateError
from hive.federation.project_invites import ProjectInvite
from hive.node.relocation.markers import write_marker
from hive.node.relocation.returns import ANCHOR, REASON, masked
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
        await world.settle()
        await ann.call("dispute", id=disputed, because="Never")
        await bob.call("org_leave")
        await world.advance(5)
        with pytest.raises(StateError, match="no longer a member"):
            _require_membership(await bob.call("project_status"))
        machine = world.machines[bob.node]
        await homes.found_and_move(machine)
        await bob.call("update", id=changed, text="Port 9")
        invite = ProjectInvite.from_token((await ann.call("project_invite", name="bob2"))["invite"])
        await homes.join_and_move(world.machines[ann.node], machine, invite.org_invite)
        await bob.call("project_bind", namespace=shared)
        await everybody_lists("Cents", "Fridays", "Port 9")
        assert (await listed(ann))[1]["disputed_by"][0]["reason"] == "Never"

        await bob.call("update", id=disputed, text="Mondays")
        (warning,) = (await bob.call("forget", ids=[early]))["warnings"]
        await world.stop(ann.node)
        await everybody_lists("Mondays", "Port 9")
        assert await ann.has_on_disk("Cents")
        await bob.call("compact")
        assert not (await bob.call("forget_status", id=early))["certificate"]["is_complete"]
        await bob.call("forget", ids=[changed])
        await everybody_lists("Mondays")
        name, id = re.search(r"`hive org forget (\w+) (\w+)`", warning).groups()
        assert (await ann.call("org_forget", name=name, ids=[id], dry_run=True))["targets"]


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

    in_world(scenario, names=("acme-1", "bell-1"), is_upgraded=False)
