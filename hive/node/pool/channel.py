"""Messages and requests of any size between full standbys, over their mutual TLS links.

After a rotation of the issuer key, a node is no full standby until it has renewed its record under
the new key. That takes a moment, in which its link is *paused*: frames wait in both directions,
because a lost one would fail a call. If no new record comes, they are dropped with the link.
"""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import field
from typing import Any, Final, TypeVar

import trio

from hive.batches import batched
from hive.errors import HiveError, MalformedFrame, TransportError
from hive.lazy_dataclass import dataclass
from hive.node import clocks
from hive.node.network.links import Link
from hive.node.runtime.driver import Driver
from hive.protocol.pool.frames import PART_BYTES, NoPool, PoolFrame
from hive.protocol.pool.messages import MESSAGE_BYTES_MAX
from hive.transport.frames import StreamPeer
from hive.trust.identity.standbys import is_full_standby, is_marked
from hive.wire.ids import PeerId, peer_id
from hive.wire.schema import Record, label_of_untrusted

CHECK_S: Final = 0.25
"""How soon a request notices that its link has closed."""
CONGESTED_BYTES: Final = 2 * PART_BYTES
CONGESTED_PAUSE_S: Final = 0.005
QUEUED_COUNT_MAX: Final = 8_192
PAUSE_S_MAX: Final = 10
PAUSED_BYTES_MAX: Final = 64 * 1024 * 1024
PAUSED_CHECK_S: Final = 0.02

R = TypeVar("R", bound=Record)


@dataclass(slots=True)
class _Request:
    peer: PeerId
    answered: trio.Event = field(default_factory=trio.Event)
    reply: bytes = b""


@dataclass(slots=True)
class _Pause:
    received: list[bytes] = field(default_factory=list)
    size_bytes: int = 0

    @property
    def is_full(self) -> bool:
        return self.size_bytes > PAUSED_BYTES_MAX or len(self.received) > QUEUED_COUNT_MAX


class Channel:
    """Messages to one peer arrive in order, or are lost with the link."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._facades = driver.facades
        self._nursery: trio.Nursery | None = None
        self._listeners: dict[str, tuple[type[Record], Callable[[PeerId, Any], None]]] = {}
        self._servers: dict[str, tuple[type[Record], Callable[..., Awaitable[Record | None]]]] = {}
        self._requests: dict[int, _Request] = {}
        self._last_request = int.from_bytes(clocks.entropy(7))
        self._incoming: dict[PeerId, list[PoolFrame]] = {}
        self._queued: dict[Link, deque[bytes]] = {}
        self._standbys: dict[bytes, bool] = {}
        self._trust_version = -1
        self._accepted: set[PeerId] = set()
        """The peers that were full standbys at their last frame."""
        self._paused: dict[PeerId, _Pause] = {}

    @asynccontextmanager
    async def opened(self) -> AsyncIterator[trio.Nursery]:
        """Carries frames until the block and its tasks have ended. A closed channel drops them.

        Yields the channel's nursery, so that the tasks which use the channel end with it.
        """
        try:
            async with trio.open_nursery() as nursery:
                self._nursery = nursery
                yield nursery
        finally:
            self._nursery = None

    def listen(self, kind: type[R], listener: Callable[[PeerId, R], None]) -> None:
        self._listeners[kind.LABEL] = kind, listener

    def serve(self, kind: type[R], server: Callable[[PeerId, R], Awaitable[Record | None]]) -> None:
        """Each request gets a task. A server refuses one by returning None."""
        self._servers[kind.LABEL] = kind, server

    def is_paused(self) -> bool:
        """Whether a link waits for the new record of this node or of a peer."""
        return bool(self._paused) or not self.is_standby(self._facades.own.inception)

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
        """None unless the peer is a connected standby."""
        links = self._driver.links
        contact = self._facades.network.contact(peer)
        if not (links and contact and contact.is_greeted and peer in links.peers):
            return None
        link = links.link_to(peer)
        return link if self._accept_or_pause(peer, link.end.inception) else None

    def _accept_or_pause(self, peer: PeerId, node: bytes) -> bool:
        """False if the frames from and to this peer must be dropped."""
        if peer in self._paused:
            return True
        if self.is_standby(node):
            self._accepted.add(peer)
            return True
        if self._nursery and peer in self._accepted:
            self._accepted.remove(peer)
            if is_marked(self._facades.trust, self._facades.own.org, node):
                self._paused[peer] = _Pause()
                self._nursery.start_soon(self._resume_or_close, peer, node)
        return peer in self._paused

    async def _resume_or_close(self, peer: PeerId, node: bytes) -> None:
        pause = self._paused[peer]
        deadline = trio.current_time() + PAUSE_S_MAX
        while trio.current_time() < deadline:
            await trio.sleep(PAUSED_CHECK_S)
            if pause.is_full or self.is_standby(node):
                break
        del self._paused[peer]
        if self.is_standby(node) and not pause.is_full:
            try:
                for untrusted in pause.received:
                    self._receive(peer, untrusted)
                return
            except MalformedFrame as error:
                self._driver.log.write("warning", "pool_frame_refused", reason=str(error))
        for link, frames in self._queued.items():
            if link.end.inception == node:
                frames.clear()
        if links := self._driver.links:
            links.close(peer)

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
            raise TransportError("a node of the pool did not answer", hint="see `hive peers`")
        return kind.from_body_untrusted(request.reply)

    def _send(
        self, peer: PeerId, body: bytes, request: int = 0, *, is_reply: bool = False
    ) -> Link | None:
        link = self.link_to(peer)
        links = self._driver.links
        if not (link and links and self._nursery):
            return None
        if len(self._queued.get(link, ())) > QUEUED_COUNT_MAX:
            links.close(peer)  # so that both ends know that messages were lost
            return None
        parts = list(batched(body, PART_BYTES)) or [b""]
        for number, part in enumerate(parts):
            frame = PoolFrame(request, is_reply, number, number == len(parts) - 1, part).to_body()
            if link in self._queued:
                self._queued[link].append(frame)
            elif peer in self._paused or _is_congested(link):
                self._queued[link] = deque([frame])
                self._nursery.start_soon(self._send_queued, peer, link)
            else:
                links.send(peer, frame)
        return link

    async def _send_queued(self, peer: PeerId, link: Link) -> None:
        """Waits for room, because a link drops what does not fit."""
        frames = self._queued[link]
        while frames and not link.is_shut and (links := self._driver.links):
            if peer in self._paused or _is_congested(link):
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
        peer = peer_id(sender.inception, sender.org)
        if self._nursery and self._accept_or_pause(peer, sender.inception):
            if (pause := self._paused.get(peer)) is None:
                self._receive(peer, untrusted)
            elif not pause.is_full:
                pause.received.append(untrusted)
                pause.size_bytes += len(untrusted)
        return True

    def _receive(self, peer: PeerId, untrusted: bytes) -> None:
        if label_of_untrusted(untrusted) == NoPool.LABEL:
            self._notify(peer, untrusted)
        else:
            self._collect(peer, PoolFrame.from_body_untrusted(untrusted))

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
            assert self._nursery is not None
            self._nursery.start_soon(self._answer, peer, frame.request, body)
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
