"""Lets code on the event loop sign with keys in a device, without blocking the loop.

Issuing reads the trust state, which is not thread-safe, so it cannot move to a thread. `run` treats
it as an optimistic transaction instead. The function stops at the first signature that needs a
device, a worker thread fetches that signature, and the function runs again from the start. Its last
run is uninterrupted, so its checks (revocation, rate limits) hold at the moment it returns.

The function must be safe to repeat, and must date its records with `record_time_ms`.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar, copy_context
from typing import Final

import trio

from hive.custody.device import INTERCEPT, DeviceSigner
from hive.errors import CustodyUnavailable
from hive.node import clocks
from hive.trust.crypto.keys import PublicKey

RUN_COUNT_MAX: Final = 16
THREAD_COUNT_MAX: Final = 64


_STARTED_MS: Final = ContextVar("started_ms", default=0)
_LIMITER: Final = trio.lowlevel.RunVar[trio.CapacityLimiter | None]("signing")


class _SignatureNeeded(Exception):
    """Interrupts a run that needs a device's signature. Its arguments are signer and message."""


def record_time_ms() -> int:
    """The wall clock; inside `run`, the time of the first run."""
    return _STARTED_MS.get() or clocks.now_ms()


async def in_thread[T](function: Callable[..., T], *arguments: object) -> T:
    """Runs a call that waits for a device, without using up the threads of the store and index."""
    limiter = _LIMITER.get(None) or trio.CapacityLimiter(THREAD_COUNT_MAX)
    _LIMITER.set(limiter)
    return await trio.to_thread.run_sync(
        function, *arguments, limiter=limiter, abandon_on_cancel=True
    )


async def run[**P, T](function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
    """Calls `function` on the loop. With software keys it runs once, without a checkpoint."""
    fetched: dict[tuple[PublicKey, bytes], bytes | CustodyUnavailable] = {}

    def look_up(signer: DeviceSigner, message: bytes) -> bytes:
        found = fetched.get((signer.public, message)) or _SignatureNeeded(signer, message)
        if isinstance(found, Exception):
            raise found
        return found

    context = copy_context()
    context.run(INTERCEPT.set, look_up)
    context.run(_STARTED_MS.set, record_time_ms())
    for _ in range(RUN_COUNT_MAX):
        try:
            return context.run(function, *args, **kwargs)
        except _SignatureNeeded as needed:
            signer, message = needed.args
        try:
            fetched[signer.public, message] = await in_thread(signer.sign_bytes, message)
        except CustodyUnavailable as error:
            fetched[signer.public, message] = error
    raise CustodyUnavailable("the records kept changing while they were signed", hint="try again")
