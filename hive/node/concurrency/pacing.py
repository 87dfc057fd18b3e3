"""Splits long loops into short slices, so that the event loop keeps running."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

import trio

SLICE_S: Final = 0.002


async def paced_map[T, R](function: Callable[[T], R], items: Iterable[T]) -> list[R]:
    """Like `list(map(...))`, but yields to other tasks every `SLICE_S`."""
    results = []
    now = trio.lowlevel.current_clock().current_time
    pause_at = now() + SLICE_S
    for item in items:
        results.append(function(item))
        if now() >= pause_at:
            await trio.lowlevel.checkpoint()
            pause_at = now() + SLICE_S
    return results
