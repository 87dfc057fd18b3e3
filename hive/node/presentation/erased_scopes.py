"""Keeps the id of an erased user out of reads.

A scope's id is part of its namespace, which every signed header there repeats and no forget can
remove. A subject erasure therefore marks its forgets (`hive.memory.deltas.forget_marks`), and every
node that stores them stops showing the name. A later write to the scope makes it visible again.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

import trio

from hive.memory.deltas.audit import is_read_log
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.forget_marks import erased_scope_position
from hive.memory.deltas.log import Head, Held
from hive.protocol.ports import PutForget, StoreReader, Write

ERASED: Final = "hive.erased"
"""Shown in place of the scope's segment and those after it. No scope id maps to it."""
LATER_FORGET_COUNT_MAX: Final = 16
"""How many further forgets in the same log may follow the marked one."""
CACHED_COUNT_MAX: Final = 2**18
BATCH_COUNT: Final = 64


def shown_name(store: StoreReader, namespace: str) -> str:
    """The name itself, or for an erased scope a name such as `home/hive.erased`."""
    heads = [x for x in store.heads(namespace) if not is_read_log(x)] if "/" in namespace else []
    marks = filter(None, (_last_mark(store, head) for head in heads))
    mark = max(marks, key=lambda held: held.delta.header.hlc, default=None)
    if mark is None:
        return namespace
    later = (_last(store, head) for head in heads if head.hlc > mark.delta.header.hlc)
    if any(held and has_content(held) for held in later):
        return namespace
    position = erased_scope_position(mark.delta)
    return "/".join([*namespace.split("/")[:position], ERASED])


class ErasedScopes:
    """Caches the verdicts of `shown_name`, because a recall can name thousands of namespaces."""

    def __init__(self, store: StoreReader) -> None:
        self._store = store
        self._shown: set[str] = set()
        self._erased: dict[str, Sequence[Head]] = {}
        """With the heads of their logs, because any new write can change the verdict."""

    def note_stored(self, writes: Iterable[Write]) -> None:
        """Only a forget can hide a name."""
        forgets = (each.forget for each in writes if isinstance(each, PutForget))
        self._shown.difference_update(forget.namespace for forget in forgets)

    async def visible(self, namespaces: Sequence[str]) -> list[str]:
        """The namespaces that are in no erased scope, in their order."""
        erased = set[str]()
        for count, name in enumerate([x for x in namespaces if x not in self._shown], 1):
            if self._is_erased(name):
                erased.add(name)
            if count % BATCH_COUNT == 0:
                await trio.lowlevel.checkpoint()
        return [name for name in namespaces if name not in erased]

    def _is_erased(self, name: str) -> bool:
        if len(self._shown) + len(self._erased) >= CACHED_COUNT_MAX:
            self._shown, self._erased = set(), {}
        if name in self._erased and self._erased[name] == self._store.heads(name):
            return True
        if shown_name(self._store, name) != name:
            self._erased[name] = self._store.heads(name)
            return True
        self._erased.pop(name, None)
        self._shown.add(name)
        return False


def has_content(held: Held) -> bool:
    """False for a forget, and for a delta whose body is gone."""
    return bool(held.delta.body) and held.delta.header.kind != Kind.FORGET


def _last(store: StoreReader, head: Head, back: int = 0) -> Held | None:
    return next(iter(store.chain_slice(head.chain, head.sequence - back, 1)), None)


def _last_mark(store: StoreReader, head: Head) -> Held | None:
    for back in range(min(head.sequence, LATER_FORGET_COUNT_MAX + 1)):
        held = _last(store, head, back)
        if held is None or held.delta.header.kind != Kind.FORGET:
            break
        if erased_scope_position(held.delta):
            return held
    return None
