"""Opens and closes the dashboard's loopback port when the operator asks."""

from __future__ import annotations

from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Final

import trio

from hive.api.admin.dashboard import HOSTS, DashboardLink
from hive.errors import StateError, TransportError
from hive.files import replace_file
from hive.node.node import Node
from hive.server.dashboard.tokens import DashboardTokens

PORT_FILE: Final = "dashboard.port"
"""The last port, so that bookmarks and open tabs work with the next link."""


async def serve(node: Node, *, task_status: trio.TaskStatus[None]) -> None:
    """Makes `dashboard_open` available until cancelled. No port is open before it is called."""
    async with trio.open_nursery() as nursery:
        HOSTS[node] = _Host(node, nursery)
        try:
            task_status.started()
            await trio.sleep_forever()
        finally:
            del HOSTS[node]


class _Host:
    def __init__(self, node: Node, nursery: trio.Nursery) -> None:
        self._node, self._nursery = node, nursery
        self._tokens = DashboardTokens()
        self._lock = trio.Lock()
        self._scope, self._stopped = trio.CancelScope(), trio.Event()
        self._url = ""

    async def open(self, port: int, lifetime_s: int) -> DashboardLink:
        async with self._lock:
            if not self._url:
                self._url = await self._start(port)
                await self._save_port()
            elif port and not self._url.endswith(f":{port}"):
                raise StateError(
                    f"the dashboard is already served at {self._url}",
                    hint="leave out --port, or run `hive dashboard --close` first",
                )
            token, code, expires_at_ms = self._tokens.issue(lifetime_s)
            self._node.log.write("info", "dashboard_token_issued", expires_at_ms=expires_at_ms)
            return {
                "url": f"{self._url}/#token={token}",
                "launch_url": f"{self._url}/#code={code}",
                "token": token,
                "expires_at_ms": expires_at_ms,
            }

    async def close(self) -> bool:
        async with self._lock:
            if not self._url:
                return False
            self._url = ""
            self._tokens.revoke_all()
            self._scope.cancel()
            await self._stopped.wait()
            return True

    async def _start(self, port: int) -> str:
        """Listens on the given port, or else on the last one, or else on a free one."""
        path = self._node.home.path / PORT_FILE
        if not port and (last := await trio.to_thread.run_sync(_last_port, path)):
            with suppress(TransportError):  # another program has taken it
                return str(await self._nursery.start(self._listen, last))
        try:
            return str(await self._nursery.start(self._listen, port))
        except TransportError as error:
            raise TransportError(str(error), hint="choose another --port") from None

    async def _save_port(self) -> None:
        """The dashboard must also open on a full or read-only disk."""
        port = self._url.rpartition(":")[2].encode()
        try:
            await trio.to_thread.run_sync(replace_file, self._node.home.path / PORT_FILE, port)
        except OSError as error:
            self._node.log.write("warning", "dashboard_port_not_saved", reason=error.strerror)

    async def _listen(self, port: int, *, task_status: trio.TaskStatus[str]) -> None:
        # Importing the HTTP stack takes seconds, which would stall gossip on the event loop.
        await trio.to_thread.run_sync(import_module, "hive.server.dashboard.app")
        from hive.server.dashboard import app

        self._stopped = trio.Event()
        try:
            with trio.CancelScope() as self._scope:
                await app.serve(self._node, port, self._tokens, task_status)
        finally:
            self._stopped.set()


def _last_port(path: Path) -> int:
    """0 if none was saved, or if the file is damaged."""
    try:
        port = int(path.read_bytes())
    except OSError, ValueError:
        return 0
    return port if 0 < port <= 65_535 else 0
