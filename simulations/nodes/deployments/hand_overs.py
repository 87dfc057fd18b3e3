"""Replaces a node with `retire` while agents write.

The old node is running, stopped or lost, or either node is killed meanwhile. Afterwards the old
node is turned off, stays on, or returns when the faults next end.

Guarantee S2: every acknowledged write stays readable, and votes, keys and tokens keep working.
With a lost disk that holds for the writes that had been replicated or backed up.
"""

from __future__ import annotations

import base64
from collections import defaultdict
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final, Protocol

import trio

from hive.errors import HiveError
from hive.node.inventory.files import backing_up_files
from hive.node.retirement.keys import held_keys

from ..deployment_shapes import PARTNERS
from ..pools.templates import await_ready
from ..script import FOUNDER, Step
from ..session import Session
from ..world import World
from .guarantees import REGIONAL_APP, retry
from .setup import enrol

GUARANTEE: Final = "S2"
RETIREMENT_S_MAX: Final = 180
PASSPHRASE: Final = b"a long backup passphrase"


class Settler(Protocol):
    async def settle(self) -> None:
        """Ends all faults."""


class HandOvers:
    """`configure` gives a new node the scenario's settings."""

    def __init__(
        self, session: Session, settler: Settler, configure: Callable[[World, str], None]
    ) -> None:
        self._session = session
        self._world = session.world
        self._deployment = session.deployment
        self._settler = settler
        self._configure = configure
        self._acknowledged: dict[str, list[str]] = defaultdict(list)
        """The texts of the current step, by namespace."""

    def node_of(self, step: Step) -> str | None:
        """None if the deployment has no such post."""
        deployment = self._deployment
        nodes = {
            "first": (FOUNDER,),
            "standby": deployment.issuers[1:],
            "writer": deployment.writers,
            "partner": PARTNERS if deployment.has_partners else (),
        }
        return next(iter(nodes[step.options["post"]]), None)

    async def run(self, step: Step, post: str, prepare: Callable[[], Awaitable[None]]) -> None:
        """The nodes must be settled. `prepare` runs once the successor has the name `post`."""
        session = self._session
        world = self._world
        self._acknowledged.clear()
        agent = f"app-{step.number}"
        await world.call(post, "agent_issue", name=agent)
        token = (await world.machines[post].call("token_create", None, {"agent": agent}))["token"]
        await self._write(post, self._namespace(post))
        keys = held_keys(world.node(post))
        voters = self._voters()
        spare = f"{post}r{step.number}"
        is_absent = step.options["kill"] in ("disk", "stopped")
        session.touch_held(post, "replace")
        await self._replace(step, post, spare, is_absent=is_absent)
        await prepare()
        await self._settler.settle()
        session.note_fault("hand-over")
        session.expect(GUARANTEE, post, "keys", held_keys(world.node(post)), keys)
        session.expect(GUARANTEE, post, "voters", self._voters(), voters)
        if voters:
            await world.call(FOUNDER, "governance_probe")
        if not (is_absent and post in self._deployment.writers):  # a writer's tokens are its own
            try:
                await self._write(post, self._namespace(post), token)
            except HiveError as error:
                session.expect(GUARANTEE, post, "error with the old token", str(error), "")
        for namespace, texts in self._acknowledged.items():
            page = await world.call(post, "list", prefix=namespace, count=1_000)
            listed = {memory["text"] for memory in page["memories"]}
            missing = [text for text in texts if text not in listed]
            session.expect(GUARANTEE, post, f"lost or hidden: {namespace}", missing, [])

    def _namespace(self, post: str) -> str:
        is_regional = self._session.has_residency and self._deployment.may_write(post, REGIONAL_APP)
        return REGIONAL_APP if is_regional else f"{self._world.org_of(post)}/app"

    def _voters(self) -> list[str]:
        world = self._world
        posts = {world.node(node).own.inception: node for node in world.running}
        voters = world.node(FOUNDER).governance.status().voters
        return sorted(posts.get(voter.node, f"former {voter.name}") for voter in voters)

    async def _replace(self, step: Step, post: str, spare: str, *, is_absent: bool) -> None:
        """Afterwards the successor has the name `post`, and the old node the name `spare`."""
        session = self._session
        world = self._world
        issuer = world.issuer_of(post)
        terms: dict[str, Any] = {"name": world.node(post).own.inception.hex(), "to": spare}
        joins_late = is_absent and post != issuer  # only a first node must invite its successor
        if joins_late:
            await self._settler.settle()
        else:
            await self._add(spare, post)
        session.is_calm = False
        laggard = await self._fall_behind(step, post, issuer if joins_late else None)
        identity = session.note_lost(post)
        if is_absent:
            terms |= await self._take_away(post, step)
        world.heal()
        if joins_late:
            with world.without(post):
                await self._add(spare, post)
        at = spare if is_absent and post not in self._deployment.writers else issuer
        if laggard:
            await world.restart(laggard)
        await self._retire_under_load(step, post, spare, at, terms)
        world.swap_names(post, spare)
        session.lost[identity].machine = spare
        await world.snapshot(post)
        after = step.options.get("after") if step.options["kill"] != "disk" else None
        if after != "stays":
            await world.crash(spare)
        world.names = tuple(node for node in world.names if node != spare)
        if after:
            session.retired.append(spare)

    async def _fall_behind(self, step: Step, post: str, inviter: str | None) -> str:
        """With `amid`, the old node keeps a write that it cannot send, or another node misses one.

        Returns that other node, which is down. The retirement starts without waiting for either.
        `inviter` stays up, because it has yet to invite the successor.
        """
        world = self._world
        if (fault := step.options.get("amid")) is None:
            return ""
        others = [node for node in self._deployment.nodes if node not in (post, inviter)]
        laggard = others[-1] if others and fault == "crash" else ""
        self._session.note_fault("crash" if laggard else "partition")
        if laggard:
            await world.crash(laggard)
        else:
            world.partition(post)
        if step.options["kill"] != "disk":
            with suppress(HiveError):
                await self._write(post, self._namespace(post))
        return laggard

    async def _add(self, spare: str, post: str) -> None:
        world = self._world
        world.add(spare)
        self._session.observer.watch(spare)
        await enrol(world, self._deployment, spare, post)
        await world.stop(spare)
        self._configure(world, spare)
        await world.settle(full_mesh_wait_s=0)
        if post in self._deployment.pool:
            await await_ready(world, [spare])

    async def _take_away(self, post: str, step: Step) -> dict[str, Any]:
        """Stops or destroys the node. Returns the arguments that pass on what is left of it."""
        node = self._world.node(post)
        sources = []
        if post == self._world.issuer_of(post):
            sources.append(node.home.path.with_suffix(".keys"))
            node.keyring.backup(sources[0], PASSPHRASE)
        if step.options["kill"] == "stopped":
            sources.append(node.home.store)
            await self._world.stop(post)
        else:
            if self._deployment.owners(self._namespace(post)) == [post]:
                sources.append(node.home.path.with_suffix(".backup"))
                with backing_up_files(node.home.path, sources[-1]):
                    await self._session.call(post, "backup", path=str(sources[-1]))
            self._session.note_fault("crash")
            await self._world.crash(post)
        passphrase = base64.b64encode(PASSPHRASE).decode()
        return {"accept_losses": True, "sources": list(map(str, sources)), "passphrase": passphrase}

    async def _retire_under_load(
        self, step: Step, old: str, new: str, at: str, terms: dict[str, Any]
    ) -> None:
        namespace = self._namespace(old)
        async with trio.open_nursery() as load:
            for node, where in ((old, namespace), (old, "commons/app"), (new, namespace)):
                load.start_soon(self._keep_writing, node, where)
            async with trio.open_nursery() as nursery:
                if victim := {"old": old, "new": new}.get(step.options["kill"]):
                    nursery.start_soon(self._kill, victim, int(step.options["ms"]))
                problem = await retry(lambda: self._retire(at, terms), RETIREMENT_S_MAX)
                self._session.expect(GUARANTEE, at, "the retirement ends", problem, "")
            await trio.sleep(0.5)
            load.cancel_scope.cancel()

    async def _kill(self, node: str, after_ms: int) -> None:
        await trio.sleep(after_ms / 1_000)
        self._session.note_fault("crash")
        await self._world.crash(node)
        await self._world.restart(node)

    async def _retire(self, at: str, terms: dict[str, Any]) -> str:
        """Runs the command once, and does what it asks for. Returns why it must be repeated."""
        world = self._world
        try:
            done = await world.call(at, "retire", **terms)
            if done["state"] != "waiting":
                return ""
            approver = PARTNERS[-1] if self._deployment.partners == "share" else FOUNDER
            await world.call(
                approver, "org_approve", name="voters", fingerprint=done["fingerprint"]
            )
        except HiveError as error:
            problem = f"{error} ({error.hint})"
            if "`hive governance reset`" in problem and "sources" in terms:
                drafted = await world.call(at, "governance_draft", action="reset")
                await world.call(at, "governance_apply", charter=drafted["charter"])
            await trio.sleep(2)
            return problem
        return "waiting"

    async def _keep_writing(self, node: str, namespace: str) -> None:
        pause_s = 0.02
        while True:
            with suppress(HiveError):
                await self._write(node, namespace)
            await trio.sleep(pause_s)
            pause_s *= 1.6  # most retirements take a second, and a few wait for timeouts

    async def _write(self, node: str, namespace: str, token: str | None = None) -> None:
        text = f"Order {self._world.now_ms} of {node}"
        await self._world.call(node, "remember", None, token, text=text, namespace=namespace)
        self._acknowledged[namespace].append(text)
