"""Finds the passages of a forget's targets, and the other memories that have one.

One pass reads the texts in this organisation's logs of the targets' namespaces, and of the other
namespaces that their project has had. Only a version that shares something with a target is read
in full, and a common value such as "Active" only until it is known to be common.

The search index cannot narrow this. It has no terms for metadata or for unindexed memories, and its
terms depend on spacing. So the time grows with the namespace, and a forget does not hold the
editing lock meanwhile: see `with_passages`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from functools import cache
from itertools import compress
from typing import Final, NamedTuple, TypeVar

import trio

from hive.api.calls.call import Call
from hive.api.calls.pacing import paced_map
from hive.api.memories.import_lookups import project_counterparts
from hive.errors import StoreError
from hive.memory.deltas.bodies import Content
from hive.memory.deltas.log import Head, Held, State
from hive.memory.erasure.body_text import text_and_target
from hive.memory.erasure.passages import Census, PassageFinder, Passages
from hive.node.presentation import views
from hive.store.lmdb.row_search import bodies_of
from hive.wire.ids import DeltaId, Digest, RecordId

LOCKED_COUNT_MAX: Final = 1_024
"""Searching this many entries takes about as long as planning the forget a second time."""
ROUND_COUNT_MAX: Final = 2
"""Endless updates of a target must not prevent its forget, so a further search keeps the lock."""
PAGE_COUNT: Final = 256

T = TypeVar("T")
_Position = tuple[Digest, int]
"""A log and a sequence number."""


class _Version(NamedTuple):
    held: Held
    content: Content


class _Found(NamedTuple):
    key: bytes
    passages: dict[DeltaId, Passages]
    holders: list[DeltaId]


class _SearchNeeded(Exception):
    """Takes a forget out of the editing lock, before its first effect."""


async def with_passages(call: Call, forget: Callable[[ErasedPassages], Awaitable[T]]) -> T:
    """Runs a forget that takes the editing lock itself, and calls `select` under it.

    In a large namespace the first run ends there. The search follows without the lock, and then
    the forget runs again, because its targets may have changed.
    """
    passages = ErasedPassages(call)
    for _ in range(ROUND_COUNT_MAX):
        warning_count = len(call.warnings)
        try:
            return await forget(passages)
        except _SearchNeeded:
            del call.warnings[warning_count:]
        await passages.search()
    passages.may_unlock = False
    return await forget(passages)


class ErasedPassages:
    """`select` the targets while they are readable, and `record` before the forget."""

    def __init__(self, call: Call, *, may_unlock: bool = True) -> None:
        self.may_unlock = may_unlock
        self._call = call
        self._erased: dict[str, dict[DeltaId, Content]] = {}
        self._gone: Collection[DeltaId] = ()
        self._found: dict[str, _Found] = {}
        self._failed: set[str] = set()

    async def select(self, targets: Sequence[Held], gone: Collection[DeltaId]) -> None:
        """Searches where the targets have changed. `gone` is all that the call erases."""
        self._erased = {}
        self._gone = gone
        contents = await paced_map(lambda held: views.content_in(held.delta), targets)
        for held, content in zip(targets, contents, strict=True):
            if content and not content.is_removal:
                self._erased.setdefault(held.delta.header.namespace, {})[held.delta.id] = content
        self._found = {
            namespace: found
            for namespace, found in self._found.items()
            if found.passages.keys() == self._erased.get(namespace, {}).keys()
        }
        logs = (head for namespace in self._unsearched() for head in self._heads(namespace))
        if self.may_unlock and sum(head.sequence for head in logs) > LOCKED_COUNT_MAX:
            raise _SearchNeeded
        await self.search()

    async def search(self) -> None:
        node = self._call.node
        for namespace in self._unsearched():
            try:
                key = await node.kinds.erasures.key_for(namespace)
                self._found[namespace] = await trio.to_thread.run_sync(
                    self._search, key, self._erased[namespace], self._own_logs(namespace)
                )
            except StoreError as error:  # a forget must work in a damaged store
                self._failed.add(namespace)
                self._call.warnings.append(f"the store was not searched for copies: {error}")

    async def holders(self) -> list[Held]:
        """The versions that have a passage and are still readable, the newest first."""
        ids = [id for found in self._found.values() for id in found.holders if id not in self._gone]
        stored = filter(None, await paced_map(self._call.node.store.delta, ids))
        readable = await paced_map(self._readable, list(stored))
        holders = [version.held for version in readable if version]
        return sorted(holders, key=lambda held: held.delta.header.hlc, reverse=True)

    async def record(self) -> None:
        for namespace, (key, passages, _) in self._found.items():
            by_id = {id.hex(): some for id, some in passages.items()}
            try:
                await self._call.node.kinds.erasures.record(namespace, key, by_id)
            except StoreError as error:  # a forget must work on a full disk
                self._call.warnings.append(f"an import may bring this text back: {error}")

    def _unsearched(self) -> list[str]:
        return [name for name in self._erased if not (name in self._found or name in self._failed)]

    def _heads(self, namespace: str) -> list[Head]:
        names = project_counterparts(self._call, namespace) or [namespace]
        return [head for name in names for head in self._call.node.store.heads(name)]

    def _own_logs(self, namespace: str) -> list[Head]:
        node = self._call.node
        return [
            head
            for head in self._heads(namespace)
            if (last := node.store.delta(head.delta))
            if node.trust.org_of(RecordId(last.delta.header.leaf)) == node.own.org
        ]

    def _search(
        self, key: bytes, erased: Mapping[DeltaId, Content], logs: Sequence[Head]
    ) -> _Found:
        """It blocks."""
        census = Census(key, erased.values())
        sharing, updates = self._scan(census, logs)
        for position, digests in sharing:
            if not all(map(census.is_settled, digests)) and (version := self._at(position)):
                id = version.held.delta.id
                successors = filter(None, map(self._at, updates.get(id, ())))
                are_removals = [successor.content.is_removal for successor in successors]
                if all(are_removals) and not version.content.is_removal:  # it is a last version
                    remains = not (are_removals or id in self._gone)
                    census.count(version.content, digests, remains=remains)
        passages = census.passages()
        matches = cache(PassageFinder(key, passages).matches)
        found = filter(None, (self._at(at) for at, digests in sharing if matches(digests)))
        holders = [held.delta.id for held, content in found if not content.is_removal]
        return _Found(key, dict(zip(erased, passages, strict=True)), holders)

    def _scan(
        self, census: Census, logs: Sequence[Head]
    ) -> tuple[list[tuple[_Position, frozenset[str]]], dict[bytes, list[_Position]]]:
        """The versions that share something with the erased ones, and all updates by target."""
        sharing: list[tuple[_Position, frozenset[str]]] = []
        updates: dict[bytes, list[_Position]] = defaultdict(list)
        for head in logs:
            for page in bodies_of(self._call.node.store, head, PAGE_COUNT):
                sequences = list(page)
                texts, targets = zip(*map(text_and_target, page.values()), strict=True)
                for index, digests in census.sharing(texts):
                    sharing.append(((head.chain, sequences[index]), digests))
                for sequence, target in compress(zip(sequences, targets, strict=True), targets):
                    updates[target].append((head.chain, sequence))
        return sharing, updates

    def _at(self, position: _Position) -> _Version | None:
        stored = self._call.node.store.chain_slice(*position, 1)
        return self._readable(stored[0]) if stored else None

    def _readable(self, held: Held) -> _Version | None:
        content = self._call.node.retention.content(held) if held.state is State.LIVE else None
        return _Version(held, content) if content else None
