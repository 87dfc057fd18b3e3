"""The cache of recalled memories drops erased memories and never hides new evidence."""

from dataclasses import replace

import pytest

from hive import initialise
from hive.node.home import Home
from hive.node.presentation.memory_cache import DecodedMemory, MemoryCache
from hive.node.presentation.views import content_in
from tests.support.node.node_world import living, run

pytestmark = pytest.mark.virtual_time


@pytest.fixture
def home(tmp_path):
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    return Home(tmp_path / "home")


def test_a_cached_hit_shows_new_evidence_and_is_dropped_when_it_is_forgotten(home):
    async def main():
        async with living(home, is_online=False) as node:

            async def hits():
                return (await node.call("recall", text="pump"))["hits"]

            memory = {"text": "The pump leaks", "tags": ["a"], "metadata": {"bay": [1]}}
            id = (await node.call("remember", **memory))["id"]
            (first,), cache = await hits(), node.node.indexer.memories
            assert cache.get(bytes.fromhex(id))
            first["tags"].clear()
            first["metadata"]["bay"].clear()
            (second,), stored = await hits(), await node.call("get", id=id)
            assert {name: second[name] for name in stored} == stored

            await node.call("remember", text="Unrelated")
            assert not (await hits())[0]["disputed_by"]
            await node.call("dispute", id=id, because="It is dry")
            assert [each["reason"] for each in (await hits())[0]["disputed_by"]] == ["It is dry"]

            await node.call("forget", ids=[id])
            assert cache.get(bytes.fromhex(id)) is None
            assert id not in [each["id"] for each in await hits()]

    run(main)


def test_the_least_recently_used_memory_is_evicted(home, monkeypatch):
    async def main():
        async with living(home, is_online=False) as node:
            written = await node.call("remember_many", items=[{"text": x} for x in "abc"])
            ids = list(map(bytes.fromhex, written["ids"]))
            stored = map(node.node.store.delta, ids)
            a, b, c = (DecodedMemory(held, content_in(held.delta)) for held in stored)
            monkeypatch.setattr("hive.node.presentation.memory_cache.BYTES_MAX", 2 * a.size_bytes)
            cache = MemoryCache()
            for each in (a, b, a, c):
                cache.put(each)
            assert list(map(cache.get, ids)) == [a, None, c]

    run(main)


@pytest.mark.parametrize("count", [1, 40])
def test_a_hit_has_no_proof_and_cannot_be_exported(home, count):
    async def main():
        async with living(home, is_online=False) as node:
            await node.call("remember_many", items=[{"text": f"pump {n}"} for n in range(count)])
            id = bytes.fromhex((await node.call("recall", text="pump"))["hits"][0]["id"])
            shown = node.node.indexer.memories.get(id).held.delta
            for use in (shown.to_bytes, shown.signed_subject):
                with pytest.raises(AttributeError, match="loaded without its proof"):
                    use()
            assert node.node.store.delta(id).delta.signed_subject()
            assert (await node.call("bundle", ids=[id.hex()]))["bundle"]

    run(main)


@pytest.mark.parametrize("count", [1, 40])
def test_a_changed_copy_of_a_verified_hit_is_verified_again(home, count):
    async def main():
        async with living(home, is_online=False) as node:
            await node.call("remember_many", items=[{"text": f"pump {n}"} for n in range(count)])
            id = bytes.fromhex((await node.call("recall", text="pump"))["hits"][0]["id"])
            cache = node.node.indexer.memories
            held = cache.get(id).held
            assert not held.delta.is_damaged
            changed = replace(held.delta, body=held.delta.body.replace(b"pump", b"dump"))
            assert changed.is_damaged
            assert cache.content(replace(held, delta=changed)) is None

    run(main)
