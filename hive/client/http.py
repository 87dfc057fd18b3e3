"""Calls a node's HTTP API: `POST /v1/OPERATION` with a bearer token."""

from __future__ import annotations

import re
import ssl
import threading
import time
import traceback
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import aclosing, closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

import anyio
import httpx2

from hive.api.errors import from_plain
from hive.authorities import accepting_private_authorities, client_context
from hive.client.connections import CALL_COUNT_MAX, CONNECT_S
from hive.client.event_stream import PageCollector, stream_path
from hive.client.faults import closed, closed_early, is_from_signal_handler
from hive.client.http_limits import Deadline, WaitingSockets
from hive.client.loops import PerLoop
from hive.client.remote import PATIENCE_S_MAX
from hive.client.requests import Token, is_long_poll, to_json
from hive.client.watching import STREAM_SILENCE_S, AsyncPages, Pages, jitter
from hive.errors import ConfigError, StateError, TransportError, Unauthenticated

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

    def __init__(self, timeout: httpx2.Timeout, deadline: Deadline | None) -> None:
        self._left_s = min(RETRY_S_MAX, timeout.read or RETRY_S_MAX)
        self._deadline = deadline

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
        is_late = self._deadline is not None and self._deadline.left_s() <= pause_s
        return pause_s if error.is_retryable and self._left_s > 0 and not is_late else None


class _Endpoint:
    """What the sync and async links share."""

    def __init__(self, options: Mapping[str, Any], patience_s: float | None = None) -> None:
        """`patience_s` bounds a whole call. The timeouts in `options` bound each of its steps."""
        self._options = options
        self._patience_s = patience_s
        self._is_closed = False
        self._waiting = WaitingSockets()

    @contextmanager
    def _transport_errors(self) -> Iterator[None]:
        if self._is_closed:
            raise closed()
        try:
            yield
        except httpx2.HTTPError as error:
            explained = self._explained(error)
            raise explained from explained.__cause__
        except RuntimeError as error:
            if _programs_own(error):
                raise
            if self._is_closed:  # meanwhile, by another thread
                raise closed_early() from None
            if not threading.main_thread().is_alive():  # asyncio resolves names in a thread pool
                hint = "in an exit handler, use `connect` in place of `AsyncClient`"
                raise StateError(f"the program is ending: {error}", hint=hint) from None
            raise

    def _explained(self, error: httpx2.HTTPError) -> BaseException:
        if own := _programs_own(error):
            return own
        if self._is_closed:
            return closed_early()
        is_unsent = isinstance(error, httpx2.ConnectError | httpx2.ConnectTimeout)
        return (NotSent if is_unsent else TransportError)(
            f"the request to {self._options['base_url']} failed: "
            f"{str(error) or type(error).__name__}",
            hint="check that the node is running and serves HTTP at this address",
        )

    def close(self) -> None:
        """Refuses later calls, and ends the streams and long polls of all threads."""
        self._is_closed = True
        self._waiting.shut_down()


class HttpLink(_Endpoint):
    """The synchronous connection pool; threads may share it."""

    def __init__(self, options: Mapping[str, Any], patience_s: float | None = None) -> None:
        super().__init__(options, patience_s)
        self._http = httpx2.Client(**options)
        self._watch_http = httpx2.Client(**{**options, **_WATCH_POOL})

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        is_watch = is_long_poll(verb, arguments)
        http = self._watch_http if is_watch else self._http
        trace = self._waiting.trace if is_watch else None
        deadline = None if self._patience_s is None else Deadline(self._patience_s, http.timeout)
        retries = _Retries(http.timeout, deadline)
        while True:
            with self._transport_errors():
                request = _call_request(http, verb, arguments, deadline, trace)
                response = http.send(request, stream=deadline is not None)
                if deadline is not None:
                    deadline.read(response)
            if (pause_s := retries.pause_s(response)) is None:
                return _result(response)
            time.sleep(pause_s)

    def is_ready(self, *, for_reads: bool) -> bool | None:
        """Whether the node is ready; None if its probe gives no answer."""
        path = "/readyz?for=reads" if for_reads else "/readyz"
        try:
            with self._transport_errors():
                response = self._http.get(path, auth=None, timeout=PROBE_S)
        except TransportError:
            return None
        return _READINESS.get(response.status_code)

    def stream(self, arguments: Mapping[str, Any]) -> Pages | None:
        """The pages of the change stream; None if the watch must poll."""
        path = stream_path(arguments)
        return self._pages(path) if path else None

    def _pages(self, path: str) -> Pages:
        with self._transport_errors():
            request = _stream_request(self._watch_http, path, self._waiting.trace)
            with closing(self._watch_http.send(request, stream=True)) as response:
                if not response.is_success:
                    response.read()
                    _result(response)
                events = httpx2.EventSource(response, max_event_size=None)
                yield from filter(None, map(PageCollector().add, events))

    def close(self) -> None:
        """Closes the connections."""
        super().close()
        self._http.close()
        self._watch_http.close()


class AsyncHttpLink(_Endpoint):
    """A connection pool for each event loop, of asyncio or trio."""

    def __init__(self, options: Mapping[str, Any], patience_s: float | None = None) -> None:
        super().__init__(options, patience_s)
        close = httpx2.AsyncClient.aclose
        self._pools = PerLoop(partial(httpx2.AsyncClient, **options), close)
        self._watch_pools = PerLoop(
            partial(httpx2.AsyncClient, **{**options, **_WATCH_POOL}), close
        )

    async def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        if self._is_closed:
            raise closed()
        is_watch = is_long_poll(verb, arguments)
        http = await (self._watch_pools if is_watch else self._pools).get()
        trace = self._waiting.trace_async if is_watch else None
        deadline = None if self._patience_s is None else Deadline(self._patience_s, http.timeout)
        retries = _Retries(http.timeout, deadline)
        while True:
            with self._transport_errors():
                response = await http.send(_call_request(http, verb, arguments, deadline, trace))
            if (pause_s := retries.pause_s(response)) is None:
                return _result(response)
            await anyio.sleep(pause_s)

    async def is_ready(self, *, for_reads: bool) -> bool | None:
        """Whether the node is ready; None if its probe gives no answer."""
        path = "/readyz?for=reads" if for_reads else "/readyz"
        try:
            with self._transport_errors():
                http = await self._pools.get()
                response = await http.get(path, auth=None, timeout=PROBE_S)
        except TransportError:
            return None
        return _READINESS.get(response.status_code)

    def stream(self, arguments: Mapping[str, Any]) -> AsyncPages | None:
        """The pages of the change stream; None if the watch must poll."""
        path = stream_path(arguments)
        return self._pages(path) if path else None

    async def _pages(self, path: str) -> AsyncPages:
        pages = PageCollector()
        with self._transport_errors():
            http = await self._watch_pools.get()
            request = _stream_request(http, path, self._waiting.trace_async)
            async with aclosing(await http.send(request, stream=True)) as response:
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
        """Closes the connections. Idle ones of another event loop close with that loop."""
        self.close()
        await self._pools.aclose()
        await self._watch_pools.aclose()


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
        "limits": httpx2.Limits(max_connections=CALL_COUNT_MAX, keepalive_expiry=KEEP_ALIVE_S),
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


def _call_request(
    http: httpx2.Client | httpx2.AsyncClient,
    verb: str,
    arguments: Mapping[str, Any],
    deadline: Deadline | None,
    trace: object,
) -> httpx2.Request:
    request = http.build_request("POST", _path(verb), content=to_json(verb, arguments))
    if deadline is not None:
        request.extensions["timeout"] = deadline
    if trace is not None:
        request.extensions["trace"] = trace
    return request


def _stream_request(
    http: httpx2.Client | httpx2.AsyncClient, path: str, trace: object
) -> httpx2.Request:
    timeout = httpx2.Timeout(STREAM_SILENCE_S, connect=CONNECT_S)
    headers = {"Accept": "text/event-stream", "Accept-Encoding": "identity"}
    extensions = {"trace": trace}
    return http.build_request("GET", path, headers=headers, timeout=timeout, extensions=extensions)


def _path(verb: str) -> str:
    if not _WORD.fullmatch(verb):
        raise ConfigError(f"unknown operation {verb!r}", hint="see `capabilities`")
    return f"/v1/{verb}"


def _programs_own(error: Exception) -> BaseException | None:
    """The exception of the program's token function or signal handler, if that is the cause."""
    frames = (frame for frame, _ in traceback.walk_tb(error.__traceback__))
    if any(frame.f_code is _with_current_token.__code__ for frame in frames):
        return error
    wrapped = error.__cause__.args if error.__cause__ else ()  # httpcore's error has the socket's
    causes = [cause for cause in (error, *wrapped) if isinstance(cause, BaseException)]
    return next(filter(is_from_signal_handler, causes), None)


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
