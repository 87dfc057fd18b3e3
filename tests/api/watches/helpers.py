"""Helpers that several test files of this package use."""

from contextlib import asynccontextmanager

import trio
import trio.lowlevel

from hive import HiveError, initialise
from hive.api.change_stream import ChangeStream
from hive.api.service import Api
from hive.node.home import Home
from tests.support.node.node_world import living


class Watcher:
    """Follows the feed by a stream or by long polls."""

    def __init__(self, api, token, arguments):
        self.api = api
        self.caller = api.authenticate(token)
        self.arguments = arguments
        self.cursor = ""
        self.changes = []
        self.page_count = 0
        self.error = None

    @property
    def texts(self):
        return [change["text"] for change in self.changes]

    async def receive(self, page):
        self.changes += page["changes"]
        self.cursor = page["cursor"]
        self.page_count += 1

    async def poll(self, wait_s=0):
        arguments = self.arguments | {"cursor": self.cursor, "wait_s": wait_s}
        await self.receive(await self.api.call("changes", arguments, self.caller))

    async def follow(self, wait_s, task_status):
        stream, first = await ChangeStream.open(self.api, self.arguments, self.caller)
        await self.receive(first)
        task_status.started()
        try:
            while wait_s:
                await self.poll(wait_s)
            await stream.follow(self.receive)
        except HiveError as error:
            self.error = error


class Site:
    def __init__(self, node, nursery):
        self.call = node.call
        self.api = Api(node.node)
        self.nursery = nursery

    async def token(self, name, *prefixes, **more):
        rights = [{"prefix": prefix, "actions": ["recall"]} for prefix in prefixes]
        await self.call("agent_issue", name=name, capabilities=rights)
        return (await self.call("token_create", agent=name, **more))["token"]

    async def watch(self, token, wait_s=0, **arguments):
        watcher = Watcher(self.api, token, arguments)
        await self.nursery.start(watcher.follow, wait_s)
        return watcher

    async def write(self, text, namespace="home/notes", **more):
        written = await self.call("remember", text=text, namespace=namespace, **more)
        await trio.sleep(0.05)
        return written["id"]


@asynccontextmanager
async def open_site(path):
    initialise(path / "home", listen="127.0.0.1:0")
    async with living(Home(path / "home"), is_online=False) as node, trio.open_nursery() as nursery:
        yield Site(node, nursery)
        nursery.cancel_scope.cancel()


async def disconnected(site, watches):
    """Watchers with a cursor, of which the node has no state, as after a restart."""
    watchers = []
    for number, arguments in enumerate(watches):
        watcher = Watcher(site.api, await site.token(f"agent-{number}", "home"), {})
        await watcher.poll()
        watcher.arguments = arguments | {"cursor": watcher.cursor}
        watchers.append(watcher)
    return watchers


async def write_tickets(site, count):
    items = [{"text": f"Ticket OPS-{at}00 is done", "key": f"{at}/"} for at in range(count)]
    return (await site.call("remember_many", items=items))["ids"]
