"""The steps that `retire` and `revoke --reason retired` share."""

import shutil

import pytest

from hive.node import config
from hive.node.retirement.keys import held_keys
from tests.support.node.shared_agents_world import (
    FIRST,
    STANDBY,
    issue,
    promote_second,
    token_of,
    works,
)

pytestmark = pytest.mark.integration


def test_revoke_hands_over_the_vote_and_the_keys(in_world):
    async def scenario(world):
        keys = held_keys(world.node(FIRST))
        plan = await world.call(FIRST, "retire", name=FIRST, plan_only=True)
        done = await world.call(FIRST, "revoke", name=FIRST, reason="retired")
        standby = world.node(STANDBY)
        assert (done["actions"], done["warnings"]) == (plan["actions"], [])
        assert done["left_behind"] == plan["left_behind"] == ["Settings (config.toml)"]
        assert bytes.fromhex(done["revocation"]) in standby.trust.revocation_ids()
        assert held_keys(standby) == keys
        assert [voter.name for voter in standby.governance.status().voters] == [STANDBY]

    in_world(scenario, names=(FIRST, STANDBY), setup=promote_second)


def test_a_copy_that_drains_its_original_has_its_tokens_and_revocations(in_world):
    async def scenario(world):
        original = world.node(FIRST).own.inception.hex()
        revoked = await issue(world, FIRST, "bot")
        await world.stop(FIRST)
        copy = world.add("acme-3")
        shutil.copytree(world.machines[FIRST].home.path, copy.home.path, dirs_exist_ok=True)
        seeds = (world.machines[FIRST].listen,)
        config.amend(copy.home.config_file, listen=copy.ip, advertise="", bootstrap=seeds)
        await world.restart(FIRST)
        await world.call(FIRST, "revoke", name="bot")
        token = await token_of(world, FIRST, "me")
        await world.restart("acme-3")
        await world.advance(10)
        assert (await world.call("acme-3", "confirm_revocations", dry_run=True))["was_unconfirmed"]
        await world.call("acme-3", "retire", name=original)
        state = await world.call("acme-3", "confirm_revocations", dry_run=True)
        assert not state["was_unconfirmed"]
        assert await works(world, "acme-3", token)
        assert not await works(world, "acme-3", revoked)

    in_world(scenario, names=(FIRST, "acme-2"))
