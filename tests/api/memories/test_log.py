"""`hive log` on a node with many logs is correct and does not read them all."""

from __future__ import annotations

import tracemalloc
from pathlib import Path

import pytest
import trio

from hive.api.service import Api
from hive.memory.deltas.bodies import TEXT_BYTES_MAX
from hive.memory.deltas.log import Held
from hive.node.home import Home, initialise
from hive.node.node import running
from hive.protocol.events import Store
from hive.protocol.machine import Token
from hive.protocol.ports import Truncate
from hive.wire.ids import Digest

LOGS_COUNT, EACH_COUNT = 12, 100


def test_the_newest_of_many_logs_are_found_without_reading_them_all(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    home = Home(tmp_path / "home")
    settings = home.settings()

    async def main() -> None:
        async with running(home, settings, None, is_online=False) as node:
            api, store, written = Api(node), node.store, list[str]()
            for number in range(LOGS_COUNT):
                where = f"{settings.namespace}/log-{number}"
                items = [{"text": f"{number}: {each}"} for each in range(EACH_COUNT)]
                made = await api.call("remember_many", {"items": items, "namespace": where})
                written += made["ids"]
            for number in range(0, LOGS_COUNT, 2):
                where = f"{settings.namespace}/log-{number}"
                made = await api.call("remember", {"text": "later", "namespace": where})
                written.append(made["id"])
            read, slice_of = list[Held](), store.chain_slice

            def counted(chain: Digest, first: int, count_max: int) -> tuple[Held, ...]:
                found = slice_of(chain, first, count_max)
                read.extend(found)
                return found

            monkeypatch.setattr(store, "chain_slice", counted)
            for count in (1, 20, 150, len(written)):
                read.clear()
                told = await api.call("log", {"count": count})
                assert [entry["id"] for entry in told["entries"]] == written[::-1][:count]
                assert len(read) <= 2 * count + 16 * LOGS_COUNT
            paged, last = list[str](), ""
            while len(paged) < len(written):
                page = await api.call("log", {"count": 250, "before": last})
                paged += [entry["id"] for entry in page["entries"]]
                last = paged[-1]
            assert paged == written[::-1]
            assert (await api.call("log", {"before": last}))["entries"] == []

    trio.run(main)


def test_listing_continues_past_a_corrupt_entry(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    home = Home(tmp_path / "home")

    async def main() -> None:
        async with running(home, home.settings(), None, is_online=False) as node:
            api, slice_of = Api(node), node.store.chain_slice
            items = [{"text": str(each)} for each in range(40)]
            written = (await api.call("remember_many", {"items": items}))["ids"]

            def readable(chain: Digest, first: int, count_max: int) -> tuple[Held, ...]:
                found = slice_of(chain, first, count_max)
                return tuple(held for held in found if held.delta.header.sequence % 10 != 1)

            monkeypatch.setattr(node.store, "chain_slice", readable)
            told = await api.call("log", {"before": written[-1]})
            left = [id for place, id in enumerate(written[:-1], 1) if place % 10 != 1]
            assert [entry["id"] for entry in told["entries"]] == left[::-1]

    trio.run(main)


def test_truncating_a_log_does_not_load_it_into_memory(tmp_path: Path) -> None:
    """The author may have written gigabytes before the fork, and every peer truncates at once."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    home = Home(tmp_path / "home")

    async def main() -> None:
        async with running(home, home.settings(), None, is_online=False) as node:
            for number in range(64):
                await Api(node).call("remember", {"text": f"{number} ".ljust(TEXT_BYTES_MAX, "x")})
            (head,) = node.store.heads(home.settings().namespace)
            tracemalloc.start()
            try:
                node.driver._perform([Store(Token(0), (Truncate(head.chain, 0),))])
                _, most = tracemalloc.get_traced_memory()
            finally:
                tracemalloc.stop()
            assert most < 8 * TEXT_BYTES_MAX
            while node.store.head(head.chain):
                await trio.lowlevel.checkpoint()

    trio.run(main)


def test_a_node_stops_cleanly_during_a_log_truncation(tmp_path: Path) -> None:
    """The commit notification arrives after the driver has stopped, and must not raise in trio."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    home = Home(tmp_path / "home")

    async def main() -> None:
        async with running(home, home.settings(), None, is_online=False) as node:
            await Api(node).call("remember", {"text": "soon gone"})
            (head,) = node.store.heads(home.settings().namespace)
            node.driver._perform([Store(Token(0), (Truncate(head.chain, 0),))])
        async with running(home, home.settings(), None, is_online=False) as node:
            assert node.store.head(head.chain) is None

    trio.run(main)
