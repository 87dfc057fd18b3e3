"""A rotated key reaches a standby whose inviter cannot pass it on."""

import pytest

from hive.node.retirement.keys import held_keys
from simulations.nodes import homes, operators
from tests.support.node.shared_agents_world import (
    FIRST,
    STANDBY,
    with_standby,
)

pytestmark = pytest.mark.integration


@pytest.mark.parametrize("inviter", ["off", "retired"])
def test_a_rotated_key_reaches_a_standby_that_another_invited(inviter):
    async def scenario(world):
        await operators.enrol_standby(world.machines[STANDBY], world.add("acme-3"))
        await world.advance(5)
        if inviter == "retired":
            await world.call(FIRST, "retire", name=STANDBY)
        await world.remove(STANDBY)
        await world.crash(FIRST)
        await world.settle()
        assert "warnings" not in await world.call(FIRST, "org_rotate", key="issuer")
        await world.advance(40)
        assert held_keys(world.node("acme-3")) == ("issuer",)

    with_standby(scenario)


def test_a_rotation_names_a_restored_standby_and_a_new_invite_gives_it_the_key():
    async def scenario(world):
        standby = world.machines[STANDBY]
        former = world.node(STANDBY).own.inception.hex()
        await homes.back_up(standby)
        await homes.restore_original(standby)
        await world.settle()
        await world.call(FIRST, "retire", name=former, accept_losses=True)
        (warning,) = (await world.call(FIRST, "org_rotate", key="issuer"))["warnings"]
        assert f"not to {STANDBY}." in warning
        await world.advance(5)
        assert held_keys(world.node(STANDBY)) == ()
        await operators.promote(world.machines[FIRST], standby)
        assert held_keys(world.node(STANDBY)) == ("issuer",)

    with_standby(scenario)
