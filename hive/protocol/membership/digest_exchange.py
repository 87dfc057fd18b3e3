"""Anti-entropy for membership views: offer, buckets, summary, then statements and pulls.

Every interval, a node offers the 32-byte digest of its view to one member. Every second offer goes
to a dead or newly introduced member, so that partitions heal. A receiver with an equal view does
not reply; any other replies with a short digest per bucket. The first node then sends summaries of
the ranges that differ, and the side with the newer statement sends it. Digests and summaries are
only hints: only signed statements change a view.
"""

from __future__ import annotations

from hive.protocol.membership.cell import Cell
from hive.protocol.membership.messages import (
    BUCKET_DIGEST_BYTES,
    BUCKETS,
    ENTRIES_MAX,
    SUBJECTS_MAX,
    Buckets,
    DigestOffer,
    Entry,
    Ping,
    Pull,
    Signed,
    Standing,
    Summary,
)
from hive.protocol.membership.statements import StatementHandler
from hive.protocol.membership.view import Member, bucket_range
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId

RECHECKS_MAX = 32
"""The most suspects rechecked in one tick, which bounds traffic during a mass failure."""
_LIVE = (Standing.ALIVE, Standing.SUSPECT)


class DigestExchange:
    """Sends periodic digest offers, and replies to each peer within its rate limit."""

    def __init__(self, cell: Cell, handler: StatementHandler) -> None:
        self._cell = cell
        self._statements = handler
        self._offers = 0
        self._reconnected: dict[PeerId, None] = {}
        self._offers_at: int | None = None

    @property
    def deadline(self) -> MonotonicUs | None:
        """When the next offer is sent."""
        return None if self._offers_at is None else MonotonicUs(self._offers_at)

    def start(self) -> None:
        """Schedules the first offer at a random phase."""
        if self._offers_at is None:
            phase = self._cell.stream.below(self._cell.config.digest_interval_us)
            self._offers_at = self._cell.now_us + phase

    def delay(self, by_us: int) -> None:
        """Postpones the next offer after a local stall of `by_us`."""
        if self._offers_at is not None:
            self._offers_at += by_us

    def tick(self) -> None:
        """Reaps old members and sends a digest offer, if one is due."""
        cell = self._cell
        if self._offers_at is None or cell.now_us < self._offers_at:
            return
        self._offers_at = cell.now_us + cell.config.digest_interval_us
        self._offers += 1
        self._statements.reap()
        sought = self._pick_unreachable() if self._offers % 2 else None
        picked = [sought] if sought is not None else cell.view.pick_live(cell.stream, 1)
        for peer in picked:
            self.offer(peer)

    def recheck_suspects(self) -> None:
        """Pings each suspect whose timer is about to expire, and asks another member about it.

        Gossip can miss a node, and a node that missed the refutation would declare a live member
        dead.
        """
        cell = self._cell
        for peer in cell.suspicions.take_rechecks(cell.now_us)[:RECHECKS_MAX]:
            if (member := cell.view.get(peer)) is None:
                continue
            statements = cell.statements_for(member)
            cell.send(peer, Ping(cell.next_token(), member.incarnation, statements))
            for other in cell.view.pick_live(cell.stream, 1, (peer,)):
                cell.send(other, Summary(peer, peer, tuple(cell.view.entries_between(peer, peer))))

    def prioritise(self, peer: PeerId) -> None:
        """Gives a dead member that was just contacted priority for the next digest offer."""
        member = self._cell.view.get(peer)
        if member is not None and member.standing == Standing.DEAD:
            self._reconnected[peer] = None

    def _pick_unreachable(self) -> PeerId | None:
        """Picks a dead or newly introduced member, preferring those passed to `prioritise`.

        With many dead members, a random choice would take long to find the one that is back.
        """
        view = self._cell.view
        while self._reconnected:
            peer = next(iter(self._reconnected))
            del self._reconnected[peer]
            member = view.get(peer)
            if member is not None and member.standing == Standing.DEAD:
                return peer
        return view.pick_unreachable(self._cell.stream)

    def offer(self, peer: PeerId) -> None:
        """Sends the digest of this node's view to `peer`."""
        self._cell.send(peer, DigestOffer(self._cell.view.root()))

    def on_offer(self, sender: PeerId, offer: DigestOffer) -> None:
        """Replies with bucket digests if the offered digest differs from ours."""
        if offer.root != self._cell.view.root() and self._may_answer(sender):
            self._cell.send(sender, Buckets(self._cell.view.bucket_digests()))

    def on_buckets(self, sender: PeerId, buckets: Buckets) -> None:
        """Sends summaries of the ranges whose digests differ."""
        ours = self._cell.view.bucket_digests()
        for first, last in _differing(ours, buckets.digests):
            for page in self._pages(*bucket_range(first, last)):
                if not self._may_answer(sender):
                    return
                self._cell.send(sender, page)

    def on_summary(self, sender: PeerId, summary: Summary) -> None:
        """Sends the statements that the sender lacks, and pulls those that this node lacks."""
        if not self._may_answer(sender):
            return
        theirs = {entry.peer: entry for entry in summary.entries}
        newer: list[Signed] = []
        for member in self._cell.view.between(summary.low, summary.high):
            newer += _missing_statements(member, theirs.get(member.peer))
        self._cell.send_statements(sender, newer)
        pulled = [entry.peer for entry in summary.entries if self._is_newer_there(sender, entry)]
        if pulled:
            self._cell.send(sender, Pull(tuple(pulled[:SUBJECTS_MAX])))

    def on_pull(self, sender: PeerId, pull: Pull) -> None:
        """Replies with the signed evidence held for each requested member."""
        if not self._may_answer(sender):
            return
        found = [self._cell.view.get(subject) for subject in pull.subjects]
        evidence = [signed for member in found if member is not None for signed in member.evidence]
        self._cell.send_statements(sender, evidence)

    def _pages(self, low: PeerId, high: PeerId) -> list[Summary]:
        entries = self._cell.view.entries_between(low, high)
        pages: list[Summary] = []
        while len(entries) > ENTRIES_MAX:
            page, entries = entries[:ENTRIES_MAX], entries[ENTRIES_MAX:]
            pages.append(Summary(low, page[-1].peer, tuple(page)))
            low = _successor(page[-1].peer)
        return [*pages, Summary(low, high, tuple(entries))]

    def _is_newer_there(self, sender: PeerId, entry: Entry) -> bool:
        member = self._cell.view.get(entry.peer)
        if member is not None:
            return entry.incarnation > member.incarnation or (
                entry.incarnation == member.incarnation
                and member.is_live
                and entry.standing not in _LIVE
            )
        if entry.standing in _LIVE:
            self._statements.report_unknown(entry.peer, sender)
        return entry.standing in _LIVE

    def _may_answer(self, sender: PeerId) -> bool:
        if self._cell.exchanges.take(sender, self._cell.now_us):
            return True
        self._cell.tally.over_budget += 1
        return False


def _differing(ours: bytes, theirs: bytes) -> list[tuple[int, int]]:
    """The runs of adjacent buckets that differ, as (first, last)."""
    runs: list[tuple[int, int]] = []
    for bucket in range(BUCKETS):
        part = slice(bucket * BUCKET_DIGEST_BYTES, (bucket + 1) * BUCKET_DIGEST_BYTES)
        if ours[part] == theirs[part]:
            continue
        if runs and runs[-1][1] == bucket - 1:
            runs[-1] = (runs[-1][0], bucket)
        else:
            runs.append((bucket, bucket))
    return runs


def _missing_statements(member: Member, theirs: Entry | None) -> tuple[Signed, ...]:
    """The statements about `member` that the peer with entry `theirs` lacks."""
    if member.proof is None:
        return ()
    if theirs is None:
        return (member.proof,) if member.is_live else ()
    is_gone_here = not member.is_live and theirs.standing in _LIVE
    if member.incarnation > theirs.incarnation:
        return member.evidence
    if member.incarnation == theirs.incarnation and is_gone_here:
        return member.evidence
    return ()


def _successor(peer: PeerId) -> PeerId:
    """The next higher peer id, saturating at the highest."""
    highest = (1 << 8 * len(peer)) - 1
    return PeerId(min(int.from_bytes(peer, "big") + 1, highest).to_bytes(len(peer), "big"))
