"""One accepted TCP connection, with a deadline on sending."""

from __future__ import annotations

from typing import Final

import trio

SEND_S: Final = 10
"""How long a client may take to accept each `CHUNK_BYTES` of a response."""
CHUNK_BYTES: Final = 256 * 1_024


class Connection(trio.abc.HalfCloseableStream):
    """Hypercorn sends without a timeout and shielded from cancellation; this stream bounds it."""

    def __init__(self, stream: trio.SocketStream) -> None:
        self._stream = stream
        self.socket = stream.socket
        self.scope = trio.CancelScope()
        self.is_authenticated = False

    def abort(self) -> None:
        """Closes the socket and cancels the tasks that serve it."""
        self.scope.cancel()
        self.socket.close()

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """Aborts the connection if the client is gone or does not read."""
        view = memoryview(data)
        try:
            for first in range(0, len(view), CHUNK_BYTES):
                with trio.fail_after(SEND_S):
                    await self._stream.send_all(view[first : first + CHUNK_BYTES])
        except (trio.TooSlowError, trio.BrokenResourceError) as error:
            self.abort()
            raise trio.BrokenResourceError from error

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        return await self._stream.receive_some(max_bytes)

    async def wait_send_all_might_not_block(self) -> None:
        await self._stream.wait_send_all_might_not_block()

    async def send_eof(self) -> None:
        await self._stream.send_eof()

    async def aclose(self) -> None:
        await self._stream.aclose()
