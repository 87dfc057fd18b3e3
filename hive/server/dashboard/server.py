"""Opens and closes the dashboard's loopback port when the operator asks."""

from __future__ import annotations

from importlib import import_module

import trio

from hive.api.admin.dashboard import HOSTS, DashboardLink
from hive.errors import StateError, TransportError
from hive.node.node import Node
from hive.server.dashboard.tokens import DashboardTokens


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
                try:
                    self._url = await self._nursery.start(self._listen, port)
                except TransportError as error:
                    raise TransportError(str(error), hint="choose another --port") from None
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
