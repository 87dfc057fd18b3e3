"""The outbox on whole nodes. acme-2 is the laptop."""

import pytest

from hive.errors import ConfigError, Conflict, HiveError, NotFound, Refused, StateError
from hive.node.outbox import queue
from tests.support.node.offline import LAPTOP, disconnect, reconnect, run, set_policy, states, texts


def test_writes_of_an_expired_laptop_survive_a_crash_and_keep_their_ids():
    @run
    async def _(world, laptop, office):
        await laptop("remember", text="The canteen opens at noon")
        await disconnect(world, days=3)
        first = await laptop("remember", text="Pump seven leaks", tags=["pump"])
        assert first["queued"]
        assert "durability" not in first
        await laptop("update", id=first["id"], text="Pump seven is repaired")
        await laptop("link", subject=first["id"], relation="about", object="pump 7")
        await world.crash(LAPTOP)
        await world.restart(LAPTOP)

        hit = (await laptop("recall", text="which pump was repaired?"))["hits"][0]
        assert (hit["text"], hit["state"]) == ("Pump seven is repaired", "queued")
        assert (await laptop("get", id=first["id"]))["id"] == hit["id"]
        assert len((await laptop("history", id=first["id"]))["memories"]) == 2
        page = await laptop("list", count=1, must_see=[first["id"]])
        assert page["memories"][0]["queued"]
        assert await texts(laptop, cursor=page["cursor"]) == ["The canteen opens at noon"]
        assert await texts(laptop, tags=["valve"]) == []
        assert await texts(laptop, agent="other") == ["The canteen opens at noon"]
        with pytest.raises(StateError, match="outbox"):
            await laptop("wait_durable", ids=[first["id"]])

        await reconnect(world)
        assert await states(laptop) == {}
        new, old = (await office("history", id=first["id"]))["memories"]
        assert (new["text"], old["created_at_ms"]) == (hit["text"], first["hlc_ms"])
        assert (await office("kg_query", entity=first["id"]))["links"][0]["subject"] == old["id"]
        assert "queued" not in await laptop("remember", text="Back at the desk")


def test_what_cannot_be_queued_is_refused_at_once(monkeypatch):
    @run
    async def _(world, laptop, office):
        await disconnect(world, days=2)
        for arguments in ({"queue": False}, {"durability": "quorum:2"}, {"namespace": "bell"}):
            with pytest.raises(Refused):
                await laptop("remember", text="x", **arguments)
        with pytest.raises(ConfigError, match="exclude each other"):
            await laptop("remember", text="x", queue=True, durability="quorum:2")
        monkeypatch.setattr(queue, "QUEUED_COUNT_MAX", 2)
        with pytest.raises(StateError, match="nothing was queued"):
            await laptop("remember_many", items=[{"text": text} for text in "abc"])
        assert await states(laptop) == {}


def test_neither_a_retry_nor_a_reverted_disk_repeats_a_write():
    @run
    async def _(world, laptop, office):
        await disconnect(world)
        first = await laptop("remember", text="Only once", once=True)
        assert await laptop("remember", text="Only once", once=True) == first
        await world.snapshot(LAPTOP)
        await reconnect(world)
        await world.revert(LAPTOP)
        await reconnect(world)
        await laptop("remember", text="Only once", once=True)
        assert (await texts(laptop), await states(laptop)) == (["Only once"], {})


def test_a_conflict_is_reported_and_keeps_both_texts():
    @run
    async def _(world, laptop, office):
        await laptop("remember", text="red", key="colour")
        await disconnect(world)
        green = await laptop("remember", text="green", key="colour")
        await laptop("remember", text="lime", key="colour", if_version=green["id"])
        await laptop("remember", text="large", key="size", if_absent=True)
        with pytest.raises(Conflict):
            await laptop("remember", text="small", key="size", if_absent=True)
        assert await texts(laptop) == ["large", "lime"]
        await world.advance(1)
        await office("remember", text="blue", key="colour")

        await reconnect(world)
        assert (await texts(laptop), await states(laptop)) == (["large", "blue"], {"refused": 2})
        kept = await laptop("get", id=green["id"])
        assert (kept["text"], kept["state"]) == ("green", "refused")
        assert "conflict" in (await laptop("recall", text="colour"))["warnings"][0]
        assert "outbox_refused" in {each["code"] for each in (await laptop("doctor"))["findings"]}

        await laptop("outbox_retry", ids=[green["id"][:8]], overwrite=True)
        await reconnect(world)
        history = (await office("history", key="colour"))["memories"]
        assert [each["text"] for each in history] == ["lime", "green", "blue", "red"]


def test_every_kind_of_erasure_reaches_queued_drafts():
    @run
    async def _(world, laptop, office):
        shared = await office("remember", text="zebrafish on an old note")
        await disconnect(world, days=2)
        by_id = await laptop("remember", text="zebrafish by id")
        await laptop("update", id=by_id["id"], text="zebrafish, updated")
        await laptop("remember", text="zebrafish by key", key="k")
        await laptop("remember", agent="other", text="zebrafish by filter", tags=["drop"])
        await laptop("link", subject="zebrafish", relation="in", object="scope", scope_id="u1")
        await laptop("remember", text="zebrafish of Ann Example")
        await laptop("remember", text="zebrafish for a moment", ttl_s=5)
        await laptop("update", id=shared["id"], tags=["old"])
        await laptop("remember", text="This stays")
        assert world.files_containing(LAPTOP, "zebrafish")

        await laptop("forget", ids=[by_id["id"]])
        await laptop("forget", key="k", queue=False)
        await laptop("forget_matching", tags=["drop"])
        await laptop("forget_matching", scope_id="u1")
        (entry,) = (await laptop("subject_erase", term="Ann Example"))["entries"]
        assert (entry["state"], entry["outcome"]) == ("queued", "forgotten")
        assert not world.files_containing(LAPTOP, "Ann Example")
        await office("forget", ids=[shared["id"]])
        await world.advance(10)

        await reconnect(world)
        await laptop("compact")
        assert await texts(office) == ["This stays"]
        assert not [name for name in world.names if world.files_containing(name, "zebrafish")]


def test_a_queued_forget_hides_at_once_and_later_erases_concurrent_versions():
    @run
    async def _(world, laptop, office):
        door = await laptop("remember", text="The door code is 1234", key="door")
        brief = await laptop("remember", text="The visitor is here")
        await disconnect(world)
        await office("update", id=door["id"], text="The door code is 5678")
        await world.advance(1)
        for _ in range(2):
            done = await laptop("forget", ids=[door["id"]])
            assert (done["queued"], done["targets"][0]["state"]) == (True, "forget_queued")
        with pytest.raises(NotFound):
            await laptop("get", key="door")
        assert not (await laptop("search", agent="other", text="door"))["hits"]
        await laptop("remember", text="Ask at the desk", key="door", if_absent=True)
        await laptop("update", id=brief["id"], ttl_s=5)
        await world.advance(10)
        assert await texts(laptop) == ["Ask at the desk"]

        await reconnect(world)
        assert await texts(office, include_superseded=True) == ["Ask at the desk"]


def test_a_policy_adopted_while_offline_applies_to_queued_writes_and_keeps_their_text():
    @run
    async def _(world, laptop, office):
        await disconnect(world, days=2)
        ids = [(await laptop("remember", text=x))["id"] for x in ("yes", "no", "zebrafish")]
        await set_policy(world, "rules = '@id(\"closed\") forbid (principal, action, resource);'")
        await reconnect(world)
        kept = (await laptop("outbox_list"))["entries"]
        assert [each["content"]["text"] for each in kept] == ["yes", "no", "zebrafish"]
        assert all("law_denied" in each["reason"] for each in kept)

        await set_policy(world, '[approval]\napprovers = ["acme"]\nactions = ["remember"]')
        await laptop("outbox_retry")
        await reconnect(world)
        assert await states(laptop) == {"awaiting_approval": 3}
        yes, no, _ = (x["reason"].split()[1] for x in (await laptop("outbox_list"))["entries"])
        await office("policy_approve", id=yes)
        await office("policy_reject", id=no)
        await office("forget_matching", contains="zebrafish")
        await reconnect(world)
        assert (await office("get", id=ids[0]))["text"] == "yes"
        assert "rejected" in (await laptop("get", id=ids[1]))["state_reason"]
        await laptop("outbox_discard", ids=[ids[1]])
        await laptop("compact")
        assert (await states(laptop), world.files_containing(LAPTOP, "zebrafish")) == ({}, [])


def test_queued_writes_of_an_agent_revoked_while_offline_are_refused():
    @run
    async def _(world, laptop, office):
        await laptop("remember", agent="other", text="Before")
        await disconnect(world)
        await laptop("remember", agent="other", text="From the thief")
        await world.revoke_agent(LAPTOP, "other")
        await reconnect(world)
        (kept,) = (await laptop("outbox_list"))["entries"]
        assert (kept["state"], kept["content"]["text"]) == ("refused", "From the thief")
        assert await texts(office) == ["Before"]


def test_an_update_postpones_its_own_expiry_but_not_one_that_was_set_elsewhere():
    @run
    async def _(world, laptop, office):
        shared = await office("remember", text="Ended in the office")
        await disconnect(world)
        await laptop("update", id=shared["id"], tags=["kept"])
        await office("update", id=shared["id"], ttl_s=5)
        own = await laptop("remember", text="Extended on the laptop", ttl_s=5)
        await laptop("update", id=own["id"], ttl_s=86_400)
        await world.advance(30)
        await reconnect(world)
        assert await texts(office) == ["Extended on the laptop"]
        assert await states(laptop) == {"refused": 1}


def test_the_outbox_drains_in_order_while_an_agent_keeps_writing():
    @run
    async def _(world, laptop, office):
        await disconnect(world)
        assert (await laptop("remember", text="0"))["queued"]
        await world.settle()
        for number in range(1, 30):
            last = await laptop("remember", text=str(number))
            await world.advance(0.5)
        assert "queued" not in last
        assert await texts(office, count=50) == [str(each) for each in reversed(range(30))]


def test_a_peer_that_keeps_writing_does_not_delay_a_queued_forget():
    @run
    async def _(world, laptop, office):
        id = (await laptop("remember", text="Dora Vogel lives in Linz"))["id"]
        await disconnect(world)
        assert (await laptop("forget", ids=[id], queue=True))["queued"]
        world.heal()
        ready_count = 0
        while await states(laptop):
            await office("remember", text=f"A reading at {world.now_ms}")
            await world.advance(0.5)
            ready_count += world.node(LAPTOP).network.is_fresh()
            assert ready_count < 20


def test_a_forget_of_a_queued_write_that_met_a_full_disk_withholds_no_later_receipt():
    @run
    async def _(world, laptop, office):
        stored = (await laptop("remember", text="Dora Vogel lives in Linz"))["id"]
        await disconnect(world)
        queued = await laptop("remember", text="Pump seven leaks", namespace="commons")
        assert queued["queued"]
        world.fill_disk(LAPTOP)
        with pytest.raises(HiveError):
            await laptop("forget", ids=[queued["id"]])
        await reconnect(world)
        await laptop("forget", ids=[stored])
        await world.settle()
        for call in (laptop, office):
            await call("compact")
        assert not (await laptop("forget_status", id=stored))["unconfirmed"]
