"""One repository on the simulated nodes of two people: acme with two machines, and bell."""

import shutil
from functools import partial
from unittest.mock import Mock

import trio

from hive.federation.project_invites import ProjectInvite
from hive.node import config
from hive.node.inventory.restoring import stage_backup, swap_in_staged
from simulations.nodes import operators

PAIR = ("acme-1", "bell-1")
WITH_DESK = ("acme-1", "acme-2", "bell-1")


class Clone:
    """What a person and their hosts do in a repository on one machine."""

    def __init__(self, world, node, name="shop"):
        self.world = world
        self.node = node
        self.org = world.org_of(node)
        origin = name.encode().hex().ljust(16, "0")
        self.repository = {"name": name, "folder": name, "path": origin, "origin": origin}

    async def call(self, operation, **arguments):
        if operation.startswith("project"):
            arguments["repository"] = self.repository
        return await self.world.call(self.node, operation, **arguments)

    async def namespace(self):
        return (await self.call("project"))["namespace"]

    async def store(self, text, **fields):
        done = await self.call("remember", text=text, namespace=await self.namespace(), **fields)
        return done["id"]

    async def read(self, operation, **arguments):
        return await self.call(operation, project=(await self.call("project"))["name"], **arguments)

    async def seen(self):
        listed = await self.read("list", prefix=self.org, count=1_000)
        return sorted(memory["text"] for memory in listed["memories"])

    async def id_of(self, text):
        """A partner knows a memory from before the start only by the id of its shared copy."""
        listed = await self.read("list", prefix=self.org)
        return next(memory["id"] for memory in listed["memories"] if memory["text"] == text)

    async def texts(self, prefix=""):
        listed = await self.call("list", prefix=prefix, count=1_000)
        return sorted(
            memory["text"] for memory in listed["memories"] if memory.get("indexed", True)
        )

    async def command(self, run):
        """Runs `run(session)`, a part of the CLI, against this node. Returns what it said."""
        lines = []

        def call(operation, **arguments):
            return trio.from_thread.run(partial(self.call, operation, **arguments))

        await trio.to_thread.run_sync(run, Mock(call=call, say=lines.append))
        return "\n".join(lines)

    async def share_with(self, other):
        namespace = (await self.call("project_invite", name=other.org))["namespace"]
        await self.world.settle()
        await other.call("project_bind", namespace=namespace)
        await self.world.settle()
        return namespace

    async def add_colleague(self, name, founder="acme-1"):
        """A new person, with the outbox that `hive mcp install` turns on."""
        world = self.world
        invite = ProjectInvite.from_token((await self.call("project_invite", name=name))["invite"])
        machine = world.add(f"{name}-1")
        await operators.accept_invite(world.machines[founder], machine, invite.org_invite)
        config.amend(machine.home.config_file, outbox=True)
        await world.stop(machine.name)
        await world.settle(full_mesh_wait_s=0)
        colleague = Clone(world, machine.name, self.repository["name"])
        await colleague.call("project_bind", namespace=invite.namespace)
        return colleague

    async def gets(self, text):
        for _ in range(90):
            if text in await self.texts():
                return
            await self.world.advance(1)
        raise AssertionError(f"{self.node} did not get {text!r}")

    async def has_on_disk(self, text):
        await self.call("compact")
        return bool(self.world.files_containing(self.node, text))

    async def back_up(self):
        await self.call("backup", path=f"{self.world.machines[self.node].home.path}-backup")

    async def restore(self, *, lost_disk=False):
        home = self.world.machines[self.node].home.path
        await self.world.stop(self.node)
        if lost_disk:
            shutil.rmtree(home / "store")
        stage_backup(home, home.with_name(f"{home.name}-backup"), print)
        if previous := swap_in_staged(home):
            shutil.rmtree(previous)
        await self.world.restart(self.node)


async def come_to_rest(world):
    """Settles, with time for the nodes to act on what they have received."""
    await world.settle()
    await world.advance(12)
    await world.settle()
