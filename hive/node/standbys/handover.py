"""Passes the rows about a namespace that this standby has lost to one that may hold it.

The comparison hides such rows in both directions, so a standby that joins after a change of
residency would never get them. This node therefore offers them, once the namespace's own handover
has ended. After the other standby has confirmed them, their kind may delete them (`Kind.discard`).

Two standbys never each rely on the other's copy. A node confirms only rows that it may hold, and
deletes nothing if a policy has changed since it chose the rows.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

import trio

from hive.errors import HiveError
from hive.node.facades.all import Facades
from hive.node.reporting.logs import Log
from hive.node.standbys.channel import Channel, Session
from hive.node.standbys.messages import Handover, Outcome
from hive.node.standbys.replica import Replica
from hive.protocol.ports import StoreReader
from hive.trust.verification.chain import Chain

INTERVAL_S: Final = 10


class RowHandover:
    """`members` lists the reachable standbys, and `connect` opens a session with one."""

    def __init__(
        self,
        facades: Facades,
        store: StoreReader,
        channel: Channel,
        replica: Replica,
        members: Callable[[], list[Chain]],
        connect: Callable[[Chain], Awaitable[Session]],
        log: Log,
    ) -> None:
        self._facades = facades
        self._store = store
        self._channel = channel
        self._replica = replica
        self._members = members
        self._connect = connect
        self._log = log
        self._confirmed: dict[tuple[str, bytes], bytes] = {}
        """By kind and key, the hashes of the rows that were confirmed and stay here."""
        channel.handlers[Handover.LABEL] = self._answer

    async def run(self) -> None:
        while True:
            await trio.sleep(INTERVAL_S)
            for member in self._members() if self._has_lost_any() else ():
                try:
                    await self._offer_all(member)
                except (HiveError, OSError) as error:
                    self._log.write(
                        "debug", "rows_not_handed_over", standby=member.name, reason=str(error)
                    )

    def _has_lost_any(self) -> bool:
        access = self._facades.access
        if access.policies.is_syncing():  # the policies may be outdated
            return False
        return any(map(self._facades.history.is_lost, access.rules.region_prefixes()))

    def _is_gone(self, namespace: str) -> bool:
        return self._facades.history.is_lost(namespace) and not self._store.heads(namespace, 1)

    async def _offer_all(self, member: Chain) -> None:
        policies = self._facades.access.policies
        session = None
        for name, kind in self._replica.kinds.items():
            revision = policies.revision
            rows = await self._replica.rows_to_hand_over(name, member, self._is_gone)
            keys = [key for key in rows if self._confirmed.get((name, key)) != rows[key]]
            if not keys:
                continue
            session = session or await self._connect(member)
            confirmed = await self._offer(session, name, keys)
            async with self._replica.merging[name]:
                if revision != policies.revision:
                    return
                await kind.discard(confirmed, member)
            self._confirmed |= {(name, key): rows[key] for key in confirmed if kind.read(key)}

    async def _offer(self, session: Session, kind: str, keys: list[bytes]) -> list[bytes]:
        """The keys of the rows that the peer has on disk."""
        confirmed: list[bytes] = []
        while keys:
            self._replica.require_peer(session.peer)
            page, count = self._replica.page(session, kind, keys, is_handover=True)
            del keys[:count]
            reply = await self._channel.ask(session, Handover(page))
            if not Outcome.from_body_untrusted(reply).is_stored:
                break
            confirmed += (key for key, _, _ in page.rows)
        return confirmed

    async def _answer(self, session: Session, untrusted: bytes) -> Outcome:
        page = Handover.from_body_untrusted(untrusted).page
        return Outcome(await self._replica.accept_handover(session.peer, page))
