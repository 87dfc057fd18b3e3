"""The checks before every route, in order: Host, Origin, token, room, rate, body size and time.

A route runs only once its whole body has arrived, so a broken upload writes nothing.
"""

from __future__ import annotations

import math
import re
from collections.abc import Collection, Mapping
from contextlib import nullcontext
from functools import partial
from typing import Final

import trio
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from hive.api.calls.call import Caller
from hive.api.calls.schema import ECHO_MAX
from hive.api.service import Api
from hive.errors import (
    DeltaTooLarge,
    HiveError,
    NotPermitted,
    ResourceError,
    TransportError,
    Unauthenticated,
)
from hive.node.concurrency.answer_budget import Claim
from hive.node.concurrency.byte_budget import ByteBudget, Reservation
from hive.node.concurrency.turns import Overloaded
from hive.node.node import Node
from hive.protocol.limits.token_bucket import TokenBuckets
from hive.server.errors import REQUEST_BYTES_MAX, internal_error
from hive.server.http.admission import WATCH_PATHS, Admission
from hive.server.http.direct import BODY_BUFFERED, STREAM_PATH
from hive.server.http.events import EVENT_STREAM, as_event_stream
from hive.server.http.oauth import challenge
from hive.server.http.problems import Rejected, problem
from hive.server.large_answers import LargeAnswer

BODY_S: Final = 10
LINGER_S: Final = 2
PUBLIC_BODY_BYTES_MAX: Final = 64 * 1_024
SMALL_BODY_BYTES: Final = 256 * 1_024
"""A larger body waits for room before it is read, and counts until its call has ended."""
BODIES_BYTES: Final = 64 * 2**20
BODIES_SHARE_BYTES: Final = 16 * 2**20
BUCKET_COUNT_MAX: Final = 4_096
FAILURE_BURST_COUNT: Final = 100
FAILURE_REFILL_US: Final = 100_000
FAILURE_DELAY_S: Final = 1
"""A 429 costs the node as much as a 401, so only a delay slows a client that retries in a loop."""

_NEVER_WAITING: Final = ("/v1/forget", "/v1/context", *WATCH_PATHS)
"""Forgets and hooks are urgent, and a watch would keep its bytes for long."""
_HOST: Final = re.compile(r"(?:\[([0-9a-f:.]+)\]|([\w.-]+))(?::\d{1,5})?", re.ASCII)
_CHECKED: Final = {
    name.encode(): name for name in ("host", "origin", "authorization", "content-length", "accept")
}
_DEFAULT_HEADERS: Final = {
    b"cache-control": b"no-store",
    b"x-content-type-options": b"nosniff",
    b"content-security-policy": b"default-src 'none'; frame-ancestors 'none'",
}


class Guard:
    """ASGI middleware. Outside the `public` path segments it sets `request.auth` to the caller."""

    def __init__(self, app: ASGIApp, api: Api, public: Collection[str]) -> None:
        self._app, self._api, self._public = app, api, public
        names = [name.lower() for name in api.node.settings.http_hosts]
        self._hosts = {"localhost", "127.0.0.1", "::1", *names}
        self._origins = {f"https://{name}" for name in names}
        self._rate = api.node.settings.http_requests_per_s
        self._buckets = TokenBuckets[str](self._rate, 10**6 // self._rate, BUCKET_COUNT_MAX)
        self._failures = TokenBuckets[str](FAILURE_BURST_COUNT, FAILURE_REFILL_US, BUCKET_COUNT_MAX)
        self._bodies = ByteBudget(BODIES_BYTES, BODIES_SHARE_BYTES)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await self._serve(self._app, scope, receive, send)

    def around(self, app: ASGIApp) -> ASGIApp:
        """Guards a second application. Requests to both count against the same limits."""
        return partial(self._serve, app)

    async def _serve(self, app: ASGIApp, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await send({"type": "websocket.close"})
            return
        exchange, headers = _Exchange(scope, receive, send), _checked_headers(scope)
        try:
            self._check_host_and_origin(scope, headers)
            if scope["path"][1:].partition("/")[0] in self._public:
                account, limit = scope["client"][0], PUBLIC_BODY_BYTES_MAX
            else:
                scope["auth"] = await self._authenticate(scope, headers)
                account, limit = scope["auth"].agent.hex(), REQUEST_BYTES_MAX
            is_exempt = "auth" not in scope or scope["path"] == "/metrics"
            with nullcontext() if is_exempt else Admission(self._api.node, account, scope):
                self._check_rate(account)
                room = Reservation(self._bodies, account)
                try:
                    await exchange.read_body(int(headers.get("content-length", 0)), limit, room)
                    await exchange.respond(self._api.node, app, scope)
                finally:
                    self._bodies.shrink(room, 0)
        except (HiveError, Rejected) as error:
            if isinstance(error, Overloaded):
                self._api.node.driver.metrics.counts["http_calls_shed"] += 1
                scope["state"]["connection"].is_last_request = True
            is_401 = isinstance(error, Unauthenticated)
            response = problem(error, challenge(self._api, scope) if is_401 else None)
            cause = error.error if isinstance(error, Rejected) else error
            wants_events = scope["path"] == STREAM_PATH and EVENT_STREAM in _accepted(headers)
            if wants_events and cause.is_retryable:
                response = as_event_stream(response)
            await exchange.fail(response)
        except Exception as defect:  # noqa: BLE001 (reported to the client and the log)
            await exchange.fail(problem(internal_error(self._api.node.log, defect)))

    def _check_host_and_origin(self, scope: Scope, headers: Mapping[str, str]) -> None:
        host, origin = headers.get("host", "").lower(), headers.get("origin")
        match = _HOST.fullmatch(host)
        if not match or (match[1] or match[2]) not in (*self._hosts, scope["server"][0]):
            hint = "the operator can add the name to http_hosts"
            raise Rejected(421, NotPermitted(f"unknown Host {host[:ECHO_MAX]!r}", hint=hint))
        if origin not in (None, f"{scope['scheme']}://{host}", f"https://{host}", *self._origins):
            raise NotPermitted(
                "the request has a foreign Origin", hint="other sites' pages may not call a node"
            )

    async def _authenticate(self, scope: Scope, headers: Mapping[str, str]) -> Caller:
        """Limits failures by address. A valid token always passes: clients may share a proxy."""
        try:
            return await self._api.sign_in(_bearer_token(headers))
        except Unauthenticated as error:
            if self._failures.take(scope["client"][0], int(trio.current_time() * 10**6)):
                raise
            if not scope["state"]["connection"].is_authenticated:  # the listener can evict it
                await trio.sleep(FAILURE_DELAY_S)
            message = f"{error}; too many such requests from this address"
            raise Rejected(429, Unauthenticated(message, hint=error.hint)) from None

    def _check_rate(self, account: str) -> None:
        if not self._buckets.take(account, int(trio.current_time() * 10**6)):
            hint = "retry in a second; the operator can raise http_requests_per_s"
            raise Rejected(429, ResourceError(f"more than {self._rate} requests/s", hint=hint))


def _checked_headers(scope: Scope) -> dict[str, str]:
    """The first value of each header that the guard reads."""
    pairs = reversed(scope["headers"])
    return {_CHECKED[name]: value.decode("latin-1") for name, value in pairs if name in _CHECKED}


def _accepted(headers: Mapping[str, str]) -> list[str]:
    """The media types in `Accept`, without their parameters."""
    ranges = headers.get("accept", "").lower().split(",")
    return [media_range.partition(";")[0].strip() for media_range in ranges]


def _bearer_token(headers: Mapping[str, str]) -> str:
    scheme, _, token = headers.get("authorization", "").partition(" ")
    if scheme.lower() != "bearer":
        raise Unauthenticated(
            "the request has no bearer token",
            hint="send `Authorization: Bearer TOKEN`, with a token from `hive token create`",
        )
    return token


class _Exchange:
    """One request and its response."""

    def __init__(self, scope: Scope, receive: Receive, send: Send) -> None:
        self._connection = scope["state"]["connection"]
        self._is_http1 = scope["http_version"].startswith("1")
        self._is_buffered = scope.get(BODY_BUFFERED, False)
        self._receive, self._send = receive, send
        self._body: bytes | None = None
        self._has_more = True
        self._has_responded = False
        self._path: str = scope["path"]

    async def read_body(self, announced: int, limit: int, room: Reservation) -> None:
        body = bytearray()
        with nullcontext() if self._is_buffered else trio.move_on_after(BODY_S) as timeout:
            while (size := max(announced, len(body))) <= limit:
                if not self._has_more:
                    self._body = bytes(body)
                    return
                is_large = size > SMALL_BODY_BYTES and not self._path.startswith(_NEVER_WAITING)
                if is_large and timeout and not room.size:
                    timeout.deadline = math.inf
                    await self._reserve(room, announced if size == announced else limit)
                    timeout.deadline = trio.current_time() + BODY_S
                message = await self._next()
                if message["type"] == "http.disconnect":
                    raise Rejected(400, TransportError("the request body is incomplete"))
                body += message["body"]
            raise DeltaTooLarge(f"the request exceeds {limit} bytes", hint="send smaller batches")
        message_text = f"the request body did not arrive within {BODY_S} s"
        raise Rejected(408, TransportError(message_text, hint="send smaller batches"))

    async def _reserve(self, room: Reservation, size: int) -> None:
        """In HTTP/2, an unread body would also block the other requests of its connection."""
        if self._is_http1:
            await room.budget.reserve(room, size, self._connection.has_hung_up)
        elif not room.budget.try_reserve(room, size):
            raise Overloaded("too many large requests are in progress", is_over_share=True)

    async def respond(self, node: Node, app: ASGIApp, scope: Scope) -> None:
        """Sends a large body after the route has returned, and so has released its copies."""
        large: LargeAnswer | None = None

        async def send(message: Message) -> None:
            nonlocal large
            if claim.size and message.get("body") and not message.get("more_body"):
                large = LargeAnswer(node, claim, message["body"])
            else:
                await self.send(message)

        with Claim(node.answer_budget) as claim:
            await app(scope, self.receive, send)
            if large:
                await large.send(self._send_chunk)
                await self.send({"type": "http.response.body"})

    async def _send_chunk(self, chunk: bytes) -> None:
        await self.send({"type": "http.response.body", "body": chunk, "more_body": True})

    async def _next(self) -> Message:
        message = await self._receive()
        self._has_more = message.get("more_body", False)
        return message

    async def receive(self) -> Message:
        body, self._body = self._body, None
        return await self._receive() if body is None else {"type": "http.request", "body": body}

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            self._has_responded = True
            own = dict(message["headers"])
            defaults = [each for each in _DEFAULT_HEADERS.items() if each[0] not in own]
            is_last = self._connection.is_last_request or self._connection.is_draining
            if is_last and self._is_http1:
                defaults.append((b"connection", b"close"))
            message["headers"] = [*message["headers"], *defaults]
        await self._send(message)

    async def fail(self, response: Response) -> None:
        """Responds at once, then discards the unread body: closing on it would lose the reply."""
        if self._has_responded:
            self._connection.abort()
            return
        start = {"status": response.status_code, "headers": response.raw_headers}
        await self.send({"type": "http.response.start", **start})
        await self.send({"type": "http.response.body", "body": response.body, "more_body": True})
        with trio.move_on_after(LINGER_S) if self._has_more else nullcontext():
            while self._has_more:
                await self._next()
        if self._has_more:
            self._connection.abort()
        else:
            await self.send({"type": "http.response.body"})
