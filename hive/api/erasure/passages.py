"""Finds the passages of a forget's targets, and the other memories that have one.

One pass reads this organisation's logs in the targets' namespaces, and in the other namespaces
that their project has had. It needs no index, so it also finds replaced and ended versions.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

import trio

from hive.api.calls.call import Call
from hive.api.calls.pacing import paced_map
from hive.api.memories.import_lookups import project_counterparts
from hive.errors import StoreError
from hive.memory.deltas.bodies import Content
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Head, Held, State
from hive.memory.erasure.passages import Census, PassageFinder, Passages
from hive.node.presentation import views
from hive.wire.ids import DeltaId, RecordId

KEYED_SEARCH_COUNT_MAX: Final = 5_000
"""Applications delete keys as a matter of routine, so that must not read a larger namespace."""


class ErasedPassages:
    """Build it with `of` while the targets are readable, and `record` it before the forget."""

    def __init__(self, call: Call, gone: Collection[DeltaId]) -> None:
        self._call = call
        self._gone = gone
        self._found: list[tuple[str, bytes, dict[str, Passages]]] = []
        self.holders: list[Held] = []
        """The remaining versions that have a passage, the newest first."""

    @classmethod
    async def of(
        cls, call: Call, targets: Sequence[Held], gone: Collection[DeltaId]
    ) -> ErasedPassages:
        """`gone` is all that the call erases."""
        erased: dict[str, dict[str, Content]] = defaultdict(dict)
        contents = await paced_map(lambda held: views.content_in(held.delta), targets)
        for held, content in zip(targets, contents, strict=True):
            if content and not content.is_removal:
                erased[held.delta.header.namespace][held.delta.id.hex()] = content
        passages = cls(call, gone)
        for namespace, versions in erased.items():
            try:
                await passages._add(namespace, versions)
            except StoreError as error:  # a forget must work in a damaged store
                call.warnings.append(f"the store was not searched for copies: {error}")
        passages.holders.sort(key=lambda held: held.delta.header.hlc, reverse=True)
        return passages

    async def record(self) -> None:
        for namespace, key, passages in self._found:
            try:
                await self._call.node.kinds.erasures.record(namespace, key, passages)
            except StoreError as error:  # a forget must work on a full disk
                self._call.warnings.append(f"an import may bring this text back: {error}")

    async def _add(self, namespace: str, erased: Mapping[str, Content]) -> None:
        key = await self._call.node.kinds.erasures.key_for(namespace)
        logs = self._own_logs(namespace)
        is_routine = all(old.key is not None and not old.source for old in erased.values())
        if is_routine and sum(head.sequence for head in logs) > KEYED_SEARCH_COUNT_MAX:
            logs = []
            self._call.warnings.append(
                f"{namespace} is large, so it was not searched for copies of a keyed value; "
                "`hive subject find TEXT` searches it"
            )
        passages, holders = await trio.to_thread.run_sync(self._search, key, erased, logs)
        self._found.append((namespace, key, dict(zip(erased, passages, strict=True))))
        self.holders += holders

    def _own_logs(self, namespace: str) -> list[Head]:
        node = self._call.node
        names = project_counterparts(self._call, namespace) or [namespace]
        return [
            head
            for name in names
            for head in node.store.heads(name)
            if (last := node.store.delta(head.delta))
            if node.trust.org_of(RecordId(last.delta.header.leaf)) == node.own.org
        ]

    def _search(
        self, key: bytes, erased: Mapping[str, Content], logs: Sequence[Head]
    ) -> tuple[list[Passages], list[Held]]:
        """It blocks."""
        census = Census(key, erased.values())
        replaced: set[DeltaId | None] = set()
        ended: set[DeltaId | None] = set()
        sharing: list[tuple[Held, Content, set[str]]] = []
        for held, content in self._readable(logs, census):
            (ended if content.is_removal else replaced).add(content.supersedes)
            if not content.is_removal and (digests := census.digests_in(content)):
                sharing.append((held, content, digests))
        for held, content, digests in sharing:
            if (id := held.delta.id) not in replaced:
                census.count(content, digests, remains=not (id in ended or id in self._gone))
        passages = census.passages()
        finder = PassageFinder(key, passages)
        remaining = (found for found in sharing if found[0].delta.id not in self._gone)
        return passages, [held for held, _, digests in remaining if finder.matches(digests)]

    def _readable(self, logs: Sequence[Head], census: Census) -> Iterator[tuple[Held, Content]]:
        """The updates, and the first versions that may share something with the erased ones."""
        node = self._call.node
        for held in (held for head in logs for held in views.log_of(node.store, head)):
            kind = held.delta.header.kind
            is_wanted = kind == Kind.SUPERSEDE or (
                kind == Kind.MEMORY and census.may_share(held.delta.body)
            )
            if not is_wanted or held.state is not State.LIVE:
                continue
            if content := views.content_in(node.retention.as_of_now(held).delta):
                yield held, content
