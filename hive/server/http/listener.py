"""Accepts HTTP connections and hands each to hypercorn.

`hypercorn.trio.serve` is not used: it accepts connections without limit, and an exception in one
of them ends the server. Either would stop the node that shares the process. It also has no send
timeout. The classes used instead are not public API, so pyproject.toml allows only one minor
version of hypercorn.
"""

from __future__ import annotations

import ipaddress
import os
import resource
import socket
import ssl
from contextlib import AbstractAsyncContextManager, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final, cast

import trio
from hypercorn.app_wrappers import ASGIWrapper
from hypercorn.config import Config
from hypercorn.trio.worker_context import WorkerContext
from hypercorn.typing import ConnectionState
from starlette.types import ASGIApp

from hive.api.service import Api
from hive.errors import ConfigError, TransportError
from hive.node import clocks
from hive.node.config import NodeConfig
from hive.node.node import Node
from hive.node.reporting.logs import Log
from hive.server.control import BACKLOG_COUNT, DESCRIPTOR_SHARE, LAST_ANSWERS_S
from hive.server.http.app import open_app
from hive.server.http.connection import Connection, server_class
from hive.transport.addresses import format_address, parse_address
from hive.trust.identity.tls import is_pem_valid_at

CONNECTION_COUNT_MAX: Final = 256
IDLE_S: Final = 5
"""For the TLS handshake, and from a response to the end of the next request's headers."""
ACCEPT_RETRY_S: Final = 0.1

AppContext = AbstractAsyncContextManager[ASGIApp]


async def serve(node: Node, address: str = "", *, task_status: trio.TaskStatus[str]) -> None:
    """Serves at `address`, by default the `http` setting, until cancelled. Reports its URL."""
    tls = _tls_context(node.settings, node.home.path)
    await serve_app(node, address or node.settings.http, open_app(Api(node)), tls, task_status)


async def serve_app(
    node: Node,
    address: str,
    app: AppContext,
    tls: ssl.SSLContext | None,
    task_status: trio.TaskStatus[str],
) -> None:
    """Like `serve`, for any application."""
    listener = _listen(address, bool(tls or node.settings.http_behind_proxy))
    url = f"{'https' if tls else 'http'}://{format_address(listener.socket.getsockname()[:2])}"
    async with trio.open_nursery() as nursery:
        with listener.socket:
            server = _Server(node.log, tls, node.settings.http_idle_s or IDLE_S)
            if tls:
                node.on_reload.append(partial(server.reload_certificate, node))
            with trio.CancelScope(shield=True):  # `run` ends only by `stopping`
                await nursery.start(server.run, app)
            try:
                node.log.write("info", "http_listening", url=url)
                task_status.started(url)
                await server.accept(listener)
            finally:
                server.stopping.set()


class _Server:
    def __init__(self, log: Log, tls: ssl.SSLContext | None, idle_s: int) -> None:
        self.stopping = trio.Event()
        self._log, self._tls = log, tls
        self._connections: dict[Connection, None] = {}
        self._context = WorkerContext(None)
        self._config = Config.from_mapping(
            keep_alive_timeout=idle_s,
            ssl_handshake_timeout=IDLE_S,
            h11_max_incomplete_size=32 * 1_024,  # a JWT that lists its groups can have 24 KiB
            include_server_header=False,
            h2_max_concurrent_streams=1,  # so that the connection limit also bounds requests
        )
        descriptors, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        self._count_max = CONNECTION_COUNT_MAX
        if descriptors != resource.RLIM_INFINITY:
            self._count_max = min(self._count_max, descriptors // DESCRIPTOR_SHARE)

    def reload_certificate(self, node: Node) -> None:
        """New connections get the certificate in the files now, unless that one is unusable."""
        now_ms = clocks.read().wall_us // 1_000
        try:
            self._tls = _tls_context(node.settings, node.home.path, valid_at_ms=now_ms)
        except ConfigError as error:
            hint = f"the previous certificate stays in use; {error.hint}"
            self._log.write("error", "http_certificate_refused", reason=str(error), hint=hint)
        else:
            self._log.write("info", "http_certificate_reloaded")

    async def run(self, opened: AppContext, *, task_status: trio.TaskStatus[None]) -> None:
        """Owns the connections. After `stopping`, running requests get a moment to finish."""
        with trio.CancelScope(shield=True):
            async with opened as app, trio.open_nursery() as self._nursery:
                self._app: ASGIApp = app
                task_status.started()
                await self.stopping.wait()
                await self._context.terminated.set()
                for connection in self._connections:
                    connection.close_when_idle()
                with trio.move_on_after(LAST_ANSWERS_S):
                    while self._connections:  # noqa: ASYNC110
                        await trio.sleep(0.01)
                for connection in self._connections:
                    connection.abort()

    async def accept(self, listener: trio.SocketListener) -> None:
        """Accepts connections until cancelled."""
        with socket.socket(fileno=os.dup(listener.socket.fileno())) as listening:
            listening.setblocking(False)
            while True:
                try:
                    self._add(Connection(await listener.accept()))
                    self._accept_waiting(listening)
                except OSError as error:
                    self._log.write("warning", "http_accept_failed", reason=str(error))
                    await trio.sleep(ACCEPT_RETRY_S)

    def _accept_waiting(self, listening: socket.socket) -> None:
        """Trio accepts one connection in each pass of the event loop. Under load that is too few,
        and calls would grow old in the kernel's queue, where they can be neither shed nor ordered.
        """
        with suppress(BlockingIOError, ConnectionAbortedError):
            while 2 * len(self._connections) < self._count_max:
                accepted, _ = listening.accept()
                self._add(Connection(trio.SocketStream(trio.socket.from_stdlib_socket(accepted))))

    def _add(self, connection: Connection) -> None:
        """At the limit, the oldest connection that has shown no token makes room."""
        self._connections[connection] = None
        # Idle keep-alive connections must leave room for new clients.
        connection.is_last_request = 4 * len(self._connections) > 3 * self._count_max
        if len(self._connections) > self._count_max:
            evicted = next(other for other in self._connections if not other.is_authenticated)
            evicted.abort()
            del self._connections[evicted]
            self._log.write("warning", "http_connection_limit", count=self._count_max)
        self._nursery.start_soon(self._handle, connection)

    async def _handle(self, connection: Connection) -> None:
        stream: Any = connection
        app, state = ASGIWrapper(cast("Any", self._app)), ConnectionState({"connection": stream})
        if self._tls:
            stream = trio.SSLStream(stream, self._tls, server_side=True, https_compatible=True)
        try:
            with connection.scope:
                await server_class()(app, self._config, self._context, state, stream).run()
        except Exception as error:  # noqa: BLE001 (hypercorn raises on some malformed requests)
            self._log.write("warning", "http_connection_failed", reason=type(error).__name__)
        finally:
            connection.abort()
            self._connections.pop(connection, None)


def _listen(address: str, is_protected: bool) -> trio.SocketListener:
    host, port = parse_address(address)
    if not (is_protected or ipaddress.ip_address(host).is_loopback):
        raise ConfigError(
            f"HTTP on {address} needs TLS, because it is not a loopback address",
            hint="set http_cert_file and http_key_file in config.toml, or set "
            "http_behind_proxy = true if a proxy terminates TLS",
        )
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        bound = socket.create_server((host, port), family=family, backlog=BACKLOG_COUNT)
    except OSError as error:
        raise TransportError(
            f"cannot serve HTTP on {address}: {error.strerror}",
            hint="choose another address: `hive up --http HOST:PORT`",
        ) from None
    return trio.SocketListener(trio.socket.from_stdlib_socket(bound))


def _tls_context(
    settings: NodeConfig, home: Path, valid_at_ms: int | None = None
) -> ssl.SSLContext | None:
    if not (settings.http_cert_file or settings.http_key_file):
        return None
    certificate = home / Path(settings.http_cert_file).expanduser()
    key = home / Path(settings.http_key_file or certificate).expanduser()
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    try:
        context.load_cert_chain(certificate, key, password="")  # never prompt
        if valid_at_ms is not None and not is_pem_valid_at(certificate.read_bytes(), valid_at_ms):
            hint = "install a current certificate, or correct this machine's clock"
            raise ConfigError(f"the certificate {certificate} is not valid now", hint=hint)
    except OSError as error:
        raise ConfigError(
            f"cannot load the certificate {certificate} with the key {key}: {error.strerror}",
            hint="http_cert_file and http_key_file must be matching, unencrypted PEM files",
        ) from None
    return context
