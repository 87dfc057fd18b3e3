"""Shares an organisation's state among its first node and its full standbys.

The state is a set of rows for each `Kind`, with a merge rule that needs no order. Any of the nodes
may change it. A change is pushed to the others at once, and anti-entropy delivers what they missed.
Nothing is logged or queued on disk: each kind's own storage is the only copy.

A second exchange, `digests`, is open to every node of the organisation.

A node without another member in an exchange builds no index for it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import Final

import trio

from hive.errors import HiveError, StoreError
from hive.node.credentials.tokens import TokenTable
from hive.node.facades.all import Facades
from hive.node.relay.relays import Relays
from hive.node.relay.routes import Route
from hive.node.reporting.logs import Log
from hive.node.standbys.channel import Admit, Channel, Session
from hive.node.standbys.digests import DigestExchange
from hive.node.standbys.exchange import Exchange, peer_of
from hive.node.standbys.handover import RowHandover
from hive.node.standbys.kind import Kind
from hive.node.standbys.messages import Compare, Differences, Fetch, Outcome, Rows
from hive.node.standbys.remote import connect, pull
from hive.node.standbys.replica import Replica
from hive.node.standbys.revoked_tokens import TOKENS_KIND, RevokedHashes
from hive.protocol.ports import StoreReader
from hive.trust.identity.standbys import has_standby_mark, marked_nodes
from hive.trust.verification.chain import Chain
from hive.wire.ids import PeerId

DIALLED_COUNT_MAX: Final = 8


class Standbys(Exchange):
    """Available as `node.standbys`. `addresses` lists those of the organisation's nodes."""

    def __init__(
        self,
        facades: Facades,
        channel: Channel,
        relays: Relays,
        addresses: Callable[[], Sequence[str]],
        tokens: TokenTable,
        store: StoreReader,
        admit: Admit,
        log: Log,
        on_informed: Callable[[Chain], None],
    ) -> None:
        super().__init__(facades, channel, Replica(facades, admit, log), self.routes_to, log)
        self._relays = relays
        self._addresses = addresses
        self.kinds = self.replica.kinds
        self.errors = self.replica.errors
        self.digests = DigestExchange(
            facades,
            channel,
            RevokedHashes(tokens),
            self.members,
            self.routes_to,
            admit,
            log,
            on_informed,
        )
        self._handover = RowHandover(
            facades, store, channel, self.replica, self._reached_members, self._connect, log
        )
        self._tokens = tokens
        channel.handlers[Compare.LABEL] = self._answer_compare
        channel.handlers[Fetch.LABEL] = self._answer_fetch
        channel.handlers[Rows.LABEL] = self._answer_rows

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

    # For the kinds and the API.

    def tokens_revoked(self, hashes: Sequence[str]) -> None:
        keys = list(map(bytes.fromhex, hashes))
        self.digests.changed(RevokedHashes.name, keys)
        self.changed(TOKENS_KIND, keys)

    def revoke_ended(self, kind: Kind) -> None:
        """Adds the digests of a kind's ended credentials to those of the revoked tokens."""
        try:
            self._tokens.refuse([digest.hex() for digest in kind.ended_credentials()])
        except StoreError as error:  # the kind has its own record, and the next start tries again
            self._log.write("error", "standby_state_failed", kind=kind.name, reason=str(error))

    async def deliver_revoked_tokens(self, hashes: Sequence[str]) -> list[str]:
        """Like `deliver`, both as rows of the token table and as digests.

        It names only the unreached nodes that may hold the tokens.
        """
        keys = list(map(bytes.fromhex, hashes))
        unreached: list[str] = []

        async def deliver_as_state() -> None:
            unreached.extend(await self.deliver(TOKENS_KIND, keys))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(deliver_as_state)
            names = await self.digests.deliver(RevokedHashes.name, keys)
        reached = {member.name for member in self.members()}.difference(unreached)
        holders = {member.name for member in self.digests.token_holders.values()}
        return [name for name in names if name in holders and name not in reached]

    async def settled(self) -> None:
        await super().settled()
        await self.digests.settled()

    async def pull_from(self, routes: Sequence[str]) -> None:
        """Merges the state of the first standby that answers. This node need not be online."""
        session = await connect(
            self.channel, routes, lambda chain: has_standby_mark(chain.capabilities)
        )
        if not await pull(self.channel, self.replica, session):
            reasons = "; ".join(self.errors.values())
            message = f"the state from {session.peer.name} was not stored: {reasons}"
            raise StoreError(message, hint="see `hive doctor`")

    # For the node.

    async def run(self, *, task_status: trio.TaskStatus[None]) -> None:
        for kind in self.kinds.values():  # after a crash, or an upgrade
            self.revoke_ended(kind)
        async with trio.open_nursery() as nursery:
            await nursery.start(self.digests.run)
            nursery.start_soon(self._handover.run)
            await super().run(task_status=task_status)

    def trust_changed(self) -> None:
        super().trust_changed()
        self.digests.trust_changed()

    def links_opened(self, peers: Collection[PeerId]) -> None:
        super().links_opened(peers)
        self.digests.links_opened(peers)

    def resumed(self) -> None:
        super().resumed()
        self.digests.resumed()

    def routes_to(self, peer: PeerId) -> list[str]:
        """Over a link, through a relay, or by dialling, which works before the first handshake."""
        routes = [str(Route.to_node(relay, peer)) for relay in ("", *self._relays.best())]
        return [*routes, *self._addresses()[:DIALLED_COUNT_MAX]]

    def _reached_members(self) -> list[Chain]:
        return [remote.chain for remote in self._remotes.values() if not remote.failure]

    async def _connect(self, member: Chain) -> Session:
        routes = self.routes_to(peer_of(member))
        return await connect(self.channel, routes, lambda chain: chain.identity == member.identity)

    # Requests from other nodes.

    async def answer(self, untrusted: bytes) -> bytes:
        """The reply to a frame of the channel; empty if it is refused."""
        try:
            return await self.channel.answer(untrusted)
        except (HiveError, OSError) as error:
            self._log.write("debug", "standby_request_refused", reason=str(error))
            return b""

    def _exchange_of(self, *kinds: str) -> Exchange:
        return self.digests if len(kinds) == 1 and kinds[0] in self.digests.replica.kinds else self

    async def _answer_compare(self, session: Session, untrusted: bytes) -> Differences:
        request = Compare.from_body_untrusted(untrusted)
        exchange = self._exchange_of(*(kind for kind, _ in request.checksums))
        return await exchange.answer_compare(session, request)

    async def _answer_fetch(self, session: Session, untrusted: bytes) -> Rows:
        request = Fetch.from_body_untrusted(untrusted)
        return await self._exchange_of(request.kind).answer_fetch(session, request)

    async def _answer_rows(self, session: Session, untrusted: bytes) -> Outcome:
        page = Rows.from_body_untrusted(untrusted)
        return Outcome(await self._exchange_of(page.kind).replica.merge(session.peer, page))
