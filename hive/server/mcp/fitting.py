"""Keeps a result within a size that hosts show: texts become excerpts, then items are left out."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any, Final

from hive.api.calls.pacing import encode_json, is_long
from hive.node.concurrency.pacing import paced_map
from hive.server.mcp.excerpts import BYTES_PER_TOKEN, NESTED_COUNT, Result, excerpt, shortened

EXCERPT_NOTE: Final = "Items with is_cut are excerpts; memory_get returns the whole memory."
_NOTE_BYTES: Final = 400
"""Reserved for the notes that are added to a fitted result."""
_TEXT_LENGTHS: Final = (16_000, 12_000, 8_000, 6_000, 4_000, 3_000, 2_000, 1_500, 1_000, 500, 250)
_EXCERPT_TOKENS_MIN: Final = 16


def to_json(value: Any) -> str:
    """The text that a model reads."""
    return encode_json(value).decode()


def size_of(value: Any) -> int:
    """UTF-8 bytes, which follow tokens more closely than characters do."""
    return len(encode_json(value))


def part_of(memory: Result, offset: int, limit: int, metadata: str = "") -> Result:
    """A memory with as much as fits of its text, and then of `metadata`, from `offset` on."""
    text = memory["text"]
    limit = max(limit, size_of(memory | {"text": ""}) + limit // 4)  # so that every part advances
    end = min(offset + limit, len(text) + len(metadata))
    while True:
        part = memory | {"text": text[offset:end]}
        if more := metadata[max(offset - len(text), 0) : max(end - len(text), 0)]:
            part["metadata_json"] = more
        if end < len(text) + len(metadata):
            part["note"] = f"Incomplete: call memory_get with offset={end} for the next part."
        if (size := size_of(part)) <= limit:
            return part
        end = offset + min(end - offset - 1, (end - offset) * limit // size)


async def fit(result: Result, limit: int, query: str = "") -> tuple[Result, dict[str, int]]:
    """The result in about `limit` bytes, and how many items each of its lists lost at its end.

    Each list keeps at least one item.
    """
    if not is_long(result) and size_of(result) < limit:
        return result, {}
    lists = {name: value for name, value in result.items() if isinstance(value, list) and value}
    room = limit - size_of({**result, **dict.fromkeys(lists, ())})
    sizes = await _sizes(lists)
    if _total(sizes) <= room:
        return result, {}
    room -= _NOTE_BYTES
    kept = dict(lists)
    if isinstance(kept.get("namespaces", [None])[0], str):  # those that a recall searched
        kept["namespaces"] = kept["namespaces"][:NESTED_COUNT]
    for length in _TEXT_LENGTHS:
        shorten = partial(shortened, length=length)
        sizes = await _sizes({name: await paced_map(shorten, kept[name]) for name in kept})
        if _total(sizes) <= room:
            break
    shorten = partial(shortened, length=length, query=query)
    kept = {name: await paced_map(shorten, kept[name]) for name in kept}
    sizes = await _sizes(kept)
    totals = {name: sum(each) for name, each in sizes.items()}
    while sum(totals.values()) > room and (long := [n for n in kept if len(kept[n]) > 1]):
        name = max(long, key=totals.__getitem__)
        totals[name] -= sizes[name].pop()
        kept[name].pop()
    lost = {name: len(lists[name]) - len(kept[name]) for name in kept}
    return result | kept, {name: count for name, count in lost.items() if count}


async def _sizes(lists: dict[str, list[Any]]) -> dict[str, list[int]]:
    return {name: await paced_map(lambda item: size_of(item) + 1, lists[name]) for name in lists}


def _total(sizes: dict[str, list[int]]) -> int:
    return sum(map(sum, sizes.values()))


def within_budget(hits: Sequence[Result], budget_tokens: int, query: str) -> Result:
    """The keys of a recall under a token budget. A hit above the whole budget becomes an excerpt.

    The operation would leave such a hit out, and return nothing if all are long.
    """
    kept, left = [], budget_tokens
    share = max(budget_tokens // max(len(hits), 1), 4 * _EXCERPT_TOKENS_MIN)
    for hit in hits:
        if _tokens(hit) > budget_tokens and min(share, left) >= _EXCERPT_TOKENS_MIN:
            hit = _excerpt_within(hit, min(share, left), query)
        if _tokens(hit) <= left:
            kept.append(hit)
            left -= _tokens(hit)
    return {"hits": kept, "tokens": budget_tokens - left, "omitted": len(hits) - len(kept)}


def _excerpt_within(hit: Result, tokens: int, query: str) -> Result:
    length = tokens * BYTES_PER_TOKEN - 4  # each ellipsis takes three bytes
    while True:
        short = hit | {"text": excerpt(hit["text"], length, query), "is_cut": True}
        if _tokens(short) <= tokens or length < _EXCERPT_TOKENS_MIN:
            return short
        length = length * 3 // 4


def _tokens(hit: Result) -> int:
    return -(-len((hit["title"] + hit["text"]).encode()) // BYTES_PER_TOKEN)


def memory_part(memory: Result, offset: int, limit: int) -> Result:
    """What fits of a memory from `offset` on. Long metadata follows its text, as JSON text."""
    metadata, rest = "", dict(memory)
    if size_of(memory.get("metadata")) > limit // 4:
        metadata = to_json(rest.pop("metadata"))
    while size_of(rest | {"text": ""}) > limit // 2:  # long keys and tags, or escaped characters
        name = max(rest.keys() - {"text"}, key=lambda name: (size_of(rest[name]), name))
        value = rest[name]
        rest[name] = value[: len(value) // 2] if isinstance(value, str | list) else {}
        rest["is_cut"] = True
    return part_of(rest, offset, limit, metadata)
