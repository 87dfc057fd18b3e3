"""Builds and encodes large results in short slices, so that the event loop keeps running.

A worker thread would not help: `json.dumps` holds the GIL, and views read the peer's state.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final, TypeVar

import trio

T = TypeVar("T")
R = TypeVar("R")

SLICE_S: Final = 0.002
JOIN_BYTES_MAX: Final = 2**20
ENCODE_COUNT: Final = 16
"""List items encoded at once: about 1 MB of the largest memories."""


async def paced_map(function: Callable[[T], R], items: Iterable[T]) -> list[R]:
    """Like `list(map(...))`, but yields to other tasks every `SLICE_S`."""
    results = []
    pause_at = trio.current_time() + SLICE_S
    for item in items:
        results.append(function(item))
        if trio.current_time() >= pause_at:
            await trio.lowlevel.checkpoint()
            pause_at = trio.current_time() + SLICE_S
    return results


async def encode_result(
    result: Mapping[str, Any], prefix: bytes = b"", suffix: bytes = b""
) -> bytes:
    """An operation's result as JSON, between `prefix` and `suffix`."""
    pieces = _pieces(result) if any(map(_is_long, result.values())) else [json.dumps(result)]
    chunks = [prefix, *await paced_map(str.encode, pieces), suffix]
    if sum(map(len, chunks)) < JOIN_BYTES_MAX:
        return b"".join(chunks)
    return await trio.to_thread.run_sync(b"".join, chunks)  # a large join releases the GIL


def _is_long(value: object) -> bool:
    return isinstance(value, list) and len(value) > ENCODE_COUNT


def _pieces(result: Mapping[str, Any]) -> Iterator[str]:
    for position, (name, value) in enumerate(result.items()):
        yield ("," if position else "{") + json.dumps(name) + ":"
        if not _is_long(value):
            yield json.dumps(value)
            continue
        for first in range(0, len(value), ENCODE_COUNT):
            yield ("," if first else "[") + json.dumps(value[first : first + ENCODE_COUNT])[1:-1]
        yield "]"
    yield "}"
