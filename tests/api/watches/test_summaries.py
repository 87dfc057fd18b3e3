from unittest.mock import AsyncMock

import pytest
import trio
import trio.lowlevel

from hive.api.watches import dispatcher, feed, summaries
from hive.api.watches.topic import Topic
from tests.api.watches.helpers import disconnected, write_tickets

pytestmark = pytest.mark.virtual_time


def test_resuming_watches_share_one_examination_of_what_they_missed(on_site, work, monkeypatch):
    monkeypatch.setattr(Topic, "_seed", AsyncMock())

    @on_site
    async def _(site):
        filters = [{"key_prefix": f"{number}/"} for number in range(1, 7)]
        queries = [{"query": f"OPS-{number}00"} for number in range(7, 13)]
        watchers = await disconnected(site, filters + queries)
        await write_tickets(site, 2 * feed.SCAN_COUNT)
        work.clear()
        for number, watcher in enumerate(watchers, 1):
            await watcher.poll()
            assert watcher.texts == [f"Ticket OPS-{number}00 is done"]
        assert work["Version"] == 2 * feed.SCAN_COUNT + len(filters)
        assert work["analyse_texts"] == 2


def test_summaries_are_bounded_and_dropped_by_a_forget_or_by_time(on_site, monkeypatch):
    monkeypatch.setattr(summaries, "ROW_COUNT_MAX", 10)

    @on_site
    async def _(site):
        ids = await write_tickets(site, 20)
        for forgets in (True, False):
            page = await site.call("changes", from_start=True, key_prefix="19/")
            assert page["changes"][0]["id"] == ids[19]
            cache = dispatcher._RUNNING[site.api._shared].summaries
            assert len(cache._by_row) == 10
            if forgets:
                await site.call("forget", ids=ids[:1])
            await trio.sleep(0.05 if forgets else summaries.KEEP_S + 0.05)
            assert not cache._by_row
