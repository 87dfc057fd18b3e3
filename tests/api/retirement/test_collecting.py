"""`retire --from` seals first, and takes nothing before the operator agrees."""

import pytest

from hive.errors import HiveError, StateError
from simulations.nodes import operators
from simulations.nodes.retirements.templates import share_root_and_votes
from tests.api.retirement.helpers import texts
from tests.support.hosts.team import PAIR, Clone
from tests.support.node.shared_agents_world import FIRST, STANDBY, issue, with_standby

pytestmark = pytest.mark.integration

DESK = "acme-2"
SECRET = "We are ending the contract with Bob"


async def share_with_desks(world, *desks):
    ann, bob = Clone(world, FIRST), Clone(world, "bell-1")
    await ann.share_with(bob)
    for desk in desks:
        await operators.enrol_standby(world.machines[FIRST], world.add(desk))
    await world.settle()
    await world.advance(3)
    return ann, bob


async def retire_from_home(world, name, home=None):
    sources = [str(world.machines[home or name].home.store)]
    done = await world.call(FIRST, "retire", name=name, sources=sources, accept_losses=True)
    await world.advance(15)
    return done


def test_a_former_partner_gets_nothing_that_lost_machines_wrote_after_the_stop(in_world):
    async def scenario(world):
        ann, bob = await share_with_desks(world, DESK, "acme-3")
        world.partition(DESK, "acme-3")
        await ann.call("project_unshare")
        for name in (DESK, "acme-3"):
            await Clone(world, name).store(f"{SECRET}, says {name}")
        await world.advance(3)
        assert len(await Clone(world, DESK).seen()) == 2
        for name in (DESK, "acme-3"):
            await world.remove(name)

        done = await retire_from_home(world, DESK)
        assert await ann.seen() == [f"{SECRET}, says {DESK}"]
        assert "unsent writes of acme-3" in str(done["warnings"])
        await retire_from_home(world, "acme-3", home=DESK)
        assert not world.files_containing(bob.node, SECRET)
        assert len(await ann.seen()) == 2
        assert not (await ann.call("cut_off_list"))["entries"]

    in_world(scenario, names=PAIR)


@pytest.mark.release
def test_a_stop_that_only_the_lost_machine_knew_takes_effect(in_world):
    async def scenario(world):
        ann, bob = await share_with_desks(world, DESK)
        desk = Clone(world, DESK)
        await ann.store("Shared")
        await world.settle()
        world.partition(DESK)
        await desk.store("Unsent")
        await desk.call("project_unshare")
        await desk.store(SECRET)
        await world.advance(3)
        await world.remove(DESK)

        await retire_from_home(world, DESK)
        assert await ann.namespace() != await bob.namespace()
        assert await ann.seen() == ["Shared", "Unsent", SECRET]
        assert not world.files_containing(bob.node, SECRET)

    in_world(scenario, names=PAIR)


def test_a_plan_a_refusal_and_a_bad_source_change_nothing(tmp_path):
    async def scenario(world):
        gone = await world.call(FIRST, "remember", text="Forgotten there")
        await world.settle()
        world.partition(STANDBY)
        token = await issue(world, STANDBY, "unknown")
        draft = await world.call(STANDBY, "remember", bearer=token, text="Draft")
        await world.call(STANDBY, "update", id=draft["id"], text="Unsent")
        await world.call(STANDBY, "forget", ids=[gone["id"]])
        first = (await world.call(STANDBY, "remember", text="Never sent"))["id"]
        second = (await world.call(STANDBY, "update", id=first, text="Never sent either"))["id"]
        await world.call(STANDBY, "forget", ids=[second])
        await world.remove(STANDBY)
        terms = {"name": STANDBY, "sources": [str(world.machines[STANDBY].home.store)]}

        plan = await world.call(FIRST, "retire", plan_only=True, **terms)
        assert (plan["collected"], "late writes" in plan["actions"][-1]) == ([], True)
        with pytest.raises(StateError, match="does not answer"):
            await world.call(FIRST, "retire", **terms)
        bad = [*terms["sources"], str(tmp_path)]
        with pytest.raises(HiveError, match="no backup"):
            await world.call(FIRST, "retire", name=STANDBY, sources=bad, accept_losses=True)
        assert await texts(world, FIRST) == ["Forgotten there"]

        done = await world.call(FIRST, "retire", accept_losses=True, **terms)
        assert done["state"] == "retired"
        assert await texts(world, FIRST) == ["Unsent"]
        assert (await world.call(FIRST, "get", id=draft["id"]))["text"] == "Unsent"
        states = await world.call(FIRST, "import_states", versions=[first, second])
        assert sorted(states["forgotten"]) == sorted([first, second])
        assert "hive cut-off list" not in str(done["warnings"])

    with_standby(scenario)


@pytest.mark.release
def test_the_data_does_not_wait_for_the_approval_of_a_new_voter(in_world):
    async def scenario(world):
        await operators.enrol_standby(world.machines[FIRST], world.add("acme-3"))
        await world.settle()
        voter = world.node(FIRST).own.inception
        world.partition(FIRST)
        await world.call(FIRST, "remember", text="Unsent")
        await world.remove(FIRST)
        await world.advance(20)
        terms = {"name": FIRST, "to": "acme-3", "accept_losses": True}
        sources = [str(world.machines[FIRST].home.store)]
        done = await world.call("acme-3", "retire", sources=sources, **terms)
        assert done["state"] == "waiting"
        for holder in ("bell-1", "cora-1"):
            await world.call(holder, "org_approve", name="voters", fingerprint=done["fingerprint"])
        assert (await world.call("acme-3", "retire", wait_s=60, **terms))["state"] == "retired"
        assert voter not in [each.node for each in world.node("acme-3").governance.status().voters]
        assert await texts(world, "acme-3") == ["Unsent"]

    in_world(scenario, setup=share_root_and_votes)
