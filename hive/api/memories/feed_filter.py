"""Filters the change feed by `where` and `key_prefix`.

A version of a memory is tested by its own key and metadata, and any other change by those of its
targets. A forgotten target has neither, so the node remembers the ids that matched. Where it cannot
know them, every forget passes: a surplus forget is harmless, and a missed one is not.

That is so for forgets from before the filter's first use since the node started, and once 2,048
versions have matched. One call of `changes` examines at most 65,536 deltas, and tests at most 4,096
of them, or 4 MiB, against a query or filter.
"""

from __future__ import annotations

from collections.abc import Sequence

from hive.api.calls.call import WATCHED_COUNT_MAX, Call, WatchState
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.queries.filters import RecallFilter
from hive.memory.queries.where import flatten
from hive.node.presentation import views
from hive.wire.ids import digest


class FeedFilter:
    """One caller's filter."""

    def __init__(self, call: Call, wanted: RecallFilter, state: WatchState) -> None:
        self._call, self._wanted, self._state = call, wanted, state

    @classmethod
    async def open(
        cls, call: Call, wanted: RecallFilter, prefix: str, is_resumed: bool
    ) -> FeedFilter:
        """`is_resumed` says that the caller has a cursor."""
        name = digest("hive/feed-filter", ascii(wanted).encode())
        key = (None if call.sees_everything else call.agent), call.caller.task, name, prefix
        known = call.shared.watches.get(key)
        state = known or WatchState()
        if known is None or not is_resumed:
            namespaces = call.namespaces(prefix)
            for id in await call.node.indexer.select(namespaces, wanted, WATCHED_COUNT_MAX):
                state.matched.put(id, "")
        if known is None:
            state.blind_until_row = call.node.store.last_row()
        call.shared.watches.put(key, state)
        return cls(call, wanted, state)

    def passes(self, held: Held, targets: Sequence[bytes], about: Held | None) -> bool:
        """`about` is a target that may be stored only on another node."""
        kind, state = held.delta.header.kind, self._state
        if kind == Kind.FORGET:
            is_full = len(state.matched) >= WATCHED_COUNT_MAX
            is_unknown = is_full or held.row <= state.blind_until_row
            if is_unknown:
                return True
            watched = (id for id, _ in state.matched.items())
            removed = self._call.node.key_order.removed_by(held, watched)
            return any(id in state.matched for id in (*targets, *removed))
        content = views.content_in(held.delta)
        if content and not content.is_removal:
            return self._matches(held)
        return any(map(self._matches, filter(None, (about, *map(self._call.get, targets)))))

    def _matches(self, held: Held) -> bool:
        from hive.search.fields import FieldColumns

        content = views.content_in(self._call.node.retention.as_of_now(held).delta)
        if content is None or not (content.key or "").startswith(self._wanted.key_prefix):
            return False
        fields = FieldColumns()
        fields.append(0, list(flatten(parse_metadata(content.metadata))))
        if not all(fields.matching(clause, 1)[0] for clause in self._wanted.where):
            return False
        self._state.matched.put(held.delta.id, held.delta.header.namespace)
        return True
