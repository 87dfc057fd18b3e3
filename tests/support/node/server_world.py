"""A node with its servers on real sockets, in a thread, so that tests can shorten its limits."""

import socket
import sys
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from http.client import HTTPResponse

import httpx2
import trio
from anyio.from_thread import start_blocking_portal

from hive import Client, connect, initialise
from hive.client.http import KEEP_ALIVE_S
from hive.node.home import Home
from hive.server import control
from hive.server.dashboard import server as dashboard
from hive.server.http import listener
from tests.support.node.node_world import Living, living

HIVE = [sys.executable, "-P", "-m", "hive.cli"]


@dataclass
class Served:
    living: Living
    home: str
    url: str
    token: str
    operator: Client
    http: httpx2.Client

    def token_of(self, name):
        """The token of a new agent that is confined to home/NAME."""
        actions = ["remember", "recall", "link", "supersede", "forget_own"]
        grants = [{"prefix": f"home/{name}", "actions": actions}]
        self.operator.agent_issue(name=name, capabilities=grants)
        return self.operator.token_create(agent=name)["token"]

    def raw(self, data=b""):
        connection = socket.create_connection(("127.0.0.1", self.http.base_url.port), 60)
        connection.sendall(data)
        return connection

    def head(self, operation, length):
        return (
            f"POST /v1/{operation} HTTP/1.1\r\nHost: localhost\r\n"
            f"Authorization: Bearer {self.token}\r\nContent-Length: {length}\r\n\r\n"
        ).encode()

    @property
    def rows(self):
        return self.living.node.store.last_row()


def status_on(connection):
    with HTTPResponse(connection) as response:
        response.begin()
        response.read()
        return response.status


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


def http_client(url, token):
    """An HTTP client that closes idle connections before the node does, to avoid a race."""
    limits = httpx2.Limits(keepalive_expiry=KEEP_ALIVE_S)
    return httpx2.Client(
        base_url=url, headers=bearer(token), timeout=120, limits=limits, trust_env=False
    )


@contextmanager
def serving(path, address="127.0.0.1:0", **settings):
    if not Home(path).exists:
        initialise(path, listen="127.0.0.1:0")

    @asynccontextmanager
    async def running():
        async with living(Home(path), **settings) as node, trio.open_nursery() as nursery:
            await nursery.start(control.serve, node.node)
            await nursery.start(dashboard.serve, node.node)
            yield node, await nursery.start(listener.serve, node.node, address)
            node.node.stop.set()
            nursery.cancel_scope.cancel()

    with start_blocking_portal("trio") as portal:
        manager = portal.wrap_async_context_manager(running())
        node, url = manager.__enter__()
        try:
            with connect(path) as operator:
                assert operator.capabilities()["can_write"]
                token = operator.token_create()["token"]
                with http_client(url, token) as http:
                    yield Served(node, str(path), url, token, operator, http)
        finally:
            manager.__exit__(None, None, None)
