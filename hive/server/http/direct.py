"""Serves plain `POST /v1/OPERATION` requests and the change stream without hypercorn.

Hypercorn spends two tasks, a channel and about twenty task switches on a request. Here the
connection's own task calls the application. Only the narrow form of `_HEAD` is accepted, whose
length no HTTP parser could read differently. At the first other request, malformed ones included,
hypercorn takes over the connection with every unread byte.

These requests pass the guard, but not FastAPI. Without this path, a recall costs the nodes 1.54
times the CPU time and a local write 1.20 times (1,000 calls each, on federations that ran side by
side). It uses private methods of hypercorn, whose version is therefore pinned.
"""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Final

import trio
from hypercorn.config import Config
from starlette.types import ASGIApp, Message, Scope

HEAD_BYTES_MAX: Final = 16 * 1_024
RECEIVE_BYTES: Final = 64 * 1_024
JOINED_BYTES_MAX: Final = 2**20
"""A longer body is sent after its head, because joining them would copy it."""
BODY_BUFFERED: Final = "hive.body_buffered"
"""A key of the scope: true if the whole body arrived with the head, so reading it cannot block."""
STREAM_PATH: Final = "/v1/changes/stream"
_STARTS: Final = (b"POST /v1/", b"GET " + STREAM_PATH.encode())
_HEAD: Final = re.compile(
    rb"(?:POST (?P<operation>/v1/\w++)|GET /v1/changes/stream(?:\?(?P<query>[!-~]*+))?)"
    rb" HTTP/1\.1\r\n(?P<headers>(?:[\w-]++: [ -~]*+\r\n)+)\r\n"
)
_HEAD_END: Final = re.compile(rb"\n\r?\n")
_LEFT_TO_HYPERCORN: Final = frozenset({b"transfer-encoding", b"expect", b"upgrade"})
_CLOSED: Final = (trio.BrokenResourceError, trio.ClosedResourceError)


class DirectServer:
    """The requests of one connection. `scope` has the keys that all of them share."""

    def __init__(self, stream: trio.abc.Stream, app: ASGIApp, config: Config, scope: Scope) -> None:
        self._stream, self._app, self._config, self._scope = stream, app, config, scope
        self.unread = b""
        self.idle_deadline = 0.0
        """When the head of the next request must be complete."""
        self._idle = trio.CancelScope()
        self._is_stopping = False
        self._body_left = 0
        self._is_body_read = self._is_answered = self._is_last = False
        self._head = b""
        self._is_chunked = False

    async def serve(self) -> bool:
        """Returns True to hand the connection to hypercorn, and False to close it."""
        for left in range(self._config.keep_alive_max_requests, 0, -1):
            if self._is_stopping or not await self._read_head():
                return False
            if (scope := self._take_head()) is None:
                return True
            self._is_body_read = self._is_answered = False
            self._is_last |= left == 1
            await self._app(scope, self._receive, self._send)
            if self._is_last or self._body_left or not self._is_answered:
                break
        return False

    def stop(self) -> None:
        """Makes `serve` return as soon as no request is running."""
        self._is_stopping = True
        self._idle.cancel()

    async def _read_head(self) -> bool:
        """Reads until it is clear who serves the next request. False if none arrives in time."""
        self.idle_deadline = trio.current_time() + self._config.keep_alive_timeout
        self._idle, searched = trio.CancelScope(deadline=self.idle_deadline), 0
        with self._idle:
            if self.unread:  # pipelined requests must not keep other tasks from running
                await trio.lowlevel.checkpoint()
            while (
                any(start.startswith(self.unread[: len(start)]) for start in _STARTS)
                and len(self.unread) < HEAD_BYTES_MAX
                and not _HEAD_END.search(self.unread, max(0, searched - 2))
            ):
                searched = len(self.unread)
                if not await self._read():
                    return False
        return not self._idle.cancelled_caught

    def _take_head(self) -> Scope | None:
        """Consumes the head of a plain request. It leaves any other unread."""
        if not (head := _HEAD.match(self.unread, 0, HEAD_BYTES_MAX)):
            return None
        lines = [line.partition(b":") for line in head["headers"].splitlines()]
        headers = {name.lower(): value.strip() for name, _, value in lines}
        path = head["operation"] or STREAM_PATH.encode()
        length = headers.get(b"content-length", b"" if head["operation"] else b"0")
        connection = headers.get(b"connection", b"")
        if (
            len(headers) < len(lines)
            or b"host" not in headers
            or not (length.isdigit() and len(length) < 10)
            or connection.lower() not in (b"", b"keep-alive", b"close")
            or not _LEFT_TO_HYPERCORN.isdisjoint(headers)
        ):
            return None
        self.unread, self._body_left = self.unread[head.end() :], int(length)
        self._is_last = connection.lower() == b"close"
        return {
            **self._scope,
            "type": "http",
            "asgi": {"spec_version": "2.1", "version": "3.0"},
            "http_version": "1.1",
            "method": "POST" if head["operation"] else "GET",
            "path": path.decode(),
            "raw_path": path,
            "query_string": head["query"] or b"",
            "headers": list(headers.items()),
            "state": dict(self._scope["state"]),
            BODY_BUFFERED: len(self.unread) >= self._body_left,
        }

    async def _read(self) -> bool:
        """False at the end of the stream."""
        try:
            data = await self._stream.receive_some(RECEIVE_BYTES)
        except _CLOSED:
            return False
        self.unread += data
        return bool(data)

    async def _receive(self) -> Message:
        """The next part of the body. After the last, it waits for the client to disconnect."""
        if self._is_body_read:
            while await self._read():
                if len(self.unread) > RECEIVE_BYTES:  # pipelined requests wait in the socket
                    await trio.sleep_forever()
        elif self.unread or not self._body_left or await self._read():
            body, self.unread = self.unread[: self._body_left], self.unread[self._body_left :]
            self._body_left -= len(body)
            self._is_body_read = not self._body_left
            return {"type": "http.request", "body": body, "more_body": not self._is_body_read}
        self._is_last = True
        return {"type": "http.disconnect"}

    async def _send(self, message: Message) -> None:
        """Sends the head of a response together with the first part of its body."""
        if message["type"] == "http.response.start":
            self._head = self._response_head(message["status"], message["headers"])
            return
        body = message.get("body", b"")
        if self._is_chunked:
            body = b"%x\r\n%b\r\n" % (len(body), body) if body else b""
            body += b"" if message.get("more_body") else b"0\r\n\r\n"
        parts = [self._head + body] if len(body) <= JOINED_BYTES_MAX else [self._head, body]
        self._head = b""
        with suppress(*_CLOSED):  # the next read fails too, and ends the connection
            for part in filter(None, parts):
                await self._stream.send_all(part)
        self._is_answered = not message.get("more_body", False)

    def _response_head(self, status: int, headers: list[tuple[bytes, bytes]]) -> bytes:
        known = dict(headers)
        self._is_chunked = b"content-length" not in known
        if self._is_chunked:
            headers = [*headers, (b"transfer-encoding", b"chunked")]
        self._is_last |= self._is_chunked or b"connection" in known
        closing = [(b"connection", b"close")] * (self._is_last and b"connection" not in known)
        lines = list(map(b": ".join, (*headers, *self._config.response_headers("h11"), *closing)))
        head = b"HTTP/1.1 %d \r\n%b\r\n\r\n" % (status, b"\r\n".join(lines))
        if not head.count(b"\r") == head.count(b"\n") == len(lines) + 2:
            raise ValueError("a response header contains a line break")
        return head
