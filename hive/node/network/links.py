"""One link per peer, with a bounded outbox over a stream that closes when idle.

The node with the smaller peer id dials; the other node dials if that takes too long. A second
stream from a peer replaces the first, because the peer may have restarted.

`Links.flush` writes a short outbox to the socket at once. A link's sending task wakes only for what
needs waiting: a long outbox, a full socket, a keepalive or the end of the stream.

A stream costs about 60 kB, so both ends of an idle link send an empty frame and close it without
telling the protocol. The link then *rests*, and the end that dialled last reopens the stream for
the next frame. A stream's first frame says whether the sender still has the link. Unless both ends
do, the protocol sees a new connection. The same frame later serves as a keepalive.
"""

from __future__ import annotations

import socket
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, Self

import trio

from hive.errors import ConfigError, HiveError, RemoteError, ResourceError
from hive.lazy_dataclass import dataclass
from hive.node.concurrency.origins import DIRECT
from hive.node.network.outbox import WRITE_BYTES, Outbox
from hive.protocol import events as ev
from hive.transport.frames import FrameStream, StreamPeer, seconds
from hive.transport.ports import StreamCarrier
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId, peer_id

DIALS_MAX: Final = 64
"""The most dials in progress. TLS handshakes share the CPU, so too many would all miss their
deadlines."""
DIAL_WAIT_S: Final = 5
"""How long a dial waits for one of the `DIALS_MAX` slots before it fails."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkConfig:
    """Timeouts of idle links. A resting link has no stream but still counts as connected."""

    rest_after_us: int = 30 * SECOND_US
    """A stream that carries no frame for this long is closed. A lower value saves about 60 kB per
    stream, and a higher one saves handshakes. 5–60 s; the stream's `idle_deadline_us` must be at
    least twice as long."""
    rest_longest_us: int = 900 * SECOND_US
    """A link that has rested this long reconnects to check that the peer still has it. A lower
    value detects a silent departure sooner, at one handshake each time. 60–3,600 s."""
    wake_interval_us: int = SECOND_US
    """The interval between requests for a new stream. 0.2–5 s."""
    wake_deadline_us: int = 15 * SECOND_US
    """A link is dropped if its stream takes longer than this to open or close. 5–60 s; a value
    below the dial time drops links on slow paths."""

    def __post_init__(self) -> None:
        if not 0 < self.wake_interval_us < self.wake_deadline_us:
            raise ConfigError("wake_interval_us must be above 0 and below wake_deadline_us")
        if not 0 < self.rest_after_us < self.rest_longest_us:
            raise ConfigError("rest_after_us must be above 0 and below rest_longest_us")

    @classmethod
    def for_lan(cls) -> Self:
        return cls()

    @classmethod
    def for_internet(cls) -> Self:
        """Keeps streams for longer, because a handshake costs three slow round trips."""
        return cls(rest_after_us=60 * SECOND_US)


class Link(Outbox):
    """One peer's outbox and its stream. The stream is None while the link rests."""

    __slots__ = (
        "_change",
        "changed_at",
        "end",
        "has_finished_sending",
        "is_closing",
        "is_ours",
        "is_waking",
        "stream",
    )

    def __init__(self, end: StreamPeer, stream: FrameStream, *, is_ours: bool) -> None:
        super().__init__()
        self._change: trio.Event | None = None
        self.is_waking = False
        """A task is reopening the stream."""
        self.attach(end, stream, is_ours=is_ours)

    # Stream.

    def attach(self, end: StreamPeer, stream: FrameStream, *, is_ours: bool) -> None:
        """Continues the link on a new stream. `is_ours` is true if this node dialled it."""
        self.end, self.is_ours = end, is_ours
        self.stream: FrameStream | None = stream
        self.is_closing = self.has_finished_sending = False
        self._changed()

    def start_closing(self) -> None:
        """Starts closing the stream. Later frames wait for the next stream."""
        self.is_closing = True
        self._changed()

    def finish_sending(self) -> None:
        """Records that the stream's last frame has been sent."""
        self.has_finished_sending = True
        self._changed()

    def rest(self) -> None:
        """Detaches the stream after both ends have agreed to close it."""
        self.stream = None
        self._changed()

    def touch(self) -> None:
        """Records activity, in trio's time."""
        self.changed_at = trio.current_time()

    def _changed(self) -> None:
        self.touch()
        self._notify()

    def _notify(self) -> None:
        if self._change is not None:
            self._change.set()
            self._change = None

    async def wait_for_change(self) -> None:
        """Waits for the next change. Check the condition just before calling it."""
        if self._change is None:
            self._change = trio.Event()
        await self._change.wait()

    # Outbox.

    def flush(self) -> None:
        """Sends the outbox if that needs no waiting, and otherwise wakes the sending task."""
        stream = self.stream
        is_short = 0 < self.queued_bytes <= WRITE_BYTES and not self.is_closing
        if is_short and stream is not None and stream.can_send_nowait:
            self.touch()
            stream.send_nowait(*self.take_some())
            if not stream.has_unsent:
                return
        self._notify()

    def shut(self) -> None:
        """Stops accepting frames."""
        self.is_shut = True
        self._changed()

    def discard(self) -> int:
        """Shuts the link and discards the queued frames. Returns their size in bytes."""
        count, self.queued_bytes = self.queued_bytes, 0
        self._frames.clear()
        self.shut()
        return count


OUTBOX_BYTES_MAX = 32 * 1024 * 1024
OUTBOXES_BYTES_MAX = 256 * 1024 * 1024
"""The limit for all outboxes together. Above it, each is limited to `FAIR_BYTES`."""
FAIR_BYTES = 1024 * 1024
"""What one outbox may hold however full the others are."""
DRAIN_S = 5
"""How long a retired peer may take to receive its queued frames, which include its revocation."""
_NEW: Final = b"\0"
_HELD: Final = b"\1"
_REST: Final = b""
"""Control frames of the link. No protocol frame equals one of them."""


class Links:
    """All links. `post` takes the peer's events, and `answer` serves requests to the issuer.

    `post_last` takes the last frame of a read in place of `post`, and may handle it at once.
    Peers that run in one process should share one `dials` limiter.
    """

    def __init__(
        self,
        carrier: StreamCarrier,
        post: Callable[[ev.Event], None],
        has_room: Callable[[PeerId], Awaitable[None]],
        answer: Callable[[FrameStream, bytes], Awaitable[bool]],
        config: LinkConfig = LinkConfig(),  # noqa: B008 (frozen)
        dials: trio.CapacityLimiter | None = None,
        *,
        post_last: Callable[[ev.Event], None],
    ) -> None:
        self._dials = dials or trio.CapacityLimiter(DIALS_MAX)
        self._carrier = carrier
        self._post = post
        self._post_last = post_last
        self._has_room = has_room
        self._answer = answer
        self._config = config
        self._links: dict[PeerId, Link] = {}
        self._unflushed: dict[Link, None] = {}
        self._is_holding = False
        self._dialling: dict[PeerId, None] = {}
        self._handshakes: dict[PeerId, trio.CancelScope] = {}
        self._nursery: trio.Nursery | None = None
        self._queued_bytes = 0
        self.drops: Counter[str] = Counter()

    @property
    def peers(self) -> tuple[PeerId, ...]:
        """The peers that have a link, resting or not."""
        return tuple(self._links)

    @property
    def resting_count(self) -> int:
        """The number of links without a stream."""
        return sum(link.stream is None for link in self._links.values())

    async def run(
        self, addresses: Sequence[tuple[str, int]], *, task_status: trio.TaskStatus[list[int]]
    ) -> None:
        """Accepts streams and maintains links until cancelled. Reports the bound ports on start."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            serve, accepted = self._carrier.serve, self._accepted
            bound = [await nursery.start(serve, each, accepted, nursery) for each in addresses]
            task_status.started([port for _, port in bound])
            del task_status  # it holds a reference to the caller's nursery
            await self._watch()

    # Streams.

    def open(self, wanted: ev.OpenStream) -> None:
        """Dials in the background, and posts `StreamClosed` if that fails."""
        if self._nursery is None or self._is_open(wanted.peer) or wanted.peer in self._dialling:
            return
        self._dialling[wanted.peer] = None
        self._nursery.start_soon(self._dial, wanted)

    def _is_open(self, peer: PeerId) -> bool:
        link = self._links.get(peer)
        return link is not None and link.stream is not None

    async def _connect(self, wanted: ev.OpenStream) -> FrameStream | None:
        """Dials once a dial slot is free. None if the peer connected meanwhile."""
        with trio.fail_after(DIAL_WAIT_S):
            await self._dials.acquire()
        try:
            if self._is_open(wanted.peer):
                return None
            return await self._carrier.dial((wanted.host, wanted.tls_port), wanted.node)
        finally:
            self._dials.release()

    async def _dial(self, wanted: ev.OpenStream) -> None:
        try:
            stream = await self._connect(wanted)
        except HiveError, trio.TooSlowError:
            self.drops["dial"] += 1
            stream = None
        if stream is None:
            self._dial_failed(wanted.peer)
            return
        try:
            await self._run_stream(wanted.peer, stream, is_ours=True)
        finally:
            with trio.CancelScope(shield=True):
                await stream.abort()

    def _dial_failed(self, peer: PeerId) -> None:
        """Handles a failed dial. A stream that the peer opened meanwhile is kept."""
        self._dialling.pop(peer, None)
        link = self._links.get(peer)
        if link is None:
            self._post(ev.StreamClosed(peer))
        elif link.stream is None:
            self._end(peer, link)

    async def _accepted(self, stream: FrameStream) -> None:
        if stream.peer is None:
            await self._answer_anonymous(stream)
            return
        peer = peer_id(stream.peer.inception, stream.peer.org)
        await self._run_stream(peer, stream, is_ours=False)

    async def _answer_anonymous(self, stream: FrameStream) -> None:
        """Serves enrolment and renewal requests from a client without a certificate."""
        while (untrusted := await stream.receive()) is not None:
            if not await self._answer(stream, untrusted):
                return

    async def _run_stream(self, peer: PeerId, stream: FrameStream, *, is_ours: bool) -> None:
        """Sends and receives on one stream until it ends or its link rests."""
        link = await self._handshake(peer, stream, is_ours=is_ours)
        if link is None:
            self.drops["session"] += 1
            if is_ours:
                self._dial_failed(peer)
            return
        self._dialling.pop(peer, None)
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._send, link, stream)
                await self._receive(peer, link, stream)
                nursery.cancel_scope.cancel()
        except* RemoteError, ResourceError:
            self.drops["stream_broken"] += self._links.get(peer) is link  # not if we closed it
        finally:
            self._stream_ended(peer, link, stream)

    async def _handshake(self, peer: PeerId, stream: FrameStream, *, is_ours: bool) -> Link | None:
        """Exchanges first frames. Returns the resumed link or a new one, or None on failure."""
        held = self._resting(peer)
        first = None
        try:
            with trio.move_on_after(seconds(self._config.wake_deadline_us)) as timeout:
                if not is_ours:
                    self._replace_handshake(peer, timeout)
                await stream.send(_NEW if held is None else _HELD)
                first = await stream.receive()
        except RemoteError, ResourceError:
            return None
        finally:
            if self._handshakes.get(peer) is timeout:
                del self._handshakes[peer]
        assert stream.peer is not None
        if first not in (_NEW, _HELD):
            return None
        if held is None or first == _NEW:
            return self._add(peer, Link(stream.peer, stream, is_ours=is_ours))
        if self._resting(peer) is not held:  # another stream resumed it first
            return None
        held.attach(stream.peer, stream, is_ours=is_ours)
        return held

    def _replace_handshake(self, peer: PeerId, timeout: trio.CancelScope) -> None:
        """Cancels the peer's earlier pending handshake, so that one peer holds at most one."""
        before = self._handshakes.pop(peer, None)
        if before is not None:
            before.cancel()
        self._handshakes[peer] = timeout

    def _resting(self, peer: PeerId) -> Link | None:
        link = self._links.get(peer)
        return link if link is not None and link.stream is None else None

    def _add(self, peer: PeerId, link: Link) -> Link:
        before = self._links.get(peer)
        if before is not None:
            self._end(peer, before)
        self._links[peer] = link
        self._post(ev.StreamOpened(peer))
        return link

    def _end(self, peer: PeerId, link: Link) -> None:
        """Removes the link, discards its outbox and posts `StreamClosed`."""
        if self._links.get(peer) is not link:
            return
        del self._links[peer]
        self._queued_bytes -= link.discard()
        if link.stream is not None and self._nursery is not None:
            self._nursery.start_soon(link.stream.abort)
        self._post(ev.StreamClosed(peer))

    def _stream_ended(self, peer: PeerId, link: Link, stream: FrameStream) -> None:
        """Handles the end of a stream: the link rests if both ends agreed, and ends otherwise."""
        if link.stream is stream or link.is_shut:
            self._end(peer, link)
        elif not link.is_empty:
            self._wake(peer, link)

    async def _send(self, link: Link, stream: FrameStream) -> None:
        while not link.is_closing:
            if not link.is_empty:
                link.touch()
                payloads = link.take_some()
                self._queued_bytes -= sum(map(len, payloads))
                await stream.send(*payloads)
            elif stream.has_unsent:
                await stream.flush()
            elif link.is_shut:
                link.finish_sending()
                return
            else:
                await self._wait_or_keep_alive(link, stream)
        await stream.send(_REST)
        link.finish_sending()

    async def _wait_or_keep_alive(self, link: Link, stream: FrameStream) -> None:
        """Waits for work. Sends a keepalive if none comes, because the link stays open while the
        peer is sending, and the peer would time out a silent stream."""
        with trio.move_on_after(1.5 * seconds(self._config.rest_after_us)) as timeout:
            await link.wait_for_change()
        if timeout.cancelled_caught:
            await stream.send(_HELD)

    async def _receive(self, peer: PeerId, link: Link, stream: FrameStream) -> None:
        """Posts incoming frames. One keepalive per `wake_interval_us` is free; more frequent ones
        are charged to the sender like any other frame."""
        free_at = trio.current_time()
        while (untrusted := await stream.receive(may_idle=True)) is not None:
            if untrusted == _REST:
                link.start_closing()
                while not link.has_finished_sending:
                    await link.wait_for_change()
                link.rest()
                return
            if untrusted == _HELD and trio.current_time() >= free_at:
                free_at = trio.current_time() + seconds(self._config.wake_interval_us)
                continue
            if not link.is_closing:  # a peer that keeps sending must not delay the close
                link.touch()
            if not await self._answer(stream, untrusted):
                post = self._post if stream.has_frames else self._post_last
                post(ev.FrameReceived(peer, untrusted))
            await self._has_room(peer)

    # Idle links.

    async def _watch(self) -> None:
        """Closes idle streams and reconnects links that have rested too long. It checks less often
        when all links rest."""
        while True:
            is_quiet = all(link.stream is None for link in self._links.values())
            await trio.sleep(seconds(self._config.rest_after_us) / (1 if is_quiet else 4))
            for peer, link in list(self._links.items()):
                self._check_idle(peer, link)

    def _check_idle(self, peer: PeerId, link: Link) -> None:
        config, quiet_s = self._config, trio.current_time() - link.changed_at
        if link.stream is None:
            # The dialler reconnects first; the other end waits twice as long.
            if quiet_s >= seconds(config.rest_longest_us) * (1 if link.is_ours else 2):
                self._wake(peer, link)
        elif link.stream.is_silent:
            self.drops["stream_broken"] += 1
            self._end(peer, link)
        elif link.is_closing:
            if quiet_s >= seconds(config.wake_deadline_us):
                self._end(peer, link)
        elif link.is_ours and link.is_empty and quiet_s >= seconds(config.rest_after_us):
            link.start_closing()

    def attempt(self, peer: PeerId) -> None:
        """Reconnects a resting link to find out whether a suspected peer is alive."""
        link = self._resting(peer)
        if link is not None:
            self._wake(peer, link)

    def _wake(self, peer: PeerId, link: Link) -> None:
        if not link.is_waking and self._nursery is not None:
            link.is_waking = True
            self._nursery.start_soon(self._reconnect, peer, link)

    async def _reconnect(self, peer: PeerId, link: Link) -> None:
        """Requests a stream until one opens, and drops the link at the deadline."""
        with trio.move_on_after(seconds(self._config.wake_deadline_us)):
            while self._resting(peer) is link:
                self._post(ev.StreamMissed(peer, link.is_ours))
                with trio.move_on_after(seconds(self._config.wake_interval_us)):
                    while self._resting(peer) is link:
                        await link.wait_for_change()
        link.is_waking = False
        if self._resting(peer) is link:
            self.drops["wake"] += 1
            self._end(peer, link)

    # Frames.

    def send(
        self,
        receiver: PeerId,
        payload: bytes,
        origin_of: Callable[[bytes], bytes] = lambda payload: DIRECT,
    ) -> None:
        """Sends a frame to a peer, or drops it and counts the drop."""
        self._queue(receiver, payload, origin_of)
        if not self._is_holding:
            self.flush()

    def hold(self) -> None:
        """Keeps the next frames in their outboxes, so that those for one peer share a write.

        Call `flush` before the next checkpoint.
        """
        self._is_holding = True

    def flush(self) -> None:
        """Starts to send the queued frames."""
        self._is_holding = False
        unflushed, self._unflushed = self._unflushed, {}
        for link in unflushed:
            self._queued_bytes -= link.queued_bytes
            link.flush()
            self._queued_bytes += link.queued_bytes

    def _queue(self, receiver: PeerId, payload: bytes, origin_of: Callable[[bytes], bytes]) -> None:
        link = self._links.get(receiver)
        if link is None:
            self.drops["no_stream"] += 1
            return
        if link.is_repeat(payload):
            return
        origin = link.lane_of(payload, origin_of)
        while overflow := self._overflow(link, len(payload)):
            self.drops[overflow] += 1
            freed = link.shed(origin, len(payload))
            if freed is None:
                return
            self._queued_bytes -= freed
        if not link.put(payload, origin):
            self.drops["outbox_full"] += 1
            return
        self._queued_bytes += len(payload)
        self._unflushed[link] = None
        if link.stream is None:
            self._wake(receiver, link)

    def _overflow(self, link: Link, size: int) -> str:
        """The limit that one more frame would exceed, if any."""
        waiting = link.queued_bytes + size
        is_crowded = self._queued_bytes > OUTBOXES_BYTES_MAX and waiting > FAIR_BYTES
        if is_crowded or waiting > OUTBOX_BYTES_MAX:
            return "outbox_bytes"
        return "outbox_full" if link.is_full else ""

    def ends(self) -> list[StreamPeer]:
        """The identities at the other ends of the links, from their certificates."""
        return [link.end for link in self._links.values()]

    def link_to(self, peer: PeerId) -> Link:
        """The link to one of `peers`. It is a new object whenever frames may have been lost."""
        return self._links[peer]

    def is_dialled(self, peer: PeerId) -> bool:
        """Whether this node opened its link to the peer, which therefore accepts connections."""
        link = self._links.get(peer)
        return link is not None and link.is_ours

    def waiting_bytes(self, peer: PeerId) -> int:
        """The bytes in a peer's outbox; 0 without a link."""
        link = self._links.get(peer)
        return link.queued_bytes if link is not None else 0

    # Closing.

    def close_ended(self, still_counts: Callable[[StreamPeer], bool]) -> None:
        """Closes the links to nodes whose record is no longer valid."""
        for peer, link in list(self._links.items()):
            if not still_counts(link.end):
                self.close(peer)

    def close_all(self) -> None:
        """Closes every link, for use when this node's address has changed."""
        for peer in self.peers:
            self.close(peer)

    def close(self, peer: PeerId) -> None:
        link = self._links.get(peer)
        if link is not None:
            self._end(peer, link)

    def retire(self, peer: PeerId) -> None:
        """Closes the link to an expired or revoked peer after sending its queued frames."""
        link = self._links.get(peer)
        if link is not None and self._nursery is not None:
            link.shut()
            self._nursery.start_soon(self._drain, peer, link)

    async def _drain(self, peer: PeerId, link: Link) -> None:
        """Waits for the outbox to drain, then ends the link."""
        with trio.move_on_after(DRAIN_S):
            while not link.has_finished_sending and not (link.is_empty and link.stream is None):
                await link.wait_for_change()
            if link.stream is not None:
                await link.stream.aclose()
        self._end(peer, link)


def free_port_like(host: str, port: int) -> int:
    """Returns `port` if it is free for TCP too, and otherwise 0, which means any port."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host, port))
        except OSError:
            return 0
    return port
