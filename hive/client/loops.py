"""What lets one `AsyncClient` serve any event loop, in any thread.

The locks, events and connections of asyncio and trio belong to one loop. A program may give each
call a new loop, as `asyncio.run` does, or run one in each thread. So the async links keep no such
object between calls, except in a `PerLoop`. Nothing here takes a thread from the program's pool.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable
from concurrent.futures import Future
from contextvars import Context
from typing import Any, Final

import anyio
from anyio.lowlevel import current_token

LOOP_COUNT_MAX: Final = 16
"""Beyond so many loops, those that are stopped lose their connections."""


def current_loop() -> Any:
    """The running asyncio loop, or the token of the trio run."""
    token = current_token()
    return getattr(token, "native_token", token)  # anyio 4.10 does not wrap it


class Wakeup:
    """An event for the task that makes it. Any thread can set it."""

    def __init__(self) -> None:
        loop = current_loop()
        self._schedule = getattr(loop, "call_soon_threadsafe", None) or loop.run_sync_soon
        self._event = anyio.Event()

    def set(self) -> bool:
        """Returns False if the task's loop has ended."""
        try:
            self._schedule(self._event.set)
        except RuntimeError:
            return False
        return True

    async def wait(self) -> None:
        await self._event.wait()


class Slots:
    """A fair semaphore for the tasks of all loops."""

    def __init__(self, count: int) -> None:
        self._free_count = count
        self._waiting: deque[Wakeup] = deque()
        self._granted: set[Wakeup] = set()
        """The tasks that were given a slot, and have not yet woken up."""
        self._lock = threading.RLock()  # the garbage collector can end an abandoned task anywhere

    async def __aenter__(self) -> None:
        with self._lock:
            if self._free_count:
                self._free_count -= 1
                return
            wakeup = Wakeup()
            self._waiting.append(wakeup)
        try:
            await wakeup.wait()
        except BaseException:
            with self._lock:
                if wakeup in self._granted:
                    self._release()
                elif wakeup in self._waiting:
                    self._waiting.remove(wakeup)
            raise
        finally:
            with self._lock:
                self._granted.discard(wakeup)

    async def __aexit__(self, *exception: object) -> None:
        with self._lock:
            self._release()

    def _release(self) -> None:
        while self._waiting:
            wakeup = self._waiting.popleft()
            if wakeup.set():
                self._granted.add(wakeup)
                return
        self._free_count += 1


class PerLoop[T]:
    """Makes one resource for each event loop, and closes it when that loop ends.

    Each resource is held by a suspended generator, because asyncio and trio close those at the end
    of a run, while they can still do I/O.
    """

    def __init__(self, make: Callable[[], T], close: Callable[[T], Awaitable[None]]) -> None:
        self._make = make
        self._close = close
        self._held: dict[Any, tuple[T, AsyncGenerator[T]]] = {}

    async def get(self) -> T:
        loop = current_loop()
        if loop not in self._held:
            self._drop_stopped_loops()
            holder = self._holding(loop)
            self._held[loop] = await anext(holder), holder
        return self._held[loop][0]

    async def aclose(self) -> None:
        """Closes the running loop's resource. The others close with their loops."""
        if held := self._held.get(current_loop()):
            await held[1].aclose()

    async def _holding(self, loop: Any) -> AsyncGenerator[T]:
        resource = self._make()
        try:
            yield resource
        finally:
            self._held.pop(loop, None)
            with anyio.CancelScope(shield=True):
                await self._close(resource)

    def _drop_stopped_loops(self) -> None:
        """A program that runs an asyncio loop by hand may never close its generators."""
        is_crowded = len(self._held) >= LOOP_COUNT_MAX
        for loop in filter(lambda loop: hasattr(loop, "is_closed"), self._held.copy()):
            if loop.is_closed() or (is_crowded and not loop.is_running()):
                self._held.pop(loop, None)


def in_own_thread[T](work: Callable[[], T]) -> Future[T]:
    """Starts blocking work that goes on if its caller is cancelled, or its loop ends."""
    future = Future[T]()

    def run() -> None:
        try:
            future.set_result(work())
        except BaseException as error:  # noqa: BLE001 (raised by `future.result`)
            future.set_exception(error)

    threading.Thread(target=run, name="hive-client", daemon=True, context=Context()).start()
    return future


async def until_done(future: Future[Any]) -> None:
    wakeup = Wakeup()
    future.add_done_callback(lambda _: wakeup.set())
    await wakeup.wait()
