"""Filters the change feed by `where` and `key_prefix`.

A version of a memory is tested by its own key and metadata, and any other change by those of its
targets. A forgotten target has neither, so the node remembers the ids that matched. Where it cannot
know them, every forget passes: a surplus forget is harmless, and a missed one is not.

That is so for forgets from before the filter's first use since the node started, and once 2,048
versions have matched. One call of `changes` examines at most 65,536 deltas, and tests at most 4,096
of them, or 4 MiB, against a query or filter.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import accumulate
from typing import Final

from hive.api.calls.call import Call
from hive.api.calls.watch_states import WATCHED_COUNT_MAX, WatchState
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import Held
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.queries.filters import RecallFilter
from hive.memory.queries.where import Clause, Field, Group, flatten, holds
from hive.wire.ids import digest

ANCHOR_COUNT_MAX: Final = 64


class FeedFilter:
    """One caller's filter."""

    def __init__(self, call: Call, wanted: RecallFilter, name: bytes, state: WatchState) -> None:
        self._call = call
        self._wanted = wanted
        self.name = name
        """The same for equal filters."""
        self.state = state

    @classmethod
    async def open(
        cls,
        call: Call,
        wanted: RecallFilter,
        prefix: str,
        is_resumed: bool,
        has_moved: bool = False,
    ) -> FeedFilter:
        """`is_resumed`: the caller has a cursor. `has_moved`: another node issued it."""
        name = digest("hive/feed-filter", ascii(wanted).encode())
        key = (None if call.sees_everything else call.agent), call.caller.task, name, prefix
        known = call.shared.watches.get(key)
        state = known or WatchState(key)
        if known is None or has_moved or not is_resumed:
            async with call.shared.watches.seeding.admitted(call.caller.agent):
                namespaces = call.namespaces(prefix)
                ids = await call.node.indexer.select(namespaces, wanted, WATCHED_COUNT_MAX)
            state.add_filter_matches(ids)
        if known is None or has_moved:
            state.blind_until_row = call.node.store.last_row()
        call.shared.watches.put(state)
        return cls(call, wanted, name, state)

    @cached_property
    def anchors(self) -> frozenset[Hashable]:
        """`anchors_of` yields at least one of these for each memory that the filter accepts."""
        required = filter(None, map(_required_fields, self._wanted.where))
        few = [fields for fields in required if len(fields) <= ANCHOR_COUNT_MAX]
        return frozenset(few[0] if few else [self._wanted.key_prefix])

    def is_blind_to(self, forget: Held) -> bool:
        """Whether the state may lack ids that this forget names."""
        return self.state.has_overflowed or forget.row <= self.state.blind_until_row

    def passes(self, held: Held, targets: Sequence[bytes], about: Held | None) -> bool:
        """`about` is a target that may be stored only on another node."""
        matched = self.state.matched
        if held.delta.header.kind == Kind.FORGET:
            if self.is_blind_to(held):
                return True
            removed = self._call.node.key_order.removed_by(
                held, matched.stored_in(self._call.node.store)
            )
            return any(id in matched for id in (*targets, *removed))
        for version in versions_of(self._call, held, targets, about):
            if self.accepts(version):
                self.state.add_filter_matches([version.delta.id])
                return True
        return False

    def accepts(self, version: Version) -> bool:
        """Whether the key and the metadata match."""
        has_key = version.key.startswith(self._wanted.key_prefix)
        return has_key and all(holds(clause, version.values) for clause in self._wanted.where)


class Version:
    """What a filter tests of one version of a memory."""

    def __init__(self, delta: Delta, key: str, fields: Iterable[Field]) -> None:
        self.delta = delta
        self.key = key
        self.values: dict[bytes, list[bytes]] = {}
        for path, value in fields:
            self.values.setdefault(path, []).append(value)


def versions_of(
    call: Call, held: Held, targets: Sequence[bytes], about: Held | None
) -> Iterator[Version]:
    """The versions by which a change is tested, unless it is a forget."""
    own = call.node.retention.content(held)
    is_version = own and not own.is_removal
    for tested in [held] if is_version else filter(None, (about, *map(call.get, targets))):
        if content := call.node.retention.content(tested):
            yield Version(
                tested.delta, content.key or "", flatten(parse_metadata(content.metadata))
            )


def anchors_of(version: Version) -> Iterator[Hashable]:
    """Each start of the key, and each field."""
    yield from accumulate(version.key, initial="")
    for path, values in version.values.items():
        yield from (Field(path, value) for value in dict.fromkeys(values))


def _required_fields(clause: Clause) -> list[Field]:
    """The clause holds only with one of these fields. Empty if there is no such list."""
    if isinstance(clause, Group) or clause.is_negated or clause.or_missing:
        return []
    if clause.low < clause.high:
        return []
    paths = filter(None, (clause.path, clause.elements_path))
    return [Field(path, value) for path in paths for value in clause.values]
