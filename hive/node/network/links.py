"""One link per peer, with a bounded outbox over a stream that closes when idle.

The smaller peer id dials, and the other side if that takes too long. The organisations whose deltas
wait in an outbox take turns. On overflow the one with the most loses frames, which are counted;
reconciliation recovers them. A second stream replaces the first, because the peer may have
restarted.

A stream costs about 60 kB, so both ends of an idle link send an empty frame and close it without
telling the protocol. The last dialler reopens it for the next frame. A stream's first frame says
whether the sender still has the link; unless both do, the peers greet again. Later the same frame
serves as a keepalive.
"""

from __future__ import annotations

import socket
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Final, Self

import trio

from hive.errors import ConfigError, HiveError, RemoteError, ResourceError
from hive.node.network.origins import DIRECT, ends_reply
from hive.protocol import events as ev
from hive.transport.frames import FrameStream, StreamPeer, seconds
from hive.transport.ports import StreamCarrier
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId, peer_id

OUTBOX_FRAMES_MAX: Final = 512
DIALS_MAX: Final = 64
"""Dials in progress. TLS handshakes share the CPU, so too many would all miss their deadlines."""
DIAL_WAIT_S: Final = 5
"""How long a further dial waits for its turn before it fails."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkConfig:
    """When a link rests, and how long it is believed in meanwhile."""

    rest_after_us: int = 30 * SECOND_US
    """A stream over which no frame went for so long is closed and the link rests. Less saves
    memory, some 60 kB a stream; more saves a handshake before the next word. 5–60 s: a stream's
    own `idle_deadline_us` must be at least twice as long."""
    rest_longest_us: int = 900 * SECOND_US
    """A link that rested for so long is woken, to see whether the other end still knows of it.
    Less finds sooner who is gone unnoticed, for one handshake each time. 60–3,600 s."""
    wake_interval_us: int = SECOND_US
    """The other side is asked again for a stream until one is there. 0.2–5 s."""
    wake_deadline_us: int = 15 * SECOND_US
    """A link whose stream did not come, or did not end, by then is gone. 5–60 s: less than a dial
    may take gives up links over slow paths."""

    def __post_init__(self) -> None:
        if not 0 < self.wake_interval_us < self.wake_deadline_us:
            raise ConfigError("wake_interval_us must be above 0 and below wake_deadline_us")
        if not 0 < self.rest_after_us < self.rest_longest_us:
            raise ConfigError("rest_after_us must be above 0 and below rest_longest_us")

    @classmethod
    def for_lan(cls) -> Self:
        """The defaults."""
        return cls()

    @classmethod
    def for_internet(cls) -> Self:
        """A handshake takes three long ways: streams are kept for longer."""
        return cls(rest_after_us=60 * SECOND_US)


class Link:
    """One peer's outbox, and the stream that it is emptied into; none while the link rests."""

    __slots__ = (
        "_frames",
        "_last_origin",
        "_news",
        "changed_at",
        "end",
        "is_ours",
        "is_shut",
        "is_silent",
        "is_tired",
        "is_waking",
        "queued_bytes",
        "stream",
    )

    def __init__(self, end: StreamPeer, stream: FrameStream, *, is_ours: bool) -> None:
        self._frames: dict[bytes, list[bytes]] = {}  # by origin, in order of their turns
        self._last_origin = DIRECT
        self._news: trio.Event | None = None
        self.queued_bytes = 0
        self.is_shut = False
        """Nothing more is taken: what waits are its last words."""
        self.is_waking = False
        """Somebody sees to a new stream."""
        self.take_up(end, stream, is_ours=is_ours)

    # Its stream.

    def take_up(self, end: StreamPeer, stream: FrameStream, *, is_ours: bool) -> None:
        """Goes on over this stream; `is_ours`: this node opened it."""
        self.end, self.is_ours = end, is_ours
        self.stream: FrameStream | None = stream
        self.is_tired = self.is_silent = False
        self._changed()

    def tire(self) -> None:
        """It is to rest: what comes from now on waits for another stream."""
        self.is_tired = True
        self._changed()

    def fall_silent(self) -> None:
        """The last frame that this stream takes has left."""
        self.is_silent = True
        self._changed()

    def rest(self) -> None:
        """Neither end has anything to add."""
        self.stream = None
        self._changed()

    def touch(self) -> None:
        """A frame went over it; `changed_at` is trio's time."""
        self.changed_at = trio.current_time()

    def _changed(self) -> None:
        self.touch()
        self._tell()

    def _tell(self) -> None:
        if self._news is not None:
            self._news.set()
            self._news = None

    async def news(self) -> None:
        """Waits until something changes; whoever calls looked a moment ago."""
        if self._news is None:
            self._news = trio.Event()
        await self._news.wait()

    # Its outbox.

    @property
    def is_empty(self) -> bool:
        """Whether nothing waits."""
        return not self._frames

    @property
    def is_full(self) -> bool:
        """Whether the outbox holds as many frames as it may."""
        return sum(map(len, self._frames.values())) >= OUTBOX_FRAMES_MAX

    def shed(self, origin: bytes, size: int) -> int | None:
        """Makes room for a frame by dropping the newest of an origin with a larger share.

        Returns the bytes freed, or None if there is no such origin.
        """
        by_count = self.is_full
        shares = {
            each: len(frames) if by_count else sum(map(len, frames))
            for each, frames in self._frames.items()
        }
        own = shares.pop(origin, 0) + (1 if by_count else size)
        largest = max(shares, key=shares.__getitem__, default=None)
        if largest is None or shares[largest] <= own or self.is_shut:
            return None
        freed = len(self._frames[largest].pop())
        if not self._frames[largest]:
            del self._frames[largest]
        self.queued_bytes -= freed
        return freed

    def put(self, payload: bytes, origin: bytes = DIRECT) -> bool:
        """Behind the other frames of its origin; False where the outbox takes no more."""
        if self.is_shut or self.is_full:
            return False
        if not self._frames or not ends_reply(payload):
            self._last_origin = origin
        self._frames.setdefault(self._last_origin, []).append(payload)
        self.queued_bytes += len(payload)
        self._tell()
        return True

    def take(self) -> bytes:
        """The oldest frame of the origin whose turn it is."""
        origin = next(iter(self._frames))
        frames = self._frames.pop(origin)
        payload = frames.pop(0)
        if frames:
            self._frames[origin] = frames
        self.queued_bytes -= len(payload)
        self.touch()
        return payload

    def shut(self) -> None:
        """Takes nothing more."""
        self.is_shut = True
        self._changed()

    def give_up(self) -> int:
        """Ends, and lets go what waits: so many bytes."""
        count, self.queued_bytes = self.queued_bytes, 0
        self._frames.clear()
        self.shut()
        return count


OUTBOX_BYTES_MAX = 32 * 1024 * 1024
OUTBOXES_BYTES_MAX = 256 * 1024 * 1024
"""All outboxes together; beyond it only who has little waiting gets more."""
FAIR_BYTES = 1024 * 1024
"""What waits for one peer whatever waits for the others."""
LAST_WORDS_S = 5
"""How long who is retired may take to hear what was said before: its revocation, above all."""
_NEW: Final = b"\0"
_HELD: Final = b"\1"
_REST: Final = b""
"""What ends say to each other; a peer's own frames begin with neither."""


class Links:
    """All links. `post` takes the peer's events, and `answer` serves requests to the issuer.

    Peers that run in one process should share one `dials` limiter.
    """

    def __init__(
        self,
        carrier: StreamCarrier,
        post: Callable[[ev.Event], None],
        has_room: Callable[[PeerId], Awaitable[None]],
        answer: Callable[[FrameStream, bytes], Awaitable[bool]],
        config: LinkConfig = LinkConfig(),
        dials: trio.CapacityLimiter | None = None,
    ) -> None:
        self._dials = dials or trio.CapacityLimiter(DIALS_MAX)
        self._carrier = carrier
        self._post = post
        self._has_room = has_room
        self._answer = answer
        self._config = config
        self._links: dict[PeerId, Link] = {}
        self._dialling: dict[PeerId, None] = {}
        self._greeting: dict[PeerId, trio.CancelScope] = {}
        self._nursery: trio.Nursery | None = None
        self._queued_bytes = 0
        self.drops: Counter[str] = Counter()

    @property
    def peers(self) -> tuple[PeerId, ...]:
        """Everybody to whom there is a link."""
        return tuple(self._links)

    @property
    def resting_count(self) -> int:
        """Links without a stream."""
        return sum(link.stream is None for link in self._links.values())

    async def run(
        self, addresses: Sequence[tuple[str, int]], *, task_status: trio.TaskStatus[list[int]]
    ) -> None:
        """Accepts streams and keeps links until cancelled; starts with the ports."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            serve, accepted = self._carrier.serve, self._accepted
            bound = [await nursery.start(serve, each, accepted, nursery) for each in addresses]
            task_status.started([port for _, port in bound])
            del task_status  # it would keep the starter's nursery
            await self._watch()

    # Streams.

    def open(self, wanted: ev.OpenStream) -> None:
        """Dials in the background; says `StreamClosed` where nobody answers rightly."""
        if self._nursery is None or self._is_open(wanted.peer) or wanted.peer in self._dialling:
            return
        self._dialling[wanted.peer] = None
        self._nursery.start_soon(self._dial, wanted)

    def _is_open(self, peer: PeerId) -> bool:
        link = self._links.get(peer)
        return link is not None and link.stream is not None

    async def _connect(self, wanted: ev.OpenStream) -> FrameStream | None:
        """Dials when its turn comes. None if the peer connected meanwhile."""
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
        except (HiveError, trio.TooSlowError):
            self.drops["dial"] += 1
            stream = None
        if stream is None:
            self._given_up(wanted.peer)
            return
        try:
            await self._hold(wanted.peer, stream, is_ours=True)
        finally:
            with trio.CancelScope(shield=True):
                await stream.abort()

    def _given_up(self, peer: PeerId) -> None:
        """No stream could be made; meanwhile the peer may have opened one."""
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
        await self._hold(peer, stream, is_ours=False)

    async def _answer_anonymous(self, stream: FrameStream) -> None:
        """Enrolment and renewal; a few small frames, then goodbye."""
        while (untrusted := await stream.receive()) is not None:
            if not await self._answer(stream, untrusted):
                return

    async def _hold(self, peer: PeerId, stream: FrameStream, *, is_ours: bool) -> None:
        """Runs one stream until it ends or its link rests; both directions."""
        link = await self._meet(peer, stream, is_ours=is_ours)
        if link is None:
            self.drops["session"] += 1
            if is_ours:
                self._given_up(peer)
            return
        self._dialling.pop(peer, None)
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._send, link, stream)
                await self._receive(peer, link, stream)
                nursery.cancel_scope.cancel()
        except* (RemoteError, ResourceError):
            self.drops["stream_broken"] += self._links.get(peer) is link  # else we ended it
        finally:
            self._left(peer, link, stream)

    async def _meet(self, peer: PeerId, stream: FrameStream, *, is_ours: bool) -> Link | None:
        """The link that goes on over a new stream, or a new one; None where there is neither."""
        held = self._resting(peer)
        said = None
        try:
            with trio.move_on_after(seconds(self._config.wake_deadline_us)) as patience:
                if not is_ours:
                    self._greet_only(peer, patience)
                await stream.send(_NEW if held is None else _HELD)
                said = await stream.receive()
        except (RemoteError, ResourceError):
            return None
        finally:
            if self._greeting.get(peer) is patience:
                del self._greeting[peer]
        assert stream.peer is not None
        if said not in (_NEW, _HELD):
            return None
        if held is None or said == _NEW:
            return self._begin(peer, Link(stream.peer, stream, is_ours=is_ours))
        if self._resting(peer) is not held:  # another stream was faster
            return None
        held.take_up(stream.peer, stream, is_ours=is_ours)
        return held

    def _greet_only(self, peer: PeerId, patience: trio.CancelScope) -> None:
        """One stream of a peer greets at a time, the last: each holds a place and a frame."""
        before = self._greeting.pop(peer, None)
        if before is not None:
            before.cancel()
        self._greeting[peer] = patience

    def _resting(self, peer: PeerId) -> Link | None:
        link = self._links.get(peer)
        return link if link is not None and link.stream is None else None

    def _begin(self, peer: PeerId, link: Link) -> Link:
        before = self._links.get(peer)
        if before is not None:
            self._end(peer, before)
        self._links[peer] = link
        self._post(ev.StreamOpened(peer))
        return link

    def _end(self, peer: PeerId, link: Link) -> None:
        """The link is no more, nor what waited in its outbox; the peer is told."""
        if self._links.get(peer) is not link:
            return
        del self._links[peer]
        self._queued_bytes -= link.give_up()
        if link.stream is not None and self._nursery is not None:
            self._nursery.start_soon(link.stream.abort)
        self._post(ev.StreamClosed(peer))

    def _left(self, peer: PeerId, link: Link, stream: FrameStream) -> None:
        """A stream is over: its link rests, where both ends agreed, or ends."""
        if link.stream is stream or link.is_shut:
            self._end(peer, link)
        elif not link.is_empty:
            self._wake(peer, link)

    async def _send(self, link: Link, stream: FrameStream) -> None:
        while not link.is_tired:
            if not link.is_empty:
                payload = link.take()
                self._queued_bytes -= len(payload)
                await stream.send(payload)
            elif link.is_shut:
                link.fall_silent()
                return
            else:
                await self._listen(link, stream)
        await stream.send(_REST)
        link.fall_silent()

    async def _listen(self, link: Link, stream: FrameStream) -> None:
        """Waits for something to say. Where nothing comes and the link does not rest, the other end
        talks; it would take a stream that brings it no frame for broken."""
        with trio.move_on_after(1.5 * seconds(self._config.rest_after_us)) as patience:
            await link.news()
        if patience.cancelled_caught:
            await stream.send(_HELD)

    async def _receive(self, peer: PeerId, link: Link, stream: FrameStream) -> None:
        """Hands on what comes. That somebody listens is free once in a while; said more often it is
        a frame like any other, which its sender pays for."""
        free_at = trio.current_time()
        while (untrusted := await stream.receive()) is not None:
            if untrusted == _REST:
                link.tire()
                while not link.is_silent:
                    await link.news()
                link.rest()
                return
            if untrusted == _HELD and trio.current_time() >= free_at:
                free_at = trio.current_time() + seconds(self._config.wake_interval_us)
                continue
            if not link.is_tired:  # else who talks on keeps it from resting, and what waits here
                link.touch()
            if not await self._answer(stream, untrusted):
                self._post(ev.FrameReceived(peer, untrusted))
            await self._has_room(peer)

    # Rest.

    async def _watch(self) -> None:
        """Lets links rest over which nothing went, and wakes those that rested very long. Where all
        rest there is little to see to, and a quiet node sleeps longer."""
        while True:
            is_quiet = all(link.stream is None for link in self._links.values())
            await trio.sleep(seconds(self._config.rest_after_us) / (1 if is_quiet else 4))
            for peer, link in list(self._links.items()):
                self._look_at(peer, link)

    def _look_at(self, peer: PeerId, link: Link) -> None:
        config, quiet_s = self._config, trio.current_time() - link.changed_at
        if link.stream is None:
            # Who dials comes first: the other asks only where that did not happen.
            if quiet_s >= seconds(config.rest_longest_us) * (1 if link.is_ours else 2):
                self._wake(peer, link)
        elif link.is_tired:
            if quiet_s >= seconds(config.wake_deadline_us):
                self._end(peer, link)
        elif link.is_ours and link.is_empty and quiet_s >= seconds(config.rest_after_us):
            link.tire()

    def attempt(self, peer: PeerId) -> None:
        """Wakes the link to a peer that may be gone, where it rests: an open stream tells."""
        link = self._resting(peer)
        if link is not None:
            self._wake(peer, link)

    def _wake(self, peer: PeerId, link: Link) -> None:
        if not link.is_waking and self._nursery is not None:
            link.is_waking = True
            self._nursery.start_soon(self._call, peer, link)

    async def _call(self, peer: PeerId, link: Link) -> None:
        """Asks for a stream until there is one; a link that gets none is gone."""
        with trio.move_on_after(seconds(self._config.wake_deadline_us)):
            while self._resting(peer) is link:
                self._post(ev.StreamMissed(peer, link.is_ours))
                with trio.move_on_after(seconds(self._config.wake_interval_us)):
                    while self._resting(peer) is link:
                        await link.news()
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
        """Puts a frame into a peer's outbox, or drops and counts it."""
        link = self._links.get(receiver)
        if link is None:
            self.drops["no_stream"] += 1
            return
        origin = DIRECT if link.is_empty else origin_of(payload)  # a lone frame leaves first anyway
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
        """Who is at the other ends of the links, as their leaves say."""
        return [link.end for link in self._links.values()]

    def waiting_bytes(self, peer: PeerId) -> int:
        """What waits in a peer's outbox; 0 where there is no link."""
        link = self._links.get(peer)
        return link.queued_bytes if link is not None else 0

    # Ends.

    def close_ended(self, still_counts: Callable[[StreamPeer], bool]) -> None:
        """Closes links whose node's record ended while they were there, contact or not."""
        for peer, link in list(self._links.items()):
            if not still_counts(link.end):
                self.close(peer)

    def close_all(self) -> None:
        """Closes every link: they hang on an address that is no longer ours."""
        for peer in self.peers:
            self.close(peer)

    def close(self, peer: PeerId) -> None:
        """Closes the link to a peer at once."""
        link = self._links.get(peer)
        if link is not None:
            self._end(peer, link)

    def retire(self, peer: PeerId) -> None:
        """Closes the link to a peer whose record ended or was revoked, once it was told so."""
        link = self._links.get(peer)
        if link is not None and self._nursery is not None:
            link.shut()
            self._nursery.start_soon(self._hear_out, peer, link)

    async def _hear_out(self, peer: PeerId, link: Link) -> None:
        """Waits for the last words to leave; over a link that rests none were said."""
        with trio.move_on_after(LAST_WORDS_S):
            while not link.is_silent and not (link.is_empty and link.stream is None):
                await link.news()
            if link.stream is not None:
                await link.stream.aclose()
        self._end(peer, link)


def free_port_like(host: str, port: int) -> int:
    """The same port for streams where it is free for them too, else 0: any that is free."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host, port))
        except OSError:
            return 0
    return port
