"""Runs trio so that a seed determines everything: time, secrets, task order and worker threads.

Time is trio's `MockClock`, which jumps to the next timer whenever all tasks wait. Worker threads
are real, but the event loop waits while one runs, so only one thread runs at a time. Trio has no
hook for threads or task order; these two are patched for the length of a run.
"""

from __future__ import annotations

import heapq
import itertools
import math
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar, copy_context
from functools import partial
from queue import SimpleQueue
from typing import Any, Final, NoReturn, TypeVar
from unittest.mock import patch

import trio
import trio.testing

from hive.node import clocks
from hive.wire.clock import SECOND_US, MonotonicUs, Now, WallUs
from hive.wire.randomness import Stream

UPTIME_US: Final = 1_000 * SECOND_US
"""The monotonic clock at the start of a run."""
READS_PER_INSTANT_MAX: Final = 200_000

T = TypeVar("T")


class Livelock(AssertionError):
    """A task keeps running without waiting, so virtual time cannot advance."""


class Environment:
    """The clocks, the randomness and the timed events (deliveries, commits) of one run."""

    def __init__(self, seed: int | str, wall_us: int) -> None:
        self.clock = trio.testing.MockClock(autojump_threshold=0)
        self._seed, self._wall_us = str(seed).encode(), wall_us
        self._secrets, self._delays = self.stream("secrets"), self.stream("delays")
        self._read_at_s, self._read_count = math.nan, 0
        self._now: Now
        self._events: list[tuple[float, int, Callable[[], None]]] = []
        self._numbers = itertools.count()
        self._sleep = trio.CancelScope()

    def stream(self, purpose: str) -> Stream:
        return Stream(self._seed, purpose)

    def read(self) -> Now:
        if (at_s := self.clock.current_time()) != self._read_at_s:
            at_us = round(at_s * SECOND_US)
            self._now = Now(MonotonicUs(UPTIME_US + at_us), WallUs(self._wall_us + at_us))
            self._read_at_s, self._read_count = at_s, 0
        self._read_count += 1
        if self._read_count % READS_PER_INSTANT_MAX == 0:
            raise Livelock(f"the clock was read {self._read_count} times at {at_s:.6f} s")
        return self._now

    def entropy(self, count: int) -> bytes:
        return b"".join(self._secrets.bits(256).to_bytes(32) for _ in range(0, count, 32))[:count]

    def schedule(self, event: Callable[[], None], tick_us: int, after_s: float = 0) -> None:
        """Calls `event` one to three ticks after `after_s`. Events on one tick share a wake-up."""
        at_us = round((self.clock.current_time() + after_s) * SECOND_US)
        tick = at_us // tick_us + 2 + self._delays.bits(1)
        due_s = tick * tick_us / SECOND_US
        heapq.heappush(self._events, (due_s, next(self._numbers), event))
        if due_s < self._sleep.deadline:
            self._sleep.deadline = due_s

    async def _fire_events(self) -> None:
        events = self._events
        while True:
            with trio.CancelScope(deadline=events[0][0] if events else math.inf) as self._sleep:
                await trio.sleep_forever()
            while events and events[0][0] <= self.clock.current_time():
                heapq.heappop(events)[2]()

    def run(self, main: Callable[[], Awaitable[T]]) -> T:
        """Like `trio.run`. A process can have only one such run at a time."""

        async def start() -> T:
            trio.lowlevel.spawn_system_task(self._fire_events)
            return await main()

        context, scheduler = copy_context(), trio._core._run
        context.run(clocks.SIMULATED.set, self)
        scheduler._r.seed(self._seed)
        with (
            patch.object(scheduler, "_ALLOW_DETERMINISTIC_SCHEDULING", True),  # as pytest-trio does
            _replaced(trio.to_thread, "run_sync", _run_in_thread),
            _replaced(trio._path, "run_sync", _run_in_thread),  # `trio.Path` has its own reference
            _replaced(trio.from_thread, "run", _run_on_loop),
            _replaced(trio.from_thread, "check_cancelled", lambda: None),
            _replaced(trio._socket._SocketType, "bind", _refuse_real_socket),
            _replaced(trio._socket._SocketType, "connect", _refuse_real_socket),
        ):
            return context.run(lambda: trio.run(start, clock=self.clock))


def _replaced(module: object, name: str, simulated: Callable[..., Any]) -> Any:
    """Patches a function for simulated tasks. Event loops in other threads keep the original."""
    original = getattr(module, name)

    def choose(*args: Any, **options: Any) -> Any:
        return (simulated if clocks.SIMULATED.get() else original)(*args, **options)

    return patch.object(module, name, choose)


def _refuse_real_socket(socket: trio.socket.SocketType, address: object) -> NoReturn:
    """The clock does not wait for a real server, and simulated peers cannot reach a real port."""
    raise AssertionError(f"a task in virtual time uses the real address {address}")


_CALL_LOOP: Final = ContextVar[Callable[[Callable[[], Awaitable[Any]]], Any]]("call_loop")
_RESULT_DELAYS: Final = ContextVar[list[trio.Event]]("result_delays")
_SLOW_WORKERS: Final = ContextVar[list[float]]("slow_workers")


@contextmanager
def slow_workers(delay_s: float) -> Iterator[None]:
    """Each worker thread that this task starts in the block takes `delay_s`, as under load.

    A task that the block starts inherits the list, so emptying it ends that task's delays too.
    """
    delays_s = [delay_s]
    token = _SLOW_WORKERS.set(delays_s)
    try:
        yield
    finally:
        delays_s.clear()
        _SLOW_WORKERS.reset(token)


def block_thread(event: trio.Event) -> None:
    """Makes a worker thread wait, as in a system call. Does nothing on the event loop.

    The thread must hold no lock, since another thread that needs it would stop the run.
    """
    if call_loop := _CALL_LOOP.get(None):
        call_loop(partial(_wait_shielded, event))


def delay_thread_result(event: trio.Event) -> None:
    """Lets a worker thread finish, but makes its caller wait. Does nothing on the event loop."""
    _RESULT_DELAYS.get([]).append(event)


async def _wait_shielded(event: trio.Event) -> None:
    with trio.CancelScope(shield=True):
        await event.wait()


def _run_on_loop(function: Callable[..., Awaitable[Any]], *args: object) -> Any:
    return _CALL_LOOP.get()(partial(function, *args))


async def _run_in_thread[T](
    function: Callable[..., T], *args: object, limiter: trio.CapacityLimiter | None = None, **_: Any
) -> T:
    """`trio.to_thread.run_sync` in lockstep. Other tasks run before and after the function, and
    while it waits in `trio.from_thread.run`."""
    requests: SimpleQueue[Any] = SimpleQueue()  # async functions, then the thread's outcome
    replies: SimpleQueue[tuple[Any, BaseException | None]] = SimpleQueue()

    def call_loop(request: Callable[[], Awaitable[Any]]) -> Any:
        requests.put(request)
        value, error = replies.get()
        if error is not None:
            raise error
        return value

    context = copy_context()
    context.run(_CALL_LOOP.set, call_loop)
    delays: list[trio.Event] = []
    context.run(_RESULT_DELAYS.set, delays)
    limiter = limiter or trio.to_thread.current_default_thread_limiter()
    await limiter.acquire_on_behalf_of(requests)
    try:
        trio.lowlevel.start_thread_soon(lambda: context.run(function, *args), requests.put)
        while callable(message := requests.get()):
            try:
                replies.put((await message(), None))
            except BaseException as error:  # noqa: BLE001 (the thread raises it)
                replies.put((None, error))
        for event in delays:
            await _wait_shielded(event)
        await trio.lowlevel.cancel_shielded_checkpoint()
    finally:
        limiter.release_on_behalf_of(requests)
    if delays_s := _SLOW_WORKERS.get(None):
        with trio.CancelScope(shield=True):
            await trio.sleep(delays_s[0])
    result: T = message.unwrap()
    return result
