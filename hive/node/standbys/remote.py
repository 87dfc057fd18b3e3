"""Keeps this node in step with one other member of an exchange.

Two tasks share a session. One pushes this node's changes at once. The other pulls whatever differs:
at the start, after a failure, when the peer shows a new checksum, and at an interval. A revocation
therefore never waits behind a large pull.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Sequence
from typing import Final

import trio

from hive.errors import HiveError, TransportError
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.relay.routes import Route
from hive.node.reporting.logs import Log
from hive.node.standbys.channel import DEADLINE_S, Channel, Session
from hive.node.standbys.messages import ITEM_COUNT_MAX, KIND_COUNT_MAX, Compare, Outcome
from hive.node.standbys.replica import Replica
from hive.node.standbys.rounds import Rounds
from hive.trust.verification.chain import Chain
from hive.wire.schema import Record

PULL_INTERVAL_S: Final = 30
PULL_DEADLINE_S: Final = 30
"""For one request of a pull. The peer may first have to index its rows."""
RETURN_GAP_S: Final = 2
"""The least time between two pulls that the peer causes. Busy nodes always differ a little."""
RETRIES: Final = delays_s(1, 60)
NEXT_ROUTE_S: Final = 0.25
"""How long one route is tried alone."""
SETTLE_S: Final = 5
"""How long calls wait for the first pull after an absence."""


class Remote:
    """Another member. `routes` lists the ways to it, the one over a link first."""

    def __init__(
        self,
        chain: Chain,
        channel: Channel,
        replica: Replica,
        routes: Callable[[], Sequence[str]],
        is_linked: Callable[[], bool],
        log: Log,
    ) -> None:
        self.chain = chain
        self._channel = channel
        self._replica = replica
        self._routes = routes
        self._is_linked = is_linked
        self._log = log
        self._session: Session | None = None
        self._unsent: dict[str, dict[bytes, None]] = {}
        self._last_comparisons: deque[Compare] = deque(maxlen=KIND_COUNT_MAX)
        self._returned_at_s = -math.inf
        self.pushes = Rounds()
        self.pulls = Rounds()
        self.scope = trio.CancelScope()
        self.failure = ""
        """Why the last attempt did not reach the peer; empty if it did."""
        self.is_answering = False
        """Whether the last attempt had a session. With a `failure`, the exchange was refused."""
        self.has_pulled = False
        self.pull_interval_s = PULL_INTERVAL_S
        self._pulled_on: Session | None = None
        self._settling_round = 0
        self._settling_until_s = -math.inf
        self.pulls.request()

    def changed(self, kind: str, keys: Collection[bytes]) -> None:
        unsent = self._unsent.setdefault(kind, {})
        if not self.failure or len(unsent) < ITEM_COUNT_MAX:  # the peer pulls the rest
            unsent.update(dict.fromkeys(keys))
        if not self.failure:
            self.pushes.request()

    def expect_news(self) -> None:
        """Pulls now and makes `settled` wait, because this node may have missed a revocation."""
        self._settling_round = self.pulls.request()
        self._settling_until_s = trio.current_time() + SETTLE_S

    async def settled(self) -> None:
        await self.pulls.wait(self._settling_round, self._settling_until_s)

    def reconnect(self) -> None:
        """Call it when the peer may have become reachable, or reachable by a better route."""
        self._session = None
        self._last_comparisons.clear()
        if self.failure:
            self.failure = ""
            self.expect_news()
        self.pulls.request()

    def compared(self, request: Compare, *, differs: bool) -> None:
        """Pulls in return. A difference that a pull did not remove causes no further one."""
        if self.failure:
            self.reconnect()
        elif differs and request not in self._last_comparisons:
            self._last_comparisons.append(request)
            now_s = trio.current_time()
            if self._returned_at_s <= now_s:
                self._returned_at_s = max(now_s, self._returned_at_s + RETURN_GAP_S)
            self.pulls.schedule(self._returned_at_s)

    async def run(self) -> None:
        with self.scope:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._keep_pushing)
                await self._keep_pulling()

    async def push(self) -> bool:
        """True if the peer has stored the changes."""
        return await self._attempt(self._push)

    def _has_unsent(self) -> bool:
        return any(map(self._unsent.get, self._replica.kinds))

    async def _keep_pushing(self) -> None:
        is_stored = True
        while True:
            number = await self.pushes.next()
            if self._has_unsent():  # otherwise the last push has the answer
                is_stored = await self.push()
            self.pushes.finish(number, is_success=is_stored)

    async def _keep_pulling(self) -> None:
        failures = Failures()
        while True:
            number = await self.pulls.next()
            is_stored = await self._attempt(self._pull)
            self.pulls.finish(number, is_success=is_stored)
            if is_stored:
                failures.reset()
            pause_s = self.pull_interval_s if is_stored else failures.next_pause_s(RETRIES)
            self.pulls.schedule(trio.current_time() + pause_s)
            if not self.failure and self._has_unsent():
                self.pushes.request()

    async def _attempt(self, exchange: Callable[[Session], Awaitable[bool]]) -> bool:
        """Tries the open session and then a new one, because the peer may have restarted."""
        for is_last in (False, True) if self._session else (True,):
            session = None
            try:
                session = await self._connect()
                is_stored = await exchange(session)
            except (HiveError, OSError) as error:
                self._session = None
                if is_last:
                    self.is_answering = session is not None
                    self._note_failure(error)
            else:
                self.is_answering = True
                self.failure = ""
                return is_stored
        return False

    def _note_failure(self, error: Exception) -> None:
        if not self.failure:
            self._log.write("info", "standby_unreached", standby=self.chain.name, reason=str(error))
            self.pulls.schedule(trio.current_time() + 1)  # pulls retry with backoff
        self.failure = str(error)

    async def _connect(self) -> Session:
        session = self._session
        if session is None:
            session = await connect(self._channel, self._routes(), self._is_peer)
        elif Route.parse(session.route).address and self._is_linked():
            # Dialling won the race, but it costs a TLS handshake for each request.
            session = session._replace(route=self._routes()[0])
        self._session = session
        return session

    def _is_peer(self, chain: Chain) -> bool:
        return chain.identity == self.chain.identity

    async def _push(self, session: Session) -> bool:
        """Sends the keys that are unsent now. The peer's pulls retry what it fails to store."""
        is_stored = True
        for kind in self._replica.kinds:
            unsent = self._unsent.get(kind, {})
            if not self._replica.is_known_to(session.peer, kind):
                unsent.clear()
            keys = list(unsent)
            while keys:
                self._replica.require_peer(session.peer)
                page, count = self._replica.page(session, kind, keys)
                sent = keys[:count]
                del keys[:count]
                for key in sent:  # first, because a row may change again during the request
                    del unsent[key]
                try:
                    if page.rows:
                        reply = await self._channel.ask(session, page)
                        # A standby without the kind stores nothing, and pulls it once it has it.
                        is_optional = self._replica.may_be_unknown(kind)
                        is_stored &= Outcome.from_body_untrusted(reply).is_stored or is_optional
                except HiveError:
                    unsent.update(dict.fromkeys(sent))
                    raise
        return is_stored

    async def _pull(self, session: Session) -> bool:
        # A peer that has been compared with has its index, so its silence means that it is gone.
        first_s = DEADLINE_S if session is self._pulled_on else PULL_DEADLINE_S
        is_stored = await pull(self._channel, self._replica, session, first_s)
        self._pulled_on = session
        self.has_pulled = True
        return is_stored


async def pull(
    channel: Channel, replica: Replica, session: Session, first_s: float = PULL_DEADLINE_S
) -> bool:
    """Fetches what differs. False if some rows were not stored. Raises a `HiveError`."""

    async def ask(request: Record) -> bytes:
        deadline_s = first_s if isinstance(request, Compare) else PULL_DEADLINE_S
        return await channel.ask(session, request, deadline_s)

    replica.require_peer(session.peer)
    return await replica.pull(session.peer, ask)


async def connect(
    channel: Channel, routes: Sequence[str], is_wanted: Callable[[Chain], bool]
) -> Session:
    """The first session with a wanted node. The attempts overlap, as in RFC 8305."""
    sessions: list[Session] = []
    errors: list[str] = []

    async def attempt(route: str, failed: trio.Event) -> None:
        try:
            if is_wanted((session := await channel.open(route)).peer):
                sessions.append(session)
                nursery.cancel_scope.cancel()
        except HiveError as error:
            errors.append(str(error))
        failed.set()

    with trio.move_on_after(DEADLINE_S):
        async with trio.open_nursery() as nursery:
            for route in routes:
                failed = trio.Event()
                nursery.start_soon(attempt, route, failed)
                with trio.move_on_after(NEXT_ROUTE_S):
                    await failed.wait()
    if not sessions:
        raise TransportError("; ".join(errors[:3]) or "no answer")
    return sessions[0]
