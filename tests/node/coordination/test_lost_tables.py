"""Coordinated keys without their table: after its loss, and in a move. In virtual time."""

# ruff: noqa: F401, F811 - imported fixtures
from contextlib import contextmanager
from functools import partial

import pytest

from hive.protocol.coordination.service import Coordination
from simulations.nodes import homes
from simulations.nodes.coordination.templates import NAMESPACE
from tests.node.coordination.test_coordination import (
    ALL,
    exported,
    issue,
    never_committed,
    run,
    set_policy,
    states,
    value,
)

pytestmark = pytest.mark.integration
KEYS = "kept", "popped", "replaced", "erased", "expired", "failed"
VALUES = ["kept", None, "bell's", None, None, None]


@contextmanager
def only_replica(world, node):
    with pytest.MonkeyPatch.context() as patch:
        peers = [world.node(node).own.peer]
        patch.setattr(Coordination, "storing", lambda *_: peers)
        yield


async def change_keys(world, never_committed):
    """acme writes the keys and bell changes them. Nothing reads them afterwards."""
    call = partial(world.call, namespace=NAMESPACE)
    await call("acme-2", "remember_many", items=[{"text": x, "key": x} for x in KEYS[:5]])
    with never_committed():
        items = [{"text": "lost", "key": x} for x in ("kept", "failed")]
        await call("acme-2", "remember_many", items=items)
    await world.advance(40)
    await call("bell-1", "remember", text="bell's", key="replaced")
    await call("bell-1", "remember", text="brief", key="expired", ttl_s=5)
    erased = await call("bell-1", "remember", text="brief", key="erased")
    await world.advance(3)
    await world.call("bell-1", "forget", ids=[erased["id"]])
    await call("bell-1", "forget", key="popped")
    await world.advance(10)


@pytest.mark.parametrize("is_coordinated", [True, False])
def test_no_version_revives_when_the_table_is_lost(run, never_committed, is_coordinated):
    @run
    async def _(world):
        with only_replica(world, "acme-2"):
            await change_keys(world, never_committed)
            await world.remove("acme-2")
        if not is_coordinated:
            await set_policy(world, NAMESPACE, "")
        await world.revoke_node("acme-2")
        await world.crash("acme-1")
        await world.settle()
        await world.advance(20)
        own = ["kept"] + [None] * 5
        assert [await value(world, "acme-1", NAMESPACE, x) for x in KEYS] == (
            VALUES if is_coordinated else own
        )
        assert sorted((await exported(world, "acme-1", NAMESPACE))[0]) == ["bell's", "kept"]
        if is_coordinated:
            call = partial(world.call, "cora-1", namespace=NAMESPACE, key="popped")
            await call("remember", text="again", if_absent=True)
            assert "warnings" not in await call("get")


@pytest.mark.release
def test_no_version_revives_while_no_replica_answers_after_the_end(
    run, never_committed, monkeypatch
):
    """A replica of protocol 8 ignores the request for a closed table."""

    @run
    async def _(world):
        await change_keys(world, never_committed)
        with monkeypatch.context() as patch:
            patch.setattr(Coordination, "_read_closed", lambda *_: None)
            await set_policy(world, NAMESPACE, "")
            await world.advance(5)
            expected = {"kept": "current", "bell's": "current"}
            assert await states(world, "acme-1", NAMESPACE) == expected
        await world.advance(20)
        assert await states(world, "acme-1", NAMESPACE) == expected


def test_a_removal_reaches_a_node_that_is_restored_from_an_older_backup(run):
    @run
    async def _(world):
        call = partial(world.call, namespace=NAMESPACE)
        with only_replica(world, "acme-2"):
            await call("acme-2", "remember_many", items=[{"text": x, "key": x} for x in "abc"])
            await homes.back_up(world.machines["acme-2"])
            await call("bell-1", "remember", text="bell's", key="b")
            for key in "ab":
                await call("bell-1", "forget", key=key)
            await world.settle()
            former = world.node("acme-2").own.inception.hex()
            await homes.lose_disk(world.machines["acme-2"])
        await world.settle()
        kept = [world.node("acme-2").own.inception.hex()]
        await world.call("acme-1", "revoke", name=former, wait_s=1, reason="retired", keep=kept)
        await world.advance(20)
        for node in ("acme-2", "cora-1"):
            assert [await value(world, node, NAMESPACE, x) for x in "abc"] == [None, None, "c"]
        assert "was lost" in (await call("acme-2", "get", key="c"))["warnings"][0]


def test_a_move_without_the_orderer_revives_no_version(run, never_committed):
    @run
    async def _(world):
        await change_keys(world, never_committed)
        assert "warnings" not in await world.call("cora-1", "move_survey")
        await world.stop("acme-1")
        survey = await world.machines["acme-1"].call_stopped("move_survey", None, {})
        assert "keys there (1) move even if" in survey["warnings"][0]
        await homes.found_and_move(world.machines["acme-1"])
        assert await states(world, "acme-1", "", include_superseded=True) == {"kept": "current"}


def test_a_removal_record_that_was_cut_off_can_be_restored(run):
    @run
    async def _(world):
        call = partial(world.call, namespace=NAMESPACE, key="k")
        with only_replica(world, "bell-1"):
            await issue(world, "acme-2", "scribe", "commons", ALL)
            await world.call("acme-2", "remember", text="x", namespace="commons", agent="scribe")
            await call("bell-1", "remember", text="bell's")
            await world.settle()
            world.partition("acme-1")
            await call("acme-2", "forget", agent="scribe")
            await world.revoke_agent("acme-2", "scribe")
            await world.settle()
        assert (await world.call("acme-2", "cut_off_restore", all=True))["restored_count"] == 1
