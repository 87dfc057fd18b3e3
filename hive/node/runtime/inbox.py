"""The peer's event queue: local events first, then round-robin between organisations.

Only a bounded number of local events are taken in a row. Events from peers wait in *lanes*, and
each organisation's lanes are served round-robin too. Each peer has one lane for datagrams, so that
large frames do not delay discovery, one for proposals and anchors, one for the rest of its stream,
and one for each other organisation whose deltas it relays. Each lane keeps its order, except that
pushes overtake reconciliation replies.

A node without a lease or without freshness cannot write at all, and one that answers no probe is
declared dead. Revocations and flow control must not wait for a backlog either. So each peer has
*urgent* lanes for these, which go first, also while the disk lags. Their turns in a row are bounded
too.

Other trust records have a lane of their own. Deltas never overtake their sender's records,
revocations or flow control.

A stream that fills the queue is not read further. For relayed frames that would be unfair: an
honest relay of one organisation's flood would be blocked with all its other frames. So relayed
frames are dropped instead, from the longest lane, and reconciliation fetches them later. Requests
of discovery and governance are dropped once their sender has stopped waiting, and so are copies of
a queued governance request, so that an overloaded node can catch up.

Lanes go by sender first and only then by author, because the author is unverified until ingress.

The queue does no I/O. Simulated peers use it too.
"""

from __future__ import annotations

from collections import Counter, OrderedDict, deque
from collections.abc import Callable
from dataclasses import field
from enum import Enum
from typing import Final, NamedTuple, TypeAlias

from hive.lazy_dataclass import dataclass
from hive.node.concurrency.origins import (
    CONTROL,
    DIRECT,
    ends_reply,
    has_deltas,
    is_consensus,
    is_priority,
    is_urgent,
    overtaken_count,
)
from hive.node.runtime.scheduling import Flow
from hive.protocol import labels
from hive.protocol.discovery.messages import is_request_untrusted
from hive.protocol.events import (
    CLUSTER_RING,
    DISCOVERY,
    MEMBERSHIP,
    REGION_RING,
    SCOPED_DISCOVERY,
    SMALL_TALK,
    DatagramOpened,
    Event,
    FrameReceived,
    Greeted,
    StreamClosed,
    StreamOpened,
)
from hive.protocol.messages import Push, Records, StatementsWanted, WantRecords
from hive.protocol.settings.governance import LEASE_US, GovernanceConfig
from hive.wire.clock import MILLISECOND_US, SECOND_US, Now
from hive.wire.ids import PeerId
from hive.wire.schema import label_of_untrusted

OWN_IN_A_ROW: Final = 16
"""The most local events handled in a row while a peer's event waits. More would delay peers during
bulk writes."""
URGENT_IN_A_ROW: Final = 8
"""The most urgent events handled in a row while another event of a peer waits."""
LONG_EVENT_US: Final = 100 * MILLISECOND_US
"""For each such time since the last ordinary event, `URGENT_IN_A_ROW` more urgent ones go
before all others. With a fixed share of the turns, they would pile up between large batches."""
DATAGRAMS_OF_PEER_MAX: Final = 1_024
"""The most queued datagrams of one peer, or greetings of all unknown senders together. Above it the
oldest is dropped."""
MARKED_OF_PEER_MAX: Final = 16
"""The most datagrams in one lane that a timer waits for, so that a flood cannot delay timers."""
TICK_WAIT_US_MAX: Final = SECOND_US
"""The longest time that a due tick waits for the datagrams that were queued before it."""
QUESTION_LIFE_US: Final = 2 * SECOND_US
"""How long a discovery request stays useful: its sender waits no longer for one attempt."""
REQUEST_LIFE_US: Final = {
    labels.READ: LEASE_US,
    labels.SUBMIT: GovernanceConfig().request_timeout_us,
    labels.FETCH: LEASE_US,
    labels.WANT_BRANCHES: LEASE_US,
}
"""For each governance request, the time after which its sender has given up or asked again."""
COPY_DISTANCE_MAX: Final = 16
"""How many of a lane's newest events are searched for a copy of a request."""
CLOSED_BACKLOG_COUNT_MAX: Final = 32
"""The most frames of a closed stream that stay queued once its peer has connected again."""
RELAYED_BYTES_MAX: Final = 32 * 1024 * 1024
RELAYED_FRAME_BYTES_MIN: Final = 16 * 1024
"""A relayed frame counts as at least this size, so at most 2,048 are queued."""

PROBE_BYTES_MAX: Final = 64
"""A push of up to this size holds no delta."""


class _Kind(bytes, Enum):
    """A kind of lane. The value names its `Flow`."""

    DATAGRAMS = b"datagrams"
    MEMBERSHIP = b"membership"
    FRESHNESS = b"freshness"
    LEASES = b"leases"
    PRIORITY = b"priority"
    RECORDS = b"records"
    CONSENSUS = CONTROL
    STREAM = DIRECT


_OF_DATAGRAMS: Final = (_Kind.DATAGRAMS, _Kind.MEMBERSHIP, _Kind.FRESHNESS)
_URGENT: Final = (_Kind.LEASES, _Kind.MEMBERSHIP, _Kind.FRESHNESS, _Kind.PRIORITY)
_NOT_OVERTAKEN: Final = (_Kind.PRIORITY, _Kind.RECORDS)
_OF_CONSENSUS: Final = (_Kind.LEASES, _Kind.CONSENSUS)


class _Key(NamedTuple):
    sender: PeerId
    kind: _Kind = _Kind.STREAM
    origin: bytes = DIRECT
    """In a `STREAM` lane, the organisation whose deltas the sender relays."""


class _Queued(NamedTuple):
    event: Event
    number: int
    """Its position in the order of arrival."""
    arrived_us: int
    stale_at_us: int | None
    is_push: bool
    size: int
    """The bytes of a frame; 0 for other events."""


_Turns: TypeAlias = "OrderedDict[tuple[bytes, bool], deque[_Lane]]"
_UNKNOWN_SENDERS: Final = _Key(PeerId(b""), _Kind.DATAGRAMS)


@dataclass(slots=True, eq=False)
class _Lane:
    key: _Key
    org: bytes
    events: deque[_Queued] = field(default_factory=deque)
    barrier_count: int = 0
    """The number of queued `StreamOpened` and `StreamClosed` events, which no frame may
    overtake."""
    group: tuple[bytes, bool] = field(init=False)
    """The lanes of one group take turns with each other."""
    flow: Flow | None = field(init=False)
    """None for datagrams, which are never paused."""

    def __post_init__(self) -> None:
        _, kind, origin = self.key
        self.group = self.org, kind in _OF_DATAGRAMS
        self.flow = None if kind in _OF_DATAGRAMS else (self.org, origin or bytes(kind))


class Inbox:
    """The event queue. `bytes_count` is the size of the queued frames, and `last_flow` is the flow
    of the last frame taken."""

    def __init__(
        self,
        read: Callable[[], Now],
        org_of: Callable[[PeerId], bytes],
        origin_of: Callable[[bytes, bytes], bytes],
        is_paused: Callable[[Flow], bool],
    ) -> None:
        self._read = read
        self._org_of = org_of
        self._origin_of = origin_of
        self._is_paused = is_paused
        self._local: deque[Event] = deque()
        self._local_in_a_row = 0
        self._urgent_in_a_row = 0
        self._extra_urgent_count = 0
        self._taken_at_us: int | None = None
        """When the last event was taken, unless it was urgent."""
        self._lanes: dict[_Key, _Lane] = {}
        self._turns: _Turns = OrderedDict()
        self._urgent_turns: _Turns = OrderedDict()
        self._relayed: dict[_Lane, int] = {}
        """The counted bytes in each lane of relayed frames, ordered by the lane's latest frame."""
        self._marked: dict[_Lane, int] = {}
        """For each lane, how many of its first events `mark_datagrams` has marked."""
        self._push_counts: dict[PeerId, int] = {}
        self._arrival_count = 0
        self._lane_count = 0
        self.bytes_count = 0
        self.dropped_count = 0
        self.last_flow: Flow = (b"", DIRECT)

    def __len__(self) -> int:
        return len(self._local) + self._lane_count

    def put(self, event: Event) -> None:
        """Appends the event to its lane."""
        match event:
            case FrameReceived():
                self._put_frame(event)
            case DatagramOpened():
                self._put_datagram(_Key(event.sender, _kind_of(event)), event)
            case StreamOpened() | StreamClosed():
                self._put_barrier(event)
            case Greeted() if not event.is_called:
                self._put_datagram(_UNKNOWN_SENDERS, event)
            case _:
                self._local.append(event)

    def _entry(self, event: Event, life_us: int | None = None) -> _Queued:
        now_us = self._read().monotonic_us
        frame = _frame_of(event)
        is_push = len(frame) > PROBE_BYTES_MAX and label_of_untrusted(frame) == Push.LABEL
        self._arrival_count += 1
        stale_at_us = now_us + life_us if life_us else None
        return _Queued(event, self._arrival_count, now_us, stale_at_us, is_push, len(frame))

    def _put_datagram(self, key: _Key, event: Event) -> None:
        life_us = QUESTION_LIFE_US if _is_discovery_request(event) else None
        lane = self._append(key, self._entry(event, life_us))
        if len(lane.events) > DATAGRAMS_OF_PEER_MAX:
            self._removed(lane, lane.events.popleft())
            self.dropped_count += 1

    def _key_of(self, sender: PeerId, untrusted: bytes) -> _Key:
        direct = self._lanes.get(_Key(sender)) if self._lanes else None
        if direct is not None and direct.barrier_count:
            return direct.key
        if not has_deltas(untrusted) and (key := self._control_key(sender, untrusted)):
            return key
        return _Key(sender, origin=self._origin_of(untrusted, self._org_of(sender)))

    def _control_key(self, sender: PeerId, untrusted: bytes) -> _Key | None:
        """The lane of a frame without deltas, unless it shares that of the sender's own deltas."""
        if is_consensus(untrusted):
            return _Key(sender, _Kind.LEASES if is_urgent(untrusted) else _Kind.CONSENSUS)
        if is_priority(untrusted):
            return _Key(sender, _Kind.PRIORITY)
        if label_of_untrusted(untrusted) in (Records.LABEL, WantRecords.LABEL):
            return _Key(sender, _Kind.RECORDS)
        if self._relayed and ends_reply(untrusted):
            return next((lane.key for lane in reversed(self._relayed_by(sender))), _Key(sender))
        return None

    def _put_frame(self, event: FrameReceived) -> None:
        key = self._key_of(event.sender, event.untrusted_payload)
        if key.kind in _OF_CONSENSUS:
            self._put_consensus(key, event)
            return
        lane = self._append(key, self._entry(event))
        if key.origin != DIRECT:
            self._relayed[lane] = self._relayed.pop(lane, 0) + _weight(event)
            self._shed()

    def _put_consensus(self, key: _Key, event: FrameReceived) -> None:
        """Queues a frame. A retransmitted request only prolongs the life of its queued copy."""
        life_us = REQUEST_LIFE_US.get(label_of_untrusted(event.untrusted_payload))
        entry = self._entry(event, life_us)
        if life_us and (lane := self._lanes.get(key)):
            for distance in range(1, min(len(lane.events), COPY_DISTANCE_MAX) + 1):
                if _frame_of(lane.events[-distance].event) == event.untrusted_payload:
                    lane.events[-distance] = entry
                    return
        self._append(key, entry)

    def _shed(self) -> None:
        """Drops relayed frames above the limit, newest first, so that the rest have no gaps."""
        while sum(self._relayed.values()) > RELAYED_BYTES_MAX:
            of_org: Counter[bytes] = Counter()
            for lane, weight in self._relayed.items():
                of_org[lane.org] += weight
            longest = max(self._relayed, key=lambda lane: (of_org[lane.org], self._relayed[lane]))
            self._removed(longest, longest.events.pop())
            self.dropped_count += 1

    def _put_barrier(self, event: StreamOpened | StreamClosed) -> None:
        key = _Key(event.peer)
        records = [self._lanes.get(_Key(event.peer, kind)) for kind in _NOT_OVERTAKEN]
        consensus = [self._lanes.get(_Key(event.peer, kind)) for kind in _OF_CONSENSUS]
        for lane in (*records, *self._relayed_by(event.peer), *consensus):
            while lane and lane.events:
                self._append(key, self._removed(lane, lane.events.popleft()))
        direct = self._append(key, self._entry(event))
        direct.barrier_count += 1
        if isinstance(event, StreamOpened):
            self._drop_old_backlog(direct)

    def _drop_old_backlog(self, lane: _Lane) -> None:
        """A reopened stream's leases wait behind the closed one's frames, so few of those stay.

        A closing stream can always lose its last frames, and the peer now reconciles again.
        """
        tail = [lane.events.pop() for _ in range(len(lane.events) - CLOSED_BACKLOG_COUNT_MAX)]
        for queued in reversed(tail):
            if isinstance(queued.event, FrameReceived):
                self._removed(lane, queued)
                self.dropped_count += 1
            else:
                lane.events.append(queued)

    def _relayed_by(self, sender: PeerId) -> list[_Lane]:
        return [lane for lane in self._relayed if lane.key.sender == sender]

    def _turns_of(self, lane: _Lane) -> _Turns:
        return self._urgent_turns if lane.key.kind in _URGENT else self._turns

    def _append(self, key: _Key, entry: _Queued) -> _Lane:
        lane = self._lanes.get(key)
        if lane is None:
            lane = self._lanes[key] = _Lane(key, self._org_of(key.sender))
            self._turns_of(lane).setdefault(lane.group, deque()).append(lane)
        passed = 0
        if lane.events and lane.flow:
            queued = (_frame_of(earlier.event) for earlier in reversed(lane.events))
            passed = overtaken_count(_frame_of(entry.event), queued)
        lane.events.insert(len(lane.events) - passed, entry)
        if entry.is_push:
            self._push_counts[key.sender] = self._push_counts.get(key.sender, 0) + 1
        self._lane_count += 1
        self.bytes_count += entry.size
        return lane

    def _removed(self, lane: _Lane, waiting: _Queued) -> _Queued:
        event = waiting.event
        if waiting.is_push and (push_count := self._push_counts.pop(lane.key.sender)) > 1:
            self._push_counts[lane.key.sender] = push_count - 1
        self._lane_count -= 1
        self.bytes_count -= waiting.size
        if lane.barrier_count and not isinstance(event, FrameReceived):
            lane.barrier_count -= 1
        if self._marked and (marked_count := self._marked.pop(lane, 0)) > 1:
            self._marked[lane] = marked_count - 1
        if lane in self._relayed:
            self._relayed[lane] -= _weight(event)
        if not lane.events:
            del self._lanes[lane.key]
            self._relayed.pop(lane, None)
            turns, group = self._turns_of(lane), lane.group
            turns[group].remove(lane)
            if not turns[group]:
                del turns[group]
        return waiting

    @property
    def has_local(self) -> bool:
        """True if a command, or a result from the node's keys or disk, is queued."""
        return bool(self._local)

    def has_frames_of(self, sender: PeerId) -> bool:
        """True if the sender's stream has queued events. Relayed deltas do not count."""
        kinds = (_Kind.STREAM, *_OF_CONSENSUS, *_NOT_OVERTAKEN)
        return any(_Key(sender, kind) in self._lanes for kind in kinds)

    def has_pushes_of(self, sender: PeerId | None) -> bool:
        """True if deltas that the sender has pushed are queued. None stands for any sender."""
        return bool(self._push_counts) if sender is None else sender in self._push_counts

    def oldest_wait_us(self, now_us: int) -> int:
        """The longest that the first frame of any lane has waited; 0 without frames."""
        arrivals = (lane.events[0].arrived_us for lane in self._lanes.values() if lane.flow)
        return now_us - min(arrivals, default=now_us)

    def mark_datagrams(self) -> None:
        """Marks the datagrams that are queued now, in place of those marked earlier."""
        self._marked = {
            lane: min(len(lane.events), MARKED_OF_PEER_MAX)
            for lane in self._lanes.values()
            if lane.flow is None
        }

    @property
    def has_marked(self) -> bool:
        """True while a marked datagram is still queued."""
        return bool(self._marked)

    def flows(self) -> list[Flow]:
        """The flows that have frames waiting."""
        return [flow for lane in self._lanes.values() if (flow := lane.flow)]

    def has_next(self, *, with_streams: bool = True) -> bool:
        """True if an event is ready. `take` may still drop it as stale."""
        return bool(self._local) or self._lane(with_streams) is not None

    def take(self, *, with_streams: bool = True, now_us: int | None = None) -> Event | None:
        """The next event, or None. `with_streams=False` leaves all but urgent frames queued."""
        self._grant_extra_turns(self._read().monotonic_us if now_us is None else now_us)
        lane = self._lane(with_streams) if self._lanes else None
        is_local_turn = self._local_in_a_row < OWN_IN_A_ROW and not self._extra_urgent_count
        if self._local and (is_local_turn or lane is None):
            self._local_in_a_row += 1
            return self._local.popleft()
        self._local_in_a_row = 0
        while lane is not None:
            entry = self._pop(lane)
            if entry.stale_at_us is None or self._read().monotonic_us < entry.stale_at_us:
                return entry.event
            self.dropped_count += 1
            lane = self._lane(with_streams)
        return self._local.popleft() if self._local else None

    def _grant_extra_turns(self, now_us: int) -> None:
        """See `LONG_EVENT_US`."""
        urgent = self._first(self._urgent_turns, True) if self._urgent_turns else None
        if urgent is None:
            self._extra_urgent_count = 0
        elif self._taken_at_us is not None:
            waited_us = min(now_us - self._taken_at_us, 2 * SECOND_US)
            self._extra_urgent_count = waited_us // LONG_EVENT_US * URGENT_IN_A_ROW
        self._taken_at_us = now_us

    def _lane(self, with_streams: bool) -> _Lane | None:
        """The lane whose turn it is."""
        urgent = self._first(self._urgent_turns, True) if self._urgent_turns else None
        if urgent is not None and (
            self._urgent_in_a_row < URGENT_IN_A_ROW or self._extra_urgent_count
        ):
            return urgent
        return self._first(self._turns, with_streams) or urgent

    def _first(self, turns: _Turns, with_streams: bool) -> _Lane | None:
        for (_, is_datagram), lanes in turns.items():
            for lane in lanes if is_datagram or with_streams else ():
                if (flow := lane.flow) is None or not self._is_paused(flow):
                    return lane
        return None

    def _pop(self, lane: _Lane) -> _Queued:
        turns, group = self._turns_of(lane), lane.group
        self._urgent_in_a_row = self._urgent_in_a_row + 1 if turns is self._urgent_turns else 0
        if turns is self._urgent_turns:
            self._extra_urgent_count = max(0, self._extra_urgent_count - 1)
            self._taken_at_us = None
        turns.move_to_end(group)
        if len(lane.events) > 1:
            turns[group].remove(lane)
            turns[group].append(lane)
        self.last_flow = lane.flow or self.last_flow
        source = self._lane_ahead_of(lane) or lane
        return self._removed(source, source.events.popleft())

    def _lane_ahead_of(self, lane: _Lane) -> _Lane | None:
        """A lane whose first frame must precede this lane's, and therefore gets its turn."""
        has_rivals = len(self._lanes) > 1 and lane.key.kind is _Kind.STREAM
        for kind in _NOT_OVERTAKEN if has_rivals else ():
            other = self._lanes.get(_Key(lane.key.sender, kind))
            if other is not None and other.events[0].number < lane.events[0].number:
                return other
        return None


def _weight(event: Event) -> int:
    return max(len(_frame_of(event)), RELAYED_FRAME_BYTES_MIN)


def _frame_of(event: Event) -> bytes:
    return event.untrusted_payload if isinstance(event, FrameReceived) else b""


def _kind_of(event: DatagramOpened) -> _Kind:
    if event.kind in (MEMBERSHIP, CLUSTER_RING, REGION_RING):
        return _Kind.MEMBERSHIP
    asked = Records.LABEL, StatementsWanted.LABEL
    is_freshness = event.kind == SMALL_TALK and label_of_untrusted(event.untrusted_payload) in asked
    return _Kind.FRESHNESS if is_freshness else _Kind.DATAGRAMS


def _is_discovery_request(event: Event) -> bool:
    if not isinstance(event, DatagramOpened) or event.kind not in (DISCOVERY, SCOPED_DISCOVERY):
        return False
    return is_request_untrusted(event.untrusted_payload)
