"""Operators and policies act on a pool as on one node."""

import pytest

from hive.errors import HiveError, Refused, StoreError, Unauthenticated
from simulations.nodes import operators
from simulations.nodes.pools.templates import POOL, await_ready
from tests.node.pool.test_staging import cut_off_after_staging, recover, texts

pytestmark = pytest.mark.integration

PLACE = {"namespace": "acme/records"}
SUBJECT = "Zelda Quux"


async def new_token(world, name, agent):
    rights = [{"prefix": "acme", "actions": ["recall", "remember"]}]
    await world.call(name, "agent_issue", name=agent, capabilities=rights)
    return (await world.machines[name].call("token_create", None, {"agent": agent}, None))["token"]


async def set_policy(world, rules):
    if not world.node("acme-1").governance.is_enabled:
        await operators.enable_governance(world.machines["acme-1"])
    drafted = await world.call("acme-1", "governance_draft", action="voters", voters=POOL)
    await world.call("acme-1", "governance_apply", charter=drafted["charter"])
    await world.advance(5)
    source = f'namespace = "acme/records"\n{rules}'
    await world.call("acme-1", "policy_propose", source=source, approve=True)
    await world.advance(2)


def test_a_revocation_and_an_erasure_hold_at_once_on_a_distant_node(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        token = await new_token(world, follower, "scribe")
        await world.call(other, "remember", None, token, text=f"{SUBJECT} is ill")
        world.set_line(other, delay_ms=100)
        await world.call(follower, "revoke", name="scribe", reason="retired")
        with pytest.raises(HiveError, match="revoked"):
            await world.call(other, "list", None, token)
        world.cut(follower, other)
        await world.advance(4)
        await world.call(follower, "subject_erase", term=SUBJECT, allow_broad=True, dry_run=False)
        assert await texts(world, other) == []


def test_an_operators_search_has_all_acknowledged_writes_or_warns(in_pool, tmp_path):
    @in_pool
    async def _(world, primary, follower, other):
        world.partition(follower)
        await world.call(primary, "remember", text=f"{SUBJECT} is ill")
        backup = await world.call(follower, "backup", path=str(tmp_path / "backup"))
        assert "may lack the pool's latest writes" in backup["warnings"][-1]
        await recover(world)
        world.partition(follower)
        await world.call(primary, "remember", text=f"{SUBJECT} is well")
        world.heal()
        assert len((await world.call(follower, "subject_find", term=SUBJECT))["entries"]) == 2


def test_pending_writes_are_withdrawn_and_approved_after_a_handover(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        legal = await new_token(world, primary, "legal")
        scribe = await new_token(world, primary, "scribe")
        approval = 'approvers = ["acme/legal"]\nthreshold = 1\nactions = ["remember"]'
        await set_policy(world, f"[approval]\n{approval}")
        for number in range(4):
            with pytest.raises(Refused, match="pending action"):
                await world.call(primary, "remember", None, scribe, text=str(number), **PLACE)
        kept, *dropped = (await world.call(other, "policy_pending", None, legal))["actions"]
        await world.stop(primary)
        await world.restart(primary)
        await await_ready(world)
        for name, action in zip(POOL, dropped, strict=True):
            done = await world.call(name, "policy_withdraw", None, scribe, id=action["id"])
            assert done["state"] == "withdrawn"
        await world.call(follower, "policy_approve", None, legal, id=kept["id"])
        assert len(await texts(world, other)) == 1


def test_the_next_primary_finishes_a_write_under_a_policy(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await set_policy(world, "retention_days = 9")
        cut_off_after_staging(world, primary, None)
        with pytest.raises(HiveError, match="may have"):
            await world.call(primary, "remember", text="staged", **PLACE)
        await await_ready(world, [follower, other])
        assert await texts(world, follower) == ["staged"]


def test_a_token_revoked_on_a_full_primary_ends_in_the_whole_pool(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        token = await new_token(world, follower, "scribe")
        world.fill_disk(primary)
        with pytest.raises(StoreError, match="disk is full"):
            await world.call(primary, "token_revoke", id=token)
        for node in (primary, follower, other):
            with pytest.raises(Unauthenticated):
                await world.call(node, "remember", None, token, text="By the revoked token")
