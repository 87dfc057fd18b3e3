"""Messages and requests of any size between full standbys, over their mutual TLS links."""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import field
from typing import Any, Final, TypeVar

import trio

from hive.errors import HiveError, MalformedFrame, TransportError
from hive.lazy_dataclass import dataclass
from hive.node import clocks
from hive.node.network.links import Link
from hive.node.runtime.driver import Driver
from hive.protocol.pool.frames import PART_BYTES, NoPool, PoolFrame
from hive.protocol.pool.messages import MESSAGE_BYTES_MAX
from hive.transport.frames import StreamPeer
from hive.trust.identity.standbys import is_full_standby
from hive.wire.ids import PeerId, peer_id
from hive.wire.schema import Record, label_of_untrusted
from hive.wire.version import POOLS

CHECK_S: Final = 0.25
"""How soon a request notices that its link has closed."""
CONGESTED_BYTES: Final = 2 * PART_BYTES
CONGESTED_PAUSE_S: Final = 0.005
QUEUED_COUNT_MAX: Final = 8_192

R = TypeVar("R", bound=Record)


@dataclass(slots=True)
class _Request:
    peer: PeerId
    answered: trio.Event = field(default_factory=trio.Event)
    reply: bytes = b""


class Channel:
    """Messages to one peer arrive in order, or are lost with the link."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._facades = driver.facades
        self.nursery: trio.Nursery | None = None
        self._listeners: dict[str, tuple[type[Record], Callable[[PeerId, Any], None]]] = {}
        self._servers: dict[str, tuple[type[Record], Callable[..., Awaitable[Record | None]]]] = {}
        self._requests: dict[int, _Request] = {}
        self._last_request = int.from_bytes(clocks.entropy(7))
        self._incoming: dict[PeerId, list[PoolFrame]] = {}
        self._queued: dict[Link, deque[bytes]] = {}
        self._standbys: dict[bytes, bool] = {}
        self._trust_version = -1

    def listen(self, kind: type[R], listener: Callable[[PeerId, R], None]) -> None:
        self._listeners[kind.LABEL] = kind, listener

    def serve(self, kind: type[R], server: Callable[[PeerId, R], Awaitable[Record | None]]) -> None:
        """Each request gets a task. A server refuses one by returning None."""
        self._servers[kind.LABEL] = kind, server

    def drop_verdicts(self) -> None:
        self._standbys = {}

    def is_standby(self, node: bytes) -> bool:
        trust = self._facades.trust
        if self._trust_version != trust.version:
            self._trust_version = trust.version
            self.drop_verdicts()
        if not self._standbys.get(node):
            self._standbys[node] = is_full_standby(trust, self._facades.own.org, node)
        return self._standbys[node]

    def link_to(self, peer: PeerId) -> Link | None:
        """None unless the peer is a connected standby whose release has pools."""
        links = self._driver.links
        contact = self._facades.network.contact(peer)
        if not (links and contact and contact.version >= POOLS and peer in links.peers):
            return None
        link = links.link_to(peer)
        return link if self.is_standby(link.end.inception) else None

    # Sending.

    def tell(self, peer: PeerId, message: Record) -> None:
        self._send(peer, message.to_body())

    async def ask(
        self,
        peer: PeerId,
        message: Record,
        kind: type[R],
        timeout_s: float,
        is_awaited: Callable[[], bool] = lambda: True,
    ) -> R:
        """Raises `TransportError` without an answer. The request may have arrived all the same."""
        self._last_request += 1
        number = self._last_request
        request = self._requests[number] = _Request(peer)
        deadline = trio.current_time() + timeout_s
        try:
            link = self._send(peer, message.to_body(), number)
            while link and not (link.is_shut or request.answered.is_set()):
                if trio.current_time() >= deadline or not is_awaited():
                    break
                with trio.move_on_after(CHECK_S):
                    await request.answered.wait()
        finally:
            del self._requests[number]
        if not request.reply:
            raise TransportError("a node of the pool did not answer", hint="see `hive doctor`")
        return kind.from_body_untrusted(request.reply)

    def _send(
        self, peer: PeerId, body: bytes, request: int = 0, *, is_reply: bool = False
    ) -> Link | None:
        link = self.link_to(peer)
        links = self._driver.links
        if not (link and links and self.nursery):
            return None
        if len(self._queued.get(link, ())) > QUEUED_COUNT_MAX:
            links.close(peer)  # so that both ends know that messages were lost
            return None
        for part, start in enumerate(range(0, len(body) or 1, PART_BYTES)):
            end = start + PART_BYTES
            frame = PoolFrame(request, is_reply, part, end >= len(body), body[start:end]).to_body()
            if link in self._queued:
                self._queued[link].append(frame)
            elif _is_congested(link):
                self._queued[link] = deque([frame])
                self.nursery.start_soon(self._send_queued, peer, link)
            else:
                links.send(peer, frame)
        return link

    async def _send_queued(self, peer: PeerId, link: Link) -> None:
        """Waits for room, because a link drops what does not fit."""
        frames = self._queued[link]
        while frames and not link.is_shut and (links := self._driver.links):
            if _is_congested(link):
                await trio.sleep(CONGESTED_PAUSE_S)
            else:
                links.send(peer, frames.popleft())
        del self._queued[link]

    # Receiving.

    def take(self, sender: StreamPeer, untrusted: bytes) -> bool:
        """Handles a link's frame if it belongs to a pool. A malformed one ends the link."""
        label = label_of_untrusted(untrusted)
        if label not in (PoolFrame.LABEL, NoPool.LABEL) or sender.org != self._facades.own.org:
            return False
        if self.nursery and self.is_standby(sender.inception):
            peer = peer_id(sender.inception, sender.org)
            if label == NoPool.LABEL:
                self._notify(peer, untrusted)
            else:
                self._collect(peer, PoolFrame.from_body_untrusted(untrusted))
        return True

    def _collect(self, peer: PeerId, frame: PoolFrame) -> None:
        earlier = self._incoming.pop(peer, [])
        frames = [*earlier, frame] if frame.part else [frame]
        if (frame.part, frame.request) != (len(frames) - 1, frames[0].request):
            raise MalformedFrame("a part of a pool's message is missing")
        if frame.part * PART_BYTES > MESSAGE_BYTES_MAX:
            raise MalformedFrame("a pool's message is too long")
        if not frame.is_last:
            self._incoming[peer] = frames
            return
        body = b"".join(part.content for part in frames)
        if not frame.request:
            self._notify(peer, body)
        elif not frame.is_reply:
            assert self.nursery is not None
            self.nursery.start_soon(self._answer, peer, frame.request, body)
        elif (request := self._requests.get(frame.request)) and request.peer == peer:
            request.reply = body
            request.answered.set()

    def _notify(self, peer: PeerId, untrusted: bytes) -> None:
        if found := self._listeners.get(label_of_untrusted(untrusted)):
            kind, listener = found
            listener(peer, kind.from_body_untrusted(untrusted))

    async def _answer(self, peer: PeerId, request: int, untrusted: bytes) -> None:
        body = b""
        if found := self._servers.get(label_of_untrusted(untrusted)):
            kind, server = found
            try:
                reply = await server(peer, kind.from_body_untrusted(untrusted))
                body = reply.to_body() if reply else b""
            except Exception as error:  # noqa: BLE001 (one request must not stop the node)
                reason = str(error) if isinstance(error, HiveError) else type(error).__name__
                log = self._driver.log
                log.write("error", "pool_request_failed", kind=kind.LABEL, reason=reason)
        self._send(peer, body, request, is_reply=True)


def _is_congested(link: Link) -> bool:
    return link.queued_bytes > CONGESTED_BYTES or link.is_full
