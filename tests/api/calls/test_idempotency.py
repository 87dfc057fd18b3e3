"""With `once`, a write that is repeated after a lost answer creates only one memory."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
import trio
import trio.testing

from hive.api.calls.idempotency import RecentWrites
from hive.api.service import Api
from hive.memory.deltas.bodies import Content
from hive.node.home import Home, initialise
from hive.node.node import running
from tests.support.store.row_counts import counting_rows

Opened = Callable[[], Any]
TEXT = "otters hold hands"
LOOK_BACK_COUNT = 256


@pytest.fixture
def opened(tmp_path: Path) -> Opened:
    home = Home(tmp_path / "home")
    initialise(home.path, listen="127.0.0.1:0")

    @asynccontextmanager
    async def open_() -> AsyncIterator[Api]:
        async with running(home, home.settings(), None, is_online=False) as node:
            yield Api(node)

    return open_


async def said(api: Api, **more: Any) -> str:
    id: str = (await api.call("remember", {"text": TEXT} | more))["id"]
    return id


def test_a_repeated_write_is_deduplicated_only_on_request(opened: Opened) -> None:
    async def main() -> None:
        async with opened() as api:
            first = await said(api)
            assert await said(api, once=True) == first
            assert await said(api) != first
        async with opened() as api:
            assert len({first, await said(api, once=True)}) == 2  # the newest of the two
            assert len((await api.call("log", {}))["entries"]) == 2

    trio.run(main)


@pytest.mark.parametrize(
    "other",
    [
        {"text": "otters hold hands."},
        {"tags": ["sea"]},
        {"source": "a book"},
        {"valid_from_ms": "2020"},
        {"namespace": "home/elsewhere"},
    ],
)
def test_a_write_that_differs_in_any_field_is_a_new_memory(
    opened: Opened, other: dict[str, Any]
) -> None:
    async def main() -> None:
        async with opened() as api:
            first = await said(api)
            changed = await said(api, **other, once=True)
            assert changed != first
            assert await said(api, **other, once=True) == changed
            assert await said(api, parents=[first], once=True) not in (first, changed)

    trio.run(main)


def test_concurrent_identical_writes_give_one_memory(opened: Opened) -> None:
    async def main() -> None:
        heard = set[str]()

        async def say(**more: Any) -> None:
            heard.add(await said(api, **more))

        async with opened() as api:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(say)  # the first caller may be gone; the others repeat its write
                await trio.testing.wait_all_tasks_blocked()
                for _ in range(20):
                    nursery.start_soon(partial(say, once=True))
            assert len(heard) == 1

    trio.run(main)


def test_only_writes_that_may_be_equal_wait_for_each_other() -> None:
    recent = RecentWrites(Mock(), Mock(), Mock())
    started = set[str]()

    async def write(name: str, log: bytes, hashes: set[int]) -> None:
        async with recent.writing(log, hashes):
            started.add(name)

    async def main() -> None:
        async with trio.open_nursery() as nursery, recent.writing(b"log", {7}):
            nursery.start_soon(write, "equal", b"log", {7, 8})
            nursery.start_soon(write, "other hash", b"log", {9})
            nursery.start_soon(write, "other log", b"other", {7})
            await trio.testing.wait_all_tasks_blocked()
            assert started == {"other hash", "other log"}
        assert "equal" in started

    trio.run(main)


@pytest.mark.integration
def test_a_single_write_is_found_after_a_large_batch(opened: Opened) -> None:
    async def main() -> None:
        async with opened() as api:
            first = await said(api, once=True)
            await api.call("remember_many", {"items": [{"text": str(n)} for n in range(300)]})
            assert await said(api, once=True) == first

    trio.run(main)


def test_a_forgotten_or_old_memory_is_written_again(opened: Opened, monkeypatch) -> None:
    monkeypatch.setattr("hive.api.memories.upserts.LOOK_BACK_COUNT", LOOK_BACK_COUNT)

    async def main() -> None:
        async with opened() as api:
            first = await said(api)
            await api.call("forget", {"ids": [first]})
            second = await said(api, once=True)
            assert second != first
            others = [{"text": str(each)} for each in range(LOOK_BACK_COUNT - 1)]
            await api.call("remember_many", {"items": others})
            assert await said(api, once=True) == second
            await said(api, text="one more")
            assert await said(api, once=True) != second

    trio.run(main)


def test_a_write_with_once_reads_only_the_deltas_since_the_last(opened: Opened) -> None:
    async def main() -> None:
        async with opened() as api:
            others = [{"text": str(each)} for each in range(LOOK_BACK_COUNT)]
            ids = (await api.call("remember_many", {"items": others}))["ids"]
            await said(api, once=True)
            row_counts = []
            for once in (True, False):
                with counting_rows() as rows:
                    for number in range(5):
                        await said(api, text=f"{once} {number}", once=once)
                row_counts.append(len(rows))
            assert row_counts[0] <= row_counts[1] + 10
            assert await said(api, text="100", once=True) == ids[100]
            again = await api.call("remember_many", {"items": others[:2], "once": True})
            assert again["ids"] == ids[:2]  # a batch looks further back

    trio.run(main)


def test_different_memories_with_the_same_hash_are_both_stored(opened: Opened, monkeypatch) -> None:
    monkeypatch.setattr("hive.api.calls.idempotency.zlib", Mock(crc32=lambda _: 7))

    async def main() -> None:
        async with opened() as api:
            ids = [await said(api, text=text, once=True) for text in "abab"]
            assert ids[0] == ids[2] != ids[1] == ids[3]

    trio.run(main)


@pytest.mark.parametrize("length", [2, 3, 4])
def test_hashes_are_read_again_after_a_log_was_rewritten(opened: Opened, length: int) -> None:
    async def main() -> None:
        async with opened() as api:
            store = api.node.store
            heads = []
            for text, count in (("old", 3), ("new", length)):
                items = [{"text": f"{text} {number}"} for number in range(count)]
                await api.call("remember_many", {"items": items, "namespace": f"home/{text}"})
                heads += store.heads(f"home/{text}")
            reader = Mock()
            recent = RecentWrites(reader, api.node.retention, Mock())
            found = []
            for head in heads:  # two branches that pass for one log
                reader.head.return_value = replace(head, chain=b"log")
                reader.chain_slice = lambda _, *span, log=head.chain: store.chain_slice(log, *span)
                found.append(len(await recent.find(b"log", [Content("new 0")], 10)))
            assert found == [0, 1]

    trio.run(main)


def test_a_long_log_is_searched_until_it_has_been_hashed(opened: Opened, monkeypatch) -> None:
    monkeypatch.setattr("hive.api.calls.idempotency.SEARCHED_COUNT_MIN", 10)

    async def main() -> None:
        async with opened() as api:
            store = api.node.store
            texts = [f"note {number}" for number in range(140)]
            await api.call("remember_many", {"items": [{"text": text} for text in texts]})
            single = await api.call("remember", {"text": "alone"})
            (head,) = store.heads(single["namespace"])
            await api.call("forget", {"ids": [store.at(head.chain, 70).hex()]})  # splits a block
            started = []
            recent = RecentWrites(store, api.node.retention, started.append)
            wanted = [Content(f"note {number}") for number in (0, 11, 12, 69, 70, 139)]
            wanted += [Content("alone"), Content("note")]

            async def found() -> set[str]:
                statements = await recent.find(head.chain, wanted, 130)
                return {content.text for content, _ in statements if content in wanted}

            expected = {"note 12", "note 70", "note 139", "alone"}
            with monkeypatch.context() as patch:
                patch.setattr(recent, "_hashes", Mock(side_effect=AssertionError))
                assert (await found(), len(started)) == (expected, 0)
                assert (await found(), len(started)) == (expected, 1)
            await started[0]()
            monkeypatch.setattr(type(store), "sequences_with", Mock(side_effect=AssertionError))
            assert await found() == expected

    trio.run(main)


def test_a_repeated_write_does_not_wait_for_a_recall(
    opened: Opened, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def never(*_, **__) -> None:
        await trio.sleep_forever()

    async def main() -> None:
        async with opened() as api, trio.open_nursery() as nursery:
            first = await said(api)
            monkeypatch.setattr(api.node.indexer, "read", never)
            nursery.start_soon(api.call, "recall", {"text": "otters"})
            await trio.testing.wait_all_tasks_blocked()
            with trio.fail_after(20):
                assert await said(api, once=True) == first
            nursery.cancel_scope.cancel()

    trio.run(main)


def test_an_expired_memory_is_written_again(
    opened: Opened, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        async with opened() as api:
            first = await said(api)
            monkeypatch.setattr(api.node.peer.write_queue.expiry, "is_hidden", lambda *_: True)
            assert await said(api, once=True) != first

    trio.run(main)
