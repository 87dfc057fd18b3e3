"""Continues a change feed at another node.

A feed's position names, for each node, a row up to which the client has seen that node's store.
The node that issues a cursor fills in the others from its marks, so the cursor survives its loss.
Marks are coarse, which repeats events. So the next node also asks how many further rows were seen.
"""

from __future__ import annotations

import struct
from collections.abc import Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from hive.errors import TransportError
from hive.node.concurrency import turns
from hive.node.pool.channel import Channel
from hive.node.pool.fetcher import Fetcher, awaits_body
from hive.node.pool.source import Source
from hive.node.pool.voting import now_us
from hive.node.storage.row_epochs import RowEpochs
from hive.protocol.pool.membership import Membership
from hive.protocol.pool.messages import BATCH_COUNT, Locate, Located, RowPosition
from hive.protocol.ports import Row, StoreReader
from hive.wire.ids import PeerId

LOCATE_S: Final = 1
LOCATE_COUNT_MAX: Final = 64
_TAG_BYTES: Final = 8
_SEEN: Final = struct.Struct(f">{_TAG_BYTES}s8sQQ")


class Seen(NamedTuple):
    """A feed's position at one node."""

    position: RowPosition = RowPosition()
    remote_us: int = 0
    """The last event from another holder, by that node's clock."""


class Resumed(NamedTuple):
    row: int
    remote_us: int
    has_moved: bool
    """Whether another node issued the cursor."""


class FeedPositions:
    def __init__(
        self,
        store: StoreReader,
        membership: Membership,
        channel: Channel,
        source: Source,
        fetchers: Mapping[PeerId, Fetcher],
    ) -> None:
        self._store = store
        self._membership = membership
        self._channel = channel
        self._source = source
        self._fetchers = fetchers

    @staticmethod
    def only_at(peer: PeerId, epoch: int, row: int, remote_us: int) -> bytes:
        """The packed position of a feed that has been read at one node only."""
        return _SEEN.pack(_tag(peer), epoch.to_bytes(8), row, remote_us)

    def advanced(self, earlier: bytes, epoch: int, row: int, remote_us: int) -> bytes:
        """The packed positions of a feed that has reached a row here. This node's is the first."""
        known = _unpack(earlier)
        packed = self.only_at(self._membership.own, epoch, row, remote_us)
        for peer, fetcher in self._fetchers.items():
            seen = known.get(_tag(peer), Seen())
            furthest = max(fetcher.marks.at(row), seen.position, key=lambda position: position.row)
            packed += _SEEN.pack(_tag(peer), furthest.epoch, furthest.row, seen.remote_us)
        return packed

    async def resume(self, packed: bytes) -> Resumed:
        known = _unpack(packed)
        own_tag = _tag(self._membership.own)
        own = known.get(own_tag, Seen())
        row = self._source.row_at(own.position)
        has_moved = not packed.startswith(own_tag)
        if has_moved or row < own.position.row:
            live = filter(self._channel.link_to, self._membership.live(now_us()))
            peers = {_tag(peer): peer for peer in live}
            if tag := next((tag for tag in known if tag in peers), None):
                row = await self._last_seen_row(row, peers[tag], known[tag].position)
        return Resumed(row, own.remote_us, has_moved)

    async def _last_seen_row(self, row: int, peer: PeerId, position: RowPosition) -> int:
        with suppress(TransportError), turns.waiting():  # without an answer, events are repeated
            for attempt in range(LOCATE_COUNT_MAX):
                batch = self._store.rows_after(Row(row), min(32 << attempt, BATCH_COUNT))
                if not batch:
                    break
                request = Locate(position, tuple(held.delta.id for held in batch))
                located = await self._channel.ask(peer, request, Located, LOCATE_S)
                seen = [held.row for held in batch[: located.count]]
                row = max(row, self._source.row_at(located.position), *seen)
                if row < batch[-1].row:
                    break
        return row

    async def locate(self, peer: PeerId, request: Locate) -> Located | None:
        if (fetcher := self._fetchers.get(peer)) is None:
            return None
        last_row = self._source.row_at(request.position)
        count = 0
        for held in map(self._store.delta_to_show, request.ids):
            # A delta moves to a new row when its body arrives, and is then an event again.
            if held is None or held.row > last_row or awaits_body(self._store, held):
                break
            count += 1
        return Located(count, fetcher.marks.at(last_row))


def resume_alone(packed: bytes, own: PeerId, epochs: RowEpochs) -> Resumed:
    """Continues at a node that can ask no other, so events may repeat."""
    seen = _unpack(packed).get(_tag(own), Seen())
    row = epochs.surviving_row(int.from_bytes(seen.position.epoch), seen.position.row) or 0
    return Resumed(row, seen.remote_us, not packed.startswith(_tag(own)))


def _tag(peer: PeerId) -> bytes:
    return peer[-_TAG_BYTES:]


def _unpack(packed: bytes) -> dict[bytes, Seen]:
    return {
        tag: Seen(RowPosition(epoch, row), remote_us)
        for tag, epoch, row, remote_us in _SEEN.iter_unpack(packed)
    }
