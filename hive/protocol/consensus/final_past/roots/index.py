"""An on-disk index from each author log to the times for which its heads were anchored.

A *span* says that one head counts for the as-of times in (`from_ms`, `until_ms`], during which its
branch was live. Spans can be added in any order, so a missing branch delays only the answers that
it affects.

When a branch is dropped, its span is merged into that of the log's next head, if the deltas between
the two heads were anchored in time. The newer head then counts for earlier times too. That changes
no answer, because those deltas have later timestamps and as-of queries filter them out. A log
therefore has one span, plus one for each time that it was anchored late.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Annotated, Final

from hive.protocol.certified_log.anchors.branches import Branches
from hive.protocol.certified_log.anchors.index import (
    ANCHORS_PER_STEP,
    Anchor,
    AnchoredHead,
    AuthorLog,
    Listing,
    LogCatalogue,
    Row,
    blinded,
    overlaps,
)
from hive.protocol.certified_log.anchors.table import OPEN, Branch, Changes, Scope
from hive.protocol.certified_log.ledger import STATE_BYTES_MAX
from hive.protocol.certified_log.storage import Storage
from hive.protocol.core import Core
from hive.protocol.fields import Id, Identity, Number
from hive.wire.clock import hlc_wall_ms
from hive.wire.codec import Flag
from hive.wire.ids import Digest
from hive.wire.schema import Many, Part, Record, part, record

ENDED_SPAN_COUNT_MAX: Final = 1_024
UNHELD_SPAN_COUNT_MAX: Final = 8
"""The spans of a log that this node does not store cannot be merged, so fewer are kept."""
MERGE_ATTEMPTS: Final = 4
GAP_COUNT_MAX: Final = 256
FETCH_ATTEMPTS_MAX: Final = 16
"""Requests for a dropped branch (about 100 s). After that, the time it was live becomes a `Gap`."""
AWAITED_ATTEMPTS_MAX: Final = 6
"""The requests for a new branch during which the branches that it replaces stay in the index."""


@part
class Span(Part):
    """One anchored head, with the branch and the node that reported it."""

    head: AnchoredHead
    branch: Number
    node: Identity
    record: Id
    from_ms: Number
    until_ms: Number

    def counts_at(self, at_ms: int) -> bool:
        """Whether the head belongs to the answer as of this time."""
        return self.from_ms < at_ms and (self.until_ms == OPEN or at_ms <= self.until_ms)


@record("governance-root-spans", 1, bytes_max=2**24)
class Spans(Record):
    """The spans of one author log. Those that ended by `horizon_ms` may have been discarded."""

    spans: Annotated[tuple[Span, ...], Many(2**16)] = ()
    horizon_ms: Number = 0


@part
class Gap(Part):
    """As-of times in (`from_ms`, `until_ms`] for which this node does not know the anchors."""

    scope: Scope
    from_ms: Number
    until_ms: Number


@part
class _Job(Part):
    """A branch whose spans must be added or ended. `is_open`: they are indexed without an end."""

    branch: Branch
    until_ms: Number
    is_open: Annotated[bool, Flag()]

    def affects(self, at_ms: int) -> bool:
        if self.is_open:
            return at_ms > self.until_ms
        return self.branch.from_ms < at_ms <= self.until_ms


@record("governance-root-backlog", 1, bytes_max=STATE_BYTES_MAX)
class _Backlog(Record):
    jobs: Annotated[tuple[_Job, ...], Many(2**22)] = ()
    gaps: Annotated[tuple[Gap, ...], Many(GAP_COUNT_MAX)] = ()
    own_log_count: Number = 0
    dropped_first: Number = 0
    dropped_end: Number = 0


@record("governance-root-dropped", 1, bytes_max=64)
class _Dropped(Record):
    """An item of the queue of branches to delete once the log is pruned beyond entry `index`."""

    number: Number
    index: Number


class RootIndex(LogCatalogue):
    """The spans of every author log under the prefixes that this node's organisation may hold."""

    NAME = "root-index"

    def __init__(
        self,
        core: Core,
        storage: Storage,
        branches: Branches,
        stored_chain: Callable[[AuthorLog, AnchoredHead], Digest | None],
    ) -> None:
        super().__init__(storage)
        self._core, self._branches, self._stored_chain = core, branches, stored_chain
        self.jobs: dict[int, _Job] = {}
        self.gaps: tuple[Gap, ...] = ()
        self.own_log_count = 0
        """The number of logs in this node's live branches."""
        self.uncovered: dict[Digest, None] = {}
        """Stored logs whose highest anchor was dropped."""
        self._dropped = range(0)

    def recover(self) -> None:
        super().recover()
        backlog = self._storage.get(f"{self.NAME}/backlog", _Backlog) or _Backlog()
        self.jobs = {each.branch.number: each for each in backlog.jobs}
        self.gaps, self.own_log_count = backlog.gaps, backlog.own_log_count
        self._dropped = range(backlog.dropped_first, backlog.dropped_end)

    def _save(self) -> None:
        queue = self._dropped.start, self._dropped.stop
        backlog = _Backlog(tuple(self.jobs.values()), self.gaps, self.own_log_count, *queue)
        self._storage.put(f"{self.NAME}/backlog", backlog)
        self._storage.put(self.NAME, self.cursor)

    def clear(self, rollbacks: int) -> None:
        """Empties the index, because a reset discarded the entries that it was built from."""
        self._reset(rollbacks)
        self.jobs, self.gaps, self.own_log_count = {}, (), 0
        self._branches.wanted.clear()
        self._save()

    # Changes of the root table.

    def note(self, changes: Changes, *, was_open: bool = True) -> None:
        """Queues added and dropped branches. `was_open`: the dropped ones were noted when added."""
        changes = [each for each in changes if self.concerns(each[0].scope)]
        for branch, until_ms in changes:
            queued = self.jobs.get(branch.number)
            is_open = until_ms != OPEN and (queued.is_open if queued else was_open)
            self.jobs[branch.number] = _Job(branch, until_ms, is_open)
        if changes:
            self._save()

    def add_gap(self, gap: Gap) -> None:
        """Records times for which the anchors are unknown. Excess gaps are merged into one."""
        if gap.from_ms >= gap.until_ms:
            return
        gaps = []
        for each in self.gaps:
            touches = each.from_ms <= gap.until_ms and gap.from_ms <= each.until_ms
            if each.scope == gap.scope and touches:
                gap = _union(gap, each)
            else:
                gaps.append(each)
        if len(gaps) == GAP_COUNT_MAX:
            gaps[:2] = [_union(*gaps[:2])]
        self.gaps = (*gaps, gap)
        self._save()

    def remove_gaps(self, filled: tuple[Gap, ...]) -> None:
        """Removes gaps after every branch that was live during them has been noted."""
        self.gaps = tuple(each for each in self.gaps if each not in filled)
        self._save()

    # Indexing.

    def advance(self, entry_index: int) -> bool:
        """Indexes some of the queued branches. Returns whether further ones are ready."""
        count = 0
        before = len(self.jobs)
        # A branch ends after its replacement is indexed. Otherwise all its logs would seem to have
        # lost their anchors, and the other owners would anchor them again.
        replaced_from_ms: dict[tuple[bytes, str], int] = {}
        for job in sorted(self.jobs.values(), key=lambda job: job.is_open):
            branch = job.branch
            if count >= ANCHORS_PER_STEP:
                break
            from_ms = replaced_from_ms.get((branch.node, branch.scope))
            if job.is_open and from_ms is not None and from_ms <= job.until_ms:
                continue
            anchors = self._branches.anchors(branch)
            is_needed = job.is_open or branch.from_ms < job.until_ms
            if anchors is None and is_needed:
                self._branches.want(branch)
                if not job.is_open and self._branches.attempts(branch) <= AWAITED_ATTEMPTS_MAX:
                    replaced_from_ms.setdefault((branch.node, branch.scope), branch.from_ms)
                is_lost = self._branches.attempts(branch) > FETCH_ATTEMPTS_MAX
                if job.until_ms == OPEN or job.is_open or not is_lost:
                    continue
                self.add_gap(Gap(branch.scope, branch.from_ms, job.until_ms))
            for anchor in anchors or () if is_needed else ():
                self._index(anchor, branch, job.until_ms)
                count += 1
            del self.jobs[branch.number]
            self._branches.wanted.pop(branch.number, None)
            if job.until_ms != OPEN and anchors is not None:
                name = f"{self.NAME}/dropped/{self._dropped.stop}"
                self._storage.put(name, _Dropped(branch.number, entry_index))
                self._dropped = range(self._dropped.start, self._dropped.stop + 1)
        if len(self.jobs) != before:
            self._save()
        return count >= ANCHORS_PER_STEP

    def sweep(self, first_entry: int, is_live: Callable[[int], bool]) -> None:
        """Deletes some of the branches that were dropped before the oldest entry still held."""
        before = self._dropped
        for position in before[:ANCHORS_PER_STEP]:
            name = f"{self.NAME}/dropped/{position}"
            dropped = self._load(name, _Dropped)
            if dropped.index >= first_entry:
                break
            if dropped.number not in self.jobs and not is_live(dropped.number):
                self._branches.delete(dropped.number)
            self._storage.drop(name)
            self._dropped = range(position + 1, before.stop)
        if len(self._dropped) != len(before):
            self._save()

    def _index(self, anchor: Anchor, branch: Branch, until_ms: int) -> None:
        if self.is_retired(anchor.log.path):
            return
        listing = self._listing_for(anchor.log)
        stored = self.spans(listing)
        same = next((each for each in stored.spans if each.branch == branch.number), None)
        from_ms = min(same.from_ms, branch.from_ms) if same else branch.from_ms
        span = Span(anchor.head, branch.number, branch.node, branch.record, from_ms, until_ms)
        spans = [each for each in stored.spans if each is not same]
        spans += [span] if from_ms < until_ms else []
        self.own_log_count += self._has_own(spans) - self._has_own(stored.spans)
        # Finding the stored log verifies trust records. A head that has only moved to another
        # branch is merged without that.
        self._merge(spans, None)
        open_spans = [other for other in spans if other.until_ms == OPEN]
        is_covered = any(
            other.node == branch.node and other.head.sequence >= anchor.head.sequence
            for other in open_spans
        )
        horizon_ms = stored.horizon_ms
        if not is_covered or len(open_spans) < len(spans):
            chain = self._stored_chain(anchor.log, anchor.head)
            horizon_ms = max(horizon_ms, self._compact(spans, chain))
            if chain and not is_covered:
                self.uncovered[chain] = None
        if not listing.count:
            self._storage.put(f"{self.NAME}/{listing.number}", replace(listing, count=1))
        self._storage.put(f"{self.NAME}/{listing.number}/spans", Spans(tuple(spans), horizon_ms))

    def _drop_anchors(self, listing: Listing) -> int:
        if self._has_own(self.spans(listing).spans):
            self.own_log_count -= 1
            self._save()
        self._storage.drop(f"{self.NAME}/{listing.number}/spans")
        return 1

    def _has_own(self, spans: list[Span] | tuple[Span, ...]) -> bool:
        return any(x.node == self._core.own.inception and x.until_ms == OPEN for x in spans)

    def _compact(self, spans: list[Span], chain: Digest | None) -> int:
        """Merges and trims the ended spans in place. Returns the latest end that was discarded."""
        self._merge(spans, chain)
        oldest = sorted((x for x in spans if x.until_ms != OPEN), key=lambda x: x.until_ms)
        excess = oldest[: -(ENDED_SPAN_COUNT_MAX if chain else UNHELD_SPAN_COUNT_MAX)]
        for each in excess:
            spans.remove(each)
        return excess[-1].until_ms if excess else 0

    def _merge(self, spans: list[Span], chain: Digest | None) -> None:
        ended = [span.branch for span in spans if span.until_ms != OPEN]
        for number in reversed(ended[-MERGE_ATTEMPTS:]):
            old = next(span for span in spans if span.branch == number)
            for at, new in enumerate(spans):
                if new is not old and self._absorbs(new, old, chain):
                    spans[at] = replace(new, from_ms=min(new.from_ms, old.from_ms))
                    spans.remove(old)
                    break

    def _absorbs(self, new: Span, old: Span, chain: Digest | None) -> bool:
        """Whether `new` gives the same answers as `old` if it starts as early."""
        if new.node != old.node or not new.from_ms <= old.until_ms <= new.until_ms:
            return False
        if new.head == old.head:
            return True
        if chain is None or new.head.sequence <= old.head.sequence:
            return False
        reader = self._core.reader
        for head in (old.head, new.head):
            if blinded(reader.at(chain, head.sequence) or b"") != head.commitment:
                return False
        following = reader.chain_slice(chain, old.head.sequence + 1, 1)
        is_on_time = any(hlc_wall_ms(each.delta.header.hlc) > new.from_ms for each in following)
        return is_on_time or new.from_ms <= old.from_ms

    # Queries.

    def spans(self, listing: Listing) -> Spans:
        """The spans of an author log."""
        return (
            self._load(f"{self.NAME}/{listing.number}/spans", Spans) if listing.count else Spans()
        )

    def spans_of(self, path: tuple[bytes, ...], chain: bytes) -> Iterator[tuple[Listing, Span]]:
        """The spans of an author log, by its blinded path and id."""
        for group in self.groups_at(path).values():
            if listing := self.find(group, chain):
                yield from ((listing, each) for each in self.spans(listing).spans)

    def rows(
        self, listing: Listing, at_ms: int, is_void: Callable[[Row], bool]
    ) -> list[Row] | None:
        stored = self.spans(listing)
        if at_ms <= stored.horizon_ms:
            return None
        rows = (Row(x.head, x.record, x.from_ms, 0) for x in stored.spans if x.counts_at(at_ms))
        return [each for each in rows if not is_void(each)]

    def has_gap(self, prefix: str, at_ms: int) -> bool:
        """Whether this node missed anchors that may count under a prefix at this time."""
        return any(x.from_ms < at_ms <= x.until_ms and overlaps(x.scope, prefix) for x in self.gaps)

    def missing(self, prefix: str, at_ms: int) -> list[Branch]:
        """The branches under a prefix that must be indexed before this time can be answered."""
        jobs = (each for each in self.jobs.values() if each.affects(at_ms))
        return [each.branch for each in jobs if overlaps(each.branch.scope, prefix)]


def _union(one: Gap, other: Gap) -> Gap:
    scope = one.scope if one.scope == other.scope else ""
    return Gap(scope, min(one.from_ms, other.from_ms), max(one.until_ms, other.until_ms))
