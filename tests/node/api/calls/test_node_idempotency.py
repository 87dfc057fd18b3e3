"""With `once`, a write that is repeated after a lost answer creates only one memory."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import trio
import trio.testing

from hive.api.calls.idempotency import LOOK_BACK_COUNT
from hive.api.service import Api
from hive.node.home import Home, initialise
from hive.node.node import running

Opened = Callable[[], Any]
TEXT = "otters hold hands"


@pytest.fixture
def opened(tmp_path: Path) -> Opened:
    home = Home(tmp_path / "home")
    initialise(home.path, listen="127.0.0.1:0", upgraded=True)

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
        {"valid_from_ms": 1},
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


def test_a_forgotten_or_old_memory_is_written_again(opened: Opened) -> None:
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
            monkeypatch.setattr(api.node.peer.write_queue.expiry, "is_hidden", lambda _: True)
            assert await said(api, once=True) != first

    trio.run(main)
