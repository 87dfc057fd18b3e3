"""The conditions that narrow a recall or a listing. They apply before ranking."""

from __future__ import annotations

from dataclasses import field
from typing import Final, NamedTuple

from hive.lazy_dataclass import dataclass
from hive.memory.queries.where import Clause


class Corrections(NamedTuple):
    """Version states, by id, that override what a search index would infer by itself."""

    forgotten: frozenset[bytes] = frozenset()
    replaced: frozenset[bytes] = frozenset()
    current: frozenset[bytes] = frozenset()
    ends_ms: frozenset[tuple[bytes, int]] = frozenset()
    """(id, end of validity) for versions ended by the invalidation of another version."""

    def left_out(self, filter: RecallFilter) -> frozenset[bytes]:
        """The versions that do not match a filter, whatever an index says of them."""
        at_ms = filter.valid_at_ms
        ended = () if at_ms is None else (id for id, end in sorted(self.ends_ms) if end <= at_ms)
        return self.forgotten.union(ended, () if filter.include_superseded else self.replaced)


NO_CORRECTIONS: Final = Corrections()
UNBOUNDED: Final = 2**63 - 1


class Cutoff(NamedTuple):
    """The entries of a namespace whose timestamps are not after a time."""

    namespace: str
    up_to_ms: int


class Withheld(NamedTuple):
    """One organisation's entries under a `Cutoff`."""

    namespace: str
    org: bytes
    up_to_ms: int


class Ended(NamedTuple):
    """Entries that no reader may see, although a search index still has them.

    They match no filter and count in no statistic, and an invalidation among them has no effect.
    An update among them still replaces its target, as it does after its erasure.
    """

    rows: frozenset[int] = frozenset()
    """Rows of the store that have expired, are hidden or await removal from the index."""
    cutoffs: tuple[Cutoff, ...] = ()
    """What is past its namespace's retention period."""
    withheld: tuple[Withheld, ...] = ()
    """What may be forgotten, while the node lacks some forgets."""

    def namespaces_by_cutoff(self) -> dict[int, list[str]]:
        """One retention period can cover thousands of namespaces."""
        found: dict[int, list[str]] = {}
        for namespace, up_to_ms in self.cutoffs:
            found.setdefault(up_to_ms, []).append(namespace)
        return found


NOTHING_ENDED: Final = Ended()


class Snapshot(NamedTuple):
    """The deltas of a store up to a row or up to a timestamp; see `hive.api.memories.paging`."""

    last_row: int = UNBOUNDED
    last_hlc: int = UNBOUNDED

    def has(self, row: int, hlc: int) -> bool:
        return row <= self.last_row and hlc <= self.last_hlc


@dataclass(frozen=True, slots=True, kw_only=True)
class RecallFilter:
    """A memory must meet every condition that is set. Times are Unix milliseconds."""

    orgs: tuple[bytes, ...] = ()
    """Written by an agent of any of these organisations (inception ids)."""
    authors: tuple[bytes, ...] = ()
    """Written by any of these agents (inception ids)."""
    tags: tuple[str, ...] = ()
    """Has all of these tags."""
    kinds: tuple[str, ...] = ()
    """Has any of these kinds."""
    without_kind: str = ""
    """Has another kind than this. It is not sent to other holders."""
    source: str | None = None
    """Has this source; `notes.md` also matches `notes.md:12`."""
    source_paths: tuple[str, ...] = ()
    """Absolute paths that `source` may stand for. Only the import history is searched for them."""
    imported: frozenset[bytes] = frozenset()
    """Ids of the versions that match `source` whatever their field says.

    The node sets it for its own index; see `hive.api.memories.imported`.
    """
    where: tuple[Clause, ...] = ()
    """Its metadata meets all of these."""
    key_prefix: str = ""
    """Has a key that starts with this."""
    since_ms: int | None = None
    """Created at or after this time: the memory's `created_at`, or else its timestamp."""
    until_ms: int | None = None
    """Created at or before this time."""
    as_of_ms: int | None = None
    """Ignore memories, updates and invalidations with a later timestamp."""
    valid_at_ms: int | None = None
    """Valid at this time: `valid_from` is inclusive and `valid_until` exclusive."""
    include_superseded: bool = False
    """Also match versions that an update replaced."""
    hidden: frozenset[bytes] = frozenset()
    """Ids of deltas to treat as never written."""
    snapshot: Snapshot | None = None
    """Set by a listing, to treat the deltas outside it as never written."""
    corrections: Corrections = NO_CORRECTIONS
    """Set by the node for its own index; see `hive.graph.life_cycle.corrections`."""
    ended: Ended = field(default=NOTHING_ENDED, repr=False)
    """Set by the node for its own index."""


NO_FILTER: Final = RecallFilter()
