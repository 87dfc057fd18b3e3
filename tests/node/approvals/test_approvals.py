from functools import partial

import pytest

from hive.errors import StateError
from hive.protocol.policy.held_writes import HeldWrite, HeldWriteV2
from hive.protocol.ports import DropMeta, PutMeta
from tests.api.erasure.erasure_world import EDITS, FORGETS, SECRET, WRITES, scenario


def test_a_forget_drops_the_drafts_that_build_on_the_memory_on_both_nodes():
    @scenario
    async def _(world, one, two):
        id = await one.write(SECRET, EDITS)
        await world.settle()
        actions = [
            await one.request("update", id=id, tags=["reviewed"]),
            await two.request("update", id=id, text=f"{SECRET}, again"),
            await two.request("kg_invalidate", id=id, reason=f"not {SECRET}"),
            await two.request("dispute", id=id, because=f"not {SECRET}"),
        ]
        await one.forget(ids=[id])
        assert not await one.traces()
        with pytest.raises(StateError, match="withdrawn"):
            await one.policy_approve(id=actions[0])
        await world.advance(2)
        assert [await one.state(each) for each in actions] == ["withdrawn"] * 4
        assert "was forgotten" in (await two.policy_action(id=actions[1]))["note"]
        assert await one.receipts(id) == {"acme-1": "erased", "acme-2": "pending"}
        assert not await two.traces()
        assert set((await one.receipts(id)).values()) == {"erased"}


def test_a_node_with_a_full_disk_shows_no_draft_that_a_forget_has_reached():
    @scenario
    async def _(world, one, two):
        id = await one.write(SECRET, EDITS)
        await world.settle()
        edit = await two.request("update", id=id, tags=["reviewed"])
        write = await two.request("remember", text=SECRET, namespace=WRITES)
        other = await two.request("remember", text="kept", namespace=WRITES)
        world.fill_disk("acme-2")
        await one.forget(ids=[id])
        await one.forget(ids=[write])
        await world.advance(2)
        for node in (one, two):
            for action in (edit, write):
                assert SECRET not in str(await node.policy_action(id=action))
            assert (await node.policy_action(id=other))["content"]


def test_conditions_are_checked_when_an_absent_node_learns_of_the_approvals():
    @scenario
    async def _(world, one, two):
        put = partial(two.request, "remember", key="k", namespace=EDITS, check_locally=True)
        lock = {"key": "lock", "if_absent": True, "check_locally": True}
        claim = partial(two.request, "remember", namespace=WRITES, **lock)
        first = await two.write("0", EDITS, key="k")
        expected = {
            await put(text="1", if_version=first): "done",
            await put(text="2", if_version=first): "stale",
            await two.request("update", id=first, tags=["late"]): "stale",
            await two.request("kg_invalidate", id=first): "stale",
            await put(text="3"): "done",
            await claim(text="ann"): "done",
            await claim(text="bo"): "stale",
        }
        items = [{"key": key, "text": f"new {key}", "if_absent": True} for key in ("lock", "x")]
        batch = {"items": items, "once": True, "check_locally": True}
        expected[await two.request("remember_many", namespace=WRITES, **batch)] = "done"
        await world.crash("acme-2")
        for action in expected:
            await one.policy_approve(id=action, wait_s=0)
            await world.advance(0.01)
        await world.settle()
        await world.advance(3)
        assert {each: await two.state(each) for each in expected} == expected
        history = await one.history(key="k", namespace=EDITS)
        assert [each["text"] for each in history["memories"]] == ["3", "1", "0"]
        assert await one.texts(WRITES) == ["ann", "new x"]


def test_an_invalidation_outlives_an_edit_of_tags_and_a_second_edit_is_withdrawn():
    @scenario
    async def _(world, one, two):
        id = await one.write("The pump leaks", EDITS)
        ending = await one.request("kg_invalidate", id=id)
        first, second = [await one.request("update", id=id, tags=[tag]) for tag in "ab"]
        await one.policy_approve(id=first)
        with pytest.raises(StateError, match="the memory has changed"):
            await one.policy_approve(id=second)
        assert (await one.policy_approve(id=ending))["state"] == "done"
        assert not (await one.policy_pending())["actions"]


def test_a_repeat_with_a_relative_time_is_one_action_which_ends_with_the_expiry():
    @scenario
    async def _(world, one, two):
        write = partial(one.request, "remember", text=SECRET, namespace=WRITES, once=True)
        (short,) = {await write(ttl_s=3, valid_from_ms="now") for _ in range(3)}
        long = await write(ttl_s=3_600, valid_from_ms="now")
        assert long != short
        await one.policy_reject(id=long)
        await world.advance(4)
        assert "expiry has passed" in (await one.policy_action(id=short))["note"]
        assert world.node("acme-1").storage.eraser.pending_count == 2
        assert not await one.traces()


def test_a_conditional_forget_is_dropped_when_the_key_changes():
    @scenario
    async def _(world, one, two):
        id = await one.write("old", FORGETS, key="k")
        action = await one.request(
            "forget", key="k", namespace=FORGETS, if_version=id, check_locally=True
        )
        await one.write("new", FORGETS, key="k")
        with pytest.raises(StateError, match="the memory has changed"):
            await one.policy_approve(id=action)
        assert len((await one.history(id=id))["memories"]) == 2


def test_drafts_in_the_first_format_are_checked_too():
    @scenario
    async def _(world, one, two):
        secret, plain = await two.write(SECRET, EDITS), await two.write("a", EDITS, key="k")
        actions = [
            await two.request("update", id=secret, tags=["t"]),
            await two.request("remember", text="b", namespace=EDITS, key="k"),
            await two.request(
                "remember", text="c", namespace=EDITS, key="k", if_version=plain, check_locally=True
            ),
        ]
        store = world.node("acme-2").store
        for slot in (f"held-write/{number}" for number in range(3)):
            held = HeldWriteV2.from_body_untrusted(store.meta(slot))
            old = HeldWrite(held.proposal, held.sequence, held.drafts)
            store.apply([PutMeta(slot, old.to_body()), DropMeta("held-write-drops")])
        await world.crash("acme-2")
        await one.forget(ids=[secret])
        await world.settle()
        await one.policy_approve(id=actions[1])
        await world.advance(2)
        assert [await one.state(each) for each in actions] == ["withdrawn", "done", "withdrawn"]
        assert not await two.traces()


def test_the_write_of_a_revoked_agent_is_dropped_at_its_approval():
    @scenario
    async def _(world, one, two):
        action = await one.request("remember", text=SECRET, namespace=WRITES, agent="clerk")
        await world.revoke_agent("acme-1", "clerk")
        assert (await one.policy_approve(id=action))["state"] == "stale"
        assert not await one.traces()


def test_the_actions_whose_drafts_were_lost_in_a_revert_end():
    @scenario
    async def _(world, one, two):
        action = await two.request("remember", text="x", namespace=WRITES)
        approved = await two.request("remember", text="y", namespace=WRITES)
        await world.crash("acme-2")
        await one.policy_approve(id=approved, wait_s=0)
        await world.revert("acme-2")
        await world.settle()
        await world.advance(33)
        assert [await two.state(each) for each in (action, approved)] == ["withdrawn", "stale"]
        assert not (await one.policy_pending())["actions"]
