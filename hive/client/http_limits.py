"""Two ways to end an HTTP request that httpx lacks: one deadline, and closing from elsewhere."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from typing import Any, Final
from weakref import WeakKeyDictionary

import httpx2

_SHORTEST_S: Final = 0.001
"""A timeout of 0 would make the socket non-blocking."""


class Deadline(dict[str, float | None]):
    """A request's `timeout` extension, in which each step gets only the time that is left.

    httpx gives the whole timeout to each step: waiting for the pool, connecting, writing, reading.
    """

    def __init__(self, patience_s: float, steps: httpx2.Timeout) -> None:
        super().__init__(steps.as_dict())
        self._at_s = time.perf_counter() + patience_s

    def left_s(self) -> float:
        return self._at_s - time.perf_counter()

    def get(self, step: str, default: Any = None) -> Any:
        left_s = self._at_s - time.perf_counter()
        limit_s = self[step]
        if limit_s is not None and limit_s < left_s:
            return limit_s
        return left_s if left_s > _SHORTEST_S else _SHORTEST_S

    def read(self, response: httpx2.Response) -> None:
        """Reads and closes a streamed response. Raises `ReadTimeout` also if it keeps trickling."""
        with closing(response):
            assert isinstance(response.stream, httpx2.SyncByteStream)
            response.stream = _BoundedBody(response.stream, self)
            response.read()


class _BoundedBody(httpx2.SyncByteStream):
    def __init__(self, body: httpx2.SyncByteStream, deadline: Deadline) -> None:
        self._body = body
        self._deadline = deadline

    def __iter__(self) -> Iterator[bytes]:
        for chunk in self._body:
            if self._deadline.left_s() < 0:
                raise httpx2.ReadTimeout("timed out")
            yield chunk

    def close(self) -> None:
        self._body.close()


class WaitingSockets:
    """The sockets of streams and long polls. Only a shutdown wakes another thread that waits."""

    def __init__(self) -> None:
        self._sockets: WeakKeyDictionary[object, Any] = WeakKeyDictionary()
        self._is_shut_down = False

    def trace(self, event: str, details: Mapping[str, Any]) -> None:
        """A request's `trace` extension."""
        if event.endswith(("connect_tcp.complete", "start_tls.complete")):
            stream = details["return_value"]
            self._sockets[stream] = stream.get_extra_info("socket")
            if self._is_shut_down:
                self.shut_down()
        elif event.endswith("send_request_headers.started"):
            request = details["request"]
            if request.method != b"CONNECT":  # TLS follows the tunnel through a proxy
                request.extensions.pop("trace", None)  # later events would only cost time

    async def trace_async(self, event: str, details: Mapping[str, Any]) -> None:
        self.trace(event, details)

    def shut_down(self) -> None:
        self._is_shut_down = True
        for connection in filter(None, list(self._sockets.values())):
            # Through a copy, because a TLS socket would drop the state that its reader is using.
            with (
                suppress(OSError, ValueError),  # it is closed already
                socket.fromfd(connection.fileno(), socket.AF_INET, socket.SOCK_STREAM) as copy,
            ):
                copy.shutdown(socket.SHUT_RDWR)
