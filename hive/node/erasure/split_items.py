"""Finds all memories of a split adapter item (see `hive.memory.parts`), so that it is erased whole.

An item lies in one namespace, so a caller that may read one of its memories may read them all.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import chain
from os.path import commonprefix
from string import digits
from typing import Final, NamedTuple, Protocol

import trio

from hive.errors import StoreError
from hive.memory.deltas.bodies import Content, may_have_key
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.parts import FILES, PART_SUFFIX, PARTS_FIELD, item_key, listed_parts, parts_prefix
from hive.memory.queries.filters import RecallFilter
from hive.node.memories.lives import Lives
from hive.node.presentation import views
from hive.node.runtime.followers.indexer import Indexer
from hive.protocol.ports import all_cut_offs
from hive.store.lmdb.store import LmdbStore
from hive.trust.verification.state import TrustState
from hive.wire.ids import DeltaId, RecordId

_PAGE_COUNT: Final = 256


class Memories(Protocol):
    """The parts of a node that find memories and their versions."""

    store: LmdbStore
    trust: TrustState
    indexer: Indexer
    lives: Lives


class Item(NamedTuple):
    namespace: str
    org: bytes
    key: str


def item_of(node: Memories, delta: Delta) -> Item | None:
    """The adapter item that a memory belongs to, whether or not that item is split."""
    header = delta.header
    content = views.content_in(delta) if may_have_key(delta.body) else None
    key = item_key(header.namespace, content.kind, content.key) if content else None
    if key is None:
        return None
    return Item(header.namespace, node.trust.org_of(RecordId(header.leaf)) or b"", key)


def is_part(delta: Delta) -> bool:
    """Whether a memory continues the text of a head."""
    if PART_SUFFIX.encode() not in delta.body or (content := views.content_in(delta)) is None:
        return False
    return item_key(delta.header.namespace, content.kind, content.key) not in (None, content.key)


def is_file(delta: Delta) -> bool:
    """Whether a memory is a version of one of the memory tool's files, and not a further part."""
    content = views.content_in(delta) if delta.header.namespace.endswith(f"/{FILES}") else None
    return content is not None and content.kind == FILES and content.key is not None


def parts_prefix_of(head: Content) -> str:
    """The start of the keys of its parts, which depends on its whole text; empty if it has none."""
    if PARTS_FIELD not in head.metadata:
        return ""
    prefix, _ = listed_parts(parse_metadata(head.metadata))
    return prefix


def texts_listed_by(heads: Iterable[Delta]) -> set[tuple[str, str]]:
    """The split texts of these heads, each as its namespace and the key prefix of its parts."""
    contents = ((head.header.namespace, views.content_in(head)) for head in heads)
    listed = ((name, parts_prefix_of(content)) for name, content in contents if content)
    return {(name, prefix) for name, prefix in listed if prefix}


def text_of_part(delta: Delta) -> tuple[str, str] | None:
    """The split text that a part continues, as in `texts_listed_by`; None for any other delta."""
    content = views.content_in(delta) if is_part(delta) else None
    if content is None or content.key is None:
        return None
    return delta.header.namespace, content.key.rstrip(digits)


async def pieces_of(
    node: Memories, some: Iterable[Held], also: Iterable[Item] = ()
) -> dict[Item, list[Held]]:
    """Every stored version of the head and the parts of each item that these deltas belong to.

    Parts are found by their keys and not through the head, so this includes those of an
    interrupted put and of an expired version.
    """
    keys: dict[tuple[str, bytes], dict[str, None]] = defaultdict(dict)
    for each in also:
        keys[each.namespace, each.org][each.key] = None
    for count, held in enumerate(some, 1):
        if item := item_of(node, held.delta):
            keys[item.namespace, item.org][item.key] = None
        if count % _PAGE_COUNT == 0:
            await trio.lowlevel.checkpoint()
    found: dict[Item, list[Held]] = defaultdict(list)
    for (namespace, org), wanted in keys.items():
        for held in await _candidates(node, namespace, org, list(wanted)):
            item = item_of(node, held.delta)
            if item and item.org == org and item.key in wanted:
                found[item].append(held)
            await trio.lowlevel.checkpoint()
    return dict(found)


async def with_whole_items(node: Memories, some: list[Held]) -> list[Held]:
    """The deltas, followed by the other pieces of their items."""
    pieces = (held for each in (await pieces_of(node, some, ())).values() for held in each)
    return list({held.delta.id: held for held in (*some, *pieces)}.values())


async def _candidates(
    node: Memories, namespace: str, org: bytes, keys: list[str]
) -> Iterator[Held]:
    store = node.store
    key_prefix = commonprefix([*map(parts_prefix, keys)])  # noqa: RUF071 (keys, not paths)
    try:
        ids = await _part_ids(node, namespace, org, key_prefix)
        heads = await node.lives.keyed(namespace, org, keys, whole=True)
        ids += [id for life in heads for id in life.stored_ids]
        stored: Iterable[Held] = filter(None, map(store.delta, ids))
    except StoreError:  # a forget must work without the search index
        stored = (held for head in store.heads(namespace) for held in views.log_of(store, head))
    cut = await trio.to_thread.run_sync(
        lambda: [x.delta for x in all_cut_offs(store) if x.delta.header.namespace == namespace]
    )
    return chain(stored, (Held(0, delta, State.LIVE) for delta in cut))


async def _part_ids(node: Memories, namespace: str, org: bytes, key_prefix: str) -> list[DeltaId]:
    wanted = RecallFilter(orgs=(org,), key_prefix=key_prefix, include_superseded=True)
    ids, before = list[DeltaId](), None
    while page := await node.indexer.select(
        [namespace], wanted, _PAGE_COUNT, before, include_expired=True
    ):
        ids += page
        if (last := next(filter(None, map(node.store.delta, reversed(page))), None)) is None:
            break
        before = last.delta.header.hlc, last.delta.id
    return ids
