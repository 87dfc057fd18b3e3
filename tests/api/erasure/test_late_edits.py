"""A forget also takes the updates that another node made before it heard of the forget."""

import pytest

from hive.api.erasure.steps import checking
from tests.api.erasure.erasure_world import FORGETS, SECRET, scenario
from tests.support.node import offline

SHARED = "commons/notes"


async def come_to_rest(world):
    await world.settle()
    await world.advance(5)
    await world.settle()


async def apart(world, one, namespace=SHARED, **fields):
    """Stores a memory on every node, and then disconnects the second one."""
    id = await one.write(f"{SECRET} rests at noon", namespace, **fields)
    await world.settle()
    world.partition("acme-2")
    return id


@pytest.mark.parametrize(
    ("operation", "selection"),
    [
        ("forget", None),
        ("forget_matching", {"contains": "noon"}),
        ("subject_erase", {"term": SECRET}),
    ],
)
def test_concurrent_updates_are_erased_on_every_node(operation, selection):
    @scenario
    async def _(world, one, two):
        await one.write("A bystander", SHARED)
        id = await apart(world, one)
        await getattr(one, operation)(**selection or {"ids": [id]})
        await two.update(id=id, tags=["keeps the text"])
        await two.update(id=id, text=f"{SECRET} rests at one")
        await two.update(id=id, text=f"{SECRET} rests at two")
        await come_to_rest(world)
        for name in world.names:
            listed = (await world.call(name, "list", include_superseded=True))["memories"]
            assert [each["text"] for each in listed] == ["A bystander"]
            await world.call(name, "compact")
            assert not world.files_containing(name, SECRET)


def test_a_write_under_a_key_survives():
    @scenario
    async def _(world, one, two):
        await apart(world, one, key="rest")
        await two.write("Somebody rests at one", SHARED, key="rest")
        await one.forget(key="rest", namespace=SHARED)
        await come_to_rest(world)
        assert await one.texts(SHARED) == await two.texts(SHARED) == ["Somebody rests at one"]


def test_what_survived_a_forget_without_the_mark_stays_and_can_be_updated(monkeypatch):
    @scenario
    async def _(world, one, two):
        id = await apart(world, one)
        await two.update(id=id, text="Somebody rests at one")
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(checking, "ending", lambda draft: draft)
            await one.forget(ids=[id])
        await come_to_rest(world)
        await one.update(id=id, text="Somebody rests at two")
        await world.crash("acme-1")
        await world.restart("acme-1")
        await come_to_rest(world)
        assert await one.texts(SHARED) == await two.texts(SHARED) == ["Somebody rests at two"]


def test_a_node_that_stopped_before_its_second_forget_writes_it_after_a_start(monkeypatch):
    async def do_nothing(*_):
        pass

    @scenario
    async def _(world, one, two):
        id = await apart(world, one)
        await two.update(id=id, text=f"{SECRET} rests at one")
        await one.forget(ids=[id])
        with monkeypatch.context() as stuck:
            stuck.setattr("hive.api.erasure.late_edits.LateEdits._forget_if_late", do_nothing)
            await come_to_rest(world)
        assert await two.texts(SHARED)
        await world.crash("acme-2")
        await world.restart("acme-2")
        await come_to_rest(world)
        assert await one.texts(SHARED) == await two.texts(SHARED) == []


def test_approvers_get_one_request_for_the_late_edit():
    @scenario
    async def _(world, one, two):
        id = await apart(world, one, FORGETS)
        await two.update(id=id, text=f"{SECRET} rests at one")
        await one.policy_approve(id=await one.request("forget", ids=[id]), wait_s=0)
        await world.advance(5)
        await come_to_rest(world)
        (action,) = (await one.policy_pending())["actions"]
        await one.policy_approve(id=action["id"])
        await come_to_rest(world)
        assert await one.texts(FORGETS) == await two.texts(FORGETS) == []


def test_a_queued_update_is_erased_in_its_outbox():
    @offline.run
    async def _(world, laptop, office):
        id = (await office("remember", text=f"{SECRET} rests at noon"))["id"]
        await offline.disconnect(world)
        for hour in ("one", "two"):
            assert (await laptop("update", id=id, text=f"{SECRET} rests at {hour}"))["queued"]
        await office("forget", ids=[id])
        await offline.reconnect(world)
        assert (await offline.texts(office), await offline.states(laptop)) == ([], {})
        await laptop("compact")
        assert not world.files_containing(offline.LAPTOP, SECRET)
