"""Keeps one replica in step with those of other nodes, with a `Remote` for each of them."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from typing import Final

import trio

from hive.node.concurrency.signal import Signal
from hive.node.facades.all import Facades
from hive.node.reporting.logs import Log
from hive.node.standbys.channel import Channel, Session
from hive.node.standbys.kind import Kind
from hive.node.standbys.messages import Compare, Differences, Fetch, Rows
from hive.node.standbys.remote import Remote
from hive.node.standbys.replica import Replica
from hive.node.standbys.rounds import Rounds
from hive.trust.verification.chain import Chain
from hive.wire.ids import PeerId, peer_id

WAIT_S_MAX: Final = 20
"""How long a call waits for a standby that answers, but slowly."""
RETRY_WAIT_S: Final = 0.5
"""How long it waits for one that did not answer the last time."""


class Exchange(ABC):
    """`routes_to` lists the ways to a peer, the one over a link first."""

    def __init__(
        self,
        facades: Facades,
        channel: Channel,
        replica: Replica,
        routes_to: Callable[[PeerId], Sequence[str]],
        log: Log,
    ) -> None:
        self._facades = facades
        self._routes_to = routes_to
        self._log = log
        self.replica = replica
        self.channel = channel
        self._remotes: dict[bytes, Remote] = {}
        self._nursery: trio.Nursery | None = None
        self._trust_changed = trio.Event()
        self.members_changed = Signal()
        """Notified when a member is new, renewed, revoked or linked again."""

    def add(self, kind: Kind) -> None:
        """Kinds are sent in the order in which they were added."""
        self.replica.kinds[kind.name] = kind

    @abstractmethod
    def members(self) -> list[Chain]:
        """The other nodes of this exchange."""

    def failures(self) -> list[tuple[Chain, str]]:
        """The standbys that the last attempt did not reach, with the reasons."""
        remotes = list(self._remotes.values())
        return [(remote.chain, remote.failure) for remote in remotes if remote.failure]

    def has_heard_from(self, member: Chain) -> bool:
        """Whether a pull from it has completed since this node last started or was suspended."""
        remote = self._remotes.get(member.identity)
        return remote is not None and remote.has_pulled

    # For the kinds and the API.

    def changed(self, kind: str, keys: Iterable[bytes]) -> None:
        """Call it once a change of these rows is durable. The push starts at once."""
        if self._remotes:
            keys = list(keys)
            self.replica.invalidate(kind, keys)
            for remote in self._remotes.values():
                remote.changed(kind, keys)

    async def flush(self) -> list[str]:
        """Waits until the standbys have stored the changes so far. Names those that have not."""
        return await self._await_round(lambda remote: remote.pushes)

    async def deliver(self, kind: str, keys: Collection[bytes]) -> list[str]:
        """`changed` and `flush` for an urgent change: a node that is not online dials for it."""
        if self._nursery is not None:
            self.changed(kind, keys)
            return await self.flush()
        unreached = []
        for remote in map(self._new_remote, self.members()):
            remote.changed(kind, keys)
            if not await remote.push():
                unreached.append(remote.chain.name)
        return unreached

    async def catch_up(self) -> list[str]:
        """Merges what the standbys have now. Names those that were not reached."""
        return await self._await_round(lambda remote: remote.pulls)

    async def settled(self) -> None:
        """Waits briefly if this node has just returned, until it has what it missed."""
        for remote in list(self._remotes.values()):
            await remote.settled()

    async def _await_round(self, rounds_of: Callable[[Remote], Rounds]) -> list[str]:
        if self._nursery is None:
            return [chain.name for chain in self.members()]
        now_s = trio.current_time()
        waits = [
            (remote, rounds_of(remote).request(), now_s + self._patience_s(remote))
            for remote in self._remotes.values()
        ]
        return [
            remote.chain.name
            for remote, number, deadline in waits
            if not await rounds_of(remote).wait(number, deadline)
        ]

    def _patience_s(self, remote: Remote) -> float:
        if not remote.failure:
            return WAIT_S_MAX
        return RETRY_WAIT_S if self._facades.network.is_connected(peer_of(remote.chain)) else 0

    # For the node.

    async def run(self, *, task_status: trio.TaskStatus[None]) -> None:
        try:
            async with trio.open_nursery() as nursery:
                self._nursery = nursery
                self._follow_members()
                self.resumed()
                task_status.started()
                while True:
                    await self._trust_changed.wait()
                    self._trust_changed = trio.Event()
                    self._follow_members()
        finally:
            self._nursery = None

    def trust_changed(self) -> None:
        """Call it when a node record or a revocation has been admitted."""
        self._trust_changed.set()

    def links_opened(self, peers: Collection[PeerId]) -> None:
        for remote in self._remotes.values():
            if peer_of(remote.chain) in peers:
                remote.reconnect()
                self.members_changed.notify()
            elif peers and remote.failure:  # the new peer may be a relay
                remote.pulls.request()

    def resumed(self) -> None:
        """Call it after the node was stopped or suspended."""
        for remote in self._remotes.values():
            remote.has_pulled = False
            remote.reconnect()
            remote.expect_news()

    def _follow_members(self) -> None:
        if self._nursery is None:
            return
        members = {bytes(chain.identity): chain for chain in self.members()}
        if members != {node: remote.chain for node, remote in self._remotes.items()}:
            self.members_changed.notify()
        for node in [node for node in self._remotes if node not in members]:
            self._remotes.pop(node).scope.cancel()
        if not self._remotes:  # `changed` does not maintain them then
            self.replica.drop_indexes()
        for node, chain in members.items():
            if (remote := self._remotes.get(node)) is None:
                remote = self._new_remote(chain)
                self._remotes[node] = remote
                self._nursery.start_soon(remote.run)
            elif remote.chain.leaf != chain.leaf:
                remote.chain = chain
                remote.reconnect()

    def _new_remote(self, chain: Chain) -> Remote:
        routes = partial(self._routes_to, peer_of(chain))
        is_linked = partial(self._facades.network.is_connected, peer_of(chain))
        return Remote(chain, self.channel, self.replica, routes, is_linked, self._log)

    # Requests from other nodes.

    async def answer_compare(self, session: Session, request: Compare) -> Differences:
        self.replica.require_peer(session.peer)
        if session.peer.identity not in self._remotes:
            self._follow_members()
        reply = await self.replica.differences(session.peer, request)
        if remote := self._remotes.get(session.peer.identity):
            remote.compared(request, differs=bool(reply.kinds))
        return reply

    async def answer_fetch(self, session: Session, request: Fetch) -> Rows:
        self.replica.require_peer(session.peer)
        return await self.replica.fetched(session, request)


def peer_of(chain: Chain) -> PeerId:
    return peer_id(chain.identity, chain.org)
