"""The kinds of data with which a partner can fill a node, and the node's limits."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final

from hive.node import config
from hive.wire.randomness import Stream

from ..world import World

FLOODED: Final = "commons/flood"
ITEM_BYTES: Final = {
    "lines": 1_500,
    "documents": 12_000,
    "metadata": 20_000,
    "links": 2_000,
    "namespaces": 20_000,
}
"""Roughly what one item of each load takes in a store and its indexes."""
BATCH_BYTES: Final = 200_000
_WORDS: Final = tuple(f"{stem}{number}" for stem in ("pump", "seal") for number in range(50))


def flood_calls(load: str, size_kib: int, seed: int) -> Iterator[tuple[str, dict[str, Any]]]:
    """The operations and arguments that write about this much."""
    stream = Stream(seed.to_bytes(32), "flood")
    count = size_kib * 1_024 // ITEM_BYTES[load]
    batch_count = 1 if load == "namespaces" else BATCH_BYTES // ITEM_BYTES[load]
    for first in range(0, count, batch_count):
        items = [_item(load, stream) for _ in range(min(batch_count, count - first))]
        namespace = f"{FLOODED}/n{seed}-{first}" if load == "namespaces" else FLOODED
        if load == "links":
            yield "link_many", {"links": items, "namespace": namespace, "once": False}
        else:
            yield "remember_many", {"items": items, "namespace": namespace}


def _item(load: str, stream: Stream) -> dict[str, Any]:
    def words(count: int) -> str:
        return " ".join(_WORDS[stream.below(len(_WORDS))] for _ in range(count))

    match load:
        case "links":
            return {"subject": words(20), "relation": "feeds", "object": words(20)}
        case "metadata" | "namespaces":
            scan = words(3).ljust(ITEM_BYTES[load], "0")
            return {"text": words(3), "metadata": {"scan": scan}}
        case _:
            return {"text": words(700 if load == "documents" else 60)}


async def resize_volume(world: World, node: str, size_mib: int) -> None:
    """Returns once the node has measured the new size."""
    world.machines[node].home.volume.size_bytes = size_mib * config.MIB
    await world.advance(2)


async def restart_with(world: World, node: str, **settings: Any) -> None:
    """Changes the node's config.toml, as an operator would."""
    path = world.machines[node].home.config_file
    await world.stop(node)
    config.write(path, replace(config.load(path, environment={}), **settings))
    await world.restart(node)
