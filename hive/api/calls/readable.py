"""The namespaces that a call may read, for a read that must not list them all.

A node can have a namespace for each user or conversation. Up to `FEW_COUNT` readable namespaces are
simply listed. With more, a read works in one of two ways:

- A query of the graph asks about each namespace in which it meets a row.
- A page that starts with the newest entries visits the namespaces in the order of their newest
  entry. It stops when no other namespace can have an entry for the page.
"""

from __future__ import annotations

import threading
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import Final, TypeVar

import trio

from hive.api.calls.call import Call
from hive.graph.model import Scope
from hive.memory.queries.filters import RecallFilter
from hive.memory.queries.recency import Newest
from hive.node.runtime.followers.backlog import WAIT_BUDGET, Need
from hive.node.storage.memory_reader import Position
from hive.trust.capability import covers_namespace
from hive.wire.ids import DeltaId

T = TypeVar("T")

FEW_COUNT: Final = 15
GROWTH_FACTOR: Final = 4
"""Each further attempt at a page visits this many times more namespaces."""
QUESTION_COUNT_MIN: Final = 16
NAMES_PER_QUESTION: Final = 8
"""After some questions, a query lists all namespaces if they are at most this many times more."""


class ReadableNamespaces:
    """Those at or below a prefix. With `as_agent`, the acting agent's, also for the operator.

    It implements `hive.graph.model.Unlisted`, whose methods a worker thread may call.
    """

    def __init__(self, call: Call, prefix: str = "", *, as_agent: bool = False) -> None:
        self._call = call
        self.prefix = prefix
        self._as_agent = as_agent
        self._listed = call.agent_namespaces if as_agent else call.namespaces
        self._loop_thread = threading.get_ident()
        self._known: dict[str, int | None] = {}
        """The answers of `look_up`."""
        self._is_all_known = False
        self._listing_at = QUESTION_COUNT_MIN
        first = self._listed(prefix, FEW_COUNT + 1)
        self.few = first if len(first) <= FEW_COUNT else None
        """All of them, unless they are many."""

    @cached_property
    def names(self) -> tuple[str, ...]:
        """All of them, sorted."""
        return self._listed(self.prefix) if self.few is None else self.few

    def among(self, names: Iterable[str]) -> list[str]:
        inside = (name for name in names if self._call.scope.covers(self.prefix, name))
        return self._call.readable_among(inside, as_agent=self._as_agent)

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and bool(self.among([name]))

    def coordinated(self) -> list[str]:
        """One namespace under each coordinated prefix, which is enough to find its orderer."""
        if self.few is not None:
            return list(self.few)
        return [
            name
            for prefix in self._call.node.key_order.prefixes()
            for tree in self._call.scope.trees(self.prefix)
            if covers_namespace(prefix, tree) or covers_namespace(tree, prefix)
            for name in self._listed(max(prefix, tree, key=len), 1)
        ]

    # The graph.

    def added_to(self, scope: Scope, expected: Iterable[str] = ()) -> Scope:
        """The scope with these namespaces. Its query need not ask about the `expected` ones."""
        if self.few is not None:
            return replace(scope, namespaces=self._with_expiry(self.few))
        known = self._with_expiry(self.among(sorted(set(expected))))
        return replace(scope, namespaces=known, unlisted=self)

    def look_up(self, name: str) -> int | None:
        if name not in self._known and not self._is_all_known:
            self._on_loop(partial(self._learn, name))
        return self._known.get(name)

    def _learn(self, name: str) -> None:
        """A question from a thread costs as much as listing many names, so it also lists some."""
        self._known[name] = dict(self._with_expiry(self.among([name]))).get(name)
        if len(self._known) == self._listing_at:
            count_max = NAMES_PER_QUESTION * self._listing_at
            self._listing_at *= GROWTH_FACTOR
            if len(names := self._listed(self.prefix, count_max)) < count_max:
                self._known = {**dict(self._with_expiry(names)), **self._known}
                self._is_all_known = True

    def list_all(self) -> tuple[tuple[str, int], ...]:
        return self._on_loop(lambda: self._with_expiry(self.names))

    def _with_expiry(self, names: Iterable[str]) -> tuple[tuple[str, int], ...]:
        return self._call.node.retention.with_cutoffs(names)

    def _on_loop(self, function: Callable[[], T]) -> T:
        """Only the event loop may read the peer's state, which has the rights."""

        async def run() -> T:
            return function()

        is_on_loop = threading.get_ident() == self._loop_thread
        return function() if is_on_loop else trio.from_thread.run(run)

    # Pages.

    async def newest_memories(
        self,
        wanted: RecallFilter,
        count: int,
        before: Position | None = None,
        offset: int = 0,
        *,
        is_common_where: bool = False,
    ) -> list[DeltaId]:
        """`Indexer.select` in these namespaces.

        The index keeps an order of namespaces for each `where` that `is_common_where`.
        """
        node = self._call.node
        common = RecallFilter(
            where=wanted.where if is_common_where else (),
            without_kind=wanted.without_kind,
            include_superseded=True,
        )
        need = Need(accepts=lambda lane: lane.namespace in self, budget=WAIT_BUDGET.get())

        def hlc_of(id: DeltaId) -> int:
            held = node.store.delta_to_show(id)
            return held.delta.header.hlc if held else 0

        return await self.newest(
            lambda names: node.indexer.select(names, wanted, count, before, offset),
            lambda size: node.indexer.newest_namespaces(common, size, need),
            hlc_of,
            count,
            offset,
        )

    async def newest(
        self,
        select: Callable[[Sequence[str]], Awaitable[list[T]]],
        order: Callable[[int], Awaitable[list[Newest] | None]],
        hlc_of: Callable[[T], int],
        count: int,
        offset: int = 0,
    ) -> list[T]:
        """The page of `count` entries that `select` gives for all of the namespaces.

        `order` returns the node's newest namespaces, readable or not, or None if it knows no order.
        Those can all belong to other readers, so each attempt also lists more of the caller's own.
        """
        size = offset + count
        while self.few is None and (newest := await order(size + 1)) is not None:
            page = await select(self.among(entry.namespace for entry in newest[:size]))
            if len(newest) <= size or (len(page) == count and hlc_of(page[-1]) > newest[size].hlc):
                return page
            size *= GROWTH_FACTOR
            if len(names := self._listed(self.prefix, size + 1)) <= size:
                return await select(names)
        return await select(self.names)
