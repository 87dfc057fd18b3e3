"""The events that a simulated node can receive.

`boot` keeps events from before a restart away from the new process. `KIND` and the payload are
hashed into the trace. The classes are not frozen, because that would triple the cost of each event.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import ClassVar, TypeAlias
from zlib import crc32

from hive.protocol import events as ev


@dataclass(slots=True)
class LocalEvent:
    """An event from the node's own driver: a verification, signature, disk result or command."""

    KIND: ClassVar[int] = 1
    boot: int
    event: ev.Event


@dataclass(slots=True)
class Alarm:
    """The deadline of the peer or of its datagram machine has passed."""

    KIND: ClassVar[int] = 2
    boot: int


@dataclass(slots=True)
class Synced:
    """The disk finished a sync."""

    KIND: ClassVar[int] = 3
    boot: int


@dataclass(slots=True)
class CpuFree:
    """The processor is free again."""

    KIND: ClassVar[int] = 4
    boot: int


@dataclass(slots=True)
class PowerCut:
    """A power loss during a write. `survivors` of the waiting batches have reached the disk."""

    KIND: ClassVar[int] = 10
    boot: int
    survivors: int


@dataclass(slots=True)
class LinkTimer:
    """A step of a limited link, which goes on while its node is down or busy."""

    KIND: ClassVar[int] = 11
    action: Callable[[], None]


@dataclass(slots=True)
class Datagram:
    """An incoming datagram: a handshake, an encrypted message, or a corrupted copy of either."""

    KIND: ClassVar[int] = 5
    payload: bytes


@dataclass(slots=True)
class Syn:
    """Opens a stream."""

    KIND: ClassVar[int] = 6
    stream: int


@dataclass(slots=True)
class SynAck:
    """The reply to a `Syn`: the stream is open."""

    KIND: ClassVar[int] = 7
    stream: int


@dataclass(slots=True)
class Frame:
    """One frame on a stream."""

    KIND: ClassVar[int] = 8
    stream: int
    payload: bytes


@dataclass(slots=True)
class StreamBroken:
    """A stream broke, or could not be opened."""

    KIND: ClassVar[int] = 9
    entity: int
    stream: int


NodeEvent: TypeAlias = (
    LocalEvent
    | Alarm
    | Synced
    | CpuFree
    | PowerCut
    | LinkTimer
    | Datagram
    | Syn
    | SynAck
    | Frame
    | StreamBroken
)


def mark_of(happening: NodeEvent) -> int:
    """The value that an event adds to the history hash: its kind and its payload's checksum."""
    match happening:
        case Datagram() | Frame():
            return crc32(happening.payload) << 4 | happening.KIND
        case _:
            return happening.KIND
