"""Nodes on real sockets, each in a thread of this process, driven through the CLI."""

import io
import json
import shlex
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import pytest
import trio
from click.testing import CliRunner

from cli.main import main
from hive.api.tasks import start_tasks
from hive.node import clocks
from hive.node.home import Home
from hive.node.node import running
from hive.node.reporting.logs import Log
from hive.server.control import serve
from tests.support.node.node_world import address, eventually


class World:
    """Each home is a folder named after its organisation or node."""

    def __init__(self, pool):
        self.pool, self.nodes, self._threads = pool, {}, {}

    def type(self, home, line, stdin=None):
        runner = CliRunner(env={"HIVE_HOME": home, "HIVE_PASSPHRASE_FD": None})
        return runner.invoke(main, shlex.split(line), input=stdin, catch_exceptions=False)

    def ask(self, home, line):
        done = self.type(home, f"{line} --json")
        assert done.exit_code == 0, done.output
        return json.loads(done.stdout)

    def fails(self, home, line, code, message):
        done = self.type(home, line)
        assert (done.exit_code, message in done.stderr) == (code, True), done.output

    def up(self, name):
        home, ready = Home(Path(name).absolute()), Future()

        async def run():
            log = Log(io.StringIO(), "debug")
            async with (
                running(home, home.settings(), None, is_online=True, log=log) as node,
                trio.open_nursery() as nursery,
            ):
                start_tasks(node)
                await nursery.start(serve, node)
                ready.set_result((node, trio.lowlevel.current_trio_token()))
                await node.stop.wait()
                nursery.cancel_scope.cancel()

        thread = self.pool.submit(trio.run, run)
        eventually(lambda: ready.done() or (thread.done() and thread.result()), "it starts", 90)
        self.nodes[name], token = ready.result()
        self._threads[name] = thread, token

    def down(self, *names):
        for name in names:
            self._threads[name][1].run_sync_soon(self.nodes.pop(name).stop.set)
        for name in names:
            self._threads.pop(name)[0].result()

    def settle(self):
        cores = [node.peer.core for node in self.nodes.values()]
        eventually(
            lambda: all(
                len(core.connected) >= len(cores) - 1
                and core.freshness.is_fresh(clocks.read())
                and core.trust.root.id == cores[0].trust.root.id
                for core in cores
            ),
            "all are connected and fresh",
            90,
        )

    def start(self, options=""):
        self.ask("acme", f"init --org acme --name acme-1 --listen {address()} {options}")
        self.up("acme")

    def apply(self, name, options="", sponsor="acme"):
        """Invites an organisation and sends its request: its join command and fingerprint."""
        invite = self.ask(sponsor, f"invite {name} --kind org {options}")["invite"]
        join = f"join {invite} --listen {address()} --no-wait"
        return join, self.ask(name, join)["fingerprint"]

    def enrol(self, name, options=""):
        join, fingerprint = self.apply(name, options)
        self.ask("acme", f"org approve {name} --fingerprint {fingerprint}")
        assert self.ask(name, join)["state"] == "approved"
        self.up(name)
        self.settle()

    def share(self, writer, reader, namespace):
        text = f"from {writer} in {namespace}"
        self.ask(writer, f"remember '{text}' -n {namespace}")
        eventually(lambda: text in self.type(reader, "log --json").stdout, text, 90)


@pytest.fixture
def world(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with ThreadPoolExecutor(8) as pool:
        made = World(pool)
        yield made
        made.down(*made.nodes)
