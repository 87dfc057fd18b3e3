"""A TLS 1.3 session on a TCP stream, using the `ssl` module's memory buffers.

`trio.SSLStream` also supports renegotiation, for which both directions lock each other out. Those
locks cost two passes of the event loop for each frame. TLS 1.3 has no renegotiation, so after the
handshake only the sending methods write to the socket, and only `receive_some` reads from it.
"""

from __future__ import annotations

import os
import ssl
from collections.abc import Callable
from contextlib import suppress
from typing import Final, TypeVar

import trio

READ_BYTES: Final = 65_536
UNYIELDING_BYTES_MAX: Final = 4_096
"""A send of at most this size does not yield to other tasks, unless the socket is full."""

Result = TypeVar("Result")


class TlsSession(trio.abc.Stream):
    """Raises the errors of `trio.SSLStream`. One task may send while another receives."""

    def __init__(
        self, transport: trio.SocketStream, context: ssl.SSLContext, *, is_server: bool
    ) -> None:
        self.transport_stream = transport
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=is_server)
        self._is_broken = self._is_sending = False
        self._unsent = b""
        """The encrypted bytes that `send_nowait` could not write."""

    def selected_alpn_protocol(self) -> str | None:
        return self._tls.selected_alpn_protocol()

    def getpeercert(self, *, binary_form: bool) -> bytes | None:
        """The peer's certificate in DER form, if it sent one."""
        assert binary_form
        return self._tls.getpeercert(binary_form=True)

    async def do_handshake(self) -> None:
        """Must finish before any other call."""

        def advance() -> bool:
            self._tls.do_handshake()
            return True

        while not self._attempt(advance):
            await self._flush()
            await self._fill()
        if not self._tls.server_side:  # a server's session tickets leave with its first data
            await self._flush()

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """A send that fails or is cancelled partway breaks the session."""
        await trio.lowlevel.checkpoint_if_cancelled()
        if self._is_sending:
            raise trio.BusyResourceError
        self._attempt(lambda: self._tls.write(data) if data else 0)
        await self._flush()
        if len(data) > UNYIELDING_BYTES_MAX:
            await trio.lowlevel.cancel_shielded_checkpoint()

    @property
    def has_unsent(self) -> bool:
        """See `BufferedStream`."""
        return bool(self._unsent) or self._is_broken

    def send_nowait(self, data: bytes) -> None:
        """See `BufferedStream`. No `send_all` may be in progress."""
        assert not self._is_sending
        try:
            self._tls.write(data)
            self._unsent += self._outgoing.read()
            sent_count = os.write(self.transport_stream.socket.fileno(), self._unsent)
        except BlockingIOError:
            return
        except OSError:  # including those of TLS, and of a closed socket
            self._is_broken = True
            return
        self._unsent = self._unsent[sent_count:]

    async def wait_send_all_might_not_block(self) -> None:
        await self.transport_stream.wait_send_all_might_not_block()

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        """Empty once the peer has closed the session. Cancelling loses no data."""
        if self._incoming.pending or self._tls.pending() or self._is_broken:
            await trio.lowlevel.checkpoint()
        else:
            await self._fill()
        while (data := self._attempt(lambda: self._tls.read(max_bytes or READ_BYTES))) is None:
            await self._fill()
        return data

    async def aclose(self) -> None:
        """Tells the peer that the session ends cleanly, without waiting for its answer."""
        try:
            await trio.lowlevel.checkpoint_if_cancelled()
            if not self._is_sending:
                with suppress(trio.BrokenResourceError, trio.ClosedResourceError):
                    self._attempt(self._tls.unwrap)
                    await self._flush()
        finally:
            await self.transport_stream.aclose()

    def _descriptor(self) -> int:
        if (descriptor := self.transport_stream.socket.fileno()) < 0:
            raise trio.ClosedResourceError
        return descriptor

    def _attempt(self, operation: Callable[[], Result]) -> Result | None:
        """The result of a TLS operation, or None if it needs more bytes from the peer."""
        self._descriptor()
        if self._is_broken:
            raise trio.BrokenResourceError
        try:
            return operation()
        except ssl.SSLWantReadError:
            return None
        except ssl.SSLError as error:
            self._is_broken = True
            raise trio.BrokenResourceError from error

    async def _fill(self) -> None:
        """Waits for the socket and reads once."""
        await trio.lowlevel.wait_readable(self._descriptor())
        try:
            untrusted = os.read(self._descriptor(), READ_BYTES)
        except BlockingIOError:
            return
        except OSError as error:
            raise trio.BrokenResourceError from error
        if untrusted:
            self._incoming.write(untrusted)
        else:
            self._incoming.write_eof()

    async def _flush(self) -> None:
        rest = memoryview(self._unsent + self._outgoing.read())
        self._unsent = b""
        self._is_sending = True
        try:
            with suppress(OSError):  # the stream below waits, or raises the error in trio's form
                rest = rest[os.write(self._descriptor(), rest) :]
            if rest:
                await self.transport_stream.send_all(rest)
        except BaseException:
            self._is_broken = True
            raise
        finally:
            self._is_sending = False
