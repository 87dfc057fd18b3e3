"""No operation chooses in silence among members that share a name."""

import pytest

from hive.api import charters
from hive.errors import StateError
from simulations.nodes import operators
from simulations.nodes.world import run_world
from tests.support.node.shared_agents_world import FIRST, STANDBY, issue, works

pytestmark = pytest.mark.integration


def with_writer(scenario):
    run_world(0, scenario, names=(FIRST, STANDBY), is_governed=False)


async def warnings_of(world, operation, **arguments):
    result = await world.machines[FIRST].call(operation, None, arguments)
    return " ".join(text for text in result.get("warnings", ()) if "also fits" in text)


def test_each_operation_names_the_other_agent_after_a_promotion():
    async def scenario(world):
        tokens = [await issue(world, node, "app") for node in (FIRST, STANDBY)]
        await operators.promote(world.machines[FIRST], world.machines[STANDBY])
        await world.advance(5)
        members = (await world.call(FIRST, "namesakes", name="app"))["members"]
        (other,) = (member for member in members if member["local_name"] != "app")
        alias = other["local_name"]
        for operation, argument in (
            ("token_create", "agent"),
            ("token_list", "agent"),
            ("list", "agent"),
            ("agent_renew", "name"),
            ("agent_session", "name"),
            ("rotate", "name"),
        ):
            assert f"fits {alias}," in await warnings_of(world, operation, **{argument: "app"})
            assert not await warnings_of(world, operation, **{argument: alias})
        assert "warnings" not in await world.call(FIRST, "list", bearer=tokens[0])

        for operation in ("propose_revocation", "revoke"):
            with pytest.raises(StateError, match="2 identities are named") as caught:
                await world.call(FIRST, operation, name="app")
            assert f"{other['label']} (this node's agent {alias})" in caught.value.hint
        assert [await works(world, FIRST, token) for token in tokens] == [True, True]
        (own,) = (member for member in members if member != other)
        await world.call(FIRST, "revoke", name=own["label"])
        assert [await works(world, FIRST, token) for token in tokens] == [False, True]
        assert (await world.call(FIRST, "namesakes", name="app"))["members"] == [other]
        assert not await warnings_of(world, "revoke", name=other["label"])
        assert not await works(world, FIRST, tokens[1])

    with_writer(scenario)


def test_a_revocation_fails_if_another_nodes_agent_has_the_name_and_never_wrote():
    async def scenario(world):
        for node in (FIRST, STANDBY):
            await issue(world, node, "app")
        await world.advance(40)
        assert not await warnings_of(world, "token_create", agent="app")
        with pytest.raises(StateError, match="nothing was revoked") as caught:
            await world.call(FIRST, "revoke", name="app")
        assert "(an agent of another node)" in caught.value.hint

    with_writer(scenario)


def test_a_retirement_names_the_newer_node_of_the_same_name():
    async def scenario(world):
        assert not await warnings_of(world, "retire", name=STANDBY, to=FIRST, plan_only=True)
        await operators.enrol_node(world.machines[FIRST], world.add("acme-3"), name=STANDBY)
        await world.settle()
        newer = f"{STANDBY}#{world.node('acme-3').own.inception.hex()[:8]}"
        assert f"fits {newer}," in await warnings_of(world, "retire", name=STANDBY)

    with_writer(scenario)


def test_a_charter_that_keeps_a_voter_names_a_namesake_whose_record_is_missing(monkeypatch):
    async def scenario(world):
        await operators.enable_governance(world.machines[FIRST])
        await operators.enrol_node(world.machines[FIRST], world.add(STANDBY), name=FIRST)
        await world.settle()
        voter, other = (
            f"{FIRST}#{world.node(name).own.inception.hex()[:8]}" for name in (FIRST, STANDBY)
        )
        monkeypatch.setattr(charters, "_live", lambda node, kind: [])  # only the roster lists it
        warned = await warnings_of(world, "governance_draft", action="voters", voters=[FIRST])
        assert f"fits {other}," in warned
        assert not await warnings_of(world, "governance_draft", action="voters", voters=[voter])

    run_world(0, scenario, names=(FIRST,), is_governed=False)
