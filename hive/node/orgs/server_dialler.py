"""Dials the servers that this node has invited, until each has joined (see `server_joining`).

The ledger has all the state, so either side can restart at any step.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

import trio

from hive.addresses import format_address
from hive.errors import HiveError
from hive.federation.invites import OrgInvite
from hive.federation.requests import APPROVED
from hive.node import clocks
from hive.node.clocks import now_ms
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.issuer.messages import EnrolmentReply
from hive.node.orgs.ledger import Entry, RequestLedger
from hive.node.orgs.messages import JoinMessage
from hive.node.orgs.server_joining import POLL
from hive.node.relay.dialling import exchange
from hive.node.reporting.logs import Log
from hive.node.trust.servers import Servers, server_in
from hive.transport.tls.proxy import Proxy
from hive.trust.crypto.boxes import NONCE_BYTES
from hive.trust.identity.invite import seal_message
from hive.wire.schema import Record

PAUSES: Final = delays_s(1, 5)


class ServerDialler:
    """`greet` contacts the known addresses, which include those of approved servers."""

    def __init__(
        self,
        ledger: RequestLedger,
        servers: Servers,
        greet: Callable[[], Awaitable[None]],
        log: Log,
        proxy: Proxy | None,
    ) -> None:
        self._ledger = ledger
        self._servers = servers
        self._greet = greet
        self._log = log
        self._proxy = proxy
        self._invited = trio.Event()
        self._failures = Failures()
        self._started: set[bytes] = set()
        """The secrets of the invites whose server runs its node."""

    def invited(self) -> None:
        """Call it after an invite was stored."""
        self._failures.reset()
        self._invited.set()

    async def run(self) -> None:
        awaited: list[OrgInvite] = []
        while True:
            self._invited = trio.Event()
            before = awaited
            try:
                entries = filter(self._is_awaited, await self._ledger.entries())
                awaited = [entry.invite for entry in entries if entry.invite]
            except HiveError as error:
                self._log.write("warning", "server_invites_not_read", reason=str(error))
            async with trio.open_nursery() as nursery:
                # A request that has just closed gets a last call, which delivers a rejection.
                for invite in dict.fromkeys((*awaited, *before)):
                    nursery.start_soon(self._dial, invite)
            if awaited:
                await self._failures.pause(PAUSES)
            else:
                await self._invited.wait()

    def _is_awaited(self, entry: Entry) -> bool:
        invite = entry.invite
        request = entry.request
        if not invite or not server_in(invite.assertions) or invite.secret in self._started:
            return False
        if request and request.state == APPROVED:
            return request.name in self._servers.by_name() and now_ms() <= request.expires_ms
        return entry.is_open

    async def _dial(self, invite: OrgInvite) -> None:
        server = server_in(invite.assertions)
        assert server is not None
        address = format_address(server)
        poll = seal_message(invite.secret, POLL, b"", clocks.entropy(NONCE_BYTES))
        try:
            if request := await self._send(address, JoinMessage(poll)):
                if answer := await self._ledger.answer_joiner(request):  # or a standby answers
                    await self._send(address, EnrolmentReply(answer, b""))
                    self._failures.reset()
            elif invite.name in self._servers.by_name():  # an empty reply is from a running node
                await self._greet()
                self._started.add(invite.secret)
        except HiveError as error:
            self._log.write("debug", "server_not_reached", name=invite.name, reason=str(error))

    async def _send(self, address: str, message: Record) -> bytes:
        untrusted = await exchange(address, message.to_body(), proxy=self._proxy)
        return EnrolmentReply.from_body_untrusted(untrusted).sealed
