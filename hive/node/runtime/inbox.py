"""The peer's event queue: local events first, then round-robin between organisations.

Only a bounded number of local events are taken in a row. Events from peers wait in *lanes*, and
each organisation's lanes are served round-robin too. Each peer has one lane for datagrams, so that
large frames do not delay membership, one for proposals and anchors, one for the rest of its stream,
and one for each other organisation whose deltas it relays. Each lane keeps its order, except that
pushes overtake reconciliation replies.

A node without a lease or without freshness cannot write at all. So each peer has two *urgent* lanes
for these, which go first, also while the disk lags. Their turns in a row are bounded too.

A stream that fills the queue is not read further. For relayed frames that would be unfair: an
honest relay of one organisation's flood would be blocked with all its other frames. So relayed
frames are dropped instead, from the longest lane, and reconciliation fetches them later. Requests
of discovery and governance are dropped once their sender has stopped waiting, and so are copies of
a queued governance request, so that an overloaded node can catch up.

Lanes go by sender first and only then by author, because the author is unverified until ingress.
"""

from __future__ import annotations

from collections import Counter, OrderedDict, deque
from collections.abc import Callable
from dataclasses import field
from typing import Final, TypeAlias

from hive.lazy_dataclass import dataclass
from hive.node import clocks
from hive.node.network.origins import (
    CONTROL,
    DIRECT,
    ends_reply,
    is_consensus,
    is_urgent,
    overtaken_count,
)
from hive.node.runtime.scheduling import Flow
from hive.protocol.consensus.config import GovernanceConfig
from hive.protocol.consensus.final_past.roots.branches import WantBranches
from hive.protocol.consensus.messages import Fetch, Read, Submit
from hive.protocol.discovery.messages import is_request_untrusted
from hive.protocol.events import (
    DISCOVERY,
    SCOPED_DISCOVERY,
    SMALL_TALK,
    DatagramOpened,
    Event,
    FrameReceived,
    Greeted,
    StreamClosed,
    StreamOpened,
)
from hive.protocol.messages import Records, StatementsWanted
from hive.protocol.policy.leases import LEASE_US
from hive.wire.clock import SECOND_US, Now
from hive.wire.ids import PeerId
from hive.wire.schema import label_of_untrusted

OWN_IN_A_ROW: Final = 16
"""The most local events handled in a row while a peer's event waits. More would delay peers during
bulk writes."""
URGENT_IN_A_ROW: Final = 8
"""The most urgent events handled in a row while another event of a peer waits."""
DATAGRAMS_OF_PEER_MAX: Final = 1_024
"""The most queued datagrams of one peer, or greetings of all unknown senders together. Above it the
oldest is dropped."""
MARKED_OF_PEER_MAX: Final = 16
"""The most datagrams in one lane that a timer waits for, so that a flood cannot delay timers."""
QUESTION_LIFE_US: Final = 2 * SECOND_US
"""How long a discovery request stays useful: its sender waits no longer for one attempt."""
REQUEST_LIFE_US: Final = {
    Read.LABEL: LEASE_US,
    Submit.LABEL: GovernanceConfig().request_timeout_us,
    Fetch.LABEL: LEASE_US,
    WantBranches.LABEL: LEASE_US,
}
"""For each governance request, the time after which its sender has given up or asked again."""
COPY_DISTANCE_MAX: Final = 16
"""How many of a lane's newest events are searched for a copy of a request."""
CLOSED_BACKLOG_COUNT_MAX: Final = 32
"""The most frames of a closed stream that stay queued once its peer has connected again."""
RELAYED_BYTES_MAX: Final = 32 * 1024 * 1024
RELAYED_FRAME_BYTES_MIN: Final = 16 * 1024
"""A relayed frame counts as at least this size, so at most 2,048 are queued."""

_Queued: TypeAlias = tuple[Event, int | None]
"""An event and the monotonic time at which it becomes stale, if any."""
_Key: TypeAlias = tuple[PeerId, bytes | None]
"""A sender and the origin of its frames, None for its datagrams, or one of the urgent lanes."""
_LEASES: Final = b"leases"
_FRESHNESS: Final = b"freshness"
_Turns: TypeAlias = "OrderedDict[tuple[bytes, bool], deque[_Lane]]"
_UNKNOWN_SENDERS: Final[_Key] = (PeerId(b""), None)


@dataclass(slots=True, eq=False)
class _Lane:
    key: _Key
    org: bytes
    events: deque[_Queued] = field(default_factory=deque)
    barrier_count: int = 0
    """The number of queued `StreamOpened` and `StreamClosed` events, which no frame may
    overtake."""

    @property
    def group(self) -> tuple[bytes, bool]:
        return self.org, self.key[1] in (None, _FRESHNESS)

    @property
    def flow(self) -> Flow | None:
        origin = self.key[1]
        return None if origin is None or origin == _FRESHNESS else (self.org, origin)


class Inbox:
    """The event queue. `bytes_count` is the size of the queued frames, and `last_flow` is the flow
    of the last frame taken."""

    def __init__(
        self,
        read: Callable[[], Now] = clocks.read,
        org_of: Callable[[PeerId], bytes] = lambda peer: b"",
        origin_of: Callable[[bytes, bytes], bytes] = lambda untrusted, sender_org: DIRECT,
        is_paused: Callable[[Flow], bool] = lambda flow: False,
    ) -> None:
        self._read = read
        self._org_of = org_of
        self._origin_of = origin_of
        self._is_paused = is_paused
        self._local: deque[Event] = deque()
        self._local_in_a_row = self._urgent_in_a_row = 0
        self._lanes: dict[_Key, _Lane] = {}
        self._turns: _Turns = OrderedDict()
        self._urgent_turns: _Turns = OrderedDict()
        self._relayed: dict[_Lane, int] = {}
        """The counted bytes in each lane of relayed frames, ordered by the lane's latest frame."""
        self._marked: dict[_Lane, int] = {}
        """For each lane, how many of its first events `mark_datagrams` has marked."""
        self._lane_count = 0
        self.bytes_count = 0
        self.dropped_count = 0
        self.last_flow: Flow = (b"", DIRECT)

    def __len__(self) -> int:
        return len(self._local) + self._lane_count

    def put(self, event: Event) -> None:
        """Appends the event to its lane."""
        match event:
            case DatagramOpened():
                self._put_datagram(
                    (event.sender, _FRESHNESS if _is_freshness(event) else None), event
                )
            case FrameReceived():
                self._put_frame(event)
            case StreamOpened() | StreamClosed():
                self._put_barrier(event)
            case Greeted() if not event.is_called:
                self._put_datagram(_UNKNOWN_SENDERS, event)
            case _:
                self._local.append(event)

    def _put_datagram(self, key: _Key, event: Event) -> None:
        stale_at = (
            self._read().monotonic_us + QUESTION_LIFE_US if _is_discovery_request(event) else None
        )
        lane = self._append(key, event, stale_at)
        if len(lane.events) > DATAGRAMS_OF_PEER_MAX:
            self._removed(lane, lane.events.popleft())
            self.dropped_count += 1

    def _put_frame(self, event: FrameReceived) -> None:
        sender, untrusted = event.sender, event.untrusted_payload
        direct = self._lanes.get((sender, DIRECT))
        origin: bytes | None
        if direct is not None and direct.barrier_count:
            origin = DIRECT
        elif is_consensus(untrusted):
            self._put_consensus((sender, _LEASES if is_urgent(untrusted) else CONTROL), event)
            return
        elif self._relayed and ends_reply(untrusted):
            origin = next((lane.key[1] for lane in reversed(self._relayed_by(sender))), DIRECT)
        else:
            origin = self._origin_of(untrusted, self._org_of(sender))
        lane = self._append((sender, origin), event)
        if origin != DIRECT:
            self._relayed[lane] = self._relayed.pop(lane, 0) + _weight(event)
            self._shed()

    def _put_consensus(self, key: _Key, event: FrameReceived) -> None:
        """Queues a frame. A retransmitted request only prolongs the life of its queued copy."""
        life_us = REQUEST_LIFE_US.get(label_of_untrusted(event.untrusted_payload))
        stale_at = self._read().monotonic_us + life_us if life_us else None
        if life_us and (lane := self._lanes.get(key)):
            for distance in range(1, min(len(lane.events), COPY_DISTANCE_MAX) + 1):
                if _frame_of(lane.events[-distance][0]) == event.untrusted_payload:
                    lane.events[-distance] = event, stale_at
                    return
        self._append(key, event, stale_at)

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
        key = event.peer, DIRECT
        consensus = (self._lanes.get((event.peer, each)) for each in (_LEASES, CONTROL))
        for lane in (*self._relayed_by(event.peer), *consensus):
            while lane and lane.events:
                self._append(key, *self._removed(lane, lane.events.popleft()))
        direct = self._append(key, event)
        direct.barrier_count += 1
        if isinstance(event, StreamOpened):
            self._drop_old_backlog(direct)

    def _drop_old_backlog(self, lane: _Lane) -> None:
        """A reopened stream's leases wait behind the closed one's frames, so few of those stay.

        A closing stream can always lose its last frames, and the peer now reconciles again.
        """
        tail = [lane.events.pop() for _ in range(len(lane.events) - CLOSED_BACKLOG_COUNT_MAX)]
        for queued in reversed(tail):
            if isinstance(queued[0], FrameReceived):
                self._removed(lane, queued)
                self.dropped_count += 1
            else:
                lane.events.append(queued)

    def _relayed_by(self, sender: PeerId) -> list[_Lane]:
        return [lane for lane in self._relayed if lane.key[0] == sender]

    def _turns_of(self, lane: _Lane) -> _Turns:
        return self._urgent_turns if lane.key[1] in (_LEASES, _FRESHNESS) else self._turns

    def _append(self, key: _Key, event: Event, stale_at: int | None = None) -> _Lane:
        lane = self._lanes.get(key)
        if lane is None:
            lane = self._lanes[key] = _Lane(key, self._org_of(key[0]))
            self._turns_of(lane).setdefault(lane.group, deque()).append(lane)
        queued = (_frame_of(each) for each, _ in reversed(lane.events))
        passed = overtaken_count(_frame_of(event), queued) if lane.events and lane.flow else 0
        lane.events.insert(len(lane.events) - passed, (event, stale_at))
        self._lane_count += 1
        self.bytes_count += _frame_bytes(event)
        return lane

    def _removed(self, lane: _Lane, waiting: _Queued) -> _Queued:
        event = waiting[0]
        self._lane_count -= 1
        self.bytes_count -= _frame_bytes(event)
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

    def has_frames_of(self, sender: PeerId) -> bool:
        """True if the sender's stream has queued events. Relayed deltas do not count."""
        return any((sender, each) in self._lanes for each in (DIRECT, CONTROL, _LEASES))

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

    def take(self, *, with_streams: bool = True) -> Event | None:
        """The next event, or None. `with_streams=False` leaves all but urgent frames queued."""
        lane = self._lane(with_streams)
        if self._local and (self._local_in_a_row < OWN_IN_A_ROW or lane is None):
            self._local_in_a_row += 1
            return self._local.popleft()
        self._local_in_a_row = 0
        while lane is not None:
            event, stale_at = self._pop(lane)
            if stale_at is None or self._read().monotonic_us < stale_at:
                return event
            self.dropped_count += 1
            lane = self._lane(with_streams)
        return self._local.popleft() if self._local else None

    def _lane(self, with_streams: bool) -> _Lane | None:
        """The lane whose turn it is."""
        urgent = self._first(self._urgent_turns, True) if self._urgent_turns else None
        if urgent is not None and self._urgent_in_a_row < URGENT_IN_A_ROW:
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
        turns.move_to_end(group)
        if len(lane.events) > 1:
            turns[group].remove(lane)
            turns[group].append(lane)
        self.last_flow = lane.flow or self.last_flow
        return self._removed(lane, lane.events.popleft())


def _weight(event: Event) -> int:
    return max(_frame_bytes(event), RELAYED_FRAME_BYTES_MIN)


def _frame_of(event: Event) -> bytes:
    return event.untrusted_payload if isinstance(event, FrameReceived) else b""


def _frame_bytes(event: Event) -> int:
    return len(_frame_of(event))


def _is_freshness(event: DatagramOpened) -> bool:
    labels = Records.LABEL, StatementsWanted.LABEL
    return event.kind == SMALL_TALK and label_of_untrusted(event.untrusted_payload) in labels


def _is_discovery_request(event: Event) -> bool:
    if not isinstance(event, DatagramOpened) or event.kind not in (DISCOVERY, SCOPED_DISCOVERY):
        return False
    return is_request_untrusted(event.untrusted_payload)
