"""Requests missing deltas from peers: ranges of logs, and the contents of their offers.

Each peer has one request outstanding. The next follows as soon as ingress has stored the deltas, so
the slower of network and ingress sets the pace. `Pace` makes a request long enough to hide the
round trip; pushed deltas overtake its reply in the node's queues. A request is abandoned only when
it makes no progress. All requests together are limited to `fetch_deltas_per_s`.

A log is requested from one peer at a time, which has an exclusive *claim* on it for
`ask_timeout_us`. A peer that recently delivered nothing gets no exclusive time, or it could block
logs that others would deliver.

A range that was requested but not accepted (refused, quarantined or withheld) is not requested from
that peer again for `fruitless_us`, doubling each time, unless the peer's head changes. Other
requests under the same top-level namespace then go to the back of the queue, because an
organisation over its quota may have any number of namespaces that would be refused too.

With several requests outstanding, a reply that the server truncated would leave a gap before the
next one.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Container, Iterable
from dataclasses import field, replace
from enum import Enum
from functools import cache

from hive.lazy_dataclass import dataclass
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.ports import StoreReader
from hive.protocol.reconciliation.holds import REVIEW_US, Holds
from hive.protocol.reconciliation.messages import (
    PREVIOUS_BYTES,
    RANGE_COUNT_MAX,
    ChainRange,
    Pull,
    Served,
    WantChains,
)
from hive.protocol.reconciliation.pace import Allowance, Pace
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.protocol.state.stalls import KEPT_US, Stalls, Work
from hive.wire.clock import MonotonicUs
from hive.wire.ids import Digest, PeerId


@dataclass(frozen=True, slots=True)
class Gap:
    """A range of a log that a peer holds and this node lacks, or needs to prove a fork."""

    namespace: str
    chain: Digest
    first: int
    last: int
    their_head: bytes
    is_fork: bool = False


@dataclass(frozen=True, slots=True)
class Parcel:
    """The positions from `first` up to but excluding `end` in a peer's offer."""

    namespace: str
    session: bytes
    first: int
    end: int
    in_vain: int = 0
    """Consecutive requests of which ingress accepted nothing."""


@dataclass(frozen=True, slots=True)
class Taken:
    """The number of deltas of a namespace that were requested from a peer and are now stored."""

    peer: PeerId
    namespace: str
    count: int


_UNSET = MonotonicUs(0)
UNFINISHED_COUNT_MAX = 8
FRUITLESS_PULLS_MAX = 4
"""An offer is abandoned after this many consecutive pulls of which ingress accepted nothing."""


class _Stage(Enum):
    IDLE = "idle"
    ASKED = "asked"
    SETTLING = "settling"


@dataclass(slots=True)
class _Fetch:
    pace: Pace
    waiting: deque[Gap] = field(default_factory=deque)
    parcels: deque[Parcel] = field(default_factory=deque)
    stage: _Stage = _Stage.IDLE
    ask: int = 0
    gaps: tuple[Gap, ...] = ()
    pulled: Parcel | None = None
    given: int = 0
    taken: int = 0
    lacking: int = 0
    """While settling: how many deltas of the reply were not stored at the last look."""
    deadline: MonotonicUs = _UNSET
    is_replying: bool = False
    has_progress: bool = False
    prefers_parcels: bool = False
    was_fruitless: bool = False
    """Whether the last request yielded nothing. The next then asks for only one delta per log."""

    @property
    def is_over(self) -> bool:
        """Whether no request is outstanding or queued."""
        return self.stage is _Stage.IDLE and not self.waiting and not self.parcels

    @property
    def offered_count(self) -> int:
        """The deltas of the peer's offers that are not stored yet."""
        count = sum(each.end - each.first for each in self.parcels)
        pulled = self.pulled
        return count + (max(0, pulled.end - pulled.first - self.taken) if pulled else 0)

    def give_way(self, tops: dict[str, None]) -> None:
        """Moves the queued requests under these top-level namespaces to the back."""
        self.prefers_parcels = not self.prefers_parcels
        self.waiting = deque(sorted(self.waiting, key=lambda gap: _top(gap.namespace) in tops))
        self.parcels = deque(sorted(self.parcels, key=lambda each: _top(each.namespace) in tops))

    def rotate(self, tops: dict[str, None], chains: dict[Digest, None]) -> None:
        """Moves the logs and top-level namespaces that were just fetched to the back of the queue,
        so that a long backlog in one does not delay the others."""
        self.waiting = deque(sorted(self.waiting, key=lambda gap: gap.chain in chains))
        queued: list[Gap | Parcel] = [*self.waiting, *self.parcels]
        if any(_top(each.namespace) not in tops for each in queued):
            self.give_way(tops)


@dataclass(slots=True)
class _Unfinished:
    """What a fetch still lacked when it timed out or lost its link. It is kept for reports."""

    gaps: tuple[Gap, ...]
    offered_count: int
    until_us: int


@dataclass(frozen=True, slots=True)
class _Backoff:
    their_head: bytes
    span_us: int
    until: MonotonicUs


@dataclass(frozen=True, slots=True)
class _Claim:
    """The peer from which a log is being fetched, and the end of its exclusive time."""

    peer: PeerId
    until: int


@dataclass(frozen=True, slots=True)
class _Held:
    """A gap that waits for pushes; see `holds`."""

    gap: Gap
    since_us: int


@dataclass(slots=True)
class Advance:
    """The result of `Fetcher.advance`: requests to send, deltas stored, and finished peers."""

    asks: list[tuple[PeerId, WantChains | Pull]] = field(default_factory=list)
    taken: list[Taken] = field(default_factory=list)
    finished: list[PeerId] = field(default_factory=list)


class Fetcher:
    """The bounded request queues of all peers."""

    def __init__(
        self,
        config: ReconciliationConfig,
        reader: StoreReader,
        stalls: Stalls,
        holds: Holds,
    ) -> None:
        self.holds = holds
        self._config = config
        self._stalls = stalls
        self._reader = reader
        self._fetches: dict[PeerId, _Fetch] = {}
        self._claims: dict[Digest, _Claim] = {}
        self._fruitless: dict[bytes, _Backoff] = {}
        self._offer_positions: dict[tuple[PeerId, str], tuple[bytes, int]] = {}
        self._interrupted: BoundedMap[PeerId, None] = BoundedMap(config.peers_max)
        self._unfinished: BoundedMap[PeerId, _Unfinished] = BoundedMap(UNFINISHED_COUNT_MAX)
        self._held: dict[PeerId, dict[Digest, _Held]] = {}
        self._review_at = _UNSET
        self._allowance = Allowance(config)
        self.ask_count = 0
        self._asked_at_us = 0
        self.fetched_count = 0
        """Deltas fetched in this catch-up. A new one begins after `fruitless_us` without any."""
        self.timed_out_count = 0
        self.dropped_count = 0

    @property
    def deadline(self) -> MonotonicUs | None:
        """When the next request or wait for ingress times out, or a pause ends."""
        pending = [
            max(fetch.pace.rests_until, self._allowance.ready_at)
            if fetch.stage is _Stage.IDLE
            else fetch.deadline
            for fetch in self._fetches.values()
        ]
        return min([*pending, self._review_at] if self._held else pending, default=None)

    @property
    def has_fetches(self) -> bool:
        return bool(self._fetches)

    def remaining(self, now_us: int) -> dict[PeerId, int]:
        """How many deltas each peer is known to have that are still to be fetched from it."""
        counts = {
            peer: left.offered_count
            + sum(self._missing_count(gap) for gap in left.gaps if gap.chain not in self._claims)
            for peer, left in self._unfinished.items()
            if now_us < left.until_us
        }
        for peer, fetch in self._fetches.items():
            gaps = (*fetch.gaps, *fetch.waiting)
            counts[peer] = fetch.offered_count + sum(map(self._missing_count, gaps))
        return counts

    def in_step(self, peer: PeerId, connected: Container[PeerId]) -> None:
        """A comparison found nothing to fetch from this peer.

        The offers of peers that are gone stop counting too. Only they know the ids in an offer, so
        this node cannot tell whether others have delivered them.
        """
        self._unfinished.pop(peer)
        for other, left in self._unfinished.items():
            if other not in connected:
                left.offered_count = 0

    def _awaits_offer(self, peer: PeerId) -> bool:
        left = self._unfinished.get(peer)
        return peer in self._fetches or bool(left and left.offered_count)

    def _abandon(self, peer: PeerId, fetch: _Fetch) -> None:
        gaps, until_us = (*fetch.gaps, *fetch.waiting), self._asked_at_us + KEPT_US
        self._unfinished.put(peer, _Unfinished(gaps, fetch.offered_count, until_us))
        self._release(peer, fetch)

    def add(self, peer: PeerId, gap: Gap, now_us: MonotonicUs) -> bool:
        """Queues a gap for a peer. Returns False if it is backed off or the queue is full.

        A log that is already claimed counts as being fetched: the result is True, and it is not
        requested again until that claim expires.
        """
        if self._is_fruitless(peer + gap.chain, gap.their_head, now_us):
            return False
        if gap.is_fork or not self.holds.range_wait_us(gap.namespace):
            return self._queue(peer, gap, now_us)
        if not self._held:
            self._review_at = MonotonicUs(now_us + REVIEW_US)
        held = self._held.setdefault(peer, {})
        if len(held) < self._config.asks_waiting_max:
            held.setdefault(gap.chain, _Held(gap, now_us))
        return True

    def _review_held(self, now_us: MonotonicUs) -> None:
        """Trims the held gaps to what is still missing, and queues those that waited enough."""
        self._review_at = MonotonicUs(now_us + REVIEW_US)
        wait_us = cache(self.holds.range_wait_us)
        for peer, entries in self._held.items():
            for chain, held in list(entries.items()):
                first = held.gap.last - self._missing_count(held.gap) + 1
                if first > held.gap.last:
                    del entries[chain]
                elif first > held.gap.first:
                    entries[chain] = _Held(replace(held.gap, first=first), now_us)
                elif now_us >= held.since_us + wait_us(held.gap.namespace):
                    self._queue(peer, entries.pop(chain).gap, now_us)
        self._held = {peer: entries for peer, entries in self._held.items() if entries}

    def is_holding(self, peer: PeerId) -> bool:
        """Whether something that the peer has is left to pushes for now."""
        return peer in self._held or self.holds.is_behind(peer)

    @property
    def is_catching_up(self) -> bool:
        """Whether a fetch is under way that has delivered deltas."""
        return any(
            fetch.has_progress and not fetch.was_fruitless for fetch in self._fetches.values()
        )

    def _queue(self, peer: PeerId, gap: Gap, now_us: MonotonicUs) -> bool:
        if self.is_claimed(gap.chain, peer, now_us):
            return True
        fetch, claim = self._fetch_of(peer), self._claims.get(gap.chain)
        if len(fetch.waiting) >= self._config.asks_waiting_max:
            self.dropped_count += 1
            return False
        if claim is not None:
            self._suspend_claims(claim.peer, now_us)
        alone_us = 0 if self._is_fruitless(peer, b"", now_us) else self._config.ask_timeout_us
        self._claims[gap.chain] = _Claim(peer, now_us + alone_us)
        fetch.waiting.append(gap)
        return True

    def is_claimed(self, chain: Digest, peer: PeerId, now_us: int) -> bool:
        """Whether the log is fetched from this peer, or from another in its exclusive time."""
        claim = self._claims.get(chain)
        return claim is not None and (claim.peer == peer or now_us < claim.until)

    def is_fetching(self, chain: Digest) -> bool:
        """Whether this log is claimed or held, because a peer has shown more of it."""
        return chain in self._claims or any(chain in held for held in self._held.values())

    def reconsider(self, chain: Digest) -> None:
        """Clears the log's backoff, because deltas that were refused may be accepted now."""
        self._fruitless = {k: v for k, v in self._fruitless.items() if not k.endswith(chain)}

    def reconsider_all(self) -> None:
        """Clears every backoff."""
        self._fruitless.clear()

    def _suspend_claims(self, peer: PeerId, now_us: MonotonicUs) -> None:
        """Withholds exclusive claims from a peer for a while, because it did not deliver."""
        self._note_fruitless(peer, b"", now_us)

    def _is_asked_of(self, peer: PeerId, gap: Gap) -> bool:
        claim = self._claims.get(gap.chain)
        return claim is not None and claim.peer == peer

    def add_parcel(self, peer: PeerId, session: bytes, namespace: str, end: int) -> bool:
        """Queues a peer's offer up to `end`, replacing any queued offer for the namespace."""
        fetch = self._fetch_of(peer)
        known = self._offer_positions.get((peer, namespace))
        first = known[1] if known is not None and known[0] == session else 0
        if end <= first or len(fetch.parcels) >= self._config.session_namespaces_max:
            return False
        kept = (each for each in fetch.parcels if each.namespace != namespace)
        fetch.parcels = deque([*kept, Parcel(namespace, session, first, end)])
        return True

    def note_taken(self, peer: PeerId, count: int, now_us: int) -> None:
        """Records that ingress accepted `count` deltas from this peer."""
        if (fetch := self._fetches.get(peer)) is not None:
            fetch.taken += count
            self.fetched_count += count
            self._asked_at_us = now_us
            if fetch.is_replying:
                self._stalls.advanced(Work.REPLICATION, peer, now_us)

    def _fetch_of(self, peer: PeerId) -> _Fetch:
        fetch = self._fetches.get(peer)
        if fetch is None:
            fetch = self._fetches[peer] = _Fetch(Pace(self._config))
            self._unfinished.pop(peer)
            if peer in self._interrupted:
                # A reply that was too large for the line may have ended the last link.
                self._interrupted.pop(peer)
                fetch.pace.size = 1
        return fetch

    def replied(self, peer: PeerId, now_us: MonotonicUs) -> None:
        """A frame of requested deltas has arrived, so the wait for the rest starts again."""
        fetch, config = self._fetches.get(peer), self._config
        if fetch is None or now_us > fetch.pace.began_at + config.session_longest_us:
            return
        fetch.pace.heard(now_us)
        fetch.is_replying = True
        is_asked = fetch.stage is _Stage.ASKED
        wait_us = config.ask_timeout_us if is_asked else self._settle_us(fetch)
        fetch.deadline = MonotonicUs(now_us + wait_us)

    def _settle_us(self, fetch: _Fetch) -> int:
        """`Served` can overtake the frames of other organisations, which then follow as slowly."""
        return self._config.settle_us + 2 * fetch.pace.silence_us

    def served(self, peer: PeerId, answer: Served, now_us: MonotonicUs) -> None:
        """Handles the end of a reply. The part that was not served returns to the queue's front."""
        fetch = self._fetches.get(peer)
        if fetch is None or fetch.stage is not _Stage.ASKED or answer.ask != fetch.ask:
            return
        if fetch.pulled is not None:
            self._on_pull_served(peer, fetch, fetch.pulled, answer)
        else:
            self._on_ranges_served(fetch, answer)
        fetch.pace.heard(now_us)
        fetch.stage, fetch.lacking = _Stage.SETTLING, self._lacking_count(fetch)
        fetch.deadline = MonotonicUs(now_us + self._settle_us(fetch))

    def _on_pull_served(self, peer: PeerId, fetch: _Fetch, parcel: Parcel, answer: Served) -> None:
        reached = min(max(answer.index, parcel.first), parcel.end)
        fetch.given = min(answer.sequence, reached - parcel.first)
        fetch.pulled = replace(parcel, end=reached)
        if reached == parcel.end:
            return
        self._offer_positions[peer, parcel.namespace] = (parcel.session, reached)
        rest = replace(parcel, first=reached)
        behind = fetch.parcels[0] if fetch.parcels else None
        if behind and (behind.namespace, behind.first) == (parcel.namespace, parcel.end):
            rest = replace(rest, end=fetch.parcels.popleft().end)
        fetch.parcels.appendleft(rest)

    def _on_ranges_served(self, fetch: _Fetch, answer: Served) -> None:
        index = min(answer.index, len(fetch.gaps))
        done, rest = list(fetch.gaps[:index]), list(fetch.gaps[index:])
        if rest and rest[0].first < answer.sequence <= rest[0].last:
            done.append(replace(rest[0], last=answer.sequence - 1))
            rest[0] = replace(rest[0], first=answer.sequence)
        fetch.waiting.extendleft(reversed(rest))
        fetch.gaps = tuple(done)

    def advance(self, now_us: MonotonicUs) -> Advance:
        """Advances every fetch: handles timeouts and finished requests, and starts new ones."""
        result = Advance()
        if self._held and now_us >= self._review_at:
            self._review_held(now_us)
        for peer, fetch in self._fetches.items():
            if fetch.stage is _Stage.ASKED and now_us >= fetch.deadline:
                self.timed_out_count += 1
                self._abandon(peer, fetch)
                self._suspend_claims(peer, now_us)
            if fetch.stage is _Stage.SETTLING and self._is_settled(fetch, now_us):
                self._settle(peer, fetch, now_us, result)
            if fetch.stage is _Stage.IDLE and now_us >= fetch.pace.rests_until:
                self._drop_needless(peer, fetch)
                count = 0 if fetch.is_over else self._allowance.take(fetch.pace.size, now_us)
                if count:
                    result.asks.append((peer, self._next_ask(peer, fetch, count, now_us)))
        for peer, _ in result.asks:  # the others get the shared allowance first next time
            self._fetches[peer] = self._fetches.pop(peer)
        for peer in [peer for peer, fetch in self._fetches.items() if fetch.is_over]:
            if self._fetches.pop(peer).has_progress:
                result.finished.append(peer)
        return result

    def _drop_needless(self, peer: PeerId, fetch: _Fetch) -> None:
        """Skips what another peer took over or has delivered, at the front of the queue."""
        while fetch.waiting:
            gap = fetch.waiting.popleft()
            if not self._is_asked_of(peer, gap):
                continue
            if count := gap.last - gap.first + 1 if gap.is_fork else self._missing_count(gap):
                fetch.waiting.appendleft(replace(gap, first=gap.last - count + 1))
                return
            fetch.has_progress = True  # the next probe checks that the logs are equal
            if all(each.chain != gap.chain for each in fetch.waiting):
                self._free(peer, (gap,))

    def try_once(self, key: bytes, now_us: MonotonicUs) -> bool:
        """Returns True and starts a backoff for `key`, or False if it is still backed off."""
        if self._is_fruitless(key, b"", now_us):
            return False
        self._note_fruitless(key, b"", now_us)
        return True

    def forget(self, peer: PeerId) -> None:
        """Drops the requests and claims of a peer that disconnected."""
        self._held.pop(peer, None)
        self.holds.skipped.pop(peer, None)
        if (fetch := self._fetches.pop(peer, None)) is not None:
            self._abandon(peer, fetch)
        for key in [key for key in self._offer_positions if key[0] == peer]:
            del self._offer_positions[key]

    def want(self, gap: Gap) -> ChainRange:
        """The wire form of a gap, with a prefix of the id stored just before it."""
        held = self._reader.at(gap.chain, gap.first - 1) if gap.first > 1 else None
        previous = held[:PREVIOUS_BYTES] if held is not None and not gap.is_fork else b""
        return ChainRange(gap.chain, gap.first, gap.last, previous)

    def _next_ask(
        self, peer: PeerId, fetch: _Fetch, count: int, now_us: MonotonicUs
    ) -> WantChains | Pull:
        self.ask_count += 1
        fetch.stage, fetch.ask = _Stage.ASKED, self.ask_count
        fetch.given = fetch.taken = 0
        fetch.deadline = MonotonicUs(now_us + self._config.ask_timeout_us)
        fetch.pace.begin(now_us)
        if now_us > self._asked_at_us + self._config.fruitless_us:
            self.fetched_count = 0
        self._asked_at_us, fetch.is_replying = now_us, False
        is_pull = not fetch.waiting or bool(fetch.parcels and fetch.prefers_parcels)
        ask = (self._ask_parcel if is_pull else self._ask_chains)(peer, fetch, count)
        gaps = [gap for gap in fetch.gaps if not gap.is_fork]
        self._stalls.waiting(
            Work.REPLICATION,
            peer,
            "the catch-up",
            (peer,),
            now_us,
            is_waiting=lambda: (
                self._awaits_offer(peer) if is_pull else any(map(self._missing_count, gaps))
            ),
        )
        return ask

    def _ask_chains(self, peer: PeerId, fetch: _Fetch, left: int) -> WantChains:
        gaps, rests = list[Gap](), list[Gap]()
        while fetch.waiting and left > 0 and len(gaps) < RANGE_COUNT_MAX:
            gap = fetch.waiting.popleft()
            if not self._is_asked_of(peer, gap):
                continue
            count = 1 if fetch.was_fruitless and not gap.is_fork else left
            if gap.last - gap.first >= count:
                rests.append(replace(gap, first=gap.first + count))
                gap = replace(gap, last=gap.first + count - 1)
            left -= gap.last - gap.first + 1
            gaps.append(gap)
        fetch.waiting.extendleft(reversed(rests))
        fetch.gaps = tuple(gaps)
        return WantChains(fetch.ask, tuple(self.want(gap) for gap in gaps))

    def _ask_parcel(self, peer: PeerId, fetch: _Fetch, count: int) -> Pull:
        parcel = fetch.parcels.popleft()
        end = min(parcel.end, parcel.first + count)
        if end < parcel.end:
            fetch.parcels.appendleft(replace(parcel, first=end))
        fetch.pulled = replace(parcel, end=end)
        self._offer_positions.pop((peer, parcel.namespace), None)
        if len(self._offer_positions) >= self._config.fruitless_max:
            del self._offer_positions[next(iter(self._offer_positions))]
        self._offer_positions[peer, parcel.namespace] = (parcel.session, end)
        return Pull(fetch.ask, parcel.session, parcel.namespace, parcel.first, end - parcel.first)

    def _is_settled(self, fetch: _Fetch, now_us: MonotonicUs) -> bool:
        if now_us >= fetch.deadline:
            before, fetch.lacking = fetch.lacking, self._lacking_count(fetch)
            fetch.deadline = MonotonicUs(now_us + self._settle_us(fetch))
            return not 0 < fetch.lacking < before
        if fetch.pulled is not None:
            return fetch.taken >= fetch.given
        return bool(fetch.gaps) and not any(map(self._missing_count, reversed(fetch.gaps)))

    def _lacking_count(self, fetch: _Fetch) -> int:
        """The deltas of the current request that are not stored."""
        if fetch.pulled is not None:
            return max(0, fetch.given - fetch.taken)
        return sum(map(self._missing_count, fetch.gaps))

    def _missing_count(self, gap: Gap) -> int:
        head = self._reader.head(gap.chain)
        return max(0, gap.last - max(head.sequence if head else 0, gap.first - 1))

    def _settle(self, peer: PeerId, fetch: _Fetch, now_us: MonotonicUs, result: Advance) -> None:
        taken_before = len(result.taken)
        is_empty_pull = fetch.pulled is not None and not fetch.given
        asked = fetch.gaps if fetch.pulled is None else (fetch.pulled,)
        if fetch.pulled is not None:
            self._settle_parcel(peer, fetch, fetch.pulled, result)
        elif fetch.gaps:
            self._settle_gaps(peer, fetch, now_us, result)
        else:
            self._release(peer, fetch)
        is_in_vain = fetch.was_fruitless = len(result.taken) == taken_before
        if not is_in_vain or is_empty_pull:
            self._stalls.advanced(Work.REPLICATION, peer)
        fetch.pace.end(now_us, is_in_vain=is_in_vain)
        tops = {_top(each.namespace): None for each in asked}
        if is_in_vain:
            self._suspend_claims(peer, now_us)
            fetch.give_way(tops)
        else:
            fetch.rotate(tops, {each.chain: None for each in asked if isinstance(each, Gap)})

    def _settle_parcel(self, peer: PeerId, fetch: _Fetch, parcel: Parcel, result: Advance) -> None:
        """Finishes a pull, and abandons the offer after `FRUITLESS_PULLS_MAX` fruitless ones.

        A pull in which the peer skipped every id, because their logs were refused earlier, does not
        count as fruitless.
        """
        taken = min(fetch.taken, fetch.given)
        if taken:
            fetch.has_progress = True
            result.taken.append(Taken(peer, parcel.namespace, taken))
        is_passed_over = not fetch.given and parcel.end > parcel.first
        in_vain = 0 if taken else parcel.in_vain + (not is_passed_over)
        fetch.parcels = deque(
            replace(each, in_vain=in_vain) if each.namespace == parcel.namespace else each
            for each in fetch.parcels
            if each.namespace != parcel.namespace or in_vain < FRUITLESS_PULLS_MAX
        )
        fetch.stage, fetch.pulled = _Stage.IDLE, None

    def _settle_gaps(
        self, peer: PeerId, fetch: _Fetch, now_us: MonotonicUs, result: Advance
    ) -> None:
        refused: dict[Digest, None] = {}
        for gap in fetch.gaps:
            lacking = self._missing_count(gap)
            taken = 0 if gap.is_fork else gap.last - gap.first + 1 - lacking
            if taken:
                fetch.has_progress = True
                result.taken.append(Taken(peer, gap.namespace, taken))
            if lacking or gap.is_fork:
                refused[gap.chain] = None
                self._note_fruitless(peer + gap.chain, gap.their_head, now_us)
        if refused:
            fetch.waiting = deque(gap for gap in fetch.waiting if gap.chain not in refused)
        still_waiting = {gap.chain: None for gap in fetch.waiting}
        self._free(peer, (gap for gap in fetch.gaps if gap.chain not in still_waiting))
        fetch.stage, fetch.gaps = _Stage.IDLE, ()

    def _release(self, peer: PeerId, fetch: _Fetch) -> None:
        if fetch.stage is _Stage.ASKED:
            self._interrupted.put(peer, None)
        self._free(peer, (*fetch.gaps, *fetch.waiting))
        fetch.waiting.clear()
        fetch.parcels.clear()
        fetch.stage, fetch.gaps, fetch.pulled = _Stage.IDLE, (), None

    def _free(self, peer: PeerId, gaps: Iterable[Gap]) -> None:
        for gap in gaps:
            if self._is_asked_of(peer, gap):
                del self._claims[gap.chain]

    def _is_fruitless(self, key: bytes, their_head: bytes, now_us: MonotonicUs) -> bool:
        known = self._fruitless.get(key)
        return known is not None and known.their_head == their_head and now_us < known.until

    def _note_fruitless(self, key: bytes, their_head: bytes, now_us: MonotonicUs) -> None:
        known = self._fruitless.pop(key, None)
        span_us = self._config.fruitless_us
        if known is not None and known.their_head == their_head:
            span_us = min(2 * known.span_us, self._config.fruitless_longest_us)
        elif len(self._fruitless) >= self._config.fruitless_max:
            del self._fruitless[next(iter(self._fruitless))]
        self._fruitless[key] = _Backoff(their_head, span_us, MonotonicUs(now_us + span_us))


def _top(namespace: str) -> str:
    """The namespace's first segment, which belongs to one organisation."""
    return namespace.split("/", 1)[0]
