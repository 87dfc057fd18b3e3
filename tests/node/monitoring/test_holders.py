"""Reports on holders, and on what a node receives, are true."""

import re
from functools import partial

import pytest

from hive.errors import Refused, StateError
from simulations.nodes import operators

pytestmark = pytest.mark.integration
FIRST = "acme-1"
ALONE = {"names": (FIRST,), "is_governed": False}
PARTNERS = (FIRST, "bell-1")


async def replication(world, namespace, node=FIRST):
    rows = (await world.call(node, "status"))["replication"]
    return next(row for row in rows if row["namespace"] == namespace)


@pytest.mark.parametrize("is_governed", [False, pytest.param(True, marks=pytest.mark.release)])
def test_a_writer_holds_only_what_its_rights_cover(in_world, is_governed):
    @partial(in_world, names=(FIRST,), is_governed=is_governed)
    async def _(world):
        call = partial(world.call, FIRST)
        rights = [{"prefix": "acme/kiosk", "actions": ["remember", "recall"]}]
        invite = await call("invite", name="acme-2", writer=True, capabilities=rights)
        await operators.join_node(world.add("acme-2"), invite["invite"])
        await world.advance(5)
        await call("remember", text="Tea", namespace="acme/kiosk", durability="quorum:2")
        await call("remember", text="The board meets in May", namespace="acme/board")
        assert (await replication(world, "acme/kiosk"))["holders"] == 2
        with pytest.raises(StateError, match="several nodes hold"):
            await call("claim", name="task-17", namespace="acme/kiosk")
        assert len(world.node("acme-2").writes.holders("acme/board")) == 2

        for task in ("while it runs", "after it has stopped"):
            assert (await replication(world, "acme/board"))["holders"] == 1
            await call("claim", name=task, namespace="acme/board")
            with pytest.raises(Refused, match="nothing was written"):
                await call("remember", text="Sold", namespace="acme/board", durability="quorum:2")
            assert "only acme-1 has acme/board" in str(await call("doctor"))
            await world.stop("acme-2")


@pytest.mark.parametrize(("other", "is_killed"), [("acme-2", True), ("bell-1", False)])
def test_a_restart_keeps_what_was_confirmed(in_world, other, is_killed):
    @partial(in_world, names=(FIRST, other), is_governed=False)
    async def _(world):
        write = partial(world.call, FIRST, "remember", namespace="commons")
        for text in ("One", "Two"):
            await write(text=text, durability="quorum:2")
        if is_killed:
            await world.advance(6)
        await world.crash(other)
        await write(text="Only here")
        await (world.crash if is_killed else world.stop)(FIRST)
        await world.restart(FIRST)
        assert (await replication(world, "commons"))["at_risk"] == 1
        if other == "acme-2":
            await world.call(FIRST, "revoke", name=other, wait_s=1)
            await world.advance(2)
            assert (await replication(world, "commons"))["at_risk"] == 3


def test_a_standby_that_gets_a_partners_writes_does_not_deny_it(in_world):
    @partial(in_world, names=PARTNERS, is_governed=False)
    async def _(world):
        await operators.enrol_standby(world.machines[FIRST], world.add("acme-2"))
        await world.settle()
        await world.await_first_catch_ups()
        await world.crash(FIRST)
        await world.advance(60)
        await world.call("bell-1", "remember", text="The pump is serviced", namespace="commons")
        await world.advance(2)
        answer = await world.call("acme-2", "list", namespace="commons")
        assert len(answer["memories"]) == 1
        (warning,) = answer["warnings"]
        assert "lost contact with other nodes of its organisation" in warning
        await world.crash("bell-1")
        await world.advance(60)
        assert "does not receive" in str((await world.call("acme-2", "list"))["warnings"])


def test_nodes_that_lost_the_issuer_but_not_each_other_do_not_deny_it(in_world):
    @partial(in_world, names=(*PARTNERS, "cora-1"), is_governed=False)
    async def _(world):
        await world.crash(FIRST)
        await world.advance(60)
        (warning,) = (await world.call("bell-1", "list", namespace="commons"))["warnings"]
        assert "lost contact with the freshness issuers" in warning
        with pytest.raises(Refused, match="issuer node of acme") as refusal:
            await world.call("bell-1", "remember", text="Stale", namespace="commons")
        assert "acme should then add a standby" in refusal.value.hint
        assert "hive org holders" in refusal.value.hint


@pytest.mark.parametrize("namespace", ["acme", "commons"])
def test_the_hint_for_a_condition_leaves_plain_writes_working(in_world, namespace):
    @partial(in_world, **ALONE)
    async def _(world):
        await operators.enrol_standby(world.machines[FIRST], world.add("acme-2"))
        await world.settle()
        put = partial(world.call, FIRST, "remember", text="Open", key="task-17", if_absent=True)
        with pytest.raises(StateError) as refusal:
            await put(namespace=namespace)
        lines = re.findall(r"`(\w+ = [^`]+)`", refusal.value.hint)
        source = "\n".join(lines)
        await world.call(FIRST, "policy_propose", source=source, approve=True, wait_s=30)
        await world.settle()
        await put(namespace=lines[0].split('"')[1])
        await world.stop(FIRST)
        await world.advance(15)
        await world.call("acme-2", "remember", text="Prices are in cents", namespace=namespace)
