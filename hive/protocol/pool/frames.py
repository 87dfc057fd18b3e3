"""The frames of a pool. A pool's node reads them before its inbox, so a backlog delays none."""

from __future__ import annotations

from contextlib import suppress
from typing import Annotated, Final

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.protocol.commands import BackgroundCommand, Command, Done
from hive.protocol.component import Component
from hive.protocol.core import Effects
from hive.protocol.events import Reply, RequestId
from hive.protocol.fields import Number
from hive.protocol.pins import StreamPins
from hive.protocol.pool.messages import Hello
from hive.wire.clock import Now
from hive.wire.codec import Flag, Octets
from hive.wire.ids import PeerId
from hive.wire.schema import Record, record

PART_BYTES: Final = 256 * 1024


@record("pool-frame", 1, bytes_max=PART_BYTES + 64)
class PoolFrame(Record):
    """One part of a message. The parts of one message are consecutive."""

    request: Number
    """Pairs a reply with its request; 0 for a message that needs no reply."""
    is_reply: Annotated[bool, Flag()]
    part: Number
    is_last: Annotated[bool, Flag()]
    content: Annotated[bytes, Octets(0, PART_BYTES)]


@record("pool-none", 1, bytes_max=64)
class NoPool(Record):
    """The sender runs without `http_pool`."""


@dataclass(frozen=True, slots=True)
class KeepPoolLinks(BackgroundCommand):
    """Keeps streams to these peers open; answered by `Done`."""

    peers: tuple[PeerId, ...]


class PoolLinks(Component):
    """Pins a pool's streams. On a node that is in no pool, it answers the frames of one."""

    frames = (PoolFrame, NoPool)
    commands = (KeepPoolLinks,)

    def __init__(self, pins: StreamPins) -> None:
        super().__init__(pins.core)
        self._pins = pins
        self.hellos: dict[PeerId, Hello] = {}
        """The last `Hello` of each linked node of this organisation."""

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, KeepPoolLinks)
        self._pins.keep(self, command.peers)
        return [Reply(request, Done())]

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        is_own_org = self.core.contacts.org_of(sender) == self.core.own.org
        if not (is_own_org and isinstance(message, PoolFrame)):
            return []
        is_whole = message.is_last and not (message.part or message.request)
        if is_whole:
            with suppress(MalformedFrame):  # any other message of a pool
                self.hellos[sender] = Hello.from_body_untrusted(message.content)
        return self.send(sender, NoPool())

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        self.hellos.pop(peer, None)
        return []
