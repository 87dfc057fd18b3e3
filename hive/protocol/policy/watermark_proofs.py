"""Works out how much of a stored log is within a policy watermark.

A reported head counts only once this node holds that very delta. Otherwise a node could report a
head that does not exist yet, and fill in the positions before it later.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import field
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.policy.watermarks import Watermark
from hive.protocol.certified_log.anchors.branches import Branches
from hive.protocol.certified_log.anchors.index import blinded
from hive.protocol.certified_log.anchors.table import Branch
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.seals.head_pages import HeadPages
from hive.protocol.state.pending import PendingStore
from hive.protocol.state.watermarks import Coverage
from hive.trust.capability import covers_namespace
from hive.trust.records import SealEntry
from hive.wire.ids import DeltaId, Digest

CACHED_WATERMARK_COUNT: Final = 16


def watermark_entry(chain: Digest, sequence: int, id: DeltaId) -> SealEntry:
    """A head in a confirmation's tree. Pages go to any node, so they show no ids (P7, P15)."""
    return SealEntry(blinded(chain), sequence, blinded(id))


@dataclass(slots=True)
class _Anchored:
    """The heads in a watermark's branches by blinded chain, and the branches not read yet."""

    unread: list[Branch]
    heads: dict[bytes, list[SealEntry]] = field(default_factory=dict)


class WatermarkProofs:
    """Looks up heads in a watermark's roots and branches. The review fetches missing pages."""

    def __init__(
        self,
        store: PendingStore,
        pages: HeadPages,
        branches: Branches,
        branches_of: Callable[[Watermark], Sequence[Branch]],
    ) -> None:
        self._store, self._pages = store, pages
        self._branches, self._branches_of = branches, branches_of
        self._anchored: BoundedMap[tuple[int, int], _Anchored] = BoundedMap(CACHED_WATERMARK_COUNT)

    def coverage(
        self,
        watermark: Watermark,
        namespace: str,
        chain: Digest,
        arriving: tuple[int, DeltaId] | None,
    ) -> Coverage:
        """What a watermark covers of a log. `arriving` is a position after the stored log."""
        length, may_grow = 0, not watermark.closed_index
        for entry in self._reported(watermark, namespace, blinded(chain)):
            if entry is None:
                may_grow = True
            elif entry.last_sequence > length:
                id = self._store.at(chain, entry.last_sequence)
                if id is None and arriving and arriving[0] == entry.last_sequence:
                    id = arriving[1]
                may_grow |= id is None
                length = entry.last_sequence if id and blinded(id) == entry.head else length
        return Coverage(length, may_grow)

    def _reported(
        self, watermark: Watermark, namespace: str, chain: bytes
    ) -> Iterator[SealEntry | None]:
        """Each head of the log in the watermark, and None for each missing page or branch."""
        for root in watermark.roots:
            yield self._pages.heads(root).lookup(chain)
        key = watermark.epoch, watermark.closed_index
        if (anchored := self._anchored.get(key)) is None:
            self._anchored.put(key, anchored := _Anchored(list(self._branches_of(watermark))))
        for branch in [x for x in anchored.unread if covers_namespace(x.scope, namespace)]:
            if (anchors := self._branches.anchors(branch)) is None:
                yield None
                continue
            anchored.unread.remove(branch)
            for each in anchors:
                entry = SealEntry(each.log.chain, each.head.sequence, each.head.commitment)
                anchored.heads.setdefault(entry.chain, []).append(entry)
        yield from anchored.heads.get(chain, ())
