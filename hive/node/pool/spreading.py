"""Has the pool confirm an operator's change, such as an erasure or a revocation.

Such a change is made on one node, even without a majority. The primary then acknowledges it like a
write of its own, because only the primary knows which nodes may answer reads.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

import trio

from hive.errors import TransportError
from hive.node.pool.channel import Channel
from hive.node.pool.fetcher import Fetcher
from hive.node.pool.host import PoolHost
from hive.node.pool.primary import Primary
from hive.node.pool.voting import now_us
from hive.protocol.pool.election import LEASE_US
from hive.protocol.pool.membership import Membership
from hive.protocol.pool.messages import Spread, SpreadDone
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId

SPREAD_S: Final = 10


class Spreading:
    def __init__(
        self,
        node: PoolHost,
        membership: Membership,
        channel: Channel,
        primary: Primary,
        fetchers: Mapping[PeerId, Fetcher],
    ) -> None:
        self._node = node
        self._membership = membership
        self._channel = channel
        self._primary = primary
        self._fetchers = fetchers
        channel.serve(Spread, self._answer)

    async def confirm(self, row: int = 0, records: Sequence[bytes] = ()) -> bool:
        """Whether the pool has these trust records, and this store up to a published row."""
        leader = self._membership.leader
        if leader == self._membership.own:
            return await self._confirm_as_primary(tuple(records))
        request = Spread(row, tuple(records), is_for_all=True)
        return leader is not None and await self._ask(leader, request, SPREAD_S)

    async def _ask(self, peer: PeerId, request: Spread, timeout_s: float) -> bool:
        with suppress(TransportError):
            await self._channel.ask(peer, request, SpreadDone, timeout_s)
            return True
        return False

    async def _confirm_as_primary(self, records: tuple[bytes, ...]) -> bool:
        primary = self._primary
        request = Spread(0, records, is_for_all=False)
        async with trio.open_nursery() as nursery:
            for peer in self._membership.live(now_us()) if records else ():
                # A node that is silent for this long has lost its lease.
                nursery.start_soon(self._ask, peer, request, LEASE_US / SECOND_US)
        return primary.has_lease(primary.term, now_us()) and await primary.replicate(primary.term)

    async def _answer(self, peer: PeerId, request: Spread) -> SpreadDone | None:
        if (fetcher := self._fetchers.get(peer)) is None:
            return None
        await self._node.admit(request.records)
        if not await fetcher.reaches(request.row, trio.current_time() + SPREAD_S):
            return None
        if request.is_for_all and not await self._confirm_as_primary(request.records):
            return None
        return SpreadDone()
