"""Batches and their screening change no result, and their size is bounded."""

from dataclasses import replace
from functools import partial

from hive.api.calls import call as call_module
from hive.api.calls.results import DAMAGED_ENTRIES
from hive.api.graph import evidence
from hive.node.presentation import views
from hive.store.lmdb.blocks import BlockReader
from hive.store.lmdb.store import LmdbStore

NODE, OTHER, PARTNER = "acme-1", "acme-2", "bell-1"


async def write_notes(world, count, padding=""):
    items = [{"text": f"note {number}{padding}"} for number in range(count)]
    return (await world.call(NODE, "remember_many", items=items, namespace="commons"))["ids"]


async def write_history(world):
    """Returns the ids of the memories that nothing refers to, and that refer to nothing."""
    call = partial(world.call, NODE)
    remember = partial(call, "remember", namespace="commons")
    ids = await write_notes(world, 12)
    rights = [{"prefix": "commons", "actions": ["remember"]}]
    await call("agent_issue", name="temp", capabilities=rights)
    quiet = [
        ids[11],
        (await remember(text="by a revoked agent", agent="temp"))["id"],
        (await remember(text="expires later", ttl_s=100_000))["id"],
        (await remember(text="the only value", key="alone"))["id"],
        (await call("update", id=ids[0], text="updated"))["id"],
    ]
    await remember(text="expires soon", ttl_s=5)
    await call("dispute", id=ids[1], because="wrong")
    await call("update", id=ids[1], text="updated after a dispute")
    await call("update", id=ids[2], text="[removed]")
    await call("kg_invalidate", id=ids[3], reason="over")
    citing = await remember(text="cites two", parents=ids[4:6])
    await call("update", id=citing["id"], text="still rests on two")
    await call("forget", ids=[ids[4]])
    await world.settle()
    await world.call(PARTNER, "confirm", id=ids[6])
    world.partition(OTHER)
    for node in (NODE, OTHER):
        await world.call(node, "update", id=ids[7], text=f"concurrent on {node}")
        await world.call(node, "remember", text=f"on {node}", key="shared", namespace="commons")
    await world.settle()
    await world.revoke_agent(NODE, "temp")
    await world.advance(10)
    return quiet


def test_screening_and_the_size_of_batches_change_no_result(in_world, monkeypatch):
    examined = []
    to_examine = evidence._to_examine

    async def noting(*arguments):
        examined.extend(held.delta.id.hex() for held in await to_examine(*arguments))
        return await to_examine(*arguments)

    async def everything(call, deltas, need):
        return list(deltas)

    @in_world
    async def _(world):
        quiet = await write_history(world)
        filters = {}, {"include_superseded": True}, {"as_of": world.now_ms - 10_000}

        async def listings():
            pages = [await world.call(NODE, "list", count=100, **wanted) for wanted in filters]
            return [page["memories"] for page in pages]

        monkeypatch.setattr(evidence, "_to_examine", everything)
        expected = await listings()
        shown = [memory for page in expected for memory in page]
        states = {memory["state"] for memory in shown}
        assert states >= {"current", "superseded", "invalidated", "removed"}
        for name in ("disputed_by", "confirmed_by", "cited_by", "rests_on", "author_revoked"):
            assert any(memory.get(name) for memory in shown), name
        monkeypatch.setattr(evidence, "_to_examine", noting)
        assert await listings() == expected
        assert examined
        assert set(quiet).isdisjoint(examined)
        monkeypatch.setattr(call_module, "BATCH_COUNT", 3)
        assert await listings() == expected


def test_a_batch_is_bounded_in_bytes_and_an_author_is_looked_up_once(in_world, monkeypatch):
    counts, lookups = [], []
    deltas, provenance = LmdbStore.deltas, views.provenance

    def counted(*arguments, **options):
        counts.append(len(found := deltas(*arguments, **options)))
        return found

    @in_world
    async def _(world):
        ids = await write_notes(world, 10, padding="." * 1_000)
        monkeypatch.setattr(call_module, "BATCH_BYTES", 4_000)
        monkeypatch.setattr(LmdbStore, "deltas", counted)
        monkeypatch.setattr(views, "provenance", lambda *x: lookups.append(x) or provenance(*x))
        page = await world.call(NODE, "list")
        assert [memory["id"] for memory in page["memories"]] == ids[::-1]
        assert (counts, len(lookups)) == ([4, 4, 2], 1)


def test_a_damaged_memory_is_left_out_of_its_batch_with_a_warning(in_world, monkeypatch):
    intact = BlockReader.delta_without_proof

    def damaged(block, nth):
        delta = intact(block, nth)
        return replace(delta, body=delta.body.replace(b"note 2", b"nose 2"))

    @in_world
    async def _(world):
        ids = await write_notes(world, 5)
        monkeypatch.setattr(BlockReader, "delta_without_proof", damaged)
        for brief in (False, True):
            page = await world.call(NODE, "list", brief=brief)
            assert [memory["id"] for memory in page["memories"]] == [*ids[:2:-1], ids[1], ids[0]]
            assert DAMAGED_ENTRIES in page["warnings"]
