"""Builds and encodes large results in short slices, so that the event loop keeps running.

A worker thread would not help: `json.dumps` holds the GIL, and views read the peer's state.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Any, AnyStr, Final, TypeVar

import trio

T = TypeVar("T")
R = TypeVar("R")

SLICE_S: Final = 0.002
JOIN_BYTES_MAX: Final = 2**20
ENCODE_COUNT: Final = 16
"""List items encoded at once: about 1 MB of the largest memories."""
TEXT_SLICE: Final = 12 * 2**16
"""Characters or bytes of one value converted at once; a multiple of both base64 group sizes."""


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
    return await _joined([prefix, *await paced_map(str.encode, _pieces(result)), suffix])


async def to_base64(content: bytes) -> str:
    """Like `base64.b64encode`, as text."""
    return (await _joined(await paced_map(base64.b64encode, _slices(content)))).decode("ascii")


async def from_base64(text: str) -> bytes:
    """Like `base64.b64decode` with validation; raises `ValueError`."""
    if text.find("=", 0, -2) >= 0:
        raise ValueError("padding before the end")
    return await _joined(await paced_map(partial(base64.b64decode, validate=True), _slices(text)))


def _slices(whole: AnyStr) -> Iterator[AnyStr]:
    return (whole[first : first + TEXT_SLICE] for first in range(0, len(whole), TEXT_SLICE))


async def _joined(chunks: list[bytes]) -> bytes:
    if sum(map(len, chunks)) < JOIN_BYTES_MAX:
        return b"".join(chunks)
    return await trio.to_thread.run_sync(b"".join, chunks)  # a large join releases the GIL


def _is_long(value: object) -> bool:
    if isinstance(value, list):
        return len(value) > ENCODE_COUNT or (bool(value) and _is_long(value[0]))
    if isinstance(value, dict):
        return any(map(_is_long, value.values())) and all(isinstance(key, str) for key in value)
    return isinstance(value, str) and len(value) > TEXT_SLICE


def _pieces(value: Any) -> Iterator[str]:
    if not _is_long(value):
        yield json.dumps(value)
    elif isinstance(value, str):
        yield '"'
        yield from (json.dumps(each)[1:-1] for each in _slices(value))
        yield '"'
    elif isinstance(value, dict):
        for position, (name, each) in enumerate(value.items()):
            yield ("," if position else "{") + json.dumps(name) + ":"
            yield from _pieces(each)
        yield "}"
    else:
        step = 1 if _is_long(value[0]) else ENCODE_COUNT
        for first in range(0, len(value), step):
            yield ("," if first else "[") + json.dumps(value[first : first + step])[1:-1]
        yield "]"
