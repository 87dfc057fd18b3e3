"""Follows the change feed without end, for a server that streams it."""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from typing import Any, Final

import trio

from hive.api.calls.call import Caller
from hive.api.read_gate import currency_warnings
from hive.api.service import Api
from hive.api.watches.feed import Feed
from hive.node.concurrency.turns import UNLIMITED, Patience

HEARTBEAT_S: Final = 15
HEARTBEATS_PER_READ: Final = 20
"""An idle stream reads after so many heartbeats, so that its agent stays active and is renewed."""
HEARTBEATS_PER_CURSOR: Final = 8
"""The others repeat the last cursor, which stays valid. Sealing one costs as much as sending."""
TIMER_STEP_S: Final = 0.25
"""Heartbeats are rounded to this, so that one pass of the event loop sends several."""

SendPage = Callable[[Mapping[str, Any]], Awaitable[None]]


class ChangeStream:
    """Reads the next page only after sending the last, so a slow client needs no queue."""

    def __init__(self, api: Api, arguments: Mapping[str, Any], feed: Feed, cursor: str) -> None:
        self._api = api
        self._arguments = {"prefix": feed.prefix, "reach": arguments.get("reach", "local")}
        self._feed = feed
        self._cursor = cursor
        self._heartbeat_at = _next_heartbeat()

    @classmethod
    async def open(
        cls, api: Api, arguments: Mapping[str, Any], caller: Caller, patience: Patience = UNLIMITED
    ) -> tuple[ChangeStream, Mapping[str, Any]]:
        """Calls `changes`. Returns the stream and its first page."""
        feeds: list[Feed] = []
        first = await api.call(
            "changes", arguments, replace(caller, on_feed=feeds.append), patience
        )
        return cls(api, arguments, feeds.pop(), first["cursor"]), first

    async def follow(self, send: SendPage) -> None:
        """Sends pages until the node stops; an empty one is a heartbeat. Raises a `HiveError`."""
        feed = self._feed
        stop = self._api.node.stop
        while not stop.is_set():
            if not feed.is_behind:
                await self._wait(send)
            if stop.is_set():
                return
            await self._send_next(send)

    async def _send_next(self, send: SendPage) -> None:
        feed = self._feed
        page = await self._api.continue_call(
            feed.call, "changes", self._arguments, feed.next_page, takes_turn=feed.is_behind
        )
        # An empty page at another time would reveal a write that the caller may not read.
        if page["changes"] or trio.current_time() >= self._heartbeat_at:
            await self._send(send, page)

    async def _wait(self, send: SendPage) -> None:
        feed = self._feed
        await feed.prepare_to_wait()
        with feed.waiting() as waiter:
            for number in range(1, HEARTBEATS_PER_READ + 1):
                is_woken = await waiter.wait(min(self._heartbeat_at, feed.asks_remote_at))
                if is_woken or trio.current_time() >= feed.asks_remote_at:
                    return
                await feed.await_pool(has_changes=False)
                if number % HEARTBEATS_PER_CURSOR == 0:
                    self._cursor = await feed.cursor_of(waiter)
                empty = {"changes": [], "cursor": self._cursor}
                await self._send(send, {**empty, "warnings": currency_warnings(feed.call)})

    async def _send(self, send: SendPage, page: Mapping[str, Any]) -> None:
        await send(page)
        self._cursor = page["cursor"]
        self._heartbeat_at = _next_heartbeat()


def _next_heartbeat() -> float:
    return math.ceil((trio.current_time() + HEARTBEAT_S) / TIMER_STEP_S) * TIMER_STEP_S
