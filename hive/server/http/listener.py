"""Accepts HTTP connections and hands each to hypercorn.

`hypercorn.trio.serve` is not used: it accepts connections without limit, and an exception in one
of them ends the server. Either would stop the node that shares the process. It also has no send
timeout. The classes used instead are not public API, so pyproject.toml allows only one minor
version of hypercorn.
"""

from __future__ import annotations

import socket
import ssl
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Any, Final, cast

import trio
from hypercorn.app_wrappers import ASGIWrapper
from hypercorn.config import Config
from hypercorn.trio.worker_context import WorkerContext
from hypercorn.typing import ConnectionState
from starlette.types import ASGIApp

from hive.addresses import format_address, parse_address
from hive.api.service import Api
from hive.errors import ConfigError, TransportError
from hive.node import clocks
from hive.node.config import require_protected_http
from hive.node.node import Node
from hive.paths import read_path
from hive.server.control import BACKLOG_COUNT, LAST_ANSWERS_S
from hive.server.hangup import drop_unreachable_clients
from hive.server.http.app import open_app
from hive.server.http.connection import Connection, HttpServer
from hive.server.pending import PendingClients
from hive.trust.identity.tls import pem_validity_ms

IDLE_S: Final = 5
"""For the TLS handshake, and from a response to the end of the next request's headers."""

AppContext = AbstractAsyncContextManager[ASGIApp]


async def serve(node: Node, address: str = "", *, task_status: trio.TaskStatus[str]) -> None:
    """Serves at `address`, by default the `http` setting, until cancelled. Reports its URL."""
    tls = _tls_context(node)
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
    url = f"{'https' if tls else 'http'}://{format_address(listener.getsockname()[:2])}"
    async with trio.open_nursery() as nursery:
        with listener:
            server = _Server(node, tls, node.settings.http_idle_s or IDLE_S)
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
    def __init__(self, node: Node, tls: ssl.SSLContext | None, idle_s: int) -> None:
        self.stopping = trio.Event()
        self._log = node.log
        self._tls = tls
        self._slots = node.connections
        self._pending = PendingClients(
            self._slots.pending_limit, node.log, "http", self._slots.descriptor_min
        )
        self._connections: dict[Connection, None] = {}
        self._context = WorkerContext(None)
        self._config = Config.from_mapping(
            keep_alive_timeout=idle_s,
            ssl_handshake_timeout=IDLE_S,
            h11_max_incomplete_size=32 * 1_024,  # a JWT that lists its groups can have 24 KiB
            include_server_header=False,
            h2_max_concurrent_streams=1,  # so that the connection limit also bounds requests
        )

    def reload_certificate(self, node: Node) -> None:
        """New connections get the certificate in the files now, unless that one is unusable."""
        now_ms = clocks.read().wall_us // 1_000
        try:
            self._tls = _tls_context(node, valid_at_ms=now_ms)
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

    async def accept(self, listener: socket.socket) -> None:
        """Accepts connections until cancelled."""
        await self._pending.accept(listener, self._start)

    def _start(self, stream: trio.SocketStream) -> Connection:
        connection = Connection(stream, on_admitted=self._pending.discard)
        connection.is_last_request = self._pending.is_crowded  # until it has a slot
        self._connections[connection] = None
        self._nursery.start_soon(self._handle, connection)
        return connection

    async def _handle(self, connection: Connection) -> None:
        stream: Any = connection
        app, state = ASGIWrapper(cast("Any", self._app)), ConnectionState({"connection": stream})
        if self._tls:
            stream = trio.SSLStream(stream, self._tls, server_side=True, https_compatible=True)
        try:
            with connection.scope:
                await HttpServer(app, self._config, self._context, state, stream).run()
        except Exception as error:  # noqa: BLE001 (hypercorn raises on some malformed requests)
            self._log.write("warning", "http_connection_failed", reason=type(error).__name__)
        finally:
            connection.abort()
            del self._connections[connection]
            self._pending.discard(connection)
            self._slots.release(connection)


def _listen(address: str, is_protected: bool) -> socket.socket:
    host, port = parse_address(address)
    require_protected_http(address, is_protected)
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        bound = socket.create_server((host, port), family=family, backlog=BACKLOG_COUNT)
    except OSError as error:
        raise TransportError(
            f"cannot serve HTTP on {address}: {error.strerror}",
            hint="choose another address: `hive up --http HOST:PORT`",
        ) from None
    drop_unreachable_clients(bound)
    return bound


def _tls_context(node: Node, valid_at_ms: int | None = None) -> ssl.SSLContext | None:
    """Loads the certificate, and records its validity for the health checks."""
    settings = node.settings
    home = node.home.path
    if not (settings.http_cert_file or settings.http_key_file):
        return None
    certificate = read_path(settings.http_cert_file, home)
    key = read_path(settings.http_key_file or settings.http_cert_file, home)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    try:
        context.load_cert_chain(certificate, key, password="")  # never prompt
        validity = pem_validity_ms(certificate.read_bytes())
        if valid_at_ms is not None and not (validity and validity[0] <= valid_at_ms <= validity[1]):
            hint = "install a current certificate, or correct this machine's clock"
            raise ConfigError(f"the certificate {certificate} is not valid now", hint=hint)
    except OSError as error:
        raise ConfigError(
            f"cannot load the certificate {certificate} with the key {key}: {error.strerror}",
            hint="http_cert_file and http_key_file must be matching, unencrypted PEM files",
        ) from None
    node.metrics.http_certificate_ms = validity
    return context
