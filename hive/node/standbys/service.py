"""Shares an organisation's state among its first node and its full standbys.

The state is a set of rows for each `Kind`, with a merge rule that needs no order. Any of the nodes
may change it. A change is pushed to the others at once, and anti-entropy delivers what they missed.
Nothing is logged or queued on disk: each kind's own storage is the only copy.

A node without a standby runs no exchange and builds no index.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from typing import Final

import trio

from hive.errors import HiveError, StoreError
from hive.node.concurrency.signal import Signal
from hive.node.facades.all import Facades
from hive.node.relay.relays import Relays
from hive.node.relay.routes import Route
from hive.node.reporting.logs import Log
from hive.node.standbys.channel import Admit, Channel, Session
from hive.node.standbys.kind import Kind
from hive.node.standbys.messages import Compare, Differences, Fetch, Outcome, Rows
from hive.node.standbys.remote import Remote, connect, pull
from hive.node.standbys.replica import Replica
from hive.node.standbys.rounds import Rounds
from hive.trust.identity.standbys import has_standby_mark, marked_nodes
from hive.trust.verification.chain import Chain
from hive.wire.ids import PeerId, peer_id

WAIT_S_MAX: Final = 20
"""How long a call waits for a standby that answers, but slowly."""
RETRY_WAIT_S: Final = 0.5
"""How long it waits for one that did not answer the last time."""
DIALLED_COUNT_MAX: Final = 8


class Standbys:
    """Available as `node.standbys`. `addresses` lists those of the organisation's nodes."""

    def __init__(
        self,
        facades: Facades,
        channel: Channel,
        relays: Relays,
        addresses: Callable[[], Sequence[str]],
        admit: Admit,
        log: Log,
    ) -> None:
        self._facades = facades
        self._relays = relays
        self._addresses = addresses
        self._log = log
        self.replica = Replica(facades, admit, log)
        self.channel = channel
        self.kinds = self.replica.kinds
        self.errors = self.replica.errors
        self._remotes: dict[bytes, Remote] = {}
        self._nursery: trio.Nursery | None = None
        self._trust_changed = trio.Event()
        self.members_changed = Signal()
        """Notified when a member is new, renewed, revoked or linked again."""
        channel.handlers[Compare.LABEL] = self._answer_compare
        channel.handlers[Fetch.LABEL] = self._answer_fetch
        channel.handlers[Rows.LABEL] = self._answer_rows

    def add(self, kind: Kind) -> None:
        """Kinds are sent in the order in which they were added."""
        self.kinds[kind.name] = kind

    @property
    def is_member(self) -> bool:
        """Whether this node's record marks it as a full standby, or as the first node of one."""
        own = self._facades.trust.chain_of(self._facades.own.record)
        return own is not None and has_standby_mark(own.capabilities)

    def members(self) -> list[Chain]:
        """The other nodes that share state with this one, whether or not they are reachable."""
        own = self._facades.own
        marked = marked_nodes(self._facades.trust, own.org) if self.is_member else ()
        return [chain for chain in marked if chain.identity != own.inception]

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

    async def pull_from(self, routes: Sequence[str]) -> None:
        """Merges the state of the first standby that answers. This node need not be online."""
        session = await connect(
            self.channel, routes, lambda chain: has_standby_mark(chain.capabilities)
        )
        if not await pull(self.channel, self.replica, session):
            reasons = "; ".join(self.errors.values())
            message = f"the state from {session.peer.name} was not stored: {reasons}"
            raise StoreError(message, hint="see `hive doctor`")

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
        return RETRY_WAIT_S if self._facades.network.is_connected(_peer_of(remote.chain)) else 0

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
            if _peer_of(remote.chain) in peers:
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
        routes = partial(self.routes_to, _peer_of(chain))
        is_linked = partial(self._facades.network.is_connected, _peer_of(chain))
        return Remote(chain, self.channel, self.replica, routes, is_linked, self._log)

    def routes_to(self, peer: PeerId) -> list[str]:
        """Over a link, through a relay, or by dialling, which works before the first handshake."""
        routes = [str(Route.to_node(relay, peer)) for relay in ("", *self._relays.best())]
        return [*routes, *self._addresses()[:DIALLED_COUNT_MAX]]

    # Requests from other nodes.

    async def answer(self, untrusted: bytes) -> bytes:
        """The reply to a frame of the channel; empty if it is refused."""
        try:
            return await self.channel.answer(untrusted)
        except (HiveError, OSError) as error:
            self._log.write("debug", "standby_request_refused", reason=str(error))
            return b""

    async def _answer_compare(self, session: Session, untrusted: bytes) -> Differences:
        self.replica.require_standby(session.peer)
        if session.peer.identity not in self._remotes:
            self._follow_members()
        request = Compare.from_body_untrusted(untrusted)
        reply = await self.replica.differences(session.peer, request)
        if remote := self._remotes.get(session.peer.identity):
            remote.compared(request, differs=bool(reply.kinds))
        return reply

    async def _answer_fetch(self, session: Session, untrusted: bytes) -> Rows:
        self.replica.require_standby(session.peer)
        return await self.replica.fetched(session, Fetch.from_body_untrusted(untrusted))

    async def _answer_rows(self, session: Session, untrusted: bytes) -> Outcome:
        return Outcome(await self.replica.merge(session.peer, Rows.from_body_untrusted(untrusted)))


def _peer_of(chain: Chain) -> PeerId:
    return peer_id(chain.identity, chain.org)
