"""Long polling, which replaces the link to a relay while an expired record prevents one.

Without it, two cases would never recover: a reachable node that expired while its issuer, behind
a NAT, was off; and root holders behind NATs whose organisations have expired. In both, the renewal
needs a link and the link needs the renewal.

So an issuer or root holder keeps an anonymous stream open to such a relay, and proves its identity
on it. The relay uses the stream for one request, and the node then opens the next.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import field
from typing import TYPE_CHECKING, Final

import trio

from hive.errors import HiveError
from hive.federation.file import newest, orgs_of
from hive.lazy_dataclass import dataclass
from hive.node.concurrency.waiting import until
from hive.node.facades.all import Facades
from hive.node.relay.dialling import anonymous_stream
from hive.node.relay.messages import RelayPoll, Target
from hive.node.relay.relays import USED_COUNT, Relay, Relays
from hive.node.reporting.logs import Log
from hive.node.trust.signing import record_time_ms
from hive.protocol.connections.link_requests import LinkAnswer, LinkRequest
from hive.protocol.limits.bounded import SharedMap
from hive.transport.tls.proxy import Proxy
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.ids import PeerId, peer_id

if TYPE_CHECKING:
    from hive.transport.frames import FrameStream

POLLING_COUNT_MAX: Final = 8
"""Half of the anonymous streams that a node accepts."""
HOLD_S: Final = 40
"""How long a relay holds an unused stream. A request still fits into the stream's lifetime."""
NEXT_POLL_WAIT_S: Final = 5
PAUSE_S: Final = 0.1
"""The pause between two polls. It bounds the work that a relay can cause."""
CHECK_INTERVAL_S: Final = 20
RETRY_S: Final = 60
POLL_DEADLINE_S: Final = 70


@dataclass(slots=True)
class _Poll:
    chain: Chain
    stream: FrameStream | None
    """None once it is in use or closed."""
    until_s: float
    """The node counts as polling until then, so also between two streams."""
    hold: trio.CancelScope = field(default_factory=trio.CancelScope)


class PollingNodes:
    """The relay's side: the latest stream of each node that polls."""

    def __init__(self, trust: TrustState) -> None:
        self._trust = trust
        self._polls: SharedMap[PeerId, _Poll] = SharedMap(POLLING_COUNT_MAX, 1)

    def __contains__(self, peer: PeerId) -> bool:
        poll = self._polls.get(peer)
        if poll is None or poll.until_s < trio.current_time():
            return False
        return not self._trust.is_revoked(poll.chain)

    def targets(self) -> list[Target]:
        return [Target(peer, poll.chain.org) for peer, poll in self._polls.items() if peer in self]

    async def hold(self, chain: Chain, stream: FrameStream) -> None:
        """Keeps a verified node's stream until it is used, replaced or too old."""
        peer = peer_id(chain.identity, chain.org)
        poll = _Poll(chain, stream, trio.current_time() + POLL_DEADLINE_S)
        poll.hold.deadline = trio.current_time() + HOLD_S
        if (earlier := self._polls.get(peer)) and earlier.stream:
            earlier.hold.cancel()
        for _, evicted in self._polls.put(chain.org, peer, poll):
            evicted.hold.cancel()
        try:
            with poll.hold:
                await trio.sleep_forever()
        finally:
            poll.stream = None
            poll.until_s = trio.current_time() + NEXT_POLL_WAIT_S

    async def ask(self, peer: PeerId, request: LinkRequest) -> bytes:
        """The node's untrusted answer; empty if it gave none or its stream broke."""
        await until(
            lambda: (poll := self._polls.get(peer)) and poll.stream, PAUSE_S, NEXT_POLL_WAIT_S
        )
        poll = self._polls.get(peer)
        if poll is None or (stream := poll.stream) is None:
            return b""
        poll.stream = None
        poll.hold.deadline = poll.until_s
        try:
            await stream.send(request.to_body())
            return LinkAnswer.from_body_untrusted(await stream.receive() or b"").payload
        except HiveError:
            return b""
        finally:
            poll.hold.cancel()


@dataclass(slots=True, kw_only=True)
class Poller:
    """The side of the node that dials out. `prove` signs a `RelayPoll.proof` for a relay."""

    facades: Facades
    relays: Relays
    prove: Callable[[PeerId], bytes]
    answer: Callable[[LinkRequest], Awaitable[LinkAnswer]]
    is_issuer: Callable[[], bool]
    has_root_key: Callable[[], bool]
    proxy: Proxy | None
    log: Log
    _polled: set[Relay] = field(default_factory=set)

    async def run(self) -> None:
        """Polls the relays that need it at two checks in a row. Most renewals are faster."""
        needed: list[Relay] = []
        async with trio.open_nursery() as nursery:
            while not self.facades.departure.own:
                await trio.sleep(CHECK_INTERVAL_S)
                before = needed
                needed = self._needed()
                for relay in needed:
                    if relay in before and relay not in self._polled:
                        self._polled.add(relay)
                        nursery.start_soon(self._keep_polling, relay)

    def _needed(self) -> list[Relay]:
        try:
            expired = [relay for relay in self.relays.known() if self._is_expired(relay)]
            if not expired:
                return []
            own_org = self.facades.own.org
            found = [relay for relay in expired if relay.org == own_org and self.is_issuer()]
            lapsed = self._lapsed_orgs()
            if lapsed and self.has_root_key():
                found += [relay for relay in expired if lapsed & {own_org, relay.org}][:USED_COUNT]
        except (HiveError, OSError) as error:
            self.log.write("warning", "relays_not_checked", reason=str(error))
            return []
        return found

    def _is_expired(self, relay: Relay) -> bool:
        """Whether the relay's record or this node's prevents a link."""
        records = self.facades.records
        chain = self.facades.trust.node_chain(relay.node)
        if chain is None or records.live_chain(chain.leaf) is None:
            return True
        own = self.facades.own
        return relay.org != own.org and records.member_chain(own.record) is None

    def _lapsed_orgs(self) -> set[bytes]:
        trust = self.facades.trust
        chains = (trust.chain_of(org.id) for org in newest(orgs_of(trust), record_time_ms()))
        return {chain.org for chain in chains if chain and chain.not_after_ms < record_time_ms()}

    async def _keep_polling(self, relay: Relay) -> None:
        while relay in self._needed() and not self.facades.departure.own:
            began_s = trio.current_time()
            try:
                is_used = await self._poll(relay)
            except (HiveError, OSError) as error:
                self.log.write("debug", "relay_poll_failed", reason=str(error))
                await trio.sleep(RETRY_S)
            else:
                await trio.sleep_until(began_s + (PAUSE_S if is_used else HOLD_S))
        self._polled.remove(relay)

    async def _poll(self, relay: Relay) -> bool:
        """Answers one request. False if the relay closed the stream without one."""
        async with anonymous_stream(relay.address, POLL_DEADLINE_S, self.proxy) as stream:
            await stream.send(RelayPoll(self.prove(relay.peer)).to_body())
            if not (untrusted := await stream.receive()):
                return False
            answer = await self.answer(LinkRequest.from_body_untrusted(untrusted))
            await stream.send(answer.to_body())
            await stream.receive()  # closing first could discard the answer
        return True
