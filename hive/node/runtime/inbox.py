"""The peer's event queue: local events first, then round-robin between senders.

Local events have priority for a bounded number in a row. Each stream keeps its order and pauses
while the disk lags. Datagrams have separate lanes, so large frames do not delay membership, and
unknown senders share one lane. Stale discovery requests are dropped so that an overloaded node can
catch up.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Callable
from typing import Final, TypeAlias

from hive.node import clocks
from hive.protocol.discovery.messages import is_request_untrusted
from hive.protocol.events import (
    DISCOVERY,
    SCOPED_DISCOVERY,
    DatagramOpened,
    Event,
    FrameReceived,
    Greeted,
    StreamClosed,
    StreamOpened,
)
from hive.wire.clock import SECOND_US, Now
from hive.wire.ids import PeerId

OWN_IN_A_ROW: Final = 16
"""Own events before one from outside has its turn; more delays peers while users write much."""
DATAGRAMS_OF_PEER_MAX: Final = 1_024
"""Opened datagrams of one peer, or greetings of all strangers, that wait; beyond it the oldest is
dropped, as a network would."""
QUESTION_LIFE_US: Final = 2 * SECOND_US
"""The longest that discovery waits for the answer to one try."""

_Waiting: TypeAlias = tuple[Event, int | None]
"""With the moment from which it is of no use, on the monotonic clock."""
_Lane: TypeAlias = tuple[bool, PeerId]
_STRANGERS: Final[_Lane] = (True, PeerId(b""))


class Inbox:
    """One queue of our own, one lane a peer and kind; `bytes_count` is what waiting frames hold."""

    def __init__(self, read: Callable[[], Now] = clocks.read) -> None:
        self._read = read
        self._own: deque[Event] = deque()
        self._own_in_a_row = 0
        self._lanes: OrderedDict[_Lane, deque[_Waiting]] = OrderedDict()
        self._lane_count = 0
        self.bytes_count = 0
        self.dropped_count = 0

    def __len__(self) -> int:
        return len(self._own) + self._lane_count

    def put(self, event: Event) -> None:
        """At the end of its queue."""
        lane = _lane_of(event)
        if lane is None:
            self._own.append(event)
            return
        events = self._lanes.setdefault(lane, deque())
        if lane[0] and len(events) >= DATAGRAMS_OF_PEER_MAX:
            events.popleft()
            self._lane_count -= 1
            self.dropped_count += 1
        stale_at = self._read().monotonic_us + QUESTION_LIFE_US if _is_question(event) else None
        events.append((event, stale_at))
        self._lane_count += 1
        self.bytes_count += _frame_bytes(event)

    def has_frames_of(self, sender: PeerId) -> bool:
        """Whether something waits that a peer's stream brought."""
        return (False, sender) in self._lanes

    def has_next(self, *, with_streams: bool = True) -> bool:
        """Whether `take` has something to look at."""
        return bool(self._own) or self._lane(with_streams) is not None

    def take(self, *, with_streams: bool = True) -> Event | None:
        """The next event, unless told also of what streams brought; None where none waits."""
        lane = self._lane(with_streams)
        if self._own and (self._own_in_a_row < OWN_IN_A_ROW or lane is None):
            self._own_in_a_row += 1
            return self._own.popleft()
        self._own_in_a_row = 0
        while lane is not None:
            event, stale_at = self._from(lane)
            if stale_at is None or self._read().monotonic_us < stale_at:
                return event
            self.dropped_count += 1
            lane = self._lane(with_streams)
        return self._own.popleft() if self._own else None

    def _lane(self, with_streams: bool) -> _Lane | None:
        """Whose turn it is of those outside."""
        for lane in self._lanes:
            if with_streams or lane[0]:
                return lane
        return None

    def _from(self, lane: _Lane) -> _Waiting:
        events = self._lanes.pop(lane)
        waiting = events.popleft()
        if events:
            self._lanes[lane] = events
        self._lane_count -= 1
        self.bytes_count -= _frame_bytes(waiting[0])
        return waiting


def _lane_of(event: Event) -> _Lane | None:
    match event:
        case DatagramOpened():
            return True, event.sender
        case FrameReceived():
            return False, event.sender
        case StreamOpened() | StreamClosed():
            return False, event.peer
        case Greeted() if not event.is_called:
            return _STRANGERS
        case _:
            return None


def _frame_bytes(event: Event) -> int:
    return len(event.untrusted_payload) if isinstance(event, FrameReceived) else 0


def _is_question(event: Event) -> bool:
    if not isinstance(event, DatagramOpened) or event.kind not in (DISCOVERY, SCOPED_DISCOVERY):
        return False
    return is_request_untrusted(event.untrusted_payload)
