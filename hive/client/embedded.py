"""A node in this process: opens the store itself, runs the whole peer, listens nowhere."""

from __future__ import annotations

import atexit
import contextlib
import sys
import threading
from collections.abc import Mapping
from typing import Any

import trio

from hive.api.service import Api
from hive.api.tasks import start_tasks
from hive.client.faults import closed, closed_early
from hive.client.requests import AS_OPERATOR, Credentials, with_plain_times
from hive.custody.passphrase import Passphrase
from hive.errors import innermost
from hive.memory.stored_text import plain
from hive.node.config import NodeConfig
from hive.node.home import Home
from hive.node.node import running
from hive.node.reporting.logs import Log


class Embedded:
    """Runs a node in a thread of its own until closed, at the latest when the program ends."""

    holds_store = True

    def __init__(
        self,
        home: Home,
        passphrase: Passphrase | None,
        credentials: Credentials = AS_OPERATOR,
        *,
        online: NodeConfig | None = None,
    ) -> None:
        """With `online` settings, the node also listens and connects to its peers."""
        self._online = online
        self._credentials = credentials
        self._home = home
        self._passphrase = passphrase
        self._ready = threading.Event()
        self._api: Api | None = None
        self._token: trio.lowlevel.TrioToken | None = None
        self._stop: trio.Event | None = None
        self._failure: BaseException | None = None
        # as a daemon: Python waits for other threads before it calls what is registered for its end
        self._thread = threading.Thread(target=self._run, name="hive-embedded", daemon=True)
        atexit.register(self.close)
        self._thread.start()
        try:
            self._ready.wait()
        except KeyboardInterrupt:
            self._ready.wait()  # nobody will have this node to close it, and its thread would stay
            self.close()
            raise
        if self._failure is not None:
            self._finish()

    def _run(self) -> None:
        try:
            trio.run(self._main)
        except BaseException as error:  # noqa: BLE001 (raised where the node was made or is closed)
            self._failure = error
        finally:
            self._ready.set()

    async def _main(self) -> None:
        settings = self._online or self._home.settings()
        log = Log(sys.stderr, "error")
        async with running(
            self._home, settings, self._passphrase, is_online=self._online is not None, log=log
        ) as node:
            if self._online:
                start_tasks(node)
            self._api, self._stop = Api(node), trio.Event()
            self._token = trio.lowlevel.current_trio_token()
            self._ready.set()
            await self._stop.wait()

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs a verb in the node's thread."""
        assert self._token is not None
        arguments = with_plain_times(arguments)
        try:
            return trio.from_thread.run(self._call, verb, arguments, trio_token=self._token)
        except trio.RunFinishedError:
            raise closed() from self._failure
        except trio.Cancelled:  # of the node's own run, which nobody outside knows
            raise closed_early() from None

    async def _call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        assert self._api is not None
        caller = self._api.identify(self._credentials.token, self._credentials.agent)
        result: dict[str, Any] = plain(await self._api.call(verb, arguments, caller))
        return result

    def close(self) -> None:
        """Stops the node and waits until everything is on disk."""
        if self._token is not None and self._stop is not None:
            with contextlib.suppress(trio.RunFinishedError):
                self._token.run_sync_soon(self._stop.set)
        self._finish()

    def _finish(self) -> None:
        """Waits for the thread; raises what ended it, if anything did."""
        self._thread.join()
        atexit.unregister(self.close)  # not before: somebody may interrupt the wait
        if self._failure is not None:
            raise innermost(self._failure)
