"""Calls a node's HTTP API: `POST /v1/OPERATION` with a bearer token."""

from __future__ import annotations

import re
import socket
import ssl
import time
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import aclosing, closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

import anyio
import httpx2

from hive.api.errors import from_plain
from hive.authorities import accepting_private_authorities, client_context
from hive.client.event_stream import PageCollector, stream_path
from hive.client.faults import closed
from hive.client.remote import CONNECT_S, PATIENCE_S_MAX
from hive.client.requests import Token, to_json
from hive.client.watching import STREAM_SILENCE_S, AsyncPages, Pages, jitter
from hive.errors import ConfigError, TransportError, Unauthenticated

READ_S: Final = 300
RETRY_S_MAX: Final = 30
"""The most that the pauses between the attempts of a shed call add up to."""
KEEP_ALIVE_S: Final = 2
"""Shorter than the server's idle timeout, so that no request races a closing connection."""
_WATCH_POOL: Final = {"limits": httpx2.Limits(max_connections=None, keepalive_expiry=KEEP_ALIVE_S)}
"""Each stream or long poll holds a connection, so they do not share the pool of other calls."""
PROBE_S: Final = 1
_READINESS: Final = {200: True, 503: False}
_TOKEN: Final = re.compile(r"\w+|[\w-]+\.[\w-]+\.[\w-]*", re.ASCII)
"""One of hive's own, or a JWT."""
_WORD: Final = re.compile(r"\w+", re.ASCII)


class NotSent(TransportError):
    """No connection was made, so the request had no effect."""


class _Retries:
    """Decides whether to repeat a call. A node sends `Retry-After` only if it did not run it."""

    def __init__(self, timeout: httpx2.Timeout) -> None:
        self._left_s = min(RETRY_S_MAX, timeout.read or RETRY_S_MAX)

    def pause_s(self, response: httpx2.Response) -> float | None:
        """The pause before the next attempt; None if the response is final."""
        if response.status_code not in (429, 503):
            return None
        try:
            pause_s = max(1, int(response.headers["retry-after"])) + jitter() / 2
            error = from_plain(response.json())
        except AttributeError, KeyError, TypeError, ValueError:
            return None  # another error, or a proxy's: the call may have run
        self._left_s -= pause_s
        return pause_s if error.is_retryable and self._left_s > 0 else None


class HttpLink:
    """The synchronous connection pool; threads may share it."""

    def __init__(self, options: Mapping[str, Any]) -> None:
        self._http = httpx2.Client(**options)
        self._watch_http = httpx2.Client(**{**options, **_WATCH_POOL})
        self._streams: dict[PageCollector, socket.socket | None] = {}
        """Each stream's socket, once its response has begun."""

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        http = self._watch_http if verb == "changes" and arguments.get("wait_s") else self._http
        retries = _Retries(http.timeout)
        while True:
            with _transport_errors(http):
                response = http.post(_path(verb), content=to_json(verb, arguments))
            if (pause_s := retries.pause_s(response)) is None:
                return _result(response)
            time.sleep(pause_s)

    def is_ready(self, *, for_reads: bool) -> bool | None:
        """Whether the node is ready; None if its probe gives no answer."""
        path = "/readyz?for=reads" if for_reads else "/readyz"
        try:
            with _transport_errors(self._http):
                response = self._http.get(path, auth=None, timeout=PROBE_S)
        except TransportError:
            return None
        return _READINESS.get(response.status_code)

    def stream(self, arguments: Mapping[str, Any]) -> Pages | None:
        """The pages of the change stream; None if the watch must poll."""
        path = stream_path(arguments)
        return self._pages(path) if path else None

    def _pages(self, path: str) -> Pages:
        pages = PageCollector()
        self._streams[pages] = None
        try:
            with _transport_errors(self._watch_http):
                request = _stream_request(self._watch_http, path)
                response = self._watch_http.send(request, stream=True)
                with closing(response):
                    if not response.is_success:
                        response.read()
                        _result(response)
                    if network := response.extensions.get("network_stream"):
                        self._streams[pages] = network.get_extra_info("socket")
                    events = httpx2.EventSource(response, max_event_size=None)
                    yield from filter(None, map(pages.add, events))
        finally:
            del self._streams[pages]

    def close(self) -> None:
        """Closes the connections. Only a shutdown wakes a thread that waits for a stream."""
        for connection in filter(None, list(self._streams.values())):
            with suppress(OSError):  # the node was first
                # `SSLSocket.shutdown` would drop the TLS state that the other thread is using.
                socket.socket.shutdown(connection, socket.SHUT_RDWR)
        self._http.close()
        self._watch_http.close()


class AsyncHttpLink:
    """The connection pool for asyncio and trio."""

    def __init__(self, options: Mapping[str, Any]) -> None:
        self._http = httpx2.AsyncClient(**options)
        self._watch_http = httpx2.AsyncClient(**{**options, **_WATCH_POOL})

    async def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        http = self._watch_http if verb == "changes" and arguments.get("wait_s") else self._http
        retries = _Retries(http.timeout)
        while True:
            with _transport_errors(http):
                response = await http.post(_path(verb), content=to_json(verb, arguments))
            if (pause_s := retries.pause_s(response)) is None:
                return _result(response)
            await anyio.sleep(pause_s)

    async def is_ready(self, *, for_reads: bool) -> bool | None:
        """Whether the node is ready; None if its probe gives no answer."""
        path = "/readyz?for=reads" if for_reads else "/readyz"
        try:
            with _transport_errors(self._http):
                response = await self._http.get(path, auth=None, timeout=PROBE_S)
        except TransportError:
            return None
        return _READINESS.get(response.status_code)

    def stream(self, arguments: Mapping[str, Any]) -> AsyncPages | None:
        """The pages of the change stream; None if the watch must poll."""
        path = stream_path(arguments)
        return self._pages(path) if path else None

    async def _pages(self, path: str) -> AsyncPages:
        pages = PageCollector()
        with _transport_errors(self._watch_http):
            request = _stream_request(self._watch_http, path)
            async with aclosing(await self._watch_http.send(request, stream=True)) as response:
                if not response.is_success:
                    await response.aread()
                    _result(response)
                events = aiter(httpx2.EventSource(response, max_event_size=None))
                try:
                    async for event in events:
                        if page := pages.add(event):
                            yield page
                finally:
                    await _unwind(events)

    async def aclose(self) -> None:
        """Closes the connections."""
        await self._http.aclose()
        await self._watch_http.aclose()


def http_options(
    url: str, token: Token | None, patience_s: float | None, ca_file: Path | str | None
) -> dict[str, Any]:
    """The validated settings of either link. Redirects are never followed."""
    hint = "write it like http://127.0.0.1:7480"
    try:
        parsed = httpx2.URL(url.rstrip("/").removesuffix("/v1"))
    except httpx2.InvalidURL as error:
        raise ConfigError(f"invalid URL: {error}", hint=hint) from None
    if parsed.scheme not in ("http", "https") or not parsed.host or parsed.userinfo or parsed.query:
        raise ConfigError("the URL must be http or https, without user or query", hint=hint)
    fixed = {} if callable(token) else {"Authorization": _bearer(token)}
    try:
        verify = client_context(ca_file) if ca_file else None
    except OSError as error:
        raise ConfigError(f"{ca_file} cannot be loaded: {error}", hint="give a PEM file") from None
    if parsed.scheme == "http":  # unused, so skip the 80 ms of loading the system's authorities
        verify = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    wait_s = READ_S if patience_s is None else min(patience_s, PATIENCE_S_MAX)
    is_local = parsed.host in ("localhost", "::1") or parsed.host.startswith("127.")
    return {
        "base_url": parsed,
        "headers": {**fixed, "Content-Type": "application/json", "Prefer": f"wait={READ_S}"},
        "auth": partial(_with_current_token, token) if callable(token) else None,
        "timeout": httpx2.Timeout(wait_s, connect=min(wait_s, CONNECT_S)),
        "limits": httpx2.Limits(max_connections=32, keepalive_expiry=KEEP_ALIVE_S),
        "verify": verify
        or accepting_private_authorities(httpx2.create_ssl_context(trust_env=not is_local)),
        # A proxy from the environment would see the token of a plain HTTP request.
        "trust_env": parsed.scheme == "https" and not is_local,
    }


def _bearer(token: object) -> str:
    if not (isinstance(token, str) and _TOKEN.fullmatch(token.strip())):
        hint = "pass token= (for `hive mcp`, set HIVE_TOKEN), from `hive token create --agent NAME`"
        raise Unauthenticated("a URL needs a valid token", hint=hint)
    return f"Bearer {token.strip()}"


def _with_current_token(token: Callable[[], str], request: httpx2.Request) -> httpx2.Request:
    request.headers["Authorization"] = _bearer(token())
    return request


async def _unwind(events: AsyncIterator[httpx2.ServerSentEvent]) -> None:
    """Ends httpx's nested generators by cancelling a read. `aclose` would end only the first."""
    with anyio.CancelScope() as scope, suppress(httpx2.HTTPError):
        scope.cancel()
        async for _ in events:
            pass


def _stream_request(http: httpx2.Client | httpx2.AsyncClient, path: str) -> httpx2.Request:
    timeout = httpx2.Timeout(STREAM_SILENCE_S, connect=CONNECT_S)
    headers = {"Accept": "text/event-stream", "Accept-Encoding": "identity"}
    return http.build_request("GET", path, headers=headers, timeout=timeout)


def _path(verb: str) -> str:
    if not _WORD.fullmatch(verb):
        raise ConfigError(f"unknown operation {verb!r}", hint="see `capabilities`")
    return f"/v1/{verb}"


@contextmanager
def _transport_errors(http: httpx2.Client | httpx2.AsyncClient) -> Iterator[None]:
    if http.is_closed:
        raise closed()
    try:
        yield
    except httpx2.HTTPError as error:
        is_unsent = isinstance(error, httpx2.ConnectError | httpx2.ConnectTimeout)
        raise (NotSent if is_unsent else TransportError)(
            f"the request to {http.base_url} failed: {str(error) or type(error).__name__}",
            hint="check that the node is running and serves HTTP at this address",
        ) from None


def _result(response: httpx2.Response) -> dict[str, Any]:
    try:
        body = response.json()
    except ValueError:
        body = None
    if isinstance(body, dict):
        if response.is_success:
            return body
        if isinstance(body.get("code"), str) and "detail" in body:
            raise from_plain(body)
    raise TransportError(
        f"{response.url} returned HTTP {response.status_code} and no hive response",
        hint="check the URL and any proxy in front of the node",
    )
