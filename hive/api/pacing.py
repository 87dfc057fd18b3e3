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


async def encode_result(result: Mapping[str, Any], prefix: bytes = b"") -> bytearray:
    """An operation's result as JSON, appended to `prefix`."""
    encoded = bytearray(prefix)
    pieces = _pieces(result) if any(map(_is_long, result.values())) else [json.dumps(result)]
    await paced_map(lambda piece: encoded.extend(piece.encode()), pieces)
    return encoded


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
