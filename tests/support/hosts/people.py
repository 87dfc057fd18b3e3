"""People whose commands run in this process, each with a real node on loopback."""

import json
import re
import time
from contextlib import chdir

import trio

from cli.mcp.projects import open_project_async
from hive import connect
from hive.node import config
from hive.node.home import initialise
from hive.node.projects.repositories import repository_of
from hive.server.mcp.catalogue import recorded
from hive.server.mcp.server import Toolbox, Workspace
from hive.testbed.loopback import free_addresses
from tests.support.cli.shell import Laptop
from tests.support.hosts.repositories import repository

FINGERPRINT = re.compile(r"\w{4}(-\w{4}){5}")


def eventually(condition):
    for _ in range(480):
        if found := condition():
            return found
        time.sleep(0.25)
    raise AssertionError("the condition never held")


def texts_on_disk(folder, texts):
    contents = [each.read_bytes() for each in folder.rglob("*") if each.is_file()]
    return [text for text in texts if any(text.encode() in each for each in contents)]


class Person(Laptop):
    """Has a home and an agent `codex`, as after `hive mcp install codex`."""

    def __init__(self, folder):
        super().__init__(folder / ".hive")
        self.name, (self.address,) = folder.name, free_addresses(1)
        initialise(self.home, listen="127.0.0.1:0")
        config.amend(self.home / "config.toml", outbox=True)
        self.ask("up", "--detach")
        self.call("agent_issue", name="codex", capabilities=self.call("capabilities")["grants"])

    def call(self, operation, **arguments):
        with connect(self.home) as client:
            return client.call(operation, **arguments)

    def clone(self, name):
        folder = self.home.parent / name
        return folder if folder.exists() else repository(folder, f"git@example.org:acme/{name}")

    def mcp(self, name, *words, fails=False):
        with chdir(self.clone(name)):
            done = self.type("mcp", *words)
        print(f"{self.name}$ mcp", *(each[:40] for each in words), f"\n{done.output}")
        assert bool(done.exit_code) == fails, done.exception
        return done

    def invite(self, name, other, *words):
        words += "--listen", self.address, "--yes"
        return self.mcp(name, "share", other, *words)

    def join(self, name, invite, approver):
        words = "share", invite.stdout.strip(), "--listen", self.address, "--yes"
        fingerprint = FINGERPRINT.search(self.mcp(name, *words, "--no-wait").stdout)[0]
        approver.ask("org", "approve", self.name, "--fingerprint", fingerprint)
        return self.mcp(name, *words)

    def tool(self, name, tool, **arguments):
        async def backend(_, operation, given):
            return client.call(operation, **given), client.capabilities()["org_id"]

        async def find(call):
            return await open_project_async(call, repository_of(str(self.clone(name))))

        with connect(self.home, agent="codex") as client:
            box = Toolbox(backend, "lean", None, lambda _: "", recorded(), Workspace(find, True))
            reply = trio.run(box.call, None, box.tools[f"memory_{tool}"], arguments)
        return reply.text if reply.is_error else json.loads(reply.text)

    def store(self, name, text, **fields):
        return self.tool(name, "store", content=text, **fields)["id"]

    def hook(self, name, prompt=None):
        """The memories that the hook gives, by their text."""
        event = {"cwd": str(self.clone(name)), "prompt": prompt}
        done = self.type("mcp", "hook", "--agent", "codex", stdin=json.dumps(event))
        assert done.exit_code == 0, done.output
        output = json.loads(done.stdout or "{}").get("hookSpecificOutput", {})
        lines = output.get("additionalContext", "").splitlines()
        return {x["text"]: x for x in (json.loads(line) for line in lines if line.startswith("{"))}

    def gets(self, name, text):
        return eventually(lambda: self.hook(name).get(text))
