"""Well-formed nonsense: messages of every type, made from their shapes.

Damaged recordings hold only what two nodes happened to say, and most of them end at the codec.
These pass it. Their fields are the edges of each shape, or values that were said a moment ago (ids,
sessions, namespaces, whole envelopes), so that they reach the state behind the parsers.
"""

from __future__ import annotations

from collections import defaultdict, deque
from contextlib import suppress
from typing import Any, Final, get_args

from hive.errors import MalformedFrame
from hive.node import paperwork
from hive.protocol import events as ev
from hive.protocol import messages
from hive.protocol.discovery import messages as discovery
from hive.protocol.dissemination import messages as dissemination
from hive.protocol.membership import messages as membership
from hive.protocol.membership import ring_messages
from hive.protocol.reconciliation import messages as reconciliation
from hive.wire.codec import Array, Constant, Fields, Flag, Integer, Octets, Shape, Text, encode
from hive.wire.schema import Record

from .damage import Damage, decoded

FRAMES: Final = (
    *messages.MESSAGES,
    *get_args(reconciliation.Message),
    *(dissemination.Push, dissemination.IHave, dissemination.Graft, dissemination.Prune),
    *(paperwork.EnrolmentLetter, paperwork.RenewalLetter, paperwork.RotationLetter),
    *(paperwork.EnrolmentReply, paperwork.RenewalReply),
)
DATAGRAMS: Final = tuple(
    (kind, message)
    for kinds, family in (
        ((ev.MEMBERSHIP, ev.CLUSTER_RING, ev.REGION_RING), get_args(membership.Message)),
        ((ev.RING_ASIDE,), get_args(ring_messages.RingMessage)),
        ((ev.DISCOVERY, ev.SCOPED_DISCOVERY), get_args(discovery.Message)),
        ((ev.DISSEMINATION,), get_args(dissemination.ViewMessage)),
        ((ev.SMALL_TALK,), FRAMES),
    )
    for kind in kinds
    for message in family
)
RECENT_COUNT: Final = 8
"""Values kept of each type and length."""
_LONG_BYTES: Final = 65
"""From here on octets are of one class, and may be encoded values themselves."""


class Nonsense:
    """Makes messages, repeatably; `tag` is that of an admissible set of the receiver's."""

    def __init__(self, damage: Damage, tag: bytes) -> None:
        self._damage = damage
        self._tag = tag
        self._recent: defaultdict[object, deque[Any]] = defaultdict(
            lambda: deque(maxlen=RECENT_COUNT)
        )

    def overhear(self, message: bytes) -> None:
        """Keeps the values of a real message, without its label or kind."""
        with suppress(MalformedFrame):
            value = decoded(message)
            is_labelled = isinstance(value, tuple) and value and isinstance(value[0], str)
            self._keep(value[2:] if is_labelled else value)

    def _keep(self, value: Any) -> None:
        if isinstance(value, tuple):
            for each in value:
                self._keep(each)
            return
        group = min(len(value), _LONG_BYTES) if isinstance(value, bytes) else type(value)
        if value not in self._recent[group]:
            self._recent[group].append(value)
            if group == _LONG_BYTES:
                self.overhear(value)

    def frame(self) -> bytes:
        """One of any type."""
        return self._message(self._damage.pick(FRAMES))

    def datagram(self) -> tuple[int, bytes]:
        """Kind and payload of one of any type; it may be too long for a datagram."""
        kind, message = self._damage.pick(DATAGRAMS)
        return kind, self._message(message) + (self._tag if kind == ev.SCOPED_DISCOVERY else b"")

    def _message(self, message: Any) -> bytes:
        head = (message.LABEL, message.VERSION) if issubclass(message, Record) else (message.KIND,)
        return encode((*head, *self._value(message.SHAPE)))

    def _value(self, shape: Shape) -> Any:
        pick = self._damage.pick
        match shape:
            case Fields(fields):
                return tuple(map(self._value, fields))
            case Array(item, count_max):
                return tuple(self._value(item) for _ in range(min(count_max, pick((0, 1, 1, 3)))))
            case Integer(lowest, highest):
                numbers = (lowest, lowest + 1, highest, highest // 2 + 1, *self._recent[int])
                return pick([each for each in numbers if lowest <= each <= highest])
            case Text(bytes_max):
                texts = ("", "/", "\0", *self._recent[str])
                return pick([each for each in texts if len(each.encode()) <= bytes_max])
            case Octets(bytes_min, bytes_max):
                return self._octets(bytes_min, bytes_max)
            case Flag():
                return pick((False, True))
            case Constant(value):
                return value
        raise TypeError(f"no nonsense has the shape {shape}")

    def _octets(self, bytes_min: int, bytes_max: int) -> bytes:
        pick = self._damage.pick
        size = max(bytes_min, min(bytes_max, pick((0, 1, 8, 16, 32, 48, _LONG_BYTES, _LONG_BYTES))))
        heard: deque[bytes] = self._recent[min(size, _LONG_BYTES)]
        made = bytes(size), b"\xff" * size, self._damage.noise(size).ljust(size, b"\1")
        return pick([*made, *(each for each in heard if bytes_min <= len(each) <= bytes_max)])
