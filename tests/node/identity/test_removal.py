"""A retired or revoked node learns of it, and then serves only its operator."""

import pytest
import trio

from hive.errors import Refused, StateError
from hive.node.monitoring.currency import is_ready_for_reads
from simulations.nodes.world import run_world
from tests.support.hosts.team import Clone
from tests.support.node.shared_agents_world import (
    FIRST,
    ORDINARY,
    PARTNER,
    STANDBY,
    issue,
    with_outsiders,
    with_standby,
    works,
)

pytestmark = pytest.mark.integration
TEXT = "Dora Vogel lives in Linz"


async def assert_refuses(world, node, token, state="retired"):
    for caller in ({"bearer": token}, {"agent": ""}):
        for operation, arguments in (("remember", {"text": TEXT}), ("list", {})):
            with pytest.raises(Refused, match=f"this node was {state}") as refusal:
                await world.call(node, operation, **caller, **arguments)
            assert refusal.value.is_node_removed
    assert not is_ready_for_reads(world.node(node))


async def texts(world, node):
    return [hit["text"] for hit in (await world.call(node, "recall", text="Dora Vogel"))["hits"]]


def test_a_retired_standby_that_keeps_running_refuses_every_credential():
    async def scenario(world):
        token = await issue(world, FIRST, "app")
        await world.call(FIRST, "remember", text=TEXT, durability="quorum:2")
        cursor = (await world.call(STANDBY, "changes", bearer=token))["cursor"]

        async def watch():
            with pytest.raises(Refused, match="this node was retired"):
                await world.call(STANDBY, "changes", bearer=token, cursor=cursor, wait_s=50)

        with trio.fail_after(40):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(watch)
                await world.call(FIRST, "retire", name=STANDBY)
        await world.call(FIRST, "token_revoke", id=token)
        await assert_refuses(world, STANDBY, token)
        for credential in (token, "a.workload.jwt", await issue(world, FIRST, "later")):
            with pytest.raises(Refused, match="this node was retired"):
                await world.machines[STANDBY].api.sign_in(credential)
        assert await texts(world, STANDBY) == [TEXT]
        await world.stop(STANDBY)
        with pytest.raises(Refused, match="this node was retired"):
            await world.machines[STANDBY].call_stopped("list", "", {})

    with_standby(scenario)


@pytest.mark.parametrize("day_count", [0, 3])
def test_a_standby_that_was_retired_while_off_refuses_its_first_call(day_count):
    async def scenario(world):
        token = await issue(world, FIRST, "app")
        await world.remove(STANDBY)
        await world.call(FIRST, "retire", name=STANDBY, accept_losses=True)
        await world.call(FIRST, "token_revoke", id=token)
        await world.jump(day_count)
        await world.advance(10)
        await world.restart(STANDBY)
        await assert_refuses(world, STANDBY, token)

    with_standby(scenario)


def test_a_writer_learns_of_its_revocation_from_a_partner_and_its_operator_still_reads():
    async def scenario(world):
        token = await issue(world, ORDINARY, "app")
        await world.call(ORDINARY, "remember", text=TEXT, durability="quorum:2")
        await world.advance(10)
        await world.stop(ORDINARY)
        await world.revoke_node(ORDINARY)
        await world.advance(2)
        world.partition(ORDINARY, PARTNER)
        await world.restart(ORDINARY)
        await assert_refuses(world, ORDINARY, token, "revoked")
        assert await texts(world, ORDINARY) == [TEXT]

    with_outsiders(scenario)


def test_nodes_that_were_retired_behind_one_partition_learn_of_it_when_it_heals():
    async def scenario(world):
        tokens = {node: await issue(world, node, f"app-{node}") for node in (STANDBY, ORDINARY)}
        world.partition(*tokens)
        await world.advance(60)
        for node, token in tokens.items():
            await world.call(FIRST, "retire", name=node, accept_losses=True)
            assert await works(world, node, token)
        await world.advance(30)
        await world.stop(PARTNER)
        world.heal()
        await world.advance(50)
        for node, token in tokens.items():
            await assert_refuses(world, node, token)

    with_outsiders(scenario)


def test_a_home_that_learned_of_its_retirement_still_hands_in_its_last_writes():
    async def scenario(world):
        world.partition(STANDBY)
        await world.call(STANDBY, "remember", text=TEXT)
        await world.stop(STANDBY)
        await world.call(FIRST, "retire", name=STANDBY, accept_losses=True)
        await world.advance(60)
        world.heal()
        await world.restart(STANDBY)
        await world.advance(1)
        assert world.node(STANDBY).identity.removal.own
        await world.stop(STANDBY)
        store = world.machines[STANDBY].home.path / "store"
        await world.call(FIRST, "retire", name=STANDBY, sources=[str(store)])
        await world.call(FIRST, "cut_off_restore", all=True)
        assert await texts(world, FIRST) == [TEXT]

    with_standby(scenario)


def test_a_member_that_reaches_no_peer_or_has_rotated_its_key_keeps_serving():
    async def scenario(world):
        token = await issue(world, FIRST, "app")
        await world.call(STANDBY, "rotate", name="node")
        await world.stop(STANDBY)
        world.partition(STANDBY)
        await world.restart(STANDBY)
        assert await works(world, STANDBY, token)
        await world.settle()
        assert await works(world, STANDBY, token)

    with_standby(scenario)


def test_an_organisation_that_has_left_keeps_serving_its_agents():
    async def scenario(world):
        token = (await world.call(PARTNER, "token_create"))["token"]
        await world.call(PARTNER, "org_leave")
        await world.stop(PARTNER)
        await world.restart(PARTNER)
        await world.advance(10)
        assert world.node(PARTNER).identity.departure.is_announced
        assert await world.call(PARTNER, "remember", bearer=token, text=TEXT, namespace="bell")

    run_world(0, scenario, names=(FIRST, PARTNER))


def test_a_retired_node_does_not_claim_to_end_access_and_its_doctor_says_how_to_go_on():
    async def scenario(world):
        token = await issue(world, FIRST, "app")
        await world.call(FIRST, "retire", name=FIRST)
        with pytest.raises(StateError, match="this node was retired"):
            await world.call(FIRST, "token_revoke", id=token)
        for operation in ("revoke", "invite_cancel", "org_reject", "workload_remove"):
            with pytest.raises(StateError, match="this node was retired"):
                await world.call(FIRST, operation, name="app")
        for operation, arguments in (
            ("project_unshare", {}),
            ("project_bind", {}),
            ("project_switch", {"is_off": True}),
        ):
            with pytest.raises(StateError, match="this node was retired"):
                await Clone(world, FIRST).call(operation, **arguments)
        await world.advance(5)
        assert await world.node(FIRST).standbys.catch_up() == [STANDBY]
        findings = str((await world.call(FIRST, "doctor"))["findings"])
        assert "hive retire NAME --from HOME" in findings
        assert "standby_unreached" not in findings

    with_standby(scenario)
