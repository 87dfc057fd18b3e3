"""Brings forgets to a neighbour ahead of their logs.

1. A node announces which ranges of which logs have forgets: all of them on a new link, and then
   each new forget. It tells every neighbour that may hold the namespace, whatever its interest,
   because a node can store a namespace that it no longer follows.
2. The neighbour waits briefly, since the push usually delivers the forget. It then requests the
   part of each range that lies beyond its stored log.
3. The node answers with a page of forgets, and the neighbour verifies them and adds them to its
   `EarlyForgets`. It announces those too, so a node that is behind still passes forgets on.

A *former holder* is a neighbour that may not hold the namespace now, but was allowed one of a
forget's targets (`Holding.is_owed`). It gets its announcements in another frame, and requests the
forgets only if it still stores the namespace.

These frames overtake other queued frames, and none of them waits for a commit. A node requests one
page at a time from each neighbour, and repeats a request until the reply has covered its ranges.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import field, replace
from functools import cache
from itertools import islice
from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import DELTA_BYTES_MAX, Delta, Header, Kind, commitment_of
from hive.memory.deltas.run import Run
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.erasure.forget_index import ForgetIndex, IndexedLog, targets_of
from hive.protocol.events import RefusedNews, SendFrame
from hive.protocol.ingress.batches import IngressBatch
from hive.protocol.ingress.early_forgets import EarlyForgets
from hive.protocol.ingress.verdicts import Arrival, Judgement, Passed, View, Waiting
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Token, earliest
from hive.protocol.messages import IDS_PER_CHECK, WantRecords
from hive.protocol.refusals import Refusal
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now
from hive.wire.codec import Array, Integer, Octets, Text
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX, DeltaId, Digest, PeerId, RecordId
from hive.wire.schema import Many, Part, Record, part, record

RANGE_COUNT_MAX: Final = 256
PAGE_COUNT_MAX: Final = 32
PAGE_BYTES: Final = 32 * 1_024
"""A page ends with the forget that reaches this size."""
WANTED_COUNT_MAX: Final = 16_384
"""Logs whose forgets are still to be requested from one neighbour."""
VERIFYING_COUNT_MAX: Final = 256
ANNOUNCE_US: Final = 100 * MILLISECOND_US
"""New forgets are gathered for this long, so that a burst needs one frame."""
PUSH_WAIT_US: Final = 200 * MILLISECOND_US
BUILD_PAUSE_US: Final = 5 * MILLISECOND_US
_TIMEOUTS: Final = Delays(3 * SECOND_US, 30 * SECOND_US)
_PAUSES: Final = Delays(SECOND_US // 4, 8 * SECOND_US)
"""After a page whose forgets all wait for something, such as their author's record."""
_REPEATS: Final = Delays(SECOND_US, 600 * SECOND_US)


@part
class LogRange(Part):
    """The positions `first` to `last` of one log."""

    namespace: Annotated[str, Text(NAMESPACE_BYTES_MAX)]
    chain: Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    first: Annotated[int, Integer(1)]
    last: Annotated[int, Integer(1)]

    def joined(self, other: LogRange | None) -> LogRange:
        """The smallest range that covers both."""
        if other is None:
            return self
        return replace(self, first=min(self.first, other.first), last=max(self.last, other.last))


_Ranges = Annotated[tuple[LogRange, ...], Many(RANGE_COUNT_MAX)]


@record("forgets-held", 1, bytes_max=128 * 1_024)
class ForgetsHeld(Record):
    """The sender has forgets in these ranges."""

    ranges: _Ranges


@record("forgets-owed", 1, bytes_max=128 * 1_024)
class ForgetsOwed(Record):
    """Like `ForgetsHeld`, for logs that the sender will not replicate to the receiver."""

    ranges: _Ranges


@record("want-forgets", 1, bytes_max=128 * 1_024)
class WantForgets(Record):
    """Requests the forgets in these ranges. Without ranges, it asks for all announcements again."""

    ranges: _Ranges


@record("forgets", 1, bytes_max=FRAME_BYTES_MAX)
class Forgets(Record):
    """Untrusted envelopes of all forgets that the sender has in these ranges."""

    ranges: _Ranges
    envelopes: Annotated[tuple[bytes, ...], Array(Octets(1, DELTA_BYTES_MAX), PAGE_COUNT_MAX)]


LABELS: Final = (ForgetsHeld.LABEL, ForgetsOwed.LABEL, WantForgets.LABEL, Forgets.LABEL)


@dataclass(slots=True)
class _Link:
    announced_for: Hashable = None
    """The neighbour's rights and interest when everything was last announced to it."""
    unannounced: dict[bytes, tuple[LogRange, bool]] = field(default_factory=dict)
    """By log: the range, and whether the neighbour gets it only as a former holder."""
    withheld: set[str] = field(default_factory=set)
    """The stored namespaces for which the neighbour treats this node as a former holder."""
    wanted: dict[bytes, LogRange] = field(default_factory=dict)
    request_at_us: int = 0
    is_awaiting_reply: bool = False
    fruitless_count: int = 0
    """The requests since a reply last shortened `wanted`."""
    has_lost_announcement: bool = False
    repeat: Retry = field(default_factory=lambda: Retry(_REPEATS))

    @property
    def deadline(self) -> int | None:
        if self.wanted:
            return self.request_at_us
        return self.repeat.due_us if self.has_lost_announcement else None


class ForgetExchange(Component):
    """Announces, requests and serves forgets. `interest_of` is that of the `Disseminator`."""

    sees_all_stores = True
    has_upkeep = True
    frames = (ForgetsHeld, ForgetsOwed, WantForgets, Forgets)

    def __init__(
        self,
        core: Core,
        view: View,
        early: EarlyForgets,
        interest_of: Callable[[PeerId], tuple[str, ...]],
        wants: Callable[[str], bool],
    ) -> None:
        super().__init__(core)
        self._view = view
        self._early = early
        self._interest_of = interest_of
        self._wants = wants
        self._index = ForgetIndex(core.reader)
        self._links: dict[PeerId, _Link] = {}
        self._storing: dict[DeltaId, tuple[Delta, PeerId | None]] = {}
        self._verifying: BoundedMap[Token, IngressBatch] = BoundedMap(VERIFYING_COUNT_MAX)
        self._build_at_us = 0
        self._review_at_us = 0
        self._announce_at_us: int | None = None
        self._request_at_us: int | None = None

    @property
    def deadline(self) -> MonotonicUs | None:
        build_at_us = self._build_at_us if self._links and not self._index.is_built else None
        return earliest(build_at_us, self._announce_at_us, self._request_at_us)

    def connected(self, peer: PeerId, now: Now) -> Effects:
        self._links.setdefault(peer, _Link())
        self._review_link(peer)
        return []

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        self._links.pop(peer, None)
        return []

    def ticked(self, now: Now) -> Effects:
        now_us = now.monotonic_us
        effects: Effects = []
        if self._links and not self._index.is_built and now_us >= self._build_at_us:
            self._build_at_us = now_us + BUILD_PAUSE_US
            for log, first, last in self._index.build_slice():
                for peer in self._links:
                    self._queue_log(peer, log, first, last)
        if now_us >= self._review_at_us and self._index.logs:
            self._review_at_us = now_us + SECOND_US
            for peer in self._links:
                self._review_link(peer)
        if self._announce_at_us is not None and now_us >= self._announce_at_us:
            effects += self._announce()
        if self._request_at_us is not None and now_us >= self._request_at_us:
            effects += self._request_due(now_us)
        return effects

    def cost(self, message: Record) -> Cost | None:
        """An announcement is charged when it is read, so that a refused one can be repeated."""
        if isinstance(message, Forgets):
            return 1 + 2 * len(message.envelopes), 0
        if isinstance(message, WantForgets):
            return 1 + len(message.ranges) // IDS_PER_CHECK, 1
        return None

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if (link := self._links.get(sender)) is None:
            if sender not in self.core.connected:
                return []
            link = self._links[sender] = _Link()  # its version was agreed first at its end
        if isinstance(message, WantForgets):
            return self._serve(message, sender)
        if isinstance(message, Forgets):
            return self._take_page(message, link, sender, now)
        assert isinstance(message, ForgetsHeld | ForgetsOwed)
        self._take_announcement(message, link, sender, now.monotonic_us)
        return []

    # Announcing.

    def admitted(self, runs: Iterable[Run], sender: PeerId | None) -> None:
        """Takes the deltas that ingress has admitted. A forget is announced once it is durable."""
        for run in runs:
            if run.first.kind == Kind.FORGET and run.opening.body:
                self._storing[run.ids[0]] = run.opening, sender

    def stored(self, token: Token, now: Now) -> Effects:
        for id in [id for id in self._storing if self.core.reader.has(id)]:
            forget, sender = self._storing.pop(id)
            self._index.add(forget.header)
            self._index.add_targets(forget.header, targets_of(self.core.reader, forget))
            self.note_new(forget, sender)
        return []

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        self._storing = {id: x for id, x in self._storing.items() if self.core.pending.has(id)}
        return []

    def note_new(self, forget: Delta, sender: PeerId | None) -> None:
        self.core.timers.reschedule_all()  # ingress has a timer for its early forgets
        self._queue_forget([peer for peer in self._links if peer != sender], forget)

    def _review_link(self, peer: PeerId) -> None:
        """Announces everything to a new neighbour, or if it may now hold or want other logs."""
        link = self._links[peer]
        key = self.core.access.holding_key(peer), self._interest_of(peer)
        if key == link.announced_for:
            return
        link.announced_for = key
        for log in self._index.logs.values():
            self._queue_log(peer, log, log.sequences[0], log.sequences[-1])
        for forget in self._early.deltas():
            self._queue_forget([peer], forget)

    def _queue_log(self, peer: PeerId, log: IndexedLog, first: int, last: int) -> None:
        if self._may_get(peer, log.header, log.targets.values):
            self._queue(peer, log.header, first, last)

    def _queue_forget(self, peers: Iterable[PeerId], forget: Delta) -> None:
        header = forget.header
        targets = cache(lambda: targets_of(self.core.reader, forget))
        for peer in peers:
            if self._may_get(peer, header, targets):
                self._queue(peer, header, header.sequence, header.sequence)

    def _queue(self, peer: PeerId, header: Header, first: int, last: int) -> None:
        unannounced, chain = self._links[peer].unannounced, header.chain
        queued, _ = unannounced.get(chain, (None, False))
        new = LogRange(header.namespace, chain, first, last)
        unannounced[chain] = new.joined(queued), not self._may_hold(peer, header)
        if self._announce_at_us is None:
            now_us = self.core.now.monotonic_us if self.core.now else 0
            self._announce_at_us = now_us + ANNOUNCE_US

    def _announce(self) -> Effects:
        """Sends each neighbour one page. If more is left, the next page follows shortly."""
        effects: Effects = []
        may_hold = self.core.access.may_hold
        for peer, link in self._links.items():
            chains = list(islice(link.unannounced, RANGE_COUNT_MAX))
            page = [link.unannounced.pop(chain) for chain in chains]
            held = [x for x, is_owed in page if not is_owed and may_hold(peer, x.namespace)]
            if held:
                effects.append(_frame(peer, ForgetsHeld(tuple(held))))
            if owed := tuple(x for x, is_owed in page if is_owed):
                effects.append(_frame(peer, ForgetsOwed(owed)))
        assert self._announce_at_us is not None
        has_more = any(link.unannounced for link in self._links.values())
        self._announce_at_us = self._announce_at_us + ANNOUNCE_US if has_more else None
        return effects

    def _may_hold(self, peer: PeerId, header: Header) -> bool:
        return self.core.access.may_hold(peer, header.namespace, header.residency)

    def _may_get(
        self, peer: PeerId, forget: Header, targets: Callable[[], Iterable[Header]]
    ) -> bool:
        """Whether a peer may get a forget, as a holder or as a former holder of a target."""
        if self._may_hold(peer, forget):
            return True
        holding = self.core.holding
        return any(holding.is_owed(peer, target) for target in targets())

    def _may_serve(self, peer: PeerId, forget: Delta) -> bool:
        return self._may_get(peer, forget.header, lambda: targets_of(self.core.reader, forget))

    # Serving.

    def _serve(self, want: WantForgets, peer: PeerId) -> Effects:
        if not want.ranges:
            self._links[peer].announced_for = None
            self._review_link(peer)
            return []
        covered: list[LogRange] = []
        envelopes: list[bytes] = []
        read_count = 0
        for wanted in want.ranges:
            for delta in self._forgets_in(wanted, peer):
                read_count += 1
                if self._may_serve(peer, delta):
                    envelopes.append(delta.to_bytes())
                if read_count == PAGE_COUNT_MAX or sum(map(len, envelopes)) >= PAGE_BYTES:
                    covered.append(replace(wanted, last=delta.header.sequence))
                    return [_frame(peer, Forgets(tuple(covered), tuple(envelopes)))]
            covered.append(wanted)
        return [_frame(peer, Forgets(tuple(covered), tuple(envelopes)))]

    def _forgets_in(self, wanted: LogRange, peer: PeerId) -> Iterator[Delta]:
        """The stored forgets in a range, and then the early ones. None if the peer may get none."""
        chain, position = Digest(wanted.chain), wanted.first
        log = self._index.logs.get(chain)
        is_allowed = log is not None and self._may_get(peer, log.header, log.targets.values)
        while is_allowed and (page := self._index.sequences(chain, position, PAGE_COUNT_MAX)):
            for sequence in page:
                if sequence > wanted.last:
                    return
                for held in self.core.reader.chain_slice(chain, sequence, 1):
                    if _is_intact_forget(held.delta):
                        yield held.delta
            position = page[-1] + 1
        for delta in sorted(self._early.deltas(chain), key=lambda delta: delta.header.sequence):
            is_wanted = position <= delta.header.sequence <= wanted.last
            if is_wanted and self._may_serve(peer, delta):
                yield delta

    # Requesting.

    def _take_announcement(
        self, held: ForgetsHeld | ForgetsOwed, link: _Link, peer: PeerId, now_us: int
    ) -> None:
        check_count = 1 + len(held.ranges) // IDS_PER_CHECK
        is_paid = self.core.budgets.pay(peer, 0, check_count, MonotonicUs(now_us)) is None
        link.has_lost_announcement |= not is_paid
        was_idle = not link.wanted
        ranges = held.ranges if is_paid else ()
        if isinstance(held, ForgetsOwed):
            ranges = tuple(x for x in ranges if self.core.reader.heads(x.namespace, 1))
            link.withheld.update(x.namespace for x in ranges)
        else:
            link.withheld.difference_update(x.namespace for x in ranges)
        for announced in filter(None, map(self._missing_part, ranges)):
            known = link.wanted.get(announced.chain)
            if known is None and len(link.wanted) >= WANTED_COUNT_MAX:
                link.has_lost_announcement = True
                break
            link.wanted[announced.chain] = announced.joined(known)
            if was_idle:
                link.is_awaiting_reply, link.fruitless_count = False, 0
                link.request_at_us = now_us + PUSH_WAIT_US
            elif not link.is_awaiting_reply:
                link.request_at_us = min(link.request_at_us, now_us + PUSH_WAIT_US)
        self._request_at_us = earliest(self._request_at_us, link.deadline)

    def _missing_part(self, announced: LogRange) -> LogRange | None:
        """The part beyond the stored log. None if the namespace is neither wanted nor stored."""
        reader, namespace = self.core.reader, announced.namespace
        head = reader.head(Digest(announced.chain))
        first = max(announced.first, head.sequence + 1 if head else 1)
        if first > announced.last:
            return None
        is_relevant = head or self._wants(namespace) or reader.heads(namespace, 1)
        return replace(announced, first=first) if is_relevant else None

    def _request_due(self, now_us: int) -> Effects:
        effects: Effects = []
        for peer, link in self._links.items():
            if link.deadline is not None and now_us >= link.deadline:
                effects += self._request(peer, link, now_us)
        self._request_at_us = earliest(*(link.deadline for link in self._links.values()))
        return effects

    def _request(self, peer: PeerId, link: _Link, now_us: int) -> Effects:
        if not link.wanted:
            link.has_lost_announcement = False
            link.repeat.attempted(now_us)
            return [_frame(peer, WantForgets(()))]
        ranges = []
        for chain in list(islice(link.wanted, RANGE_COUNT_MAX)):
            if (missing := self._missing_part(link.wanted[chain])) is None:
                del link.wanted[chain]
            else:
                link.wanted[chain] = missing
                ranges.append(missing)
        if not ranges:
            return []
        link.is_awaiting_reply = True
        link.request_at_us = now_us + _TIMEOUTS.after(link.fruitless_count)
        link.fruitless_count += 1
        return [_frame(peer, WantForgets(tuple(ranges)))]

    def _take_page(self, page: Forgets, link: _Link, peer: PeerId, now: Now) -> Effects:
        """Runs steps 0–9 on the forgets. One that must wait is requested again later."""
        effects: Effects = []
        passed: list[Judgement] = []
        waiting_from: dict[bytes, int] = {}
        records: dict[RecordId, None] = {}
        for envelope in page.envelopes:
            arrival = Arrival(envelope, peer, is_charged=True)
            judgement, verdict = self._early.checks.begin(arrival, now)
            if isinstance(verdict, Refusal):
                effects.append(self._refuse(verdict, peer, now))
            elif judgement.header.kind != Kind.FORGET or judgement.run.count > 1:
                self.core.budgets.blame(peer, now.monotonic_us)
            elif isinstance(verdict, Waiting):
                waiting_from.setdefault(judgement.run.chain, judgement.header.sequence)
                records.update(dict.fromkeys(verdict.records))
            elif isinstance(verdict, Passed) and judgement.run.ids[0] not in self._early:
                passed.append(judgement)
        if records:
            effects.append(_frame(peer, WantRecords(tuple(records))))
        self._advance(link, page.ranges, waiting_from, now.monotonic_us)
        return [*effects, *self._verify(passed, now)]

    def _advance(
        self, link: _Link, covered: Sequence[LogRange], waiting_from: dict[bytes, int], now_us: int
    ) -> None:
        """Shortens the wanted ranges. What is left of each goes to the back of the queue."""
        for done in covered:
            if (wanted := link.wanted.pop(done.chain, None)) is None:
                continue
            first = min(done.last + 1, waiting_from.get(done.chain, done.last + 1))
            if done.first <= wanted.first < first:
                link.fruitless_count = 0
                wanted = replace(wanted, first=first)
            if wanted.first <= wanted.last:
                link.wanted[done.chain] = wanted
        link.is_awaiting_reply = False
        pause_us = _PAUSES.after(link.fruitless_count - 1) if link.fruitless_count else 0
        link.request_at_us = now_us + pause_us
        self._request_at_us = earliest(self._request_at_us, link.deadline)

    def _verify(self, judgements: list[Judgement], now: Now) -> Effects:
        batch = IngressBatch(self.core.tokens.fresh(), judgements)
        if not (checks := batch.claim(self._view.proven)):
            return self._conclude(batch, now)
        self._verifying.put(batch.token, batch)
        return [self.core.verify(self, batch.token, checks)]

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        if (batch := self._verifying.pop(token)) is None:
            return []
        batch.mark(verdicts, self._view.proven)
        return self._conclude(batch, now)

    def _conclude(self, batch: IngressBatch, now: Now) -> Effects:
        effects: Effects = []
        for judgement in batch.judgements:
            verdict = self._early.checks.conclude(judgement, now)
            if isinstance(verdict, Refusal):
                effects.append(self._refuse(verdict, judgement.arrival.sender, now))
            else:
                sender = judgement.arrival.sender
                link = self._links.get(sender) if sender else None
                is_withheld = link is not None and judgement.header.namespace in link.withheld
                self._early.add(judgement, now, is_withheld=is_withheld)
                self.core.timers.reschedule_all()  # a full table does not call `note_new`
        return effects

    def _refuse(self, refusal: Refusal, sender: PeerId | None, now: Now) -> RefusedNews:
        if sender is not None and refusal.is_blamed:
            self.core.budgets.blame(sender, now.monotonic_us)
        return RefusedNews(refusal, sender, b"")


def _is_intact_forget(delta: Delta) -> bool:
    """The receiver would blame this node for a delta that its disk has changed."""
    header = delta.header
    is_intact = delta.is_its_own and commitment_of(delta.body) == header.commitment
    return header.kind == Kind.FORGET and is_intact


def _frame(peer: PeerId, message: Record) -> SendFrame:
    """A frame that does not wait for a commit, because the disk may be full or hung."""
    return SendFrame(peer, message.to_body(), is_relayed=True)
