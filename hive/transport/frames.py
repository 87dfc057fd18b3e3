"""Frames over a byte stream, with size limits and timeouts in both directions."""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from types import TracebackType
from typing import Final, Protocol, runtime_checkable

import trio

from hive.addresses import Address
from hive.errors import HiveError, MalformedFrame, ProtocolViolation, StateError, TransportError
from hive.lazy_dataclass import dataclass
from hive.transport.stream_config import StreamConfig
from hive.wire.clock import SECOND_US
from hive.wire.framing import FrameReader, frame
from hive.wire.ids import Inception, RecordId

PROGRESS_BYTES: Final = 4_096
"""A frame's deadline starts again after this many bytes, so a slow link is no failure. A peer that
sends less in `frame_deadline_us` is only holding the stream."""
PIECE_BYTES: Final = 65_536
"""A long send has a deadline for each piece of this size."""
_STREAM_ERRORS: Final = (trio.BrokenResourceError, trio.ClosedResourceError, trio.BusyResourceError)


@dataclass(frozen=True, slots=True)
class StreamPeer:
    """The remote node's identity, from its certificate and verified node record."""

    inception: Inception
    org: Inception
    node_record_id: RecordId


@runtime_checkable
class BufferedStream(Protocol):
    """A byte stream that can take a short write without waiting, as a socket's buffer does."""

    @property
    def has_unsent(self) -> bool:
        """Whether the next `send_all` has work, even if it is given no data."""

    def send_nowait(self, data: bytes) -> None:
        """Sends what it can. The rest, or an error, is left for the next `send_all`."""


def seconds(duration_us: int) -> float:
    """Converts microseconds to the seconds that trio expects."""
    return duration_us / SECOND_US


class FrameStream:
    """One task may receive and any may send. `peer` is None on an anonymous stream."""

    def __init__(
        self,
        bytes_stream: trio.abc.Stream,
        config: StreamConfig,
        address: Address,
        peer: StreamPeer | None,
        *,
        is_bounded: bool = False,
    ) -> None:
        self._stream = bytes_stream
        self._buffered = bytes_stream if isinstance(bytes_stream, BufferedStream) else None
        self._config = config
        self.address = address
        self.peer = peer
        cap = config.anonymous_frame_bytes_max if is_bounded else config.frame_bytes_max
        self._reader = FrameReader(cap)
        self._frames_left = config.anonymous_frame_count_max if is_bounded else None
        self._ready: deque[bytes] = deque()
        self._send_lock = trio.Lock()
        self._waiting_since: float | None = None
        """When `receive` began to wait for the first byte of a frame."""

    @property
    def is_anonymous(self) -> bool:
        """Whether the peer is unauthenticated, which allows only enrolment and renewal."""
        return self.peer is None

    @property
    def has_frames(self) -> bool:
        """Whether `receive` has a frame ready."""
        return bool(self._ready)

    @property
    def is_silent(self) -> bool:
        """Whether `receive` has waited for longer than the idle deadline."""
        since, limit_s = self._waiting_since, seconds(self._config.idle_deadline_us)
        return since is not None and trio.current_time() >= since + limit_s

    @property
    def has_unsent(self) -> bool:
        """Whether `send_nowait` has left something for the next `send`."""
        return self._buffered is not None and self._buffered.has_unsent

    @property
    def can_send_nowait(self) -> bool:
        buffered = self._buffered
        return buffered is not None and not buffered.has_unsent and not self._send_lock.locked()

    def send_nowait(self, *payloads: bytes) -> None:
        """Like `send`, for short frames. Check `can_send_nowait` before, and `has_unsent` after."""
        assert self._buffered is not None
        self._buffered.send_nowait(self._framed(payloads))

    def _framed(self, payloads: tuple[bytes, ...]) -> bytes:
        if (size := max(map(len, payloads), default=0)) > self._config.frame_bytes_max:
            raise StateError(f"a frame of {size} bytes exceeds the cap; split it")
        return b"".join(map(frame, payloads))

    async def send(self, payload: bytes, *more: bytes) -> None:
        """Sends frames in one write. Raises `TransportError`, or `StateError` for a large one."""
        await self._send_bytes(self._framed((payload, *more)))

    async def flush(self) -> None:
        """Sends what `send_nowait` has left. Raises `TransportError`."""
        await self._send_bytes(b"")

    async def _send_bytes(self, data: bytes) -> None:
        limit_s = seconds(self._config.frame_deadline_us)
        with _Attempt("send", trio.current_time() + limit_s) as scope:
            if self._send_lock.locked():
                await self._send_lock.acquire()
            else:
                self._send_lock.acquire_nowait()  # saves a pass of the event loop
            try:
                await self._stream.send_all(data[:PIECE_BYTES])
                for at in range(PIECE_BYTES, len(data), PIECE_BYTES):
                    scope.deadline = trio.current_time() + limit_s
                    await self._stream.send_all(data[at : at + PIECE_BYTES])
            finally:
                self._send_lock.release()

    async def receive(self, *, may_idle: bool = False) -> bytes | None:
        """The next frame, None at a clean end.

        Raises `MalformedFrame` (too large, truncated), `ProtocolViolation` (beyond an anonymous
        stream's budget) or `TransportError` (broken, too slow); the stream is then over.

        With `may_idle` it waits for a frame's first byte without a timer, which would cost more
        than the read. The caller must then check `is_silent` from time to time.
        """
        if not self._ready and not self._reader.is_mid_frame:
            self._waiting_since = trio.current_time()
            try:
                if may_idle:
                    untrusted = await self._stream.receive_some(self._config.chunk_bytes)
                else:
                    idle_s = seconds(self._config.idle_deadline_us)
                    untrusted = await self._receive_until(self._waiting_since + idle_s)
            except _STREAM_ERRORS as error:
                raise _translated("receive", error) from error
            finally:
                self._waiting_since = None
            if not untrusted:
                return None
            self._ready.extend(self._reader.feed(bytes(untrusted)))
        if not self._ready:
            await self._receive_rest()
        self._count()
        return self._ready.popleft()

    async def _receive_rest(self) -> None:
        """Reads until the frame that has begun is complete."""
        limit_s = seconds(self._config.frame_deadline_us)
        began_at, received_bytes = trio.current_time(), 0
        while not self._ready:
            if not (untrusted := await self._receive_until(began_at + limit_s)):
                raise MalformedFrame("the stream ended inside a frame")
            self._ready.extend(self._reader.feed(bytes(untrusted)))
            received_bytes += len(untrusted)
            if received_bytes >= PROGRESS_BYTES:
                began_at, received_bytes = trio.current_time(), 0

    async def _receive_until(self, deadline: float) -> bytes | bytearray:
        with _Attempt("receive", deadline):
            return await self._stream.receive_some(self._config.chunk_bytes)

    async def aclose(self) -> None:
        """Closes gracefully, waiting at most a second. Another task may abort it meanwhile."""
        with suppress(trio.BrokenResourceError, trio.ClosedResourceError), trio.move_on_after(1):
            await self._stream.aclose()

    async def abort(self) -> None:
        """Closes at once."""
        await trio.aclose_forcefully(self._stream)

    def _count(self) -> None:
        if self._frames_left is None:
            return
        if self._frames_left == 0:
            raise ProtocolViolation("an anonymous stream exceeded its frame limit")
        self._frames_left -= 1


class _Attempt:
    """Enforces a deadline, and translates trio's stream errors into `TransportError`."""

    __slots__ = ("_scope", "_verb")

    def __init__(self, verb: str, deadline: float) -> None:
        self._verb, self._scope = verb, trio.CancelScope(deadline=deadline)

    def __enter__(self) -> trio.CancelScope:
        return self._scope.__enter__()

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._scope.__exit__(kind, error, trace)
        if self._scope.cancelled_caught or isinstance(error, trio.TooSlowError):
            raise TransportError(f"{self._verb}: the peer is too slow") from None
        if isinstance(error, _STREAM_ERRORS):
            raise _translated(self._verb, error) from error


def _translated(verb: str, error: BaseException) -> HiveError:
    if isinstance(error, trio.BusyResourceError):
        return StateError(f"{verb}: already in progress in another task")
    return TransportError(f"{verb}: the stream is broken")
