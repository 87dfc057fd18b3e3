"""Requests missing deltas from peers: ranges of logs, and the contents of their offers.

Each peer has a *window*: the deltas that are requested from it and not yet stored. `Pace` makes it
large enough to hide the round trip, and divides a large one into several requests. A new request
follows whenever ingress has stored the oldest one, so the slower of network and ingress sets the
pace. Pushed deltas overtake the replies in the node's queues. Requests are abandoned only when they
make no progress. All requests together are limited to `fetch_deltas_per_s`.

Requests overlap only while replies are stored in full, and only if the peer has said that it queues
them (see `WantChains`). A reply that the server truncated leaves a gap before the later ones. These
then return to the queue too, and what ingress has stored of them meanwhile is skipped.

A log is requested from one peer at a time, which has an exclusive *claim* on it for
`ask_timeout_us`. A peer that recently delivered nothing gets no exclusive time, or it could block
logs that others would deliver.

A range that was requested but not accepted (refused, quarantined or withheld) is not requested from
that peer again for `fruitless_us`, doubling each time, unless the peer's head changes. Other
requests under the same top-level namespace then go to the back of the queue, because an
organisation over its quota may have any number of namespaces that would be refused too.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Container, Iterable
from dataclasses import field, replace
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


@dataclass(slots=True)
class _Request:
    """An outstanding request, for either `gaps` or a part of an offer."""

    ask: int
    began_at: MonotonicUs
    window: int
    """The size of the peer's window when it was sent."""
    gaps: tuple[Gap, ...] = ()
    pulled: Parcel | None = None
    count: int = 0
    """The deltas that were requested, and after `Served` those that were sent."""
    is_served: bool = False
    is_truncated: bool = False
    is_withdrawn: bool = False
    """Whether its ranges have returned to the queue, because an earlier reply was truncated."""


@dataclass(slots=True)
class _Fetch:
    pace: Pace
    waiting: deque[Gap] = field(default_factory=deque)
    parcels: deque[Parcel] = field(default_factory=deque)
    requests: list[_Request] = field(default_factory=list)
    """The outstanding requests, oldest first."""
    empty_ask: int = 0
    """The number of the empty request, once it has been sent."""
    request_count_max: int = 1
    """How many requests the peer queues."""
    taken: int = 0
    """The deltas that ingress accepted, less those of the requests that have ended."""
    lacking: int = 0
    """While settling: how many deltas of the replies were not stored at the last look."""
    deadline: MonotonicUs = _UNSET
    is_replying: bool = False
    has_progress: bool = False
    prefers_parcels: bool = False
    is_flowing: bool = False
    """Whether the last reply was served and stored in full."""
    was_fruitless: bool = False
    """Whether the last request yielded nothing. The next then asks for only one delta per log."""

    @property
    def is_over(self) -> bool:
        """Whether no request is outstanding or queued."""
        return not self.requests and not self.waiting and not self.parcels

    @property
    def awaits_reply(self) -> bool:
        return any(not request.is_served for request in self.requests)

    @property
    def gaps(self) -> list[Gap]:
        """The ranges of all outstanding requests."""
        return [gap for request in self.requests for gap in request.gaps]

    @property
    def offered_count(self) -> int:
        """The deltas of the peer's offers that are not stored yet."""
        count = sum(each.end - each.first for each in self.parcels)
        pulled = [request.pulled for request in self.requests if request.pulled]
        return count + max(0, sum(each.end - each.first for each in pulled) - self.taken)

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
            fetch.deadline
            if fetch.requests
            else max(fetch.pace.rests_until, self._allowance.ready_at)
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

    def replied(self, peer: PeerId, size: int, now_us: MonotonicUs) -> None:
        """A frame of requested deltas has arrived, so the wait for the rest starts again."""
        fetch = self._fetches.get(peer)
        if fetch is None or not fetch.requests:
            return
        if now_us > fetch.requests[0].began_at + self._config.session_longest_us:
            return
        fetch.pace.heard(now_us, size)
        fetch.is_replying = True
        self._restart_wait(fetch, now_us)

    def _restart_wait(self, fetch: _Fetch, now_us: MonotonicUs) -> None:
        wait_us = self._config.ask_timeout_us if fetch.awaits_reply else self._settle_us(fetch)
        fetch.deadline = MonotonicUs(now_us + wait_us)

    def _settle_us(self, fetch: _Fetch) -> int:
        """`Served` can overtake the frames of other organisations, which then follow as slowly."""
        return self._config.settle_us + 2 * fetch.pace.silence_us

    def served(self, peer: PeerId, answer: Served, now_us: MonotonicUs) -> None:
        """Handles the end of a reply. The part that was not served returns to the queue's front."""
        fetch = self._fetches.get(peer)
        if fetch is None:
            return
        if answer.ask == fetch.empty_ask != 0:
            fetch.request_count_max = max(1, answer.index)
            return
        request = next((each for each in fetch.requests if each.ask == answer.ask), None)
        if request is None or request.is_served:
            return
        request.is_served = True
        fetch.pace.heard(now_us, 0)
        if request.is_withdrawn:
            fetch.requests.remove(request)
        elif request.pulled is not None:
            self._on_pull_served(peer, fetch, request, request.pulled, answer)
        else:
            self._on_ranges_served(peer, fetch, request, answer)
        fetch.pace.served(request.count)
        fetch.lacking = self._lacking_count(fetch)
        self._restart_wait(fetch, now_us)

    def _on_pull_served(
        self, peer: PeerId, fetch: _Fetch, request: _Request, parcel: Parcel, answer: Served
    ) -> None:
        reached = min(max(answer.index, parcel.first), parcel.end)
        request.count = min(answer.sequence, reached - parcel.first)
        request.pulled = replace(parcel, end=reached)
        if reached < parcel.end:
            self._withdraw_after(peer, fetch, request)
            self._requeue_parcel(peer, fetch, replace(parcel, first=reached))

    def _on_ranges_served(
        self, peer: PeerId, fetch: _Fetch, request: _Request, answer: Served
    ) -> None:
        done = list(request.gaps[: answer.index])
        rest = list(request.gaps[answer.index :])
        if not rest:
            return
        if rest[0].first < answer.sequence <= rest[0].last:
            done.append(replace(rest[0], last=answer.sequence - 1))
            rest[0] = replace(rest[0], first=answer.sequence)
        self._withdraw_after(peer, fetch, request)
        fetch.waiting.extendleft(reversed(rest))
        request.gaps = tuple(done)
        request.count = sum(gap.last - gap.first + 1 for gap in done)

    def _withdraw_after(self, peer: PeerId, fetch: _Fetch, truncated: _Request) -> None:
        """Returns the requests that follow a truncated one to the front of the queue."""
        truncated.is_truncated = True
        fetch.is_flowing = False
        for request in reversed([each for each in fetch.requests if each.ask > truncated.ask]):
            fetch.waiting.extendleft(reversed(request.gaps))
            if request.pulled is not None:
                self._requeue_parcel(peer, fetch, request.pulled)
            request.gaps = ()
            request.pulled = None
            request.is_withdrawn = True
            if request.is_served:
                fetch.requests.remove(request)

    def _requeue_parcel(self, peer: PeerId, fetch: _Fetch, rest: Parcel) -> None:
        self._offer_positions[peer, rest.namespace] = (rest.session, rest.first)
        behind = fetch.parcels[0] if fetch.parcels else None
        if behind and (behind.namespace, behind.first) == (rest.namespace, rest.end):
            rest = replace(rest, end=fetch.parcels.popleft().end)
        fetch.parcels.appendleft(rest)

    def advance(self, now_us: MonotonicUs) -> Advance:
        """Advances every fetch: handles timeouts and finished requests, and starts new ones."""
        result = Advance()
        if self._held and now_us >= self._review_at:
            self._review_held(now_us)
        for peer, fetch in self._fetches.items():
            while fetch.requests and self._is_stored(fetch, fetch.requests[0]):
                self._settle(peer, fetch, fetch.requests[:1], now_us, result)
            if fetch.requests and now_us >= fetch.deadline:
                self._on_deadline(peer, fetch, now_us, result)
            if now_us >= fetch.pace.rests_until:
                self._fill_window(peer, fetch, now_us, result)
        for peer, _ in result.asks:  # the others get the shared allowance first next time
            self._fetches[peer] = self._fetches.pop(peer)
        for peer in [peer for peer, fetch in self._fetches.items() if fetch.is_over]:
            if self._fetches.pop(peer).has_progress:
                result.finished.append(peer)
        return result

    def _on_deadline(
        self, peer: PeerId, fetch: _Fetch, now_us: MonotonicUs, result: Advance
    ) -> None:
        """Abandons a silent peer, or ends all requests if ingress has stopped storing them."""
        if fetch.awaits_reply:
            self.timed_out_count += 1
            self._abandon(peer, fetch)
            self._suspend_claims(peer, now_us)
            return
        lacking_before = fetch.lacking
        fetch.lacking = self._lacking_count(fetch)
        self._restart_wait(fetch, now_us)
        if not 0 < fetch.lacking < lacking_before:
            self._settle(peer, fetch, fetch.requests[:], now_us, result)
            fetch.is_flowing = False

    def _fill_window(
        self, peer: PeerId, fetch: _Fetch, now_us: MonotonicUs, result: Advance
    ) -> None:
        """Sends requests until the window is full, or the allowance of all peers is used up."""
        if fetch.requests and not fetch.is_flowing:
            return
        pace = fetch.pace
        part_count = pace.part_count(fetch.request_count_max) if fetch.is_flowing else 1
        size = pace.size // part_count
        while len(fetch.requests) < part_count:
            if sum(request.count for request in fetch.requests) + size > pace.size:
                return
            self._drop_needless(peer, fetch)
            if not fetch.waiting and not fetch.parcels:
                return
            count = self._allowance.take(size, now_us, is_whole=bool(fetch.requests))
            if not count:
                return
            if fetch.is_flowing and not fetch.empty_ask:
                self.ask_count += 1
                fetch.empty_ask = self.ask_count
                result.asks.append((peer, WantChains(fetch.empty_ask, ())))
            result.asks.append((peer, self._next_ask(peer, fetch, count, now_us)))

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
        if not fetch.requests:
            fetch.taken = 0
            fetch.is_replying = False
            fetch.pace.begin(now_us)
        if now_us > self._asked_at_us + self._config.fruitless_us:
            self.fetched_count = 0
        self._asked_at_us = now_us
        request = _Request(self.ask_count, now_us, fetch.pace.size)
        fetch.requests.append(request)
        self._restart_wait(fetch, now_us)
        is_pull = not fetch.waiting or bool(fetch.parcels and fetch.prefers_parcels)
        ask = (self._ask_parcel if is_pull else self._ask_chains)(peer, fetch, request, count)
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

    def _ask_chains(self, peer: PeerId, fetch: _Fetch, request: _Request, left: int) -> WantChains:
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
        request.gaps = tuple(gaps)
        request.count = sum(gap.last - gap.first + 1 for gap in gaps)
        return WantChains(request.ask, tuple(self.want(gap) for gap in gaps))

    def _ask_parcel(self, peer: PeerId, fetch: _Fetch, request: _Request, count: int) -> Pull:
        parcel = fetch.parcels.popleft()
        end = min(parcel.end, parcel.first + count)
        if end < parcel.end:
            fetch.parcels.appendleft(replace(parcel, first=end))
        request.pulled = replace(parcel, end=end)
        request.count = end - parcel.first
        self._offer_positions.pop((peer, parcel.namespace), None)
        if len(self._offer_positions) >= self._config.fruitless_max:
            del self._offer_positions[next(iter(self._offer_positions))]
        self._offer_positions[peer, parcel.namespace] = (parcel.session, end)
        return Pull(request.ask, parcel.session, parcel.namespace, parcel.first, request.count)

    def _is_stored(self, fetch: _Fetch, oldest: _Request) -> bool:
        if not oldest.is_served:
            return False
        if oldest.pulled is not None:
            return fetch.taken >= oldest.count
        return bool(oldest.gaps) and not any(map(self._missing_count, reversed(oldest.gaps)))

    def _lacking_count(self, fetch: _Fetch) -> int:
        """The deltas of the outstanding requests that are not stored."""
        pulled_count = sum(request.count for request in fetch.requests if request.pulled)
        return max(0, pulled_count - fetch.taken) + sum(map(self._missing_count, fetch.gaps))

    def _missing_count(self, gap: Gap) -> int:
        head = self._reader.head(gap.chain)
        return max(0, gap.last - max(head.sequence if head else 0, gap.first - 1))

    def _settle(
        self,
        peer: PeerId,
        fetch: _Fetch,
        oldest: list[_Request],
        now_us: MonotonicUs,
        result: Advance,
    ) -> None:
        """Ends the oldest requests. Together they count as one attempt in every backoff."""
        del fetch.requests[: len(oldest)]
        taken_before = len(result.taken)
        gaps = [gap for request in oldest for gap in request.gaps]
        pulls = [(request.pulled, request.count) for request in oldest if request.pulled]
        if gaps:
            self._settle_gaps(peer, fetch, gaps, now_us, result)
        if pulls:
            self._settle_pulls(peer, fetch, pulls, result)
        if not gaps and not pulls:
            self._release(peer, fetch)
        is_in_vain = fetch.was_fruitless = len(result.taken) == taken_before
        has_gap = any(each.is_truncated or each.is_withdrawn for each in (*oldest, *fetch.requests))
        fetch.is_flowing = not is_in_vain and not has_gap
        if not is_in_vain or any(not count for _, count in pulls):
            self._stalls.advanced(Work.REPLICATION, peer)
        first = oldest[0]
        fetch.pace.end(first.window, now_us - first.began_at, now_us, is_in_vain=is_in_vain)
        namespaces = [gap.namespace for gap in gaps] + [parcel.namespace for parcel, _ in pulls]
        tops = dict.fromkeys(map(_top, namespaces))
        if is_in_vain:
            self._suspend_claims(peer, now_us)
            fetch.give_way(tops)
        else:
            fetch.rotate(tops, {gap.chain: None for gap in gaps})

    def _settle_pulls(
        self, peer: PeerId, fetch: _Fetch, pulls: list[tuple[Parcel, int]], result: Advance
    ) -> None:
        """Finishes pulls, and abandons an offer after `FRUITLESS_PULLS_MAX` fruitless attempts.

        Each pull comes with the number of deltas that the peer sent. A pull in which it skipped
        every id, because their logs were refused earlier, does not count as fruitless.
        """
        in_vain: dict[str, int] = {}
        for parcel, given in pulls:
            taken = min(fetch.taken, given)
            fetch.taken -= taken
            if taken:
                fetch.has_progress = True
                result.taken.append(Taken(peer, parcel.namespace, taken))
                in_vain[parcel.namespace] = 0
            is_passed_over = not given and parcel.end > parcel.first
            in_vain.setdefault(parcel.namespace, parcel.in_vain + (not is_passed_over))
        fetch.parcels = deque(
            replace(each, in_vain=in_vain[each.namespace]) if each.namespace in in_vain else each
            for each in fetch.parcels
            if in_vain.get(each.namespace, 0) < FRUITLESS_PULLS_MAX
        )

    def _settle_gaps(
        self, peer: PeerId, fetch: _Fetch, gaps: list[Gap], now_us: MonotonicUs, result: Advance
    ) -> None:
        refused: dict[Digest, None] = {}
        for gap in gaps:
            lacking = self._missing_count(gap)
            taken = 0 if gap.is_fork else gap.last - gap.first + 1 - lacking
            if taken:
                fetch.taken = max(0, fetch.taken - taken)
                fetch.has_progress = True
                result.taken.append(Taken(peer, gap.namespace, taken))
            if (lacking or gap.is_fork) and gap.chain not in refused:
                refused[gap.chain] = None
                self._note_fruitless(peer + gap.chain, gap.their_head, now_us)
        if refused:
            fetch.waiting = deque(gap for gap in fetch.waiting if gap.chain not in refused)
        unfinished = {gap.chain: None for gap in (*fetch.gaps, *fetch.waiting)}
        self._free(peer, (gap for gap in gaps if gap.chain not in unfinished))

    def _release(self, peer: PeerId, fetch: _Fetch) -> None:
        if fetch.awaits_reply:
            self._interrupted.put(peer, None)
        self._free(peer, (*fetch.gaps, *fetch.waiting))
        fetch.waiting.clear()
        fetch.parcels.clear()
        fetch.requests.clear()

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
