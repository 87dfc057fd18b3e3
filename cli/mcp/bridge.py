"""Connects the stdio server to a node. It never opens the store, so several can run at once."""

from __future__ import annotations

import fcntl
import os
import socket
from contextlib import closing
from typing import Any

import trio

from hive.client.async_client import AsyncClient
from hive.client.remote import is_hung_up
from hive.errors import MalformedFrame, StateError, TransportError
from hive.node.config import absent
from hive.node.home import Home, initialise, require_names
from hive.node.logs import Log
from hive.server.mcp import stdio
from hive.server.mcp.server import make_server

from ..detached import start
from ..output import Failure
from ..session import Session


class LocalNode:
    """The node of a home. An idle connection to it shows at no cost whether it still runs."""

    def __init__(self, session: Session) -> None:
        self._session, self._home = session, Home(session.home)
        self._watch: socket.socket | None = None

    @property
    def is_running(self) -> bool:
        """Whether the node that `ensure` found is still there."""
        return self._watch is not None and not is_hung_up(self._watch)

    def ensure(self, agent: str, *, may_create: bool) -> None:
        """Creates the home and starts the node as needed, under a lock on the home directory."""
        if may_create:
            if not self._home.exists:
                require_names(agent or "me")
            self._home.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        elif not self._home.exists:
            raise absent(self._home.config_file)
        lock = os.open(self._home.path, os.O_RDONLY)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not (self._home.exists or self._home.store.exists()):
                self._create(agent or "me")
            if not self._connect():
                self._start()
        finally:
            os.close(lock)

    def _create(self, agent: str) -> None:
        secret, path = self._session.new_passphrase(), self._home.path
        initialise(path, agent_name=agent, listen="127.0.0.1:0", passphrase=secret)
        self._session.say(f"Created a hive home in {path}.")

    def _start(self) -> None:
        try:
            found = start(self._session, self._home.path / "node.log", ())
        except Failure as failure:
            if not self._connect():  # otherwise `hive up` was faster
                raise TransportError(failure.message, hint=failure.hint) from None
        else:
            self._session.say(f"Started the node (process {found['pid']}); `hive down` stops it.")
            self._connect()

    def _connect(self) -> bool:
        self.close()
        self._watch = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        if self._watch.connect_ex(str(self._home.socket)):
            self.close()
        return self._watch is not None

    def close(self) -> None:
        """Leaves the node running."""
        if self._watch:
            self._watch.close()
        self._watch = None


async def serve(session: Session, profile: str, agent: str, url: str | None) -> None:
    """Serves stdio as one agent. A local node that stops is started again by the next call."""
    token = os.environ.get("HIVE_TOKEN") or None
    client = AsyncClient(
        url or session.home,
        opens_store=False,
        token=token,
        agent=(agent or None) if token else agent,
        ca_file=os.environ.get("HIVE_CA_FILE"),
    )
    node, starting, org = LocalNode(session), trio.Lock(), ""

    async def call(_: object, name: str, arguments: dict[str, Any]) -> tuple[dict[str, Any], str]:
        nonlocal org
        async with starting:
            if not (url or node.is_running):
                org = ""
                await trio.to_thread.run_sync(lambda: node.ensure(agent, may_create=False))
            org = org or await _organisation(client)
        return await client.call(name, **arguments), org

    with closing(node):
        if not url:
            node.ensure(agent, may_create=not token)
        async with client:
            org = await _organisation(client)
            await stdio.serve(make_server(call, profile, Log()))


async def _organisation(client: AsyncClient) -> str:
    try:
        return (await client.capabilities())["org_id"]
    except MalformedFrame:
        hint = "stop it with `hive down`; `hive mcp` then starts the current version"
        raise StateError("the running node is too old for MCP", hint=hint) from None
