"""A pending action meets the memory as it is at approval, and erasure reaches held drafts."""

from functools import partial

import pytest
import trio

from hive.errors import NotPermitted, QuorumNotMet, Refused
from tests.api.erasure.erasure_world import BOTH, EDITS, FORGETS, SECRET, WRITES, scenario


def test_no_receipt_is_signed_until_a_draft_has_left_the_file(monkeypatch):
    @scenario
    async def _(world, one, two):
        id = await one.write(SECRET, EDITS)
        await one.request("update", id=id, tags=["reviewed"])
        with monkeypatch.context() as stuck:
            stuck.setattr(world.node("acme-1").peer.policy.held_writes, "_clear", lambda *_: [])
            await one.forget(ids=[id])
            assert await one.traces()
            assert (await one.receipts(id))["acme-1"] == "pending"
        await world.advance(1)
        await world.crash("acme-1")
        await world.restart("acme-1")
        assert world.node("acme-1").storage.eraser.pending_count == 1
        assert (await one.receipts(id))["acme-1"] == "pending"
        assert not await one.traces()
        assert (await one.receipts(id))["acme-1"] == "erased"


def test_an_approved_forget_follows_up_on_a_new_text_and_the_certificate_waits():
    @scenario
    async def _(world, one, two):
        id = await one.write(SECRET, FORGETS)
        erased = await one.subject_erase(term=SECRET)
        await world.settle()
        await two.update(id=id, text=f"{SECRET} has moved")
        await world.settle()
        approved = await one.policy_approve(id=erased["pending_actions"][0])
        assert approved["follow_up"][:16] in approved["warnings"][0]
        assert await two.traces()
        assert await one.outstanding(erased) == ["not forgotten (1 of 2 entries)"]
        assert not (await one.forget_status(id=id))["certificate"]["is_complete"]
        await one.policy_approve(id=approved["follow_up"])
        assert any("acme-2 of acme: pending" in each for each in await one.outstanding(erased))
        assert not await two.traces()
        assert not await one.outstanding(erased)
        assert not world.files_containing("acme-1", SECRET)


def test_an_approved_forget_takes_a_tag_that_was_added_meanwhile():
    @scenario
    async def _(world, one, two):
        id = await one.write(SECRET, FORGETS)
        erased = await one.subject_erase(term=SECRET)
        await one.update(id=id, tags=["erasure-requested"])
        assert "follow_up" not in await one.policy_approve(id=erased["pending_actions"][0])
        assert not await two.traces()
        assert not await one.outstanding(erased)
        assert not world.files_containing("acme-1", SECRET)


def test_each_kind_of_forget_reaches_a_new_draft_on_another_node():
    @scenario
    async def _(world, one, two):
        write = partial(two.request, "remember", namespace=WRITES)
        kept = await write(text="unrelated")
        routes = {
            await write(text=SECRET, key="k"): partial(one.forget, key="k"),
            await write(text=SECRET, tags=["t"]): partial(one.forget_matching, tags=["t"]),
            await write(text=f"{SECRET} x"): partial(one.forget_matching, contains=f"{SECRET} X"),
            await write(text=SECRET, scope_id="Bo"): partial(one.forget_matching, scope_id="Bo"),
        }
        for action, forget in routes.items():
            problem = f"may not forget the pending write {action}"
            if "key" in forget.keywords:
                refused = await forget(namespace=WRITES, agent="clerk")
                assert not refused["forgets"]
                assert problem in refused["warnings"][0]
            else:
                with pytest.raises(NotPermitted, match=problem):
                    await forget(namespace=WRITES, agent="clerk")
            done = await forget(namespace=WRITES)
            assert [each[:16] for each in done["pending_writes"]] == [action]
            await world.advance(1)
        assert [x["id"][:16] for x in (await one.policy_pending())["actions"]] == [kept]
        assert not await two.traces()


def test_a_forget_without_authority_does_not_drop_a_draft(monkeypatch):
    monkeypatch.setattr("hive.api.erasure.steps.related.require_droppable", lambda *_: None)

    @scenario
    async def _(world, one, two):
        action = await two.request("remember", text="x", namespace=WRITES, key="k")
        assert (await one.forget(key="k", namespace=WRITES, agent="clerk"))["forgets"]
        await world.advance(1)
        assert await two.state(action) == "pending"


def test_a_case_is_incomplete_until_an_absent_node_has_erased_its_draft():
    @scenario
    async def _(world, one, two):
        await one.write(SECRET, "acme/notes")
        action = await two.request("remember", text=f"Call {SECRET}", namespace=WRITES)
        await world.crash("acme-2")
        erased = await one.subject_erase(term=SECRET)
        assert f"{action} was not searched" in erased["warnings"][0]
        await world.settle()
        assert await two.traces()
        assert await one.outstanding(erased) == ["not searched (1 of 2 entries)"]
        (entry,) = (await one.subject_export(term=SECRET))["entries"]
        assert (entry["state"], entry["content"]["text"]) == ("pending", f"Call {SECRET}")
        assert (await one.subject_erase(term=SECRET))["case"] == erased["case"]
        await world.advance(1)
        assert await one.outstanding(erased) == ["acme-2 of acme: pending (1 of 2 entries)"]
        assert not await two.traces()
        assert not await one.outstanding(erased)


def test_a_draft_that_is_approved_before_its_forget_is_followed_up():
    @scenario
    async def _(world, one, two):
        action = await two.request("remember", text=SECRET, namespace=BOTH)
        erased = await one.subject_erase(term=SECRET)
        await one.policy_approve(id=action)
        approved = await one.policy_approve(id=erased["pending_actions"][0])
        assert await one.outstanding(erased) == ["not forgotten (1 of 1 entries)"]
        await one.policy_approve(id=approved["follow_up"])
        assert not await two.traces()
        assert not await one.outstanding(erased)


def test_a_late_edit_of_a_forgotten_text_suspends_the_receipt():
    @scenario
    async def _(world, one, two):
        id = await one.write(SECRET, "acme/notes")
        await world.settle()
        world.partition("acme-2")
        await two.update(id=id, tags=["late"])
        await one.forget(ids=[id])
        assert not await one.traces()
        assert (await one.receipts(id))["acme-1"] == "erased"
        world.node("acme-2").graph.erase_bodies = lambda ids: None  # so that it sends the text
        await world.settle()
        assert world.files_containing("acme-1", SECRET)
        assert (await one.receipts(id))["acme-1"] == "pending"
        assert not await one.traces()
        assert (await one.receipts(id))["acme-1"] == "erased"


def test_a_draft_whose_proposal_never_reached_the_log_is_erased_too():
    @scenario
    async def _(world, one, two):
        world.partition("acme-2")
        with trio.move_on_after(0.2):
            await two.write(SECRET, WRITES)
        assert [x["state"] for x in (await two.subject_erase(term=SECRET))["entries"]] == [
            "pending"
        ]
        with pytest.raises(QuorumNotMet):
            await two.write(SECRET, WRITES)
        assert not await two.traces()


@pytest.mark.integration
def test_a_full_disk_refuses_a_write_that_needs_approval_like_any_other():
    @scenario
    async def _(world, one, two):
        id = await one.write(SECRET, EDITS)
        world.fill_disk("acme-1")
        with pytest.raises(Refused, match=r"the disk is full.*store_failed") as raised:
            await one.update(id=id, tags=["reviewed"])
        assert raised.value.is_retryable
        world.repair_disk("acme-1")
        await world.advance(2)
        assert await one.request("update", id=id, tags=["reviewed"])
