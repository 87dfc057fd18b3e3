"""Replica digests: SHA-256 over a namespace's deltas, in a fixed tree of time buckets.

A top bucket spans 2^30 ms of hybrid time (12.4 days), a middle one 2^25 ms (9.3 hours) and a leaf
2^20 ms (17.5 minutes). A leaf's digest covers its (id, state) pairs in (hlc, id) order, and each
upper digest covers its children. All replicas share that order, because the id hashes the
timestamp. Whether a body is present does not affect the digest. Digests and counts are cached and
recomputed only for buckets that changed. A large leaf is split further into *fine* buckets of 2^15
ms (33 s), which are hashed on demand and not cached. It also keeps the hash state after each page,
so that a new delta costs one page, however many deltas the leaf has.

A *line* is one entry of the store's time index (timestamp, id, state), and the unit of work.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.log import Head
from hive.protocol.limits.slices import Slice, Work, finish
from hive.protocol.ports import LINE_BYTES, StoreReader
from hive.wire.clock import HLC_MAX, Hlc
from hive.wire.ids import DIGEST_BYTES, Digest, digest

SHORT_BYTES: Final = 8
SLOT_COUNT: Final = 256
COUNTER_BITS: Final = 16
SHIFTS: Final = tuple(COUNTER_BITS + bits for bits in (30, 25, 20, 15))
"""By level, the right shift that turns a timestamp into a bucket number."""
TOP, MIDDLE, LEAF, FINE = range(4)
CHILD_BITS: Final = 5
STAMP_BYTES: Final = 8
PAGE: Final = 4_096
CHECKPOINT_LINES: Final = PAGE // 2
RECENT_CHECKPOINT_LINES: Final = 16
"""The least lines between two checkpoints of a leaf, and of one that is being written to."""
RECENT_CHECKPOINT_COUNT: Final = 4
"""How many close checkpoints a tree keeps. A write that arrives late invalidates the last ones."""
HEADS_COMPARED_MAX: Final = 4_096
"""Above this many logs in a namespace, heads are not compared, because buckets are cheaper."""
_SCAN_COST: Final = 64
"""The fixed cost of scanning a namespace, in lines. Without it, scanning thousands of tiny
namespaces would never use up a slice."""
SMALL_COUNT: Final = 16
"""A namespace with fewer deltas is hashed in one step, and keeps no tree: that takes about 2 kB."""
_STEPS: Final = (
    ("hive/time-leaf", CHILD_BITS),
    ("hive/time-parent", CHILD_BITS),
    ("hive/time-parent", 64),
)
MANY_HEADS: Final = Digest(b"\xff" * DIGEST_BYTES)


@dataclass(frozen=True, slots=True)
class Bucket:
    """The number of deltas in a time bucket, and their digest."""

    count: int
    digest: Digest


NOTHING: Final = Bucket(0, Digest(b""))
Buckets = dict[int, Bucket]


class _Checkpoint(NamedTuple):
    """The hash state of a bucket after all its lines up to and including a timestamp."""

    stamp: int
    line_count: int
    hasher: hashlib._Hash


class ChangedLeaves:
    """The earliest changed timestamp in each leaf. Iterating gives (namespace, timestamp)."""

    def __init__(self) -> None:
        self._earliest: dict[tuple[str, int], int] = {}

    def __len__(self) -> int:
        return len(self._earliest)

    def __iter__(self) -> Iterator[tuple[str, Hlc]]:
        return ((namespace, Hlc(stamp)) for (namespace, _), stamp in self._earliest.items())

    def add(self, namespace: str, stamp: int) -> None:
        key = namespace, leaf_of(stamp)
        self._earliest[key] = min(stamp, self._earliest.get(key, stamp))

    def add_ascending(self, namespace: str, stamps: Sequence[int]) -> None:
        is_one_leaf = leaf_of(stamps[0]) == leaf_of(stamps[-1])
        for stamp in stamps[:1] if is_one_leaf else stamps:
            self.add(namespace, stamp)


def bucket_of(stamp: int, level: int) -> int:
    """The number of the bucket at `level` that contains the timestamp."""
    return stamp >> SHIFTS[level]


def leaf_of(stamp: int) -> int:
    """The number of the leaf bucket that contains the timestamp."""
    return stamp >> SHIFTS[LEAF]


def span_of(number: int, level: int) -> tuple[Hlc, Hlc]:
    """The first and last timestamps of a bucket."""
    return Hlc(number << SHIFTS[level]), Hlc(((number + 1) << SHIFTS[level]) - 1)


def number_last(level: int) -> int:
    """The highest bucket number at `level`."""
    return HLC_MAX >> SHIFTS[level]


def short(key: bytes, content: bytes, size: int = SHORT_BYTES) -> bytes:
    """A short hash of `content` under the session key."""
    return hashlib.blake2b(content, key=key, digest_size=size).digest()


def lines_between(reader: StoreReader, namespace: str, first: Hlc, last: Hlc) -> Iterator[bytes]:
    """Pages of the time index from `first` to `last`. Equal timestamps stay on one page."""
    count = PAGE
    while True:
        page = reader.lines(namespace, first, last, count)
        if len(page) < count * LINE_BYTES:
            if page:
                yield page
            return
        end = page[-LINE_BYTES : STAMP_BYTES - LINE_BYTES]
        keep = len(page)
        while keep and page[keep - LINE_BYTES : keep - LINE_BYTES + STAMP_BYTES] == end:
            keep -= LINE_BYTES
        if keep:
            yield page[:keep]
        first, count = Hlc(int.from_bytes(end, "big")), (PAGE if keep else 2 * count)


def pairs_of(lines: bytes) -> bytes:
    """The (id, state) pairs of the lines, which is what a digest covers."""
    import numpy as np  # only here, because a write does not need it

    return np.frombuffer(lines, np.uint8).reshape(-1, LINE_BYTES)[:, STAMP_BYTES:].tobytes()


def runs_of(lines: bytes, level: int) -> Iterator[tuple[int, bytes]]:
    """Splits sorted lines by their bucket at `level`, yielding (bucket number, lines)."""
    start, total = 0, len(lines)
    while start < total:
        number = bucket_of(_stamp_at(lines, start), level)
        low, high = start // LINE_BYTES + 1, total // LINE_BYTES
        while low < high:
            middle = (low + high) // 2
            if bucket_of(_stamp_at(lines, middle * LINE_BYTES), level) == number:
                low = middle + 1
            else:
                high = middle
        yield number, lines[start : low * LINE_BYTES]
        start = low * LINE_BYTES


def _stamp_at(lines: bytes, start: int) -> int:
    return int.from_bytes(lines[start : start + STAMP_BYTES], "big")


def scan(
    reader: StoreReader,
    namespace: str,
    first: Hlc,
    last: Hlc,
    level: int,
    slice: Slice,
    checkpoints: dict[int, list[_Checkpoint]] | None = None,
    checkpoint_lines: int = CHECKPOINT_LINES,
) -> Work[Buckets]:
    """Hashes the buckets at `level` between two timestamps from the time index.

    It resumes at the last of the first bucket's `checkpoints`, and adds new ones.
    """
    found: Buckets = {}
    current, count, hasher = -1, 0, hashlib.sha256()
    saved_count = 0
    if checkpoints and (saved := checkpoints.get(bucket_of(first, level))):
        current = bucket_of(first, level)
        count = saved_count = saved[-1].line_count
        hasher = saved[-1].hasher.copy()
        first = Hlc(saved[-1].stamp + 1)
    for lines in lines_between(reader, namespace, first, last):
        for number, run in runs_of(lines, level):
            if number != current:
                if count:
                    found[current] = Bucket(count, Digest(hasher.digest()))
                current, count, hasher = number, 0, hashlib.sha256(b"hive/time-leaf\0")
                saved_count = 0
            hasher.update(pairs_of(run))
            count += len(run) // LINE_BYTES
            if checkpoints is not None and count - saved_count >= checkpoint_lines:
                checkpoint = _Checkpoint(
                    _stamp_at(run, len(run) - LINE_BYTES), count, hasher.copy()
                )
                checkpoints.setdefault(number, []).append(checkpoint)
                saved_count = count
        slice.spend(len(lines) // LINE_BYTES)
        if slice.is_spent:
            yield
    if count:
        found[current] = Bucket(count, Digest(hasher.digest()))
    return found


def heads_digest(heads: Iterable[Head]) -> Digest:
    """The digest of each head's log, sequence number and id. `heads` must be sorted by log."""
    return digest(
        "hive/heads",
        b"".join(head.chain + head.sequence.to_bytes(8, "big") + head.delta for head in heads),
    )


def slot_digests(heads: Iterable[Head]) -> tuple[Digest, ...]:
    """The digests of the heads in 256 slots, by the first byte of the log's digest."""
    slots: list[list[Head]] = [[] for _ in range(SLOT_COUNT)]
    for head in heads:
        slots[head.chain[0]].append(head)
    empty = heads_digest(())
    return tuple(heads_digest(slot) if slot else empty for slot in slots)


class TimeTree:
    """The time buckets of one namespace. `root` and `level` are as of the last refresh."""

    def __init__(self, namespace: str) -> None:
        self._namespace = namespace
        self._is_scanned = False
        self._is_busy = False
        self._dirty: dict[int, int] = {}
        """The earliest changed timestamp of each changed leaf."""
        self._checkpoints: dict[int, list[_Checkpoint]] = {}
        self._last_rehashed = -1
        """The only leaf that has close checkpoints."""
        self._levels: tuple[Buckets, Buckets, Buckets] = ({}, {}, {})
        self._children: tuple[dict[int, dict[int, None]], ...] = ({}, {})
        self.counted = 0
        """The leaf count that `Digests` last added to its total for this tree."""
        self.root = self._compute_root()

    @property
    def is_clean(self) -> bool:
        """Whether nothing changed since the last refresh."""
        return self._is_scanned and not self._dirty

    @property
    def leaf_count(self) -> int:
        """The number of non-empty leaf buckets."""
        return len(self._levels[LEAF])

    def touch(self, stamp: Hlc | None) -> None:
        """Marks a leaf as changed from `stamp` on, or with None the whole tree."""
        if stamp is None:
            self._is_scanned = False
        elif self._is_scanned:
            leaf = leaf_of(stamp)
            self._dirty[leaf] = min(stamp, self._dirty.get(leaf, stamp))

    def export_leaves(self) -> Buckets:
        """All leaves, with `NOTHING` for each changed one; none if the tree needs a full scan."""
        return self._levels[LEAF] | dict.fromkeys(self._dirty, NOTHING) if self._is_scanned else {}

    def import_leaves(self, leaves: Buckets) -> None:
        """Fills a new tree from `export_leaves`, instead of a scan."""
        self._is_scanned = True
        for leaf, bucket in leaves.items():
            self._put(LEAF, leaf, bucket)
            if not bucket.count:
                self.touch(span_of(leaf, LEAF)[0])
        self._update_parents(leaves)
        self.root = self._compute_root()

    def level(self, level: int) -> Buckets:
        """All non-empty buckets of a cached level."""
        return self._levels[level]

    def inside(self, level: int, parent: int) -> Buckets:
        """The children, at `level`, of the bucket `parent`, in ascending order."""
        numbers = self._children[level - 1].get(parent, {})
        return {number: self._levels[level][number] for number in sorted(numbers)}

    def refresh(self, reader: StoreReader, slice: Slice) -> Work[None]:
        """Recomputes the changed digests. Changes made meanwhile wait for the next refresh."""
        while self._is_busy:
            yield
        self._is_busy, is_whole = True, False
        try:
            if not self._is_scanned:
                yield from self._scan(reader, slice)
                self.root = self._compute_root()
            elif self._dirty:
                yield from self._rehash(reader, slice)
                self.root = self._compute_root()
            is_whole = True
        finally:  # after a failed read, other refreshes must not wait forever
            self._is_busy = False
            self._is_scanned = self._is_scanned and is_whole

    def _rehash(self, reader: StoreReader, slice: Slice) -> Work[None]:
        leaves = self._dirty
        self._dirty = {}
        for leaf, stamp in leaves.items():
            saved = self._checkpoints.get(leaf)
            while saved and saved[-1].stamp >= stamp:
                saved.pop()
            span, lines = span_of(leaf, LEAF), RECENT_CHECKPOINT_LINES
            found = yield from scan(
                reader, self._namespace, *span, LEAF, slice, self._checkpoints, lines
            )
            self._thin_checkpoints(leaf, RECENT_CHECKPOINT_COUNT)
            if leaf != self._last_rehashed:
                self._thin_checkpoints(self._last_rehashed, 0)
                self._last_rehashed = leaf
            self._put(LEAF, leaf, found.get(leaf, NOTHING))
            slice.spend(8)
        self._update_parents(leaves)

    def _thin_checkpoints(self, leaf: int, spared_count: int) -> None:
        """Drops a leaf's close checkpoints, except among the last `spared_count`."""
        saved = self._checkpoints.pop(leaf, [])
        kept: list[_Checkpoint] = []
        for at, checkpoint in enumerate(saved):
            gap = checkpoint.line_count - (kept[-1].line_count if kept else 0)
            if gap >= CHECKPOINT_LINES or at >= len(saved) - spared_count:
                kept.append(checkpoint)
        if kept:
            self._checkpoints[leaf] = kept

    def _scan(self, reader: StoreReader, slice: Slice) -> Work[None]:
        self._is_scanned, self._dirty = True, {}
        self._checkpoints = {}
        slice.spend(_SCAN_COST)
        span = Hlc(0), Hlc(HLC_MAX)
        found = yield from scan(
            reader, self._namespace, *span, LEAF, slice, self._checkpoints, CHECKPOINT_LINES
        )
        self._levels, self._children = ({}, {}, {}), ({}, {})
        for leaf, bucket in found.items():
            self._put(LEAF, leaf, bucket)
        self._update_parents(list(found))

    def _put(self, level: int, number: int, bucket: Bucket) -> None:
        parent = number >> CHILD_BITS
        if bucket.count:
            self._levels[level][number] = bucket
            if level > TOP:
                self._children[level - 1].setdefault(parent, {})[number] = None
            return
        self._levels[level].pop(number, None)
        if level > TOP:
            self._children[level - 1].get(parent, {}).pop(number, None)

    def _update_parents(self, leaves: Iterable[int]) -> None:
        numbers = leaves
        for level in (MIDDLE, TOP):
            numbers = dict.fromkeys(number >> CHILD_BITS for number in numbers)
            for number in numbers:
                self._put(level, number, parent_of(self.inside(level + 1, number)))

    def _compute_root(self) -> Digest:
        tops = self._levels[TOP]
        body = b"".join(number.to_bytes(8, "big") + tops[number].digest for number in sorted(tops))
        return digest("hive/time-tree", self._namespace.encode() + b"\0" + body)


def _root_of_lines(namespace: str, lines: bytes) -> Digest:
    """The root that a `TimeTree` of these lines has."""
    bodies: dict[int, bytes] = {}
    for start in range(0, len(lines), LINE_BYTES):
        leaf = leaf_of(_stamp_at(lines, start))
        bodies[leaf] = bodies.get(leaf, b"") + lines[start + STAMP_BYTES : start + LINE_BYTES]
    # The last shift puts all top buckets under the root.
    for label, shift in _STEPS:
        children, bodies = bodies, {}
        for number, body in children.items():
            entry = number.to_bytes(8, "big") + digest(label, body)
            bodies[number >> shift] = bodies.get(number >> shift, b"") + entry
    return digest("hive/time-tree", namespace.encode() + b"\0" + bodies.get(0, b""))


def parent_of(buckets: Buckets) -> Bucket:
    """The parent bucket of these children, which must be in ascending order."""
    body = b"".join(number.to_bytes(8, "big") + each.digest for number, each in buckets.items())
    count = sum(each.count for each in buckets.values())
    return Bucket(count, digest("hive/time-parent", body)) if count else NOTHING


class Digests:
    """The cached digests of all namespaces, invalidated by `changed`.

    Only some namespaces keep their time buckets, but every unchanged one keeps its root. Otherwise
    an organisation with more namespaces than the cache holds would force a full scan on each probe.
    """

    def __init__(self, reader: StoreReader, namespaces_max: int, leaves_max: int = 1 << 20) -> None:
        self._reader = reader
        self._namespaces_max = namespaces_max
        self._leaves_max = leaves_max
        self._trees: dict[str, TimeTree] = {}
        self._heads: dict[str, Digest] = {}
        self._crowded: set[str] = set()
        """The namespaces that last had too many logs to compare. Those are counted, not read."""
        self._roots: dict[str, Digest] = {}
        self._leaf_count = 0
        self.slice = Slice()

    def changed(self, namespace: str, stamp: Hlc | None) -> None:
        """Invalidates a namespace's leaf from `stamp` on, or with None everywhere."""
        self._heads.pop(namespace, None)
        self._roots.pop(namespace, None)
        if (tree := self._trees.get(namespace)) is not None:
            tree.touch(stamp)

    def export_leaves(self) -> list[tuple[str, Buckets]]:
        """See `TimeTree.export_leaves`."""
        return [(namespace, tree.export_leaves()) for namespace, tree in self._trees.items()]

    def import_leaves(self, namespace: str, leaves: Buckets) -> None:
        """Must come before any use of the namespace."""
        self._trees[namespace] = TimeTree(namespace)
        self._trees[namespace].import_leaves(leaves)

    def heads(self, namespace: str) -> Digest:
        """The digest of a namespace's heads, or `MANY_HEADS` if there are too many to compare."""
        found = self._heads.get(namespace)
        if found is not None:
            return found
        too_many = HEADS_COMPARED_MAX + 1
        if namespace in self._crowded and self._reader.log_count(namespace, too_many) == too_many:
            found = MANY_HEADS
            count = too_many
        else:
            heads = self._reader.heads(namespace, too_many)
            count = len(heads)
            if count == too_many:
                found = MANY_HEADS
                self._crowded.add(namespace)
            else:
                found = heads_digest(heads)
                self._crowded.discard(namespace)
        self.slice.spend(count)
        if count:
            self._heads[namespace] = found
        return found

    def is_current(self, namespace: str) -> bool:
        """Whether the namespace has deltas, and has not changed since its last refresh began."""
        return namespace in self._roots

    def refresh_root(self, namespace: str) -> Work[None]:
        """Brings `root` up to date. Reads nothing if the namespace is unchanged."""
        if self.is_current(namespace):
            return
        if not self._hash_if_small(namespace):
            yield from self.refresh(namespace)
        elif self.slice.is_spent:
            yield

    def _hash_if_small(self, namespace: str) -> Digest | None:
        if namespace in self._trees:
            return None
        lines = self._reader.lines(namespace, Hlc(0), Hlc(HLC_MAX), SMALL_COUNT)
        if not 0 < len(lines) < SMALL_COUNT * LINE_BYTES:
            return None
        self.slice.spend(_SCAN_COST + len(lines) // LINE_BYTES)
        root = self._roots[namespace] = _root_of_lines(namespace, lines)
        return root

    def refresh(self, namespace: str) -> Work[TimeTree]:
        """Returns the namespace's refreshed tree. Empty namespaces are not cached."""
        found = self._trees.pop(namespace, None)
        if found is None:
            found = TimeTree(namespace)
            if not self._reader.heads(namespace, 1):
                return found
            if len(self._trees) >= self._namespaces_max:
                self._drop_oldest()
        self._trees[namespace] = found
        yield from found.refresh(self._reader, self.slice)
        if found.is_clean:
            self._roots[namespace] = found.root
        if self._trees.get(namespace) is found:
            self._drop_leaves(found)
        return found

    def root(self, namespace: str) -> Digest:
        """The digest of a namespace's (id, state) pairs as of its last refresh."""
        if known := self._roots.get(namespace) or self._hash_if_small(namespace):
            return known
        found = self._trees.get(namespace)
        return found.root if found is not None else TimeTree(namespace).root

    def states(self, namespace: str) -> Digest:
        """Like `root`, but refreshes first without yielding. For tools and tests."""
        return finish(self.refresh(namespace), self.slice).root

    def replica(self, namespaces: Iterable[str]) -> Digest:
        """One digest over the (id, state) pairs, equal exactly if the replicas are (P9).

        An empty namespace counts as absent. It refreshes without yielding.
        """
        roots = []
        for namespace in sorted(set(namespaces)):
            finish(self.refresh_root(namespace), self.slice)
            if (root := self.root(namespace)) != _root_of_lines(namespace, b""):
                roots.append(root)
        return digest("hive/replica", b"".join(roots))

    def _drop_leaves(self, refreshed: TimeTree) -> None:
        """Evicts the least recently used trees until the leaves fit, but keeps the newest tree."""
        self._leaf_count += refreshed.leaf_count - refreshed.counted
        refreshed.counted = refreshed.leaf_count
        while self._leaf_count > self._leaves_max and len(self._trees) > 1:
            self._drop_oldest()

    def _drop_oldest(self) -> None:
        self._leaf_count -= self._trees.pop(next(iter(self._trees))).counted


def replica_digest(reader: StoreReader, namespaces: Iterable[str]) -> Digest:
    """`Digests.replica` without a cache. It reads the whole time index."""
    return Digests(reader, 1).replica(namespaces)
