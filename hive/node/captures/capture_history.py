"""Which messages were captured, so that none is stored twice and no erased one returns.

The store's meta values hold one entry for each captured copy: the digest of the message's role and
text, and the copy's id. A resumed or forked session repeats its messages under new ids, so only the
text identifies them. An entry outlives its message, and holds no text.

Entries are also derived from the conversations' logs, each from a saved position. That covers a
crash before the entries were written, the captures of another node, and those that left only a
mark.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from hive.memory.conversations import MESSAGE_KIND
from hive.memory.deltas.bodies import Content
from hive.node.presentation.views import PAGE_COUNT, content_in
from hive.protocol.ports import PutMeta, StoreReader
from hive.wire.ids import DeltaId

ENTRY_META: Final = "captured/"
POSITION_META: Final = "captured-log/"


def digest_of(text: str, tags: Sequence[str]) -> str:
    return hashlib.sha256(json.dumps([text, *tags]).encode()).hexdigest()[:32]


def entry(digest: str, id: bytes) -> PutMeta:
    return PutMeta(f"{ENTRY_META}{digest}/{id.hex()}", b"1")


def exclusion(digest: str) -> PutMeta:
    """Keeps a message from being captured. Like an erased one, it has a copy that is absent."""
    return entry(digest, bytes(32))


def copies_of(store: StoreReader, digest: str) -> list[DeltaId]:
    """The ids under which a message was captured. Those of queued copies are provisional."""
    return [id for _, id in _entries(store, f"{ENTRY_META}{digest}/")]


def is_captured(store: StoreReader, id: DeltaId, content: Content | None) -> bool:
    if content is None or content.kind != MESSAGE_KIND:
        return False
    return store.meta(entry(digest_of(content.text, content.tags), id).name) is not None


def missing_entries(
    store: StoreReader, messages: Iterable[tuple[DeltaId, Content | None]]
) -> Iterator[PutMeta]:
    for id, content in messages:
        if content and content.kind == MESSAGE_KIND and not is_captured(store, id, content):
            yield entry(digest_of(content.text, content.tags), id)


def catch_up(store: StoreReader, prefix: str) -> Iterator[list[PutMeta]]:
    """The entries for what the logs below a prefix have gained, a page at a time."""
    for head in (head for name in store.namespaces(prefix) for head in store.heads(name)):
        name = POSITION_META + head.chain.hex()
        position = int.from_bytes(store.meta(name) or b"")
        for first in range(position + 1, head.sequence + 1, PAGE_COUNT):
            page = store.chain_slice(head.chain, first, PAGE_COUNT)
            messages = ((each.delta.id, content_in(each.delta)) for each in page)
            last = min(head.sequence, first + PAGE_COUNT - 1)
            yield [*missing_entries(store, messages), PutMeta(name, last.to_bytes(8))]


def kept_in_restore(newer: StoreReader) -> Iterator[PutMeta]:
    """The entries of erased and queued messages. One that a restore loses can be captured again."""
    for name, id in _entries(newer, ENTRY_META):
        copies = filter(None, map(newer.delta, (id, *newer.reissues_of(id))))
        if not any(each.delta.body for each in copies):
            yield PutMeta(name, b"1")


def _entries(store: StoreReader, prefix: str) -> Iterator[tuple[str, DeltaId]]:
    name = prefix
    while (found := store.meta_after(name)) and (name := found[0]).startswith(prefix):
        yield name, DeltaId(bytes.fromhex(name.rpartition("/")[2]))
