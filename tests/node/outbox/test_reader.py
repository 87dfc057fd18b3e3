"""What an author reads while its writes are queued is what it reads once they are sent."""

from contextlib import suppress

import pytest

from hive.errors import Conflict, NotFound, StateError
from hive.wire.randomness import Stream
from tests.support.node.offline import disconnect, reconnect, run, set_policy, states, texts

KEYS = ("a/1", "a/2", "b/1")
FIELDS = ("text", "tags", "key", "expires_at_ms", "invalidated_from_ms")


def shown(memory):
    """A memory without its id and its mark."""
    disputes = [(x["reason"], "earlier_version" in x) for x in memory.get("disputed_by", ())]
    return [*map(memory.get, FIELDS), disputes]


async def all_reads(call, ids, valid_at):
    async def page(operation, **arguments):
        try:
            found = await call(operation, **arguments)
        except NotFound:
            return None
        return list(map(shown, found.get("memories", found.get("hits", [found]))))

    async def history(**arguments):
        return [each[:4] for each in await page("history", **arguments) or ()]

    named = [*({"id": id} for id in ids), *({"key": key} for key in KEYS)]
    filters = [{}, {"tags": ["red"]}, {"valid_at": valid_at}, {"include_superseded": True}]
    return {
        "get": [await page("get", **each) for each in named],
        "history": [await history(**each) for each in named],
        "list": [await page("list", count=200, **each) for each in filters],
        "page": await page("list", count=2, offset=1),
        "search": sorted(await page("search", text="note", count=200, fold=False), key=str),
        "recall": sorted(await page("recall", text="note", count=200, fold=False), key=str),
        "prefixes": (await call("key_prefixes"))["prefixes"],
    }


async def random_step(rng, call, ids):
    def choice(items):
        return items[rng.below(len(items))]

    text, key, id = f"note {rng.bits(32)}", choice(KEYS), choice(ids)
    operation, arguments = choice(
        [
            ("remember", {"text": text}),
            ("remember", {"text": text, "key": key}),
            ("remember", {"text": text, "key": key, "if_absent": True, "check_locally": True}),
            ("remember", {"text": text, "key": key, "ttl_s": 86_400}),
            ("update", {"id": id, "text": text}),
            ("update", {"id": id, "tags": [choice(["red", "blue"])]}),
            ("update", {"id": id, "tags": [choice(["red", "blue"])]}),
            ("update", {"id": id, "text": "[removed]"}),
            ("update", {"id": id, "ttl_s": 0.5}),
            ("kg_invalidate", {"id": id}),
            choice([("forget", {"ids": [id]}), ("forget", {"key": key})]),
            ("forget_matching", {"tags": ["blue"]}),
        ]
    )
    with suppress(Conflict, NotFound, StateError):  # the memory is gone, or the key is taken
        done = await call(operation, **arguments)
        ids += [done["id"]] if operation in ("remember", "update") else []


@pytest.mark.parametrize("seed", range(3))
def test_sending_the_outbox_changes_no_read(seed):
    @run
    async def _(world, laptop, office):
        rng = Stream(bytes([seed]), "outbox")
        ids = [(await laptop("remember", text=f"note {n}"))["id"] for n in range(4)]
        await laptop("dispute", id=ids[0], because="doubtful")
        for number in range(40):
            if number == 10:
                await disconnect(world)
            await random_step(rng, laptop, ids)
            await world.advance(1)
        valid_at, queued = world.now_ms, await states(laptop)
        before = await all_reads(laptop, ids, valid_at)
        await reconnect(world)
        assert (list(queued), await states(laptop)) == (["queued"], {})
        assert await all_reads(laptop, ids, valid_at) == before


def test_a_listing_has_neither_a_queued_removal_nor_a_replaced_put_of_another_agent():
    @run
    async def _(world, laptop, office):
        id = (await laptop("remember", text="withdrawn"))["id"]
        await disconnect(world)
        await laptop("update", id=id, text="[removed]")
        await laptop("remember", text="first", key="k", agent="other")
        await laptop("remember", text="last", key="k")
        assert await texts(laptop) == ["last"]
        assert await texts(laptop, agent="other") == ["first", "withdrawn"]
        await reconnect(world)
        assert await texts(laptop) == ["last"]


def test_another_agents_queued_edit_stays_out_of_a_recall_and_hides_nothing():
    @run
    async def _(world, laptop, office):
        id = (await laptop("remember", text="The pump leaks"))["id"]
        await disconnect(world)
        await laptop("update", agent="other", id=id, text="The pump is repaired")
        assert [x["text"] for x in (await laptop("recall", text="pump"))["hits"]] == [
            "The pump leaks"
        ]


def test_a_federation_wide_get_applies_queued_edits_and_forgets():
    @run
    async def _(world, laptop, office):
        edited, forgotten = [(await laptop("remember", text=x))["id"] for x in "ab"]
        await disconnect(world)
        await laptop("update", id=edited, text="edited")
        await laptop("forget", ids=[forgotten])
        assert (await laptop("get", id=edited, reach="federation"))["text"] == "edited"
        with pytest.raises(NotFound):
            await laptop("get", id=forgotten, reach="federation")


def test_a_forget_does_not_show_another_agents_queued_text_and_a_pop_leaves_it():
    @run
    async def _(world, laptop, office):
        stored = await laptop("remember", text="stored", key="k")
        await disconnect(world)
        queued = await laptop("remember", text="zqmarker", key="k")
        for preview in (
            await laptop("forget", agent="other", key="k", dry_run=True),
            await laptop("forget_matching", agent="other", namespace="acme", dry_run=True),
        ):
            assert "zqmarker" not in str(preview)
            assert {x["id"] for x in preview["targets"]} == {stored["id"], queued["id"]}
        popped = await laptop("forget", agent="other", key="k", if_version=stored["id"])
        assert popped["memory"]["text"] == "stored"
        await reconnect(world)
        assert (await office("get", key="k"))["text"] == "zqmarker"


def test_queued_edits_keep_an_expiry_that_a_later_policy_forbids():
    @run
    async def _(world, laptop, office):
        id = (await laptop("remember", text="brief", ttl_s=86_400))["id"]
        rule = 'forbid (principal, action == Hive::Action::"forget", resource);'
        await set_policy(world, f"rules = '@id(\"hold\") {rule}'")
        await disconnect(world)
        for tag in "ab":
            assert (await laptop("update", id=id, tags=[tag]))["queued"]
        await reconnect(world)
        assert (await office("get", id=id))["tags"] == ["b"]


def test_exact_pages_show_each_stored_and_queued_hit_once():
    parts = "pump", "valve", "boiler", "filter"
    faults = "leaks", "is loud", "was replaced in May", "needs a new seal", "drips on the pump"
    notes = [f"The {part} in the {x} {fault}" for part in parts for fault in faults for x in "AB"]

    @run
    async def _(world, laptop, office):
        await laptop("remember_many", items=[{"text": x} for x in notes if notes.index(x) % 3])
        await disconnect(world)
        for text in notes[::3]:
            assert (await laptop("remember", text=text))["queued"]

        async def ids(**arguments):
            found = await laptop("recall", text="pump seal", exact=True, **arguments)
            return [hit["id"] for hit in found["hits"]]

        whole = await ids(count=60)
        assert len(whole) > 15
        paged = [id for at in range(0, len(whole), 3) for id in await ids(count=3, offset=at)]
        assert paged == whole
