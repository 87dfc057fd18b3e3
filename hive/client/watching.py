"""The clients' `watch`: follows the change feed across lost connections and restarts.

A watch alternates between a `changes` call that does not wait, and a stream from its cursor.
The call decides whether a failure is final. A page is delivered only together with its cursor, so
no event is missed. Where a stream is impossible, long polls take its place. While its node is away,
a watch offers the cursor to the client's other nodes.
"""

from __future__ import annotations

import math
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Mapping, Sequence
from contextlib import aclosing, closing
from typing import Any, Final

from hive.client.faults import closed_early
from hive.errors import HiveError, TransportError, Unauthenticated
from hive.node import clocks
from hive.wire.clock import SECOND_US

WAIT_S: Final = 10
FIRST_PAUSE_S_MAX: Final = 2
PAUSE_S_MAX: Final = 30
"""Pauses are random and their bound doubles, so a restarted node's watches return spread out."""
OUTAGE_S_MAX: Final = 600
STREAM_SILENCE_S: Final = 45
"""Three missed heartbeats end a stream."""
STREAM_ATTEMPTS: Final = 2
"""After so many streams in a row without a page, a buffering proxy is assumed."""
STREAM_RETRY_S: Final = 60
STREAM_RETRY_S_MAX: Final = 3_600
"""A watch that polls tries a stream again after a pause that doubles between these bounds.
Behind a buffering proxy, each attempt delays events by up to `STREAM_SILENCE_S`."""
STREAM_VERB: Final = "changes_stream"
_FIRST_CALL_ONLY: Final = ("from_start", "must_see", "must_see_timeout_s")

Page = dict[str, Any]
Arguments = Mapping[str, Any]
Pages = Generator[Page]
AsyncPages = AsyncGenerator[Page]


def links_of(link: Any) -> list[Any]:
    """The links to single nodes behind a client's link, beginning with the one in use."""
    return list(link.in_turn()) if hasattr(link, "in_turn") else [getattr(link, "direct", link)]


def jitter() -> float:
    """A random number from 0 to 1, which forked or seeded processes do not share."""
    return int.from_bytes(clocks.entropy(2)) / 2**16


class Backoff:
    """Exponential backoff with full jitter, so that a node's clients do not return together."""

    def __init__(self) -> None:
        self._window_s: float = FIRST_PAUSE_S_MAX

    def next_pause_s(self) -> float:
        pause_s = self._window_s * jitter()
        self._window_s = min(PAUSE_S_MAX, 2 * self._window_s)
        return pause_s


class _Progress:
    """What one watch asks for next. It does no I/O."""

    def __init__(self, arguments: Arguments, first: Page, links: Sequence[Any]) -> None:
        self._links = links
        self.link = links[0]
        self._cursor_link = links[0]
        """The node that gave the cursor. Only its errors are final."""
        self._wait_s = arguments.get("wait_s", WAIT_S)
        self._stream_attempts = 0 if "wait_s" in arguments else STREAM_ATTEMPTS
        self._stream_retry_s = STREAM_RETRY_S
        self._stream_retry_at_us = math.inf
        self.arguments = {
            name: value
            for name, value in arguments.items()
            if name not in (*_FIRST_CALL_ONLY, "wait_s")
        } | {"cursor": first["cursor"]}
        self._is_connected = True
        self._backoff = Backoff()
        self._failing_since_us: int | None = None

    def open_stream(self) -> Any:
        """The pages of a stream; None if the watch must poll."""
        can_stream = self._wants_stream and hasattr(self.link, "stream")
        return self.link.stream(self.arguments) if can_stream else None

    @property
    def _wants_stream(self) -> bool:
        is_retry_due = clocks.read().monotonic_us >= self._stream_retry_at_us
        return self._is_connected and (self._stream_attempts > 0 or is_retry_due)

    @property
    def poll(self) -> Arguments:
        return self.arguments | {"wait_s": self._wait_s if self._is_connected else 0}

    def received(self, page: Page, *, is_streamed: bool) -> None:
        self.arguments["cursor"] = page["cursor"]
        self._cursor_link = self.link
        if is_streamed:
            self._stream_attempts = STREAM_ATTEMPTS + 1  # its own end is no failed attempt
            self._stream_retry_s = STREAM_RETRY_S
        if self._is_connected:
            self._backoff = Backoff()
        self._is_connected = True
        self._failing_since_us = None

    def stream_ended(self, error: HiveError | None) -> float:
        """The pause before the next call."""
        self._is_connected = False
        is_node_busy = error and error.is_retryable and not isinstance(error, TransportError)
        if not is_node_busy:
            self._stream_attempts -= 1
        if self._stream_attempts <= 0:
            self._stream_retry_at_us = clocks.read().monotonic_us + self._stream_retry_s * SECOND_US
            self._stream_retry_s = min(STREAM_RETRY_S_MAX, 2 * self._stream_retry_s)
        return self._backoff.next_pause_s() if error is None or error.is_retryable else 0

    def poll_failed(self, error: HiveError) -> float:
        """The pause before the next call. Raises the error if it is final."""
        was_waiting = self._is_connected
        self._is_connected = False
        if was_waiting and isinstance(error, Unauthenticated):
            return 0  # the client's token function may have a newer one
        now_us = clocks.read().monotonic_us
        self._failing_since_us = self._failing_since_us or now_us
        is_too_long = now_us - self._failing_since_us >= OUTAGE_S_MAX * SECOND_US
        if self.link is self._cursor_link and (is_too_long or not error.is_retryable):
            raise error
        self.link = self._links[(self._links.index(self.link) + 1) % len(self._links)]
        return self._backoff.next_pause_s() if self.link is self._cursor_link else 0


def follow(
    arguments: Arguments,
    first: Page,
    links: Sequence[Any],
    closed: threading.Event,
) -> Pages:
    """The first page and all later ones."""
    progress = _Progress(arguments, first, links)
    yield first
    while True:
        pages = progress.open_stream()
        try:
            if pages is None:
                page = progress.link.call("changes", progress.poll)
                progress.received(page, is_streamed=False)
                yield page
                continue
            with closing(pages):
                for page in pages:
                    progress.received(page, is_streamed=True)
                    yield page
            pause_s = progress.stream_ended(None)
        except HiveError as error:
            pause_s = progress.stream_ended(error) if pages else progress.poll_failed(error)
        if pause_s and closed.wait(pause_s):
            raise closed_early()


async def follow_async(
    arguments: Arguments,
    first: Page,
    links: Sequence[Any],
    pause: Callable[[float], Awaitable[None]],
) -> AsyncPages:
    """Like `follow`. `pause` raises if the client is closed."""
    progress = _Progress(arguments, first, links)
    yield first
    while True:
        pages = progress.open_stream()
        try:
            if pages is None:
                page = await progress.link.call("changes", progress.poll)
                progress.received(page, is_streamed=False)
                yield page
                continue
            async with aclosing(pages):
                async for page in pages:
                    progress.received(page, is_streamed=True)
                    yield page
            pause_s = progress.stream_ended(None)
        except HiveError as error:
            pause_s = progress.stream_ended(error) if pages else progress.poll_failed(error)
        if pause_s:
            await pause(pause_s)
