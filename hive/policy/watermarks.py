"""Policy watermarks: which deltas existed before a policy took effect.

A delta names its own epoch and time, so a modified node could date it before a policy that would
refuse it. The governance log therefore records, for each policy that restricts writes, the log
heads that existed before its activation: the Merkle roots in the nodes' confirmations, and the last
anchors of the nodes that did not confirm. A head is hash-linked to all earlier deltas of its log,
so it proves their age, whoever reported it.

A delta of an earlier epoch that such a policy would refuse is valid only within that policy's
watermark. Policies that were active before the federation was upgraded share one watermark, made
after the upgrade.

Limits:

- A node can sign an entry before a policy is active, report it, and send it later. It was allowed
  when it was signed.
- A watermark does not check `regions`, so that a former holder can hand over its last writes.
  Current regions apply to them anyway.
- A fork or a revocation can remove every entry of a log that was reported for the watermark. A
  replica that joins later then has no proof of that log's age, and holds back those of its entries
  that the policy refuses.
- A node can report an entry and never send it. Its earlier entries may then stay held back, and
  as-of answers are not final meanwhile.
- A node reports at most 262,144 logs, its own first, and builds the tree in one step. Each
  watermark keeps one root per node, for good.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Annotated

from hive.trust.seals.head_tree import HeadRoot
from hive.wire.codec import Array, Integer, Octets
from hive.wire.ids import DIGEST_BYTES, Inception
from hive.wire.schema import Many, Part, part

_Number = Annotated[int, Integer()]


@part
class Watermark(Part):
    """The watermark of the policy versions with these epochs. It takes roots until it is closed."""

    epochs: Annotated[tuple[int, ...], Array(Integer(), 2**20)]
    opened_at_ms: _Number = 0
    closed_index: _Number = 0
    """The log entry that closed it; 0 while it is open."""
    roots: Annotated[tuple[HeadRoot, ...], Many(2**20)] = ()
    reporters: Annotated[
        tuple[Inception, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), 2**20)
    ] = ()
    """The nodes that have reported a root; emptied when it is closed."""

    @property
    def epoch(self) -> int:
        """The newest epoch, which identifies the watermark."""
        return self.epochs[-1]

    def with_root(self, node: Inception, root: HeadRoot) -> Watermark:
        """Adds a node's root. Only the first one of each node counts."""
        if node in self.reporters:
            return self
        roots = self.roots if root in self.roots or not root.count else (*self.roots, root)
        return replace(self, roots=roots, reporters=(*self.reporters, node))

    def closed(self, index: int) -> Watermark:
        """The watermark after the entry that closes it."""
        return replace(self, closed_index=index, reporters=())


class Watermarks:
    """The replicated watermarks. Only the governance log changes them."""

    def __init__(self) -> None:
        self.all: dict[int, Watermark] = {}
        self._by_epoch: dict[int, Watermark] = {}
        self.revision = 0

    def of(self, epoch: int) -> Watermark | None:
        """The watermark of a policy version."""
        return self._by_epoch.get(epoch)

    def put(self, watermark: Watermark) -> None:
        """Adds or replaces a watermark."""
        self.all[watermark.epoch] = watermark
        self._by_epoch |= dict.fromkeys(watermark.epochs, watermark)
        self.revision += 1

    def replace(self, watermarks: Iterable[Watermark]) -> None:
        """Replaces the whole state."""
        self.all, self._by_epoch = {}, {}
        self.revision += 1
        for watermark in watermarks:
            self.put(watermark)
